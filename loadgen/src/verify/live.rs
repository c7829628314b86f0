//! The progress of the running clients. The fault injector reads it to see when the cluster serves
//! them again.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How often [`wait_until`] tests its condition.
const POLL_PERIOD: Duration = Duration::from_millis(2);

/// How far the producers and the tails (consumers that follow the log) are. All values start at 0
/// and only increase.
#[derive(Debug, Default)]
pub struct ClientProgress {
    /// The number of acked records.
    pub acked: AtomicU64,
    /// The offset after the highest one acked.
    end: AtomicU64,
    /// The latest send time of any acked record, on the run's clock.
    newest_acked_us: AtomicU64,
    /// For each tail the offset after the highest one delivered.
    pub tails: Mutex<Vec<u64>>,
}

impl ClientProgress {
    /// Creates the counters for `tails` tails.
    pub fn new(tails: usize) -> Self {
        ClientProgress {
            tails: Mutex::new(vec![0; tails]),
            ..ClientProgress::default()
        }
    }

    /// Notes that a record sent at the time `invoke_us` was acked.
    pub fn ack(&self, offset: u64, invoke_us: u64) {
        self.acked.fetch_add(1, Ordering::Relaxed);
        self.end.fetch_max(offset + 1, Ordering::Relaxed);
        self.newest_acked_us.fetch_max(invoke_us, Ordering::Relaxed);
    }

    /// Notes that the tail with the index `tail` got the record at `offset`.
    pub fn deliver(&self, tail: usize, offset: u64) {
        let mut tails = self.tails.lock();
        tails[tail] = tails[tail].max(offset + 1);
    }

    /// Returns the offset after the highest one acked.
    pub fn end(&self) -> u64 {
        self.end.load(Ordering::Relaxed)
    }

    /// Returns whether a record that was sent after the time `us` has been acked.
    pub fn acked_after(&self, us: u64) -> bool {
        self.newest_acked_us.load(Ordering::Relaxed) > us
    }

    /// Returns whether every tail has got the record before the offset `end`, or a later one.
    pub fn delivered(&self, end: u64) -> bool {
        self.tails.lock().iter().all(|reached| *reached >= end)
    }
}

/// Polls `condition` until it holds. Returns `false` if it does not hold within `timeout`.
pub async fn wait_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
    true
}
