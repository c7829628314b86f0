//! Counts the segments once a week, so that any leader can tell how fast their number grows (ADR
//! 127).

use super::Meta;
use seamlog_wire::codec::LEVEL_OF_0_4;
use serde::{Deserialize, Serialize};

/// Most loads repeat after a week.
const PERIOD_MS: u64 = 7 * 24 * 3_600_000;

/// The last three counts, oldest first, each after the cluster's uptime at that time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Census(Vec<(u64, u64)>);

impl Census {
    fn note(&mut self, uptime_ms: u64, count: u64) {
        let is_due = |(at_ms, _): &(u64, u64)| uptime_ms.saturating_sub(*at_ms) >= PERIOD_MS;
        if self.0.last().is_none_or(is_due) {
            self.0.push((uptime_ms, count));
            self.0.drain(..self.0.len().saturating_sub(3));
        }
    }

    /// Goes by the slower of the last two weeks. The number always jumps in a topic's first days,
    /// before retention and merges begin.
    fn ms_until(&self, count: u64, limit: u64) -> Option<u64> {
        let left = u128::from(limit.saturating_sub(count));
        let ms_at_rate = |(from_ms, from): (u64, u64), (to_ms, to): (u64, u64)| {
            let ms = (left * u128::from(to_ms - from_ms)).checked_div(to.checked_sub(from)?.into());
            u64::try_from(ms?).ok()
        };
        match self.0[..] {
            _ if left == 0 => Some(0),
            [first, second, last] if count > second.1 => {
                Some(ms_at_rate(first, second)?.max(ms_at_rate(second, last)?))
            }
            _ => None,
        }
    }
}

impl Meta {
    pub(super) fn count_segments_if_due(&mut self) {
        if self.format_level().number >= LEVEL_OF_0_4 {
            self.census.note(self.uptime_ms, self.segment_count());
        }
    }

    /// Returns the number of segments in any state. Every process keeps that many in memory.
    pub fn segment_count(&self) -> u64 {
        self.segments.len() as u64
    }

    /// Estimates in how many milliseconds the cluster will have `limit` segments. `None` unless it
    /// has them, or their number has grown for two weeks.
    pub fn ms_until_segments(&self, limit: u64) -> Option<u64> {
        self.census.ms_until(self.segment_count(), limit)
    }
}

#[test]
fn only_growth_that_lasts_gives_an_estimate() {
    let weeks_left = |counts: &[u64], now| {
        let mut census = Census::default();
        for (week, count) in (0..).zip(counts) {
            census.note(week * PERIOD_MS, *count);
            census.note(week * PERIOD_MS + 1, 0);
        }
        census.ms_until(now, 1000).map(|ms| ms / PERIOD_MS)
    };
    assert_eq!(weeks_left(&[9, 0, 100, 200], 200), Some(8));
    assert_eq!(weeks_left(&[0, 490, 500], 500), Some(50));
    assert_eq!(weeks_left(&[0, 500], 600), None, "one week says too little");
    assert_eq!(weeks_left(&[0, 500, 500], 501), None, "retention has begun");
    assert_eq!(
        weeks_left(&[0, 100, 200], 50),
        None,
        "the remedy has worked"
    );
    assert_eq!(weeks_left(&[], 1000), Some(0));
}
