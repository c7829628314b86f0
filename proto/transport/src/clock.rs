//! The clocks of a process: the monotonic one that the cores run on, and the wall clock.

use seamlog_wire::Tick;
use std::time::Duration;
use tokio::time::Instant;

/// Counts microseconds since its creation. All copies of one clock show the same time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    origin: Instant,
}

impl Clock {
    #[expect(clippy::new_without_default, reason = "two clocks are never the same")]
    pub fn new() -> Clock {
        Clock {
            origin: Instant::now(),
        }
    }

    pub fn now(&self) -> Tick {
        Tick(u64::try_from(self.origin.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// Converts a tick of this clock to an instant for tokio's timers.
    pub fn instant(&self, at: Tick) -> Instant {
        self.origin + Duration::from_micros(at.0)
    }
}

/// Sleeps until `at`, or for ever with `None`.
pub async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Returns the wall clock in milliseconds since 1970, or 0 if it is set to an earlier time.
pub fn unix_ms() -> u64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
