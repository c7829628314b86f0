//! The fills that a node has been ordered to do, from the order to the report (invariant H13).
//!
//! A fill builds a node's copy of a sealed segment from the nodes that have its data, the sources.

use seamlog_wire::copies::{FailedFill, Fill, Inventory, MAX_HOLES};
use seamlog_wire::{SegmentId, Tick};
use std::collections::{BTreeSet, VecDeque};

/// The most fills that wait or have an unreported failure. The leader repeats a dropped order.
const MAX_FILLS: usize = 4096;

/// Hands out fills in the order of their arrival, and never two of one segment at once.
/// Downloads leave one place free, so that a bucket that hangs delays no repair (invariant B4).
#[derive(Debug, Default)]
pub struct FillQueue {
    /// The orders that have not begun, each with the time of its arrival.
    waiting: VecDeque<(Fill, Tick)>,
    running: BTreeSet<SegmentId>,
    /// The running fills whose only source is the bucket.
    downloads: BTreeSet<SegmentId>,
    /// The running fills whose order is no longer the leader's latest. Their failures go
    /// unreported, because the leader would take them for the result of another order.
    outdated: BTreeSet<SegmentId>,
    /// The failures that no inventory has listed yet, oldest first.
    failed: VecDeque<FailedFill>,
}

impl FillQueue {
    /// Queues an order, in the place of a waiting one for the same segment. Drops it if the queue
    /// is full, or if that segment is being filled; the running fill then becomes outdated.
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

    /// Marks the oldest order that may begin as running, and returns it with the time of its
    /// arrival. Returns `None` if there is none, or if `parallel` fills are running.
    pub fn begin(&mut self, parallel: usize) -> Option<(Fill, Tick)> {
        if self.running.len() >= parallel {
            return None;
        }
        let may_download = self.downloads.is_empty() || self.downloads.len() + 1 < parallel;
        let may_begin = |(fill, _): &(Fill, Tick)| may_download || !fill.is_download();
        let oldest = self.waiting.iter().position(may_begin)?;
        let (fill, since) = self.waiting.remove(oldest)?;
        if fill.is_download() {
            self.downloads.insert(fill.segment);
        }
        self.running.insert(fill.segment);
        Some((fill, since))
    }

    /// Ends a running fill. Keeps its failure for the next report, unless the fill is outdated.
    pub fn end(&mut self, segment: SegmentId, failure: Option<FailedFill>) {
        self.running.remove(&segment);
        self.downloads.remove(&segment);
        if !self.outdated.remove(&segment) {
            self.failed.extend(failure);
        }
    }

    /// Forgets the waiting orders and unreported failures, and marks the running fills as outdated.
    /// The next leader plans for itself.
    pub fn on_session_ended(&mut self) {
        self.waiting.clear();
        self.failed.clear();
        self.outdated.clone_from(&self.running);
    }

    /// Moves failures to `inventory` until their holes number [`MAX_HOLES`] or more. Lists the
    /// other failures, and the waiting and running fills, as `filling`.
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
