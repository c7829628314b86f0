//! Shares the node's [`Pace`], the rate limiter of background work, between the node loop, which
//! times the appends, and the tasks that do background work. Those tasks have a runtime of their
//! own.

use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use segd_core::io::{Token, Write};
use segd_core::pace::{Ceilings, JournalUse, Lane, Pace};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

/// A handle of the rate limiter. Its clones share one rate.
#[derive(Clone)]
pub struct Background {
    pace: Arc<Mutex<Pace>>,
    clock: Clock,
    pub runtime: Handle,
}

impl Background {
    pub fn new(ceilings: Ceilings, runtime: Handle) -> Self {
        Background {
            pace: Arc::new(Mutex::new(Pace::new(ceilings))),
            clock: Clock::new(),
            runtime,
        }
    }

    /// Starts to time these journal writes, if they have records.
    pub fn on_persist(&self, token: Token, writes: &[Write]) {
        let mut bytes = 0;
        for write in writes {
            if let Write::Records { payload, .. } = write {
                bytes += payload.len() as u64;
            }
        }
        if bytes > 0 {
            self.pace.lock().on_append(self.clock.now(), token, bytes);
        }
    }

    /// Ends the wait of all writes up to and including `token`.
    pub fn on_persisted(&self, token: Token) {
        self.pace.lock().on_persisted(self.clock.now(), token);
    }

    /// Counts `bytes` of work, and returns how long the caller must pause: 200 ms at most.
    pub fn pause(&self, lane: Lane, bytes: usize) -> Duration {
        let now = self.clock.now();
        Duration::from_micros(self.pace.lock().pause_us(now, lane, bytes as u64))
    }

    /// Counts `bytes` of work, and sleeps for their pause.
    pub async fn wait(&self, lane: Lane, bytes: usize) {
        sleep(self.pause(lane, bytes)).await;
    }

    /// Sleeps until the rate limit of `lane`, a kind of work, allows another step. Cancel safe.
    pub async fn wait_for_ceiling(&self, lane: Lane) {
        let wait_us = self.pace.lock().ceiling_wait_us(self.clock.now(), lane);
        sleep(Duration::from_micros(wait_us)).await;
    }

    /// Answers [`Pace::limit_bytes_per_s`].
    pub fn limit_bytes_per_s(&self) -> Option<u64> {
        self.pace.lock().limit_bytes_per_s(self.clock.now())
    }

    /// Answers [`Pace::take_journal_use`].
    pub fn take_journal_use(&self) -> JournalUse {
        self.pace.lock().take_journal_use()
    }

    /// Answers [`Pace::peak_bytes_per_s`].
    pub fn peak_bytes_per_s(&self) -> u64 {
        self.pace.lock().peak_bytes_per_s()
    }
}

/// Skips a pause of zero, for which the timer would wait until its next millisecond.
pub(crate) async fn sleep(pause: Duration) {
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
}
