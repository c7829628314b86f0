//! A *meter* counts the bytes of one stream against its principal's quota (ADR 73).
//!
//! It makes the stream wait, and says so to the listener, which tells the client.

use super::quotas::Traffic;
use super::state::Tenants;
use crate::process::state::Process;
use seamlog_service::throttle::{Throttle, Turn};
use seamlog_transport::pool::Share;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// A stream that waits tells its client so this often.
const NOTICE_MS: u32 = 250;
/// The longest pause that a client is asked to make. It then notices a raised quota.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// What a client should know about its quota.
#[derive(Clone, Copy, Default)]
pub struct Notice {
    /// About how long the stream has waited since the last notice.
    pub waited_ms: u32,
    pub bytes_per_s: Option<u64>,
}

pub struct Meter {
    process: Arc<Process>,
    pub(crate) throttle: Arc<Throttle>,
    /// The memory that the principal's waiting batches hold. Its other streams may wait for that.
    memory: Arc<Share>,
    /// True while the stream waits for its quota.
    waits: AtomicBool,
}

impl Meter {
    pub(crate) fn new(
        tenants: &Tenants,
        user: &Arc<str>,
        traffic: Traffic,
        memory: &Arc<Share>,
    ) -> Meter {
        let access = &tenants.access;
        Meter {
            process: tenants.process.clone(),
            throttle: access.quotas.throttle(&access.policy(), user, traffic),
            memory: memory.clone(),
            waits: AtomicBool::new(false),
        }
    }

    /// Counts `bytes` for work that is done already. They delay the principal's next bytes.
    pub fn charge(&self, bytes: usize) {
        self.throttle.charge(bytes as u64);
    }

    /// Waits until `bytes` may pass, and counts them.
    pub async fn pass(&self, bytes: usize) {
        drop(self.turn(bytes).await);
    }

    /// Waits until `bytes` may pass. Returns `None` if there is no quota, or the router stops.
    pub(crate) async fn turn(&self, bytes: usize) -> Option<Turn<'_>> {
        self.throttle.rate()?;
        if let Some(turn) = self.throttle.try_turn(bytes as u64) {
            return Some(turn);
        }
        self.process.metrics.waits_for_quota.inc();
        self.waits.store(true, Relaxed);
        // The wait is boxed, or the task of every stream would have its size.
        let turn = Box::pin(
            self.process
                .stop
                .run_until_cancelled(self.throttle.turn(bytes as u64)),
        )
        .await;
        self.waits.store(false, Relaxed);
        turn
    }

    /// Returns how long the client should pause before its next request, in milliseconds.
    pub fn pause_ms(&self) -> u16 {
        let delay = self.throttle.rate().map(|_| self.throttle.delay());
        delay.map_or(0, |it| it.min(MAX_PAUSE).as_micros().div_ceil(1_000) as u16)
    }

    /// Returns the notice after `last`, once the stream has waited or the rate has changed. It has
    /// no timer while the principal stays within its quota.
    pub async fn notice_after(&self, last: Notice) -> Notice {
        loop {
            let news = self.throttle.news();
            let bytes_per_s = self.throttle.rate();
            if bytes_per_s != last.bytes_per_s {
                return Notice {
                    waited_ms: 0,
                    bytes_per_s,
                };
            }
            if !self.is_held_back() {
                news.await;
            }
            tokio::time::sleep(Duration::from_millis(NOTICE_MS.into())).await;
            if self.is_held_back() {
                return Notice {
                    waited_ms: NOTICE_MS,
                    bytes_per_s,
                };
            }
        }
    }

    fn is_held_back(&self) -> bool {
        self.waits.load(Relaxed) || (self.pause_ms() > 0 && self.memory.has_waiters())
    }
}
