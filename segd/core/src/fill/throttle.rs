//! Spreads the copying of a node over small, even steps, so that appends rarely meet one.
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
/// The period over which the journal's syncs are averaged.
const SYNC_WINDOW_US: u64 = 100_000;
/// The rate is divided by this while the journal's syncs are slow.
const SLOWDOWN: u64 = 4;

/// Limits the bytes per second of all fills together, or of all reads for other nodes' fills.
#[derive(Clone, Debug, Default)]
pub struct Throttle {
    bytes_per_s: u64,
    /// The journal is slow while its syncs take longer than this on average.
    slow_sync_us: u64,
    /// The journal was slow in the last finished window.
    is_slow: bool,
    /// The start of the current window, and the journal's sync count and sync time then.
    window: (Tick, u64, u64),
    /// When all steps so far are paid for.
    ready_at: Tick,
}

impl Throttle {
    pub fn new(bytes_per_s: u64, slow_sync_us: u64) -> Self {
        Throttle {
            bytes_per_s,
            slow_sync_us,
            ..Throttle::default()
        }
    }

    /// Returns how many bytes one step should move. A slow journal does not change that.
    pub fn step_bytes(&self) -> u32 {
        (self.bytes_per_s / STEPS_PER_S).clamp(MIN_STEP_BYTES, MAX_STEP_BYTES) as u32
    }

    /// Returns whether the rate is lowered.
    pub fn is_slow(&self) -> bool {
        self.is_slow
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

    /// Takes the number of the journal's syncs since its start, and their total duration. At the
    /// end of each window, lowers or restores the rate by that window's average.
    pub fn observe_syncs(&mut self, now: Tick, syncs: u64, total_us: u64) {
        let (since, old_syncs, old_total_us) = self.window;
        if now.since(since) >= SYNC_WINDOW_US {
            let allowed_us = syncs
                .saturating_sub(old_syncs)
                .saturating_mul(self.slow_sync_us);
            self.is_slow = total_us.saturating_sub(old_total_us) > allowed_us;
            self.window = (now, syncs, total_us);
        }
    }

    /// Whole batches fill at least half a step on average, so the fee does not lower the rate.
    fn fee_bytes(&self) -> u64 {
        STEP_FEE_BYTES.min(u64::from(self.step_bytes()) / 2)
    }

    fn charge(&mut self, bytes: u64) {
        let rate = self.bytes_per_s / if self.is_slow { SLOWDOWN } else { 1 };
        self.ready_at = self.ready_at.after_us(bytes * 1_000_000 / rate.max(1));
    }
}
