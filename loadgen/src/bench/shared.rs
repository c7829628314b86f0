//! The state that the generator, the producers' callbacks and the readers of a run share.

use super::meter::Meter;
use crate::clock::RunClock;
use parking_lot::Mutex;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct Shared {
    pub clock: RunClock,
    pub meter: Mutex<Meter>,
    /// The appends that have no outcome yet.
    pub in_flight: AtomicU64,
    /// Wakes the closed loop when an append has its outcome.
    pub answered: Notify,
    /// The readers pause while this is false.
    pub reading: watch::Sender<bool>,
    /// How long a wait may see no progress.
    pub patience: Duration,
}

impl Shared {
    /// Waits until `remaining` returns 0. Returns false if it has reached no new low for the time
    /// `patience`.
    pub async fn count_down(&self, remaining: impl Fn() -> u64) -> bool {
        let mut lowest = u64::MAX;
        let mut reached = Instant::now();
        loop {
            match remaining() {
                0 => return true,
                now if now < lowest => (lowest, reached) = (now, Instant::now()),
                _ if reached.elapsed() > self.patience => return false,
                _ => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the readers have every acked record. Counts an error if they stop before.
    pub async fn await_readers(&self) {
        let unread = || self.meter.lock().unread_offsets();
        if !self.count_down(unread).await {
            let message = format!(
                "the readers got nothing for {:?}, and are {} offsets behind",
                self.patience,
                unread()
            );
            self.meter.lock().errors.add(message);
        }
    }
}
