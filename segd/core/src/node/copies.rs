//! The node's closed and corrupt copies, and the orders of metad's leader to delete a copy.
//!
//! A closed copy needs no replica in memory, so the node keeps only a few numbers for it.
//!
//! A copy is closed once its segment is sealed and its file is complete, synced and has a footer.

use super::{Node, Outbox};
use crate::io::{ClosedCopy, Effect, StoredCopy};
use crate::segment::{PeerFrame, Segment};
use crate::traps::{self, Trap};
use seamlog_wire::copies::{CopyOrder, CopyState, Digest};
use seamlog_wire::{NodeId, Offset, SegmentId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// The copies that are closed, corrupt or both.
    pub stored: BTreeMap<SegmentId, StoredCopy>,
    /// The replicas that the shell was asked to close.
    pub closing: BTreeSet<SegmentId>,
    /// The segments whose view contradicts what the node has stored. It deletes none of them.
    pub disputed: BTreeSet<SegmentId>,
    /// The digests that metad has shown to be wrong. A copy that has one serves no reader.
    pub wrong: BTreeMap<SegmentId, Digest>,
    /// The lagging followers of this node's heads, each with the end that it should have by now.
    pub lagging: BTreeMap<(SegmentId, NodeId), Offset>,
    /// The requests that wait for the footer of a closed copy.
    pub waiting: BTreeMap<SegmentId, Vec<PeerFrame>>,
    /// All replicas that earlier processes created on this disk have lower ids.
    opened_below: SegmentId,
}

impl Copies {
    /// Returns what the copy's footer says, even if the copy is corrupt.
    pub fn closed(&self, segment: SegmentId) -> Option<ClosedCopy> {
        self.stored.get(&segment)?.closed
    }

    /// Returns whether this disk may have had a replica of `segment`. The node must not create it
    /// again, or it would tell a recovery that it is empty (invariant H5).
    pub fn may_have_held(&self, segment: SegmentId) -> bool {
        let was_opened = segment < self.opened_below && !traps::active(Trap::DeletedFileIsEmpty);
        was_opened || self.stored.contains_key(&segment)
    }

    /// Returns the state for the inventory. `replica` is [`Segment::replica_state`].
    pub fn state(&self, segment: SegmentId, replica: CopyState) -> CopyState {
        let stored = self.stored.get(&segment).copied().unwrap_or_default();
        match stored.closed {
            _ if stored.corrupt => CopyState::Corrupt,
            Some(closed) => CopyState::Closed(closed.digest),
            None => replica,
        }
    }

    /// Forgets `segment`, except that it is disputed. Returns whether it had a closed or corrupt
    /// copy.
    pub fn remove(&mut self, segment: SegmentId) -> bool {
        self.closing.remove(&segment);
        self.waiting.remove(&segment);
        self.wrong.remove(&segment);
        self.stored.remove(&segment).is_some()
    }
}

impl Node {
    /// Names the closed and corrupt copies on the disk. All replicas that the disk ever had have
    /// ids below `opened_below`. Call this before the first input.
    pub fn set_copies(&mut self, stored: BTreeMap<SegmentId, StoredCopy>, opened_below: SegmentId) {
        self.copies.stored = stored;
        self.copies.opened_below = opened_below;
    }

    /// Returns what the node has of `segment`.
    pub fn copy_state(&self, segment: SegmentId) -> CopyState {
        let replica = self.segments.get(&segment).map(Segment::replica_state);
        self.copies
            .state(segment, replica.unwrap_or(CopyState::Absent))
    }

    /// Returns whether metad's view contradicts the node's replica, whose file must then be kept.
    pub fn disputes(&self, segment: SegmentId) -> bool {
        self.copies.disputed.contains(&segment)
    }

    /// Returns the followers that lack records which were committed `stall_patience_us` ago or
    /// earlier, and forgets those that have caught up.
    pub fn lagging_followers(&mut self) -> Vec<(SegmentId, NodeId)> {
        let mut lagging = std::mem::take(&mut self.copies.lagging);
        lagging.retain(|&(id, node), due| {
            self.primary(id)
                .is_some_and(|primary| primary.quorum().held_by(node) < Some(*due))
        });
        self.copies.lagging = lagging;
        self.copies.lagging.keys().copied().collect()
    }

    /// Returns all that the node has, in no particular order. [`Effect::CopyState`] tells the
    /// changes.
    pub fn copy_states(&self) -> impl Iterator<Item = (SegmentId, CopyState)> {
        let stored = &self.copies.stored;
        let others = self.segments.keys().filter(|id| !stored.contains_key(id));
        stored
            .keys()
            .chain(others)
            .map(|id| (*id, self.copy_state(*id)))
    }

    /// Deletes a copy if the order agrees with the node's view and the segment is not disputed. For
    /// a spare (a copy on a node that is no holder), `age_us` must also be below `delete_order_us`.
    /// Lists the copy again even if it stays, because the leader counts it as gone until it hears
    /// otherwise. Ignores other orders.
    pub(super) fn on_delete_order(&mut self, order: &CopyOrder, age_us: u64, out: &mut Outbox) {
        let view = |segment| self.metadata.views.get(&segment);
        let (segment, obey) = match *order {
            CopyOrder::Repair(_)
            | CopyOrder::Verify(_)
            | CopyOrder::Compact(_)
            | CopyOrder::Bucket(_) => return,
            CopyOrder::DeleteSpare {
                segment,
                holders_version,
            } => {
                // A node that slept may be needed as a holder again, and its view is as old as the
                // order (invariant H2).
                let is_fresh = age_us < self.settings.delete_order_us;
                let is_spare = view(segment).is_some_and(|view| {
                    view.state.decision().is_some()
                        && view.holders_version == holders_version
                        && !view.holders.contains(&self.id)
                });
                (
                    segment,
                    (is_fresh && is_spare) || traps::active(Trap::StaleDeleteObeyed),
                )
            }
            CopyOrder::DeleteDiscarded { segment } => (
                segment,
                view(segment).is_none_or(|view| view.state.is_discarded()),
            ),
        };
        if obey && !self.copies.disputed.contains(&segment) {
            self.visit(segment, out, |segment, cx| segment.delete(None, cx));
        }
        let state = self.copy_state(segment);
        out.push(Effect::CopyState { segment, state });
    }
}
