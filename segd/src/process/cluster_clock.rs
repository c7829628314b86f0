//! The node's estimate of the cluster's time, with which it notes the arrival of batches (ADR 27).
//! It runs on the monotonic clock between metad's answers, so it needs neither metad nor this
//! machine's wall clock.

use parking_lot::Mutex;
use seamlog_grpc::HeartbeatResponse;
use std::time::Duration;
use tokio::time::Instant;

/// An answer that took longer says little about the time.
const SLOW_ANSWER: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct ClusterClock(Mutex<Option<Reading>>);

#[derive(Clone, Copy)]
struct Reading {
    unix_ms: u64,
    at: Instant,
    /// The answer came quickly, and enough nodes agreed on it.
    is_good: bool,
}

impl ClusterClock {
    /// Sets the clock by the answer to a heartbeat that left `round_trip` ago. Only a good answer
    /// replaces a good one, because a new leader has heard few nodes' clocks at first.
    pub fn set(&self, answer: &HeartbeatResponse, round_trip: Duration) {
        let is_good = answer.time_agreed && round_trip < SLOW_ANSWER;
        let mut reading = self.0.lock();
        if answer.cluster_unix_ms > 0 && reading.is_none_or(|old| is_good || !old.is_good) {
            // The estimate may be ahead, but must not be behind.
            let unix_ms = answer
                .cluster_unix_ms
                .saturating_add(round_trip.as_millis() as u64);
            *reading = Some(Reading {
                unix_ms,
                at: Instant::now(),
                is_good,
            });
        }
    }

    /// Returns the time in Unix milliseconds, or `None` before metad's first answer.
    pub fn unix_ms(&self) -> Option<u64> {
        let Reading { unix_ms, at, .. } = (*self.0.lock())?;
        Some(unix_ms.saturating_add(at.elapsed().as_millis() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_good_reading_replaces_a_good_one() {
        const HOUR_MS: u64 = 3_600_000;
        let clock = ClusterClock::default();
        assert_eq!(clock.unix_ms(), None);
        for (hour, time_agreed, round_trip_s, expected) in [
            (8, false, 3600, 9),
            (7, false, 0, 7),
            (5, true, 0, 5),
            (1, false, 0, 5),
            (1, true, 1, 5),
            (4, true, 0, 4),
        ] {
            let cluster_unix_ms = hour * HOUR_MS;
            let answer = HeartbeatResponse {
                cluster_unix_ms,
                time_agreed,
                ..Default::default()
            };
            clock.set(&answer, Duration::from_secs(round_trip_s));
            assert_eq!(clock.unix_ms().map(|ms| ms / HOUR_MS), Some(expected));
        }
    }
}
