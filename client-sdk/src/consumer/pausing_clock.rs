//! A clock that stops while the application does not poll its consumer.
//!
//! A consumer has no task of its own. While the application is busy nobody reads the streams, so
//! routers cannot send. A consumer with `follow(false)` must not count that silence as a failure.

use crate::clock::micros;
use seamlog_transport::clock::Clock;
use seamlog_wire::Tick;
use std::time::{Duration, Instant};

/// A timeout is waited out in this many slices. A slice in which nobody polled does not count.
const SLICES: u32 = 8;
/// If a slice ends this much too late, nobody was polling: its timer would have woken a poller.
const LATE: Duration = Duration::from_millis(100);

pub(super) struct PausingClock {
    /// The real time, pauses included.
    clock: Clock,
    /// The longest slice of a wait. With `None` the clock never pauses.
    slice: Option<Duration>,
    /// The total time that did not count.
    paused_us: u64,
}

impl PausingClock {
    /// Creates a clock that waits in slices of `timeout / SLICES`. With `None` it never pauses.
    pub fn new(clock: Clock, timeout: Option<Duration>) -> Self {
        PausingClock {
            clock,
            slice: timeout.map(|timeout| timeout / SLICES),
            paused_us: 0,
        }
    }

    /// Returns the time without the pauses. It never goes back.
    pub fn now(&self) -> Tick {
        Tick(self.clock.now().0.saturating_sub(self.paused_us))
    }

    /// Waits until this clock reaches `at`, or forever with `None`. Pauses are detected only here.
    pub async fn sleep_until(&mut self, at: Option<Tick>) {
        let Some(at) = at else {
            return std::future::pending().await;
        };
        while let left_us @ 1.. = at.since(self.now()) {
            let clock = &mut *self;
            let began = Instant::now();
            let due =
                began + Duration::from_micros(left_us).min(clock.slice.unwrap_or(Duration::MAX));
            let _slice = Slice { clock, began, due };
            tokio::time::sleep_until(due.into()).await;
        }
    }
}

/// One slice of a wait. Its `Drop` detects a pause, also when the wait is cancelled.
struct Slice<'c> {
    clock: &'c mut PausingClock,
    began: Instant,
    /// When the slice should end.
    due: Instant,
}

impl Drop for Slice<'_> {
    fn drop(&mut self) {
        if self.clock.slice.is_some() && self.due.elapsed() >= LATE {
            self.clock.paused_us += micros(self.began.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn time_without_polling_does_not_count() {
        let attempt = Duration::from_millis(800);
        let clock = Clock::new();
        let begun = Instant::now();
        let mut bounded = PausingClock::new(clock, Some(attempt));
        let mut following = PausingClock::new(clock, None);
        let at = Some(clock.now().after_us(micros(attempt)));
        let mut counted = Box::pin(bounded.sleep_until(at));
        let mut all = Box::pin(following.sleep_until(at));
        assert!((&mut counted).now_or_never().is_none() && (&mut all).now_or_never().is_none());
        // The application is busy.
        std::thread::sleep(attempt);
        tokio::task::yield_now().await;
        assert!((&mut counted).now_or_never().is_none(), "the wait restarts");
        all.await;
        counted.await;
        assert!(begun.elapsed() >= 2 * attempt - LATE);
    }
}
