//! Checks what nodes say about their copies against their disks, and every deletion of a copy
//! against the copies that remain. A failed check panics.
//!
//! No leader can know of a fault at once. So it may count a copy if the node's registered
//! incarnation has really had it, and has not deleted it.
//!
//! A closed copy is a complete and synced file of a sealed segment. A holder is a node that should
//! have one, and a spare is a copy on another node. The true leader is the member that leads
//! metad's log now, whatever others believe.

use crate::host;
use crate::world::World;
use crate::world::coverage::Situation;
use crate::world::files::{digest_on, sealed_offsets};
use crate::world::process::{id_of, index_of};
use crate::world::servers::DELETE_ORDER_US;
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::meta::SegmentView;
use seamlog_wire::{Incarnation, NodeId, SegmentId};
use segd_core::node::Node;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Copies {
    /// The closed copies that each incarnation has had and not deleted.
    closed: BTreeSet<(NodeId, Incarnation, SegmentId, Digest)>,
    /// The copies that were whole when a true leader ordered their reading.
    read_whole: BTreeSet<(NodeId, SegmentId)>,
    /// When the true leader last ordered each spare to be deleted, in simulated microseconds.
    delete_ordered_at: BTreeMap<(NodeId, SegmentId), u64>,
    /// The segments of which a fault has harmed all copies, or all but one on a node that it took
    /// down. An operator may give up sealed records only in these.
    pub ruined: BTreeSet<SegmentId>,
}

impl World {
    /// Returns the replica count of the segment's topic, or 0 if that is deleted. An offloaded
    /// segment needs no copies either, while its object counts as good and its topic offloads.
    pub(in crate::world) fn wanted_copies(&self, view: &SegmentView) -> usize {
        let has_object = view.object.as_ref().is_some_and(|it| !it.is_bad);
        let config = self.config_of(view.spec.range);
        let config = config.filter(|it| !(it.offloads() && has_object && view.holders.is_empty()));
        config.map_or(0, |config| config.replicas.into())
    }

    /// Returns whether the registered incarnation of `node` has listed a closed copy of `segment`
    /// and not deleted it. If metad knows the segment's digest, the copy's must match.
    pub(in crate::world) fn may_count(&self, node: NodeId, segment: SegmentId) -> bool {
        self.meta.node(node).is_some_and(|view| {
            let digest = self.meta.digest(segment);
            let key = |any| {
                (
                    node,
                    view.incarnation,
                    segment,
                    digest.unwrap_or(Digest(any)),
                )
            };
            self.oracle
                .copies
                .closed
                .range(key(0)..=key(u64::MAX))
                .next()
                .is_some()
        })
    }

    /// Asserts that the leader may count at least as many holders as the topic asks for. The
    /// panic's message begins with `occasion`.
    pub(super) fn assert_enough_copies(&self, view: &SegmentView, occasion: &str) {
        let id = view.spec.id;
        let wanted = self.wanted_copies(view);
        let mut good = view.holders.clone();
        good.retain(|node| self.may_count(*node, id));
        assert!(
            good.len() >= wanted,
            "{occasion}, but {id} needs {wanted} copies and has {good:?}"
        );
    }

    /// Records a closed copy that node `n` is about to report. The first time, asserts that the
    /// file has the reported digest, if the segment is sealed and no fault has harmed the file.
    pub(in crate::world) fn check_listed(&mut self, n: u8, segment: SegmentId, state: CopyState) {
        let node = id_of(n);
        let incarnation = self.node(n).process.incarnation;
        self.reached(Situation::CorruptionFound, state == CopyState::Corrupt);
        if let CopyState::Closed(digest) = state {
            self.note_entries(node, segment, digest);
        }
        if let CopyState::Closed(digest) = state
            && self
                .oracle
                .copies
                .closed
                .insert((node, incarnation, segment, digest))
            && let Some(view) = self.sealed_view(segment)
            && !self.node(n).tampered.contains(&segment)
        {
            let found = digest_on(node, &view);
            assert_eq!(found, Some(digest), "H1: {node} lists {segment} as closed");
            let offsets = sealed_offsets(&view).map(|offsets| (segment, offsets));
            self.node(n).closed.extend(offsets);
        }
    }

    /// Returns whether a fault has cost the node's copy of a sealed segment some of its records.
    fn is_harmed(&self, node: NodeId, segment: SegmentId) -> bool {
        self.node_by_id(node).tampered.contains(&segment)
            && self
                .sealed_view(segment)
                .is_some_and(|view| digest_on(node, &view).is_none())
    }

    /// Returns whether the copy is harmed, and no reading that a leader ordered can have passed.
    fn hides_rot(&self, node: NodeId, segment: SegmentId) -> bool {
        !self.oracle.copies.read_whole.contains(&(node, segment)) && self.is_harmed(node, segment)
    }

    /// Records the true leader's order that `node` read its copies of `segments`.
    pub(super) fn note_reading(&mut self, node: NodeId, segments: &[SegmentId]) {
        for &segment in segments {
            if self.is_harmed(node, segment) {
                self.reached(Situation::RottenCopyRead, true);
            } else {
                self.oracle.copies.read_whole.insert((node, segment));
            }
        }
    }

    /// Asserts that a proposed drop relies on no copy whose harm a reading would have found.
    pub(super) fn check_good_holders(
        &self,
        segment: SegmentId,
        good_holders: &[(NodeId, Incarnation)],
    ) {
        for &(node, _) in good_holders {
            assert!(
                !self.hides_rot(node, segment),
                "H15: the leader drops a holder of {segment}, and {node} has a harmed copy"
            );
        }
    }

    /// Records the true leader's order to delete a spare. Asserts that `node` is no holder and that
    /// enough copies remain, if the segment is sealed and the leader has applied all commands.
    pub(in crate::world) fn check_delete_order(&mut self, node: NodeId, segment: SegmentId) {
        self.oracle
            .copies
            .delete_ordered_at
            .insert((node, segment), host::now_us());
        if let Some(view) = self
            .sealed_view(segment)
            .filter(|_| self.leader_is_current())
        {
            assert!(
                !view.holders.contains(&node),
                "H2: {node} holds the spare {segment}"
            );
            self.assert_enough_copies(&view, "H2: the leader has a spare deleted");
            let holders = view.holders.iter();
            let sound = holders.filter(|it| !self.hides_rot(**it, segment)).count();
            assert!(
                sound >= self.wanted_copies(&view),
                "H15: the leader has a spare of {segment} deleted, and relies on a harmed copy"
            );
        }
    }

    /// Records that node `n` deletes what it has of `segment`. If metad retains the segment,
    /// asserts that a leader has ordered this within `DELETE_ORDER_US`, allowing for clock drift.
    pub(in crate::world) fn check_deletion(&mut self, n: u8, segment: SegmentId) {
        let node = id_of(n);
        let incarnation = self.node(n).process.incarnation;
        self.node(n).closed.remove(&segment);
        let copies = &mut self.oracle.copies;
        copies
            .closed
            .retain(|it| (it.0, it.1, it.2) != (node, incarnation, segment));
        if self
            .meta
            .segment(segment)
            .is_none_or(|view| view.state.retained_start().is_none())
        {
            return;
        }
        let Some(ordered_at) = copies.delete_ordered_at.get(&(node, segment)) else {
            panic!("H6: {node} deletes {segment}, and no leader has ordered that");
        };
        let age_us = host::now_us() - ordered_at;
        assert!(
            age_us <= super::slowest_us(DELETE_ORDER_US),
            "H2: {node} deletes {segment} on an order that is {age_us} us old"
        );
        self.reached(Situation::SpareDeleted, true);
    }

    /// Asserts that each replica for which node `n` would answer a recovery has all records that
    /// the node has ever acknowledged, on any disk.
    pub(in crate::world) fn check_vouching(&self, n: u8, node: &Node) {
        for (id, _) in node
            .copy_states()
            .filter(|(_, state)| *state == CopyState::Open)
        {
            if let Some(replica) = node.replica(id).filter(|it| it.complete().is_none())
                && let Some(view) = self.meta.segment(id).filter(|it| it.state.is_unsealed())
                && let Some(start) = view.state.start()
            {
                let has = replica.written_end().max(start);
                let acked = self.oracle.promises.acked(n, id);
                assert!(
                    acked <= has,
                    "H5: {} acked {id} below {acked}, and vouches for {has}",
                    node.id()
                );
            }
        }
    }

    /// Returns whether the running incarnation of `node` is still reserved. If so, asserts that
    /// wiping it leaves no sealed segment more than one copy short. Excepts empty segments, and
    /// those whose copy the node has already lost.
    pub(in crate::world) fn check_wipe(&mut self, node: NodeId) -> bool {
        let reserved = self.meta.reservation(node).map(|it| it.incarnation);
        if reserved != Some(self.node_by_id(node).process.incarnation) {
            return false;
        }
        for view in self.sealed().filter(|view| view.holders.contains(&node)) {
            let is_wiped = |other: NodeId| {
                let id = view.spec.id;
                let shadow = self.node_by_id(other);
                // A replica that has every record that it has acked has lost nothing.
                let acked = self.oracle.promises.acked(index_of(other), id);
                let only_lags = shadow.replicas.get(&id).is_some_and(|it| {
                    Some(acked) <= view.state.start()
                        || (!it.end_unknown && acked <= it.written.end)
                });
                id < shadow.lost_below && !only_lags && digest_on(other, &view).is_none()
            };
            let left = view
                .holders
                .iter()
                .filter(|other| **other != node && !is_wiped(**other));
            let is_empty = sealed_offsets(&view).is_some_and(|offsets| offsets.is_empty());
            assert!(
                is_empty
                    || is_wiped(node)
                    || left.count() + 1 >= self.wanted_copies(&view).min(view.holders.len()),
                "H10: {node} may be wiped, although another copy of {} is lost",
                view.spec.id
            );
        }
        self.reached(Situation::ReservedWiped, true);
        true
    }
}
