//! Holds the copying of a node to the operator's ceiling, in small, even steps.
//!
//! A fill builds a node's copy of a sealed segment from the nodes that have its data, the sources.

use seam_wire::Tick;

/// The number of steps in a second, as long as a step's size stays within its bounds.
const STEPS_PER_S: u64 = 128;
const MIN_STEP_BYTES: u64 = 256;
const MAX_STEP_BYTES: u64 = 1 << 20;
/// What a step costs at least, at the usual rates. A tiny segment needs syncs like a large one.
const STEP_FEE_BYTES: u64 = 128 << 10;
/// How much unused time later steps may make up for. Timers fire up to two milliseconds late.
const SLACK_US: u64 = 4_000;

/// Limits the bytes per second of all fills together, or of all reads for other nodes' fills.
#[derive(Clone, Debug, Default)]
pub struct Throttle {
    bytes_per_s: u64,
    /// When all steps so far are paid for.
    ready_at: Tick,
}

impl Throttle {
    pub fn new(bytes_per_s: u64) -> Self {
        Throttle {
            bytes_per_s,
            ..Throttle::default()
        }
    }

    /// Returns how many bytes one step should move.
    pub fn step_bytes(&self) -> u32 {
        (self.bytes_per_s / STEPS_PER_S).clamp(MIN_STEP_BYTES, MAX_STEP_BYTES) as u32
    }

    /// Begins a step and charges its minimum cost, or returns the time at which to try again.
    pub fn begin_step(&mut self, now: Tick) -> Result<(), Tick> {
        if now < self.ready_at {
            return Err(self.ready_at);
        }
        self.ready_at = self.ready_at.max(Tick(now.0.saturating_sub(SLACK_US)));
        self.charge(self.fee_bytes());
        Ok(())
    }

    /// Delays later steps for the `bytes` that a step has moved beyond its minimum cost.
    pub fn end_step(&mut self, bytes: u64) {
        self.charge(bytes.saturating_sub(self.fee_bytes()));
    }

    /// Returns the minimum cost of a step. Whole batches fill at least half a step on average, so
    /// it does not lower the rate.
    pub fn fee_bytes(&self) -> u64 {
        STEP_FEE_BYTES.min(u64::from(self.step_bytes()) / 2)
    }

    fn charge(&mut self, bytes: u64) {
        let cost_us = bytes * 1_000_000 / self.bytes_per_s.max(1);
        self.ready_at = self.ready_at.after_us(cost_us);
    }
}
