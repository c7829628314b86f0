//! The live figures of a topic's ranges: how full their heads are, and how long their acks take.
//! They are for people; no decision depends on them (ADR 75).

use crate::{RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// The most ranges that one query covers.
pub const MAX_SPAN: u32 = 8;
/// How many seconds of acks a router reports.
pub const ACK_SECONDS: usize = 64;

/// Some consecutive ranges of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeSpan {
    pub topic: String,
    /// The index of the first range.
    pub first: u32,
    /// The number of ranges. The span ends earlier at [`MAX_SPAN`], or with the topic.
    pub count: u32,
}

impl RangeSpan {
    /// Returns the span's part of a topic's `ranges`.
    pub fn pick(&self, ranges: &[RangeId]) -> Vec<RangeId> {
        let rest = ranges.iter().copied().skip(self.first as usize);
        rest.take(self.count.min(MAX_SPAN) as usize).collect()
    }
}

/// How near a head is to its roll, by the limit that it has used most of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadGauge {
    pub segment: SegmentId,
    /// The unit of the three amounts below.
    pub unit: GaugeUnit,
    /// It exceeds `hard_cap` while no successor is ready.
    pub used: u64,
    /// The soft mark at the current write rate.
    pub soft_mark: u64,
    pub hard_cap: u64,
}

/// What a limit of a segment counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GaugeUnit {
    Bytes,
    Records,
    /// The segment's age in milliseconds.
    Millis,
}

/// The acks that one router has sent for some ranges, in both protocols.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckReport {
    /// The router's wall clock at the report.
    pub unix_ms: u64,
    /// Those of the last [`ACK_SECONDS`] that had acks, oldest first.
    pub seconds: Vec<AckSecond>,
}

/// The acks of one second. Each is timed from its batch's arrival at the router to the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckSecond {
    pub unix_s: u64,
    pub acks: u32,
    pub slowest_us: u32,
    /// The sum over all acks.
    pub total_us: u64,
}

impl AckSecond {
    /// Adds the acks of `other` if it is the same second, and returns whether it is.
    pub fn absorb(&mut self, other: &AckSecond) -> bool {
        if self.unix_s != other.unix_s {
            return false;
        }
        self.acks = self.acks.saturating_add(other.acks);
        self.slowest_us = self.slowest_us.max(other.slowest_us);
        self.total_us = self.total_us.saturating_add(other.total_us);
        true
    }
}

/// Joins the figures of several ranges or routers into one entry for each second, oldest first.
pub fn sum_by_second(mut seconds: Vec<AckSecond>) -> Vec<AckSecond> {
    seconds.sort_unstable_by_key(|second| second.unix_s);
    seconds.dedup_by(|later, kept| kept.absorb(later));
    seconds
}

#[test]
fn a_sum_keeps_the_slowest_ack_of_each_second() {
    let second = |unix_s, acks, slowest_us, total_us| AckSecond {
        unix_s,
        acks,
        slowest_us,
        total_us,
    };
    let sum = sum_by_second(vec![
        second(8, 2, 90, 100),
        second(7, 1, 5, 5),
        second(8, 1, 20, 20),
    ]);
    assert_eq!(sum, [second(7, 1, 5, 5), second(8, 3, 90, 120)]);
}
