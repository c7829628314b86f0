//! Keeps the rolls of many ranges out of step (ADRs 32, 65 and 97).
//!
//! Segments that fill together would also roll together. On a node with many of them, each switches
//! early, by a different amount. Their successors are then out of step, and can grow to the hard
//! cap.

use seamlog_wire::SegmentId;
use seamlog_wire::mix::SplitMix64;

/// A node with many rolls does their non-urgent steps together, on a periodic tick: the *beat*. The
/// steps then share packets, syncs and metad's commits.
pub const BEAT_US: u64 = 200_000;
/// Announcements and timings use each third beat, because no failover waits for them.
pub const SLOW_BEAT_US: u64 = 3 * BEAT_US;
/// If a switch waits longer than this, the successor rolls early again. Late switches tend to
/// happen together, as when metad returns, and that puts their ranges back in step.
pub(super) const LATE_SWITCH_US: u64 = 2_000_000;

/// How long before its size and age limits one segment switches.
#[derive(Clone, Debug, Default)]
pub(super) struct Spread {
    /// The time over which the node spreads its rolls; 0 while it has few.
    window_us: u64,
    /// This segment's place in that time, from 0 for its end to `u16::MAX` for its start.
    place: u16,
    /// The range's time between rolls when an earlier segment moved it out of step, or 0.
    pub period_us: u64,
}

impl Spread {
    /// Starts with the period that the predecessor has passed on.
    pub fn inherited(period_us: u64) -> Self {
        Spread {
            period_us,
            ..Spread::default()
        }
    }

    /// Gives `segment` its place in a window. The window never shrinks, or the last rolls of many
    /// would bunch up.
    pub fn widen(&mut self, window_us: u64, segment: SegmentId) {
        if window_us > self.window_us {
            self.window_us = window_us;
            self.place = SplitMix64(segment.0).next_u64() as u16;
        }
    }

    /// Returns whether the segment is one of many that roll on its node.
    pub fn is_among_many(&self) -> bool {
        self.window_us > 0
    }

    /// Returns whether the range is out of step even if it now rolls every `period_us`. A spread
    /// over a much shorter period would leave its rolls bunched.
    pub fn holds_for(&self, period_us: u64) -> bool {
        period_us / 2 < self.period_us
    }

    /// Returns whether the successor is out of step after a switch that has waited so long.
    pub fn survives(&self, switch_wait_us: u64) -> bool {
        switch_wait_us < LATE_SWITCH_US && (self.is_among_many() || self.period_us > 0)
    }

    /// Returns the size at which the segment switches. `growth_in` says by how much it grows in so
    /// many microseconds.
    pub fn switch_size(&self, hard_cap: u64, growth_in: impl FnOnce(u64) -> u64) -> u64 {
        if !self.is_among_many() || self.period_us > 0 {
            return hard_cap;
        }
        self.place_below(hard_cap, growth_in(self.window_us))
    }

    /// Returns the age at which the segment switches.
    pub fn switch_age_us(&self, max_age_us: u64) -> u64 {
        if self.holds_for(max_age_us) {
            return max_age_us;
        }
        self.place_below(max_age_us, self.window_us)
    }

    /// Returns this segment's point in the last `room` below `limit`, but not in the first quarter.
    fn place_below(&self, limit: u64, room: u64) -> u64 {
        let room = room.min(limit - limit.div_ceil(4));
        limit - ((u128::from(room) * u128::from(self.place)) >> u16::BITS) as u64
    }
}
