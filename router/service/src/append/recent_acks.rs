//! Keeps one range's ack latencies by second, for the latest seconds that had acks (ADR 75).

use seamlog_wire::gauges::{ACK_SECONDS, AckSecond};
use std::collections::VecDeque;

/// Holds at most [`ACK_SECONDS`] entries, in the order of their first acks.
#[derive(Default)]
pub struct RecentAcks(VecDeque<AckSecond>);

impl RecentAcks {
    pub fn add(&mut self, unix_ms: u64, took_us: u64) {
        let ack = AckSecond {
            unix_s: unix_ms / 1000,
            acks: 1,
            slowest_us: u32::try_from(took_us).unwrap_or(u32::MAX),
            total_us: took_us,
        };
        if self.0.back_mut().is_some_and(|last| last.absorb(&ack)) {
            return;
        }
        if self.0.len() == ACK_SECONDS {
            self.0.pop_front();
        }
        self.0.push_back(ack);
    }

    /// Returns the entries of the last [`ACK_SECONDS`] seconds up to `unix_ms`.
    pub fn until(&self, unix_ms: u64) -> Vec<AckSecond> {
        let is_recent = |second: &AckSecond| {
            let age_s = (unix_ms / 1000).checked_sub(second.unix_s);
            age_s.is_some_and(|age_s| age_s < ACK_SECONDS as u64)
        };
        self.0.iter().copied().filter(is_recent).collect()
    }
}

#[test]
fn old_seconds_leave_the_memory_and_the_report() {
    let mut acks = RecentAcks::default();
    for half in 0..200 {
        acks.add(half * 500, half);
    }
    assert_eq!(acks.0.len(), ACK_SECONDS);
    let last = AckSecond {
        unix_s: 99,
        acks: 2,
        slowest_us: 199,
        total_us: 397,
    };
    assert_eq!(acks.until((98 + ACK_SECONDS as u64) * 1000), [last]);
}
