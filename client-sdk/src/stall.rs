//! Notices that the application has blocked its async runtime, by a timer that fires late.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A timer that is this late was not just waiting for its turn.
const LATE: Duration = Duration::from_secs(1);
/// The process warns at most once in this time.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);

/// Sleeps for `time`, and logs a warning if the runtime did not run its tasks meanwhile.
pub(crate) async fn sleep(time: Duration) {
    let due = Instant::now() + time;
    tokio::time::sleep_until(due).await;
    let late = due.elapsed();
    if late < LATE {
        return;
    }
    let mut warned_at = WARNED_AT.lock();
    if warned_at.is_none_or(|at| at.elapsed() >= WARN_INTERVAL) {
        *warned_at = Some(Instant::now());
        tracing::warn!(
            late_ms = late.as_millis() as u64,
            "the async runtime was blocked, or the process was paused; \
             move blocking calls to tokio::task::spawn_blocking"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blocked_runtime_causes_a_warning() {
        tokio::spawn(async { std::thread::sleep(LATE * 3 / 2) });
        sleep(LATE / 4).await;
        assert!(WARNED_AT.lock().is_some());
    }
}
