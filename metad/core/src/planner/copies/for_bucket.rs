//! Answers the planner's `bucket` part: which nodes are present (they work and have listed their
//! copies), and which segments need work in the bucket.

use super::Copies;
use super::changes::MAX_CHANGES;
use super::ledger::{Finding, Task};
use crate::planner::Context;
use crate::{CopyChange, CopyStep};
use seamlog_wire::{NodeId, RangeId, SegmentId};

impl Copies {
    pub fn is_present(&self, node: NodeId) -> bool {
        self.standing(node).is_present()
    }

    /// Returns the size of a present node's disk.
    pub fn disk_bytes(&self, node: NodeId) -> Option<u64> {
        Some(self.present_inventory(node)?.disk_bytes)
    }

    /// Returns whether a node that is present has yet to say whether it has a bucket.
    pub fn awaits_bucket_report(&self, node: NodeId) -> bool {
        let inventory = self.present_inventory(node);
        inventory.is_some_and(|it| !it.has_reported_bucket)
    }

    pub fn awaits_bucket_reports(&self) -> bool {
        let mut nodes = self.inventories.keys();
        nodes.any(|id| self.awaits_bucket_report(*id))
    }

    /// Like [`Self::awaits_bucket_reports`], but only for nodes whose session has just begun.
    pub fn awaits_new_bucket_report(&self, cx: Context<'_>) -> bool {
        let wait_ms = cx.timing.repair.inventory_wait_ms;
        self.inventories.iter().any(|(id, session)| {
            cx.now < session.began_at.after_ms(wait_ms) && self.awaits_bucket_report(*id)
        })
    }

    /// Returns whether any node has said whether it has a bucket.
    pub fn has_bucket_report(&self) -> bool {
        self.inventories.values().any(|it| it.has_reported_bucket)
    }

    /// Returns whether only the object can supply the segment's records.
    pub fn needs_bucket(&self, cx: Context<'_>, id: SegmentId) -> bool {
        self.survey(cx, id).is_some_and(|it| it.needs_bucket())
    }

    /// Iterates over the segments that need an upload in the place of their bad object.
    pub fn objects_to_replace(&self) -> impl Iterator<Item = SegmentId> {
        self.ledger.queue(Task::Replace)
    }

    /// Iterates over at most `limit` segments whose object a node must read. Omits the segments
    /// that await a new assessment, because their queued task may be a read that has just
    /// succeeded.
    pub fn objects_to_read(&self, limit: usize) -> impl Iterator<Item = SegmentId> {
        let due = self.ledger.queue(Task::ReadObject).take(limit);
        due.filter(|id| !self.dirty.contains(id))
    }

    /// Returns the offloads that are due. Each drops all holders of a segment that has an object.
    pub fn due_offloads(&self, cx: Context<'_>) -> Vec<CopyChange> {
        let due = self.ledger.queue(Task::Offload).take(MAX_CHANGES);
        due.filter_map(|id| self.survey(cx, id))
            .filter(|survey| survey.is_due(Task::Offload))
            .map(|survey| survey.change(CopyStep::Offload))
            .collect()
    }

    /// Iterates over the ranges of topics with `bucket = off` that still have objects, and need
    /// none of them because all their copies are back.
    pub fn ranges_with_needless_objects(&self, cx: Context<'_>) -> impl Iterator<Item = RangeId> {
        let uploaded = cx.meta.holdings.uploaded.range(..);
        let topics = uploaded.filter_map(move |(id, _)| cx.meta.topic_record(id));
        let leaving = topics.filter(|topic| !topic.config().uploads() && !self.is_counting());
        let ranges = leaving.flat_map(|topic| topic.ranges.iter().copied());
        ranges.filter(move |id| {
            let needed = self.ledger.in_range(*id, Finding::NeedsObject);
            cx.meta.ranges[id].last_uploaded.is_some() && needed.count == 0
        })
    }
}
