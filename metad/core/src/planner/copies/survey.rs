//! Judges each copy of one sealed segment.
//!
//! A copy is confirmed only by the current session of a present node (invariant H1). Until a digest
//! is committed, the right one is the one that more holders report than any other.
//!
//! A node is present if it works and has listed its copies. A *spare* is a copy on a node that is
//! not a holder. A node is *leaving* if an operator has ordered its removal, and *reserved* if
//! metad has promised that it may be stopped or wiped.

use super::orders::RepairFailure;
use super::standing::Standing;
use super::{Copies, copies_of};
use crate::planner::Context;
use crate::state::records::SegmentRecord;
use seamlog_wire::bucket::OBJECT_SOURCE;
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::health::CopyCondition::{self, *};
use seamlog_wire::{NodeId, SegmentId, Tick};

/// What one node has, or should have, of a segment.
#[derive(Clone, Copy)]
pub(super) struct NodeCopy<'a> {
    pub node: NodeId,
    /// Whether the node is present, leaving or reserved.
    pub(super) standing: Standing,
    /// What the node reports. `Absent` unless the node is present.
    pub state: CopyState,
    /// What the leader concludes from `state`, `standing` and the right digest.
    pub condition: CopyCondition,
    /// Set if the node's latest repair of the segment failed.
    pub failure: Option<&'a RepairFailure>,
}

impl NodeCopy<'_> {
    /// Returns whether the copy is confirmed, on a node that is neither leaving nor reserved. Only
    /// such a copy may justify dropping or deleting another.
    pub(super) fn is_good_and_stays(&self) -> bool {
        self.condition == Confirmed && self.standing.is_dependable()
    }

    /// Returns whether the node is present, and its repairs of the segment fail again and again.
    pub(super) fn keeps_failing(&self) -> bool {
        self.standing.is_present() && self.failure.is_some_and(RepairFailure::persists)
    }

    /// Returns whether the node is present and may have some of the records.
    pub(super) fn is_source(&self) -> bool {
        self.state != CopyState::Absent || self.condition == CatchingUp
    }
}

/// All copies of one sealed segment.
pub(super) struct Survey<'a> {
    /// What the leader knows about the copies of all segments.
    pub(super) known: &'a Copies,
    pub(super) cx: Context<'a>,
    pub id: SegmentId,
    pub segment: &'a SegmentRecord,
    /// The topic's replica count, or 0 if the segment is offloaded: kept only in the bucket.
    pub wanted: usize,
    /// The right digest. `None` if none is committed, and the holders report none or are tied.
    pub digest: Option<Digest>,
    /// One entry for each holder, whether or not it has a copy.
    pub holders: Vec<NodeCopy<'a>>,
    /// The copies on nodes that are not holders.
    pub spares: Vec<NodeCopy<'a>>,
}

impl Copies {
    /// Surveys a segment. `None` unless it is sealed and not trimmed.
    pub(super) fn survey<'a>(&'a self, cx: Context<'a>, id: SegmentId) -> Option<Survey<'a>> {
        let segment = cx.meta.sealed(id)?;
        let reported = |&node: &NodeId| NodeCopy {
            node,
            standing: self.standing(node),
            state: self
                .present_inventory(node)
                .map_or(CopyState::Absent, |i| i.copies.get(id)),
            condition: Unknown,
            failure: self.failures.get(&(id, node)),
        };
        let mut holders: Vec<_> = segment.holders().iter().map(reported).collect();
        let spares = self.spares.range(copies_of(id)).map(|((_, node), _)| node);
        let spares = spares.filter(|node| !segment.holders().contains(node));
        let mut spares: Vec<_> = spares.map(reported).collect();
        let digest = segment.digest.or_else(|| leading_digest(&holders));
        for copy in holders.iter_mut().chain(&mut spares) {
            copy.condition = match copy.state {
                _ if copy.standing.is_unknown() => Unknown,
                _ if !copy.standing.is_present() => Away,
                CopyState::Closed(own) if Some(own) == digest => Confirmed,
                CopyState::Closed(_) if digest.is_none() => Disputed,
                CopyState::Closed(_) | CopyState::Corrupt => Corrupt,
                CopyState::Open | CopyState::Absent if self.is_catching_up(cx, id, copy) => {
                    CatchingUp
                }
                CopyState::Open | CopyState::Absent => Missing,
            };
        }
        let wanted = cx.meta.wanted_copies(segment);
        Some(Survey {
            known: self,
            cx,
            id,
            segment,
            wanted,
            digest,
            holders,
            spares,
        })
    }

    /// Returns when the replicas of a segment must have reported finished copies: `catch_up_ms`
    /// after the seal. `None` if this leader did not see the seal, a copy has gone since, or a
    /// tick found that time over.
    pub(super) fn catch_up_deadline(&self, cx: Context<'_>, id: SegmentId) -> Option<Tick> {
        let sealed_at = self.sealed_at.get(&id)?;
        Some(sealed_at.after_ms(cx.timing.repair.catch_up_ms))
    }

    /// Returns whether the node's report of a closed copy may simply be on its way. That needs a
    /// session from before the seal, so a node that returns with a blank disk never qualifies.
    fn is_catching_up(&self, cx: Context<'_>, id: SegmentId, copy: &NodeCopy<'_>) -> bool {
        let inventory = &self.inventories[&copy.node];
        let segment = cx.meta.record(id);
        self.catch_up_deadline(cx, id).is_some_and(|at| cx.now < at)
            && inventory.began_at < self.sealed_at[&id]
            && (copy.state == CopyState::Open || id >= inventory.first_new_segment)
            && segment.replicas.contains(&copy.node)
    }
}

/// Returns the digest that more of `copies` have than any other.
fn leading_digest(copies: &[NodeCopy<'_>]) -> Option<Digest> {
    let digests = || {
        copies.iter().filter_map(|copy| match copy.state {
            CopyState::Closed(digest) => Some(digest),
            CopyState::Open | CopyState::Corrupt | CopyState::Absent => None,
        })
    };
    let votes = |digest| digests().filter(|other| *other == digest).count();
    digests().find(|&one| digests().all(|other| other == one || votes(other) < votes(one)))
}

impl<'a> Survey<'a> {
    /// Iterates over the holders, then the spares.
    pub fn copies(&self) -> impl Iterator<Item = &NodeCopy<'a>> {
        self.holders.iter().chain(&self.spares)
    }

    /// Counts the holders in this condition.
    pub fn count(&self, condition: CopyCondition) -> usize {
        self.holders
            .iter()
            .filter(|copy| copy.condition == condition)
            .count()
    }

    /// Counts the holders whose copy is confirmed or catching up.
    pub fn good(&self) -> usize {
        self.count(Confirmed) + self.count(CatchingUp)
    }

    /// Iterates over the holders for which [`NodeCopy::is_good_and_stays`] is true.
    pub(super) fn good_holders(&self) -> impl Iterator<Item = NodeId> {
        let good_holders = self.holders.iter().filter(|copy| copy.is_good_and_stays());
        good_holders.map(|copy| copy.node)
    }

    /// Returns whether the digest is committed and the segment has at least `wanted` good holders.
    pub(super) fn is_vouched_for(&self) -> bool {
        self.segment.digest.is_some() && self.good_holders().count() >= self.wanted
    }

    /// Returns whether the segment has records other than those whose loss was accepted.
    pub(super) fn has_records(&self) -> bool {
        let state = &self.segment.state;
        let holes = self.segment.holes.iter();
        let lost: u64 = holes.map(|hole| hole.start.until(hole.end)).sum();
        state.start().map(|start| start.plus(lost)) < state.decision().map(|decision| decision.end)
    }

    /// Returns whether a present node or the segment's object in the bucket may have some of the
    /// records.
    pub(super) fn has_source(&self) -> bool {
        self.copies().any(NodeCopy::is_source) || self.segment.object.is_some()
    }

    /// Returns whether some records are known to be readable on no live node, nor in the bucket.
    pub fn is_unreadable(&self) -> bool {
        let may_be_whole =
            |copy: &NodeCopy<'_>| !matches!(copy.condition, Missing | Corrupt | Away);
        let mut failures = self.holders.iter().filter_map(|copy| copy.failure);
        self.has_records()
            && !self.segment.has_good_object()
            && !self.copies().any(may_be_whole)
            && (!self.copies().any(NodeCopy::is_source)
                || failures.any(|failure| failure.holes_in(self.segment).is_some()))
    }

    /// Returns the nodes from which `receiver` can repair its copy, the confirmed ones first. The
    /// order among equals varies with the segment, to spread the reads, and with each failure. The
    /// object comes last.
    pub fn sources(&self, receiver: NodeId) -> Vec<NodeId> {
        let others = self.copies().filter(|copy| copy.node != receiver);
        let mut sources: Vec<_> = others.filter(|copy| copy.is_source()).collect();
        let failure = self.known.failures.get(&(self.id, receiver));
        let turn = self.id.0 + failure.map_or(0, |failure| u64::from(failure.count));
        let first = turn % sources.len().max(1) as u64;
        sources.rotate_left(first as usize);
        sources.sort_by_key(|copy| (copy.condition != Confirmed, copy.condition == Corrupt));
        let object = self.segment.object().map(|_| OBJECT_SOURCE);
        sources.iter().map(|copy| copy.node).chain(object).collect()
    }
}
