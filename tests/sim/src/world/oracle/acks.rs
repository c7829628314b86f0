//! Checks at every ack that an ack quorum of disks really holds the record (invariant R1).

use crate::world::World;
use crate::world::files::sealed_offsets;
use crate::world::shadow::Extent;
use seamlog_wire::meta::SegmentState;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{NodeId, Offset, SegmentId};

impl World {
    /// Returns the part of its replica that `node` may acknowledge.
    pub(in crate::world) fn ackable(&self, node: NodeId, segment: SegmentId) -> Extent {
        match self.plan.topic.ack {
            AckMode::Durable => self.node_by_id(node).synced(segment),
            AckMode::Replicated => self.node_by_id(node).replica(segment).written,
        }
    }

    /// Panics if node `n` acks or publishes `offset` while too few disks hold it. Searches
    /// `segment` and the segments before it, because the ack of a retry can name an earlier offset.
    pub(in crate::world) fn check_ack(&self, n: u8, segment: SegmentId, offset: Offset) {
        let holders = |id: SegmentId, replicas: &[NodeId]| {
            let (mut held, mut corrupt) = (0, 0);
            for node in replicas {
                let segd = self.node_by_id(*node);
                let extent = self.ackable(*node, id);
                // A disk that was lost since counts as having held the record.
                if (extent.start..extent.end).contains(&offset) || id < segd.lost_below {
                    held += 1;
                } else if self.oracle.testimony.was_needed(id, *node) {
                    corrupt += 1;
                }
            }
            // A corrupt file counts like a lost disk, but only beside a real copy (ADR 46).
            if held > 0 { held + corrupt } else { 0 }
        };
        // Retention may have deleted the record, or even the whole segment while its primary was
        // paused.
        let Some(view) = self.meta.segment(segment) else {
            return;
        };
        let range = self.meta.range(view.spec.range);
        if range.is_some_and(|range| offset < range.start) {
            return;
        }
        // Once a compaction has replaced the record's segment, other checks count its copies.
        if Some(&offset) < self.oracle.compactions.ends.get(&view.spec.range) {
            return;
        }
        let mut best = None;
        let mut id = Some(segment);
        while let Some(view) = id.and_then(|id| self.meta.segment(id)) {
            let held = holders(view.spec.id, &view.spec.replicas);
            let quorum = usize::from(view.spec.ack_quorum);
            let is_sealed = matches!(view.state, SegmentState::Sealed { .. });
            // A recovery guarantees only a recovery quorum of copies, and an accepted loss only
            // one.
            let needed = match &view.recovery {
                Some(recovery) if recovery.loss_accepted => 1,
                Some(_) if is_sealed => quorum.min(view.spec.quorum().recovery()),
                _ => quorum,
            };
            // Once a segment has a digest, its copies may move, and other checks count them.
            let is_closed = self.meta.digest(view.spec.id).is_some()
                && sealed_offsets(&view).is_some_and(|offsets| offsets.contains(&offset));
            if held >= needed || is_closed {
                return;
            }
            best = best.max(Some(held));
            id = view.spec.prior;
        }
        panic!(
            "R1: segd-{} commits {offset} of {segment}; at most {best:?} disks hold it",
            n + 1
        );
    }
}
