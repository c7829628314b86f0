//! Makes tasks wait for a [`Throttle`], in the order of their arrival.

use crate::config::SegdLimits;
use seam_journal::Journal;
use seam_transport::clock::Clock;
use seam_wire::Tick;
use segd_core::fill::Throttle;

/// Limits the tasks that share it to one rate. A step is one read of batches.
pub struct Pacer {
    throttle: parking_lot::Mutex<Throttle>,
    /// Held by the task whose step comes next.
    turn: tokio::sync::Mutex<()>,
    /// Slow syncs of this journal lower the rate.
    journal: Journal,
    clock: Clock,
}

impl Pacer {
    pub fn new(bytes_per_s: u64, limits: &SegdLimits, journal: &Journal, clock: Clock) -> Self {
        let slow_sync_us = limits.repair_slow_sync_ms.saturating_mul(1_000);
        Pacer {
            throttle: Throttle::new(bytes_per_s, slow_sync_us).into(),
            turn: Default::default(),
            journal: journal.clone(),
            clock,
        }
    }

    /// Returns how many bytes one step should move.
    pub fn step_bytes(&self) -> u32 {
        self.throttle.lock().step_bytes()
    }

    /// Returns whether the node copies at the lower rate, to spare its writers.
    pub fn is_slow(&self) -> bool {
        self.throttle.lock().is_slow()
    }

    /// Waits until a step may begin, and charges its minimum cost. Steps may overlap. Cancel safe.
    pub async fn begin_step(&self) {
        let _turn = self.turn.lock().await;
        while let Err(at) = self.try_begin_step() {
            tokio::time::sleep_until(self.clock.instant(at)).await;
        }
    }

    /// Delays later steps for the `bytes` that a step has moved beyond its minimum cost.
    pub fn end_step(&self, bytes: usize) {
        self.throttle.lock().end_step(bytes as u64);
    }

    fn try_begin_step(&self) -> Result<(), Tick> {
        let (now, stats) = (self.clock.now(), self.journal.stats());
        let mut throttle = self.throttle.lock();
        throttle.observe_syncs(now, stats.syncs, stats.sync_total.as_micros() as u64);
        throttle.begin_step(now)
    }
}
