//! The clock of a run. Due times, acks and deliveries are all measured on it.

use std::time::{Duration, Instant};

/// Converts a time to microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// A monotonic clock that counts microseconds from the start of the run.
#[derive(Clone, Copy, Debug)]
pub struct RunClock {
    start: Instant,
}

impl RunClock {
    /// Returns a clock that reads 0 now.
    pub fn start() -> Self {
        RunClock {
            start: Instant::now(),
        }
    }

    pub fn now_us(&self) -> u64 {
        micros(self.start.elapsed())
    }

    /// Returns what the clock reads at `instant`.
    pub fn reading_at(&self, instant: Instant) -> u64 {
        micros(instant.saturating_duration_since(self.start))
    }

    /// Returns the instant at which the clock reads `us`.
    pub fn at(&self, us: u64) -> Instant {
        self.start + Duration::from_micros(us)
    }

    /// Blocks the thread until the clock reads `due_us`. It sleeps and does not spin, because the
    /// cluster may share these cores.
    pub fn block_until(&self, due_us: u64) {
        while let wait_us @ 1.. = due_us.saturating_sub(self.now_us()) {
            std::thread::sleep(std::time::Duration::from_micros(wait_us));
        }
    }
}
