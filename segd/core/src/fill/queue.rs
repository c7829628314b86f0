//! The fills that a node has been ordered to do, from the order to the report (invariant H13).

use seam_wire::copies::{FailedFill, Fill, Inventory, MAX_HOLES};
use seam_wire::{SegmentId, Tick};
use std::collections::{BTreeSet, VecDeque};

/// The most fills that wait or have an unreported failure. The leader repeats a dropped order.
const MAX_FILLS: usize = 4096;

/// Hands out fills in the order of their arrival, and never two of one segment at once.
#[derive(Debug, Default)]
pub struct FillQueue {
    /// The orders that have not begun, each with the time of its arrival.
    waiting: VecDeque<(Fill, Tick)>,
    running: BTreeSet<SegmentId>,
    /// The running fills whose order is no longer the leader's latest. Their failures go
    /// unreported, because the leader would take them for the result of another order.
    outdated: BTreeSet<SegmentId>,
    failed: VecDeque<FailedFill>,
}

impl FillQueue {
    /// Queues an order, in the place of a waiting one for the same segment. Ignores it if that
    /// segment is being filled or the queue is full.
    pub fn push(&mut self, now: Tick, fill: Fill) {
        let has_room = self.waiting.len() + self.failed.len() < MAX_FILLS;
        if let Some(old) = self
            .waiting
            .iter_mut()
            .find(|(old, _)| old.segment == fill.segment)
        {
            *old = (fill, now);
        } else if self.running.contains(&fill.segment) {
            self.outdated.insert(fill.segment);
        } else if has_room {
            self.waiting.push_back((fill, now));
        }
    }

    /// Returns the oldest order with the time of its arrival, unless `parallel` fills are running.
    pub fn begin(&mut self, parallel: usize) -> Option<(Fill, Tick)> {
        if self.running.len() >= parallel {
            return None;
        }
        let (fill, since) = self.waiting.pop_front()?;
        self.running.insert(fill.segment);
        Some((fill, since))
    }

    /// Ends a running fill, and keeps its failure for the next report.
    pub fn end(&mut self, segment: SegmentId, failure: Option<FailedFill>) {
        self.running.remove(&segment);
        if !self.outdated.remove(&segment) {
            self.failed.extend(failure);
        }
    }

    /// Forgets the orders that have not begun. The next leader plans for itself.
    pub fn on_session_ended(&mut self) {
        self.waiting.clear();
        self.failed.clear();
        self.outdated.clone_from(&self.running);
    }

    /// Moves the failures to `inventory`, as far as their holes fit, and lists all other fills.
    pub fn report(&mut self, inventory: &mut Inventory) {
        let mut holes = 0;
        while holes < MAX_HOLES
            && let Some(failure) = self.failed.pop_front()
        {
            holes += failure.holes.len();
            inventory.failed.push(failure);
        }
        let filling = &mut inventory.filling;
        filling.extend(&self.running);
        filling.extend(self.waiting.iter().map(|(fill, _)| fill.segment));
        filling.extend(self.failed.iter().map(|failure| failure.segment));
    }
}
