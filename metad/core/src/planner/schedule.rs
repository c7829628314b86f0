//! Decides which ranges the planner reconciles, and when.

use crate::Meta;
use seamlog_wire::{RangeId, Tick};
use std::collections::BTreeSet;

/// A tick looks at this many ranges in turn, beside those that have changed since the last one.
const RANGES_PER_TICK: usize = 512;
/// A tick looks at this many changed ranges at most. The others wait for the next tick.
const CHANGED_PER_TICK: usize = 4096;
/// A step of the planner reconciles at most this many ranges, so that it holds no heartbeat up.
pub(super) const RANGES_PER_STEP: usize = 1024;

/// The ranges that wait to be reconciled: now, at a timer, or in a tick.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The ranges for which a command was applied or proposed since the last tick.
    changed: BTreeSet<RangeId>,
    /// The range at which the next tick continues the round.
    tick_from: RangeId,
    /// Ranges that the next `settle` reconciles.
    dirty: BTreeSet<RangeId>,
    /// The range at which the running pass over all ranges continues.
    pass_from: Option<RangeId>,
    /// A pass must start, after the running one if there is one.
    pass_due: bool,
    /// Timers that each mark a range as dirty at the given time.
    wakeups: BTreeSet<(Tick, RangeId)>,
}

impl Schedule {
    /// Makes the next `settle` reconcile the range.
    pub fn mark(&mut self, range: RangeId) {
        self.dirty.insert(range);
    }

    /// Makes the next steps reconcile all ranges.
    pub fn mark_all(&mut self) {
        self.pass_due = true;
    }

    /// Marks the next ranges of a pass as dirty. They fill only half of a step, so that the rolls
    /// and recoveries which wait in a queue have the other half.
    pub fn continue_pass(&mut self, meta: &Meta) {
        if self.pass_from.is_none() && std::mem::take(&mut self.pass_due) {
            self.pass_from = Some(RangeId::default());
        }
        if let Some(from) = self.pass_from {
            let mut ranges = meta.ranges.range(from..).map(|(id, _)| *id);
            let room = (RANGES_PER_STEP / 2).saturating_sub(self.dirty.len());
            self.dirty.extend(ranges.by_ref().take(room));
            self.pass_from = ranges.next();
        }
    }

    /// Returns whether ranges wait to be reconciled.
    pub fn has_work(&self) -> bool {
        self.pass_due || self.pass_from.is_some() || !self.dirty.is_empty()
    }

    /// Sets a timer that marks the range as dirty.
    pub fn wake_at(&mut self, at: Tick, range: RangeId) {
        self.wakeups.insert((at, range));
    }

    /// Includes the ranges in the next tick.
    pub fn note_changed(&mut self, ranges: impl IntoIterator<Item = RangeId>) {
        self.changed.extend(ranges);
    }

    /// Returns the time of the earliest timer.
    pub fn next_wakeup(&self) -> Option<Tick> {
        self.wakeups.first().map(|(at, _)| *at)
    }

    /// Removes the expired timers, and marks their ranges as dirty.
    pub fn wake_due(&mut self, now: Tick) {
        while let Some(&(_, range)) = self.wakeups.first().filter(|(at, _)| *at <= now) {
            self.wakeups.pop_first();
            self.dirty.insert(range);
        }
    }

    /// Removes and returns the dirty range with the lowest id.
    pub fn pop_dirty(&mut self) -> Option<RangeId> {
        self.dirty.pop_first()
    }

    /// Marks the ranges of the next tick as dirty. Returns them, and whether they end a round.
    pub fn start_tick(&mut self, meta: &Meta) -> (BTreeSet<RangeId>, bool) {
        let changed = std::iter::from_fn(|| self.changed.pop_first());
        let mut ranges = BTreeSet::from_iter(changed.take(CHANGED_PER_TICK));
        let mut round = meta.ranges.range(self.tick_from..).map(|(id, _)| *id);
        ranges.extend(round.by_ref().take(RANGES_PER_TICK));
        self.tick_from = round.next().unwrap_or_default();
        self.dirty.extend(&ranges);
        (ranges, self.tick_from == RangeId::default())
    }
}
