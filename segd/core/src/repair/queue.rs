//! The repairs that a node has been ordered to do, from the order to the report (invariant H13).

use seamlog_wire::copies::{FailedRepair, Inventory, MAX_HOLES, Repair};
use seamlog_wire::{SegmentId, Tick};
use std::collections::{BTreeSet, VecDeque};

/// The most repairs that wait or have an unreported failure. The leader repeats a dropped order.
const MAX_REPAIRS: usize = 4096;

/// Hands out repairs in the order of their arrival, and never two of one segment at once. Downloads
/// from the bucket leave one slot free, so that a bucket that hangs delays no repair (invariant
/// B4).
#[derive(Debug, Default)]
pub struct RepairQueue {
    /// The orders that have not begun, each with the time of its arrival.
    waiting: VecDeque<(Repair, Tick)>,
    running: BTreeSet<SegmentId>,
    /// The running repairs whose only source is the bucket.
    downloads: BTreeSet<SegmentId>,
    /// The running repairs whose order is no longer the leader's latest. Their failures go
    /// unreported, because the leader would take them for the result of another order.
    outdated: BTreeSet<SegmentId>,
    /// The failures that no inventory has listed yet, oldest first.
    failed: VecDeque<FailedRepair>,
}

impl RepairQueue {
    /// Queues an order, in the place of a waiting one for the same segment. Drops it if the queue
    /// is full, or if that segment is being repaired; the running repair then becomes outdated.
    pub fn push(&mut self, now: Tick, repair: Repair) {
        let has_room = self.waiting.len() + self.failed.len() < MAX_REPAIRS;
        if let Some(old) = self
            .waiting
            .iter_mut()
            .find(|(old, _)| old.segment == repair.segment)
        {
            *old = (repair, now);
        } else if self.running.contains(&repair.segment) {
            self.outdated.insert(repair.segment);
        } else if has_room {
            self.waiting.push_back((repair, now));
        }
    }

    /// Marks the oldest order that may begin as running, and returns it with the time of its
    /// arrival. Returns `None` if there is none, or if `parallel` repairs are running.
    pub fn begin(&mut self, parallel: usize) -> Option<(Repair, Tick)> {
        if self.running.len() >= parallel {
            return None;
        }
        let may_download = self.downloads.is_empty() || self.downloads.len() + 1 < parallel;
        let may_begin = |(repair, _): &(Repair, Tick)| may_download || !repair.is_download();
        let oldest = self.waiting.iter().position(may_begin)?;
        let (repair, since) = self.waiting.remove(oldest)?;
        if repair.is_download() {
            self.downloads.insert(repair.segment);
        }
        self.running.insert(repair.segment);
        Some((repair, since))
    }

    /// Ends a running repair. Keeps its failure for the next report, unless the repair is outdated.
    pub fn end(&mut self, segment: SegmentId, failure: Option<FailedRepair>) {
        self.running.remove(&segment);
        self.downloads.remove(&segment);
        if !self.outdated.remove(&segment) {
            self.failed.extend(failure);
        }
    }

    /// Forgets the waiting orders and unreported failures, and marks the running repairs as
    /// outdated. The next leader plans for itself.
    pub fn on_session_ended(&mut self) {
        self.waiting.clear();
        self.failed.clear();
        self.outdated.clone_from(&self.running);
    }

    /// Moves failures to `inventory` until their holes number [`MAX_HOLES`] or more. Lists the
    /// other failures, and the waiting and running repairs, as `repairing`.
    pub fn report(&mut self, inventory: &mut Inventory) {
        let mut holes = 0;
        while holes < MAX_HOLES
            && let Some(failure) = self.failed.pop_front()
        {
            holes += failure.holes.len();
            inventory.failed.push(failure);
        }
        let repairing = &mut inventory.repairing;
        repairing.extend(&self.running);
        repairing.extend(self.waiting.iter().map(|(repair, _)| repair.segment));
        repairing.extend(self.failed.iter().map(|failure| failure.segment));
    }
}
