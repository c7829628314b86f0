//! Judges the replicas of heads and candidates. Repairs copy only sealed segments, so a head that
//! lacks a replica is rolled, and a candidate is released. Without that, replaced disks would cost
//! an idle range its recovery quorum.

use crate::planner::admin::roll_request;
use crate::planner::{Context, Planner};
use crate::{Command, Meta};
use seam_wire::copies::CopyState;
use seam_wire::health::CopyCondition::{self, *};
use seam_wire::meta::{BeginRight, RollReason};
use seam_wire::{NodeId, SegmentId};
use std::collections::BTreeSet;

/// Iterates over all heads and their planned or ready candidates.
pub(super) fn unsealed_segments(meta: &Meta) -> impl Iterator<Item = SegmentId> {
    let heads = meta.ranges.values().filter_map(|range| range.head);
    let all = meta.with_descendants(heads.collect()).into_iter();
    all.filter(|id| meta.record(*id).state.is_unsealed())
}

impl Planner {
    /// Judges each replica of an unsealed segment by its node's list of copies, primary first.
    /// Panics if the segment is unknown.
    pub(super) fn replicas(&self, cx: Context<'_>, id: SegmentId) -> Vec<(NodeId, CopyCondition)> {
        let planned_at = self
            .candidate_times
            .get(&id)
            .map_or(cx.now, |t| t.planned_at);
        let is_young = cx.now < planned_at.after_ms(self.timing.repair.catch_up_ms);
        let primary = self.present_inventory(cx.meta.record(id).primary());
        let lags = |node| primary.is_some_and(|listed| listed.lagging.contains(&(id, node)));
        let condition = |node| match self.present_inventory(node) {
            None if self.standing(node).is_unknown() => Unknown,
            None => Away,
            Some(inventory) => match inventory.copies.get(id) {
                CopyState::Open if lags(node) => Lagging,
                CopyState::Open | CopyState::Closed(_) => Confirmed,
                CopyState::Damaged => Damaged,
                CopyState::Absent if is_young && id >= inventory.first_new_segment => CatchingUp,
                CopyState::Absent => Missing,
            },
        };
        let nodes = cx.meta.record(id).replicas.iter();
        nodes.map(|&node| (node, condition(node))).collect()
    }

    /// Returns whether an unsealed segment has fewer good replicas than its topic asks for. A
    /// replica counts as good while the leader awaits its node's list of copies.
    pub(super) fn lacks_replica(&self, cx: Context<'_>, id: SegmentId) -> bool {
        let replicas = self.replicas(cx, id).into_iter();
        let good = replicas.filter(|(_, condition)| condition.is_good() || *condition == Unknown);
        good.count() < cx.meta.wanted_copies(cx.meta.record(id))
    }

    /// Proposes to roll head `id` and to release its candidates, each if it has lost a replica, has
    /// an outdated quorum, uses a leaving or reserved node, or is old and could lie in more zones.
    ///
    /// Does nothing unless usable nodes can take all new replicas, or more than work now. Losses on
    /// a running node renew a range only once in `reroll_ms`.
    pub(in crate::planner) fn renew_unsealed(&mut self, cx: Context<'_>, id: SegmentId) {
        let head = cx.meta.record(id);
        for segment in cx
            .meta
            .waiting_candidates(&head.candidates, BeginRight::Primary)
        {
            let candidate = cx.meta.record(segment);
            if !candidate.release_asked && self.reason_to_renew(cx, segment).is_some() {
                self.propose(cx, Command::AskRelease { segment });
            }
        }
        if head.roll_requested == 0
            && let Some(reason) = self.reason_to_renew(cx, id)
            && self.take_turn(cx, id)
        {
            self.propose(cx, roll_request(cx.meta, id, reason));
        }
    }

    /// Returns whether a successor of the segment would lie in more zones.
    fn could_use_more_zones(&self, cx: Context<'_>, id: SegmentId) -> bool {
        let segment = cx.meta.record(id);
        let zones =
            |ids: &[NodeId]| BTreeSet::from_iter(ids.iter().map(|id| &cx.meta.nodes[id].view.zone));
        let used = zones(&segment.replicas);
        let place = || self.place_candidate(cx, cx.meta.config_of(segment), &segment.replicas, &[]);
        used.len() < segment.replicas.len()
            && cx.meta.nodes().any(|node| !used.contains(&node.zone))
            && place().is_ok_and(|replicas| zones(&replicas).len() > used.len())
    }

    /// Returns why the segment should be replaced now. Counts that against the range's limit.
    fn reason_to_renew(&mut self, cx: Context<'_>, id: SegmentId) -> Option<RollReason> {
        let planned_at = self.times_of(cx.now, id).planned_at;
        let is_old = cx.now >= planned_at.after_ms(self.timing.repair.reroll_ms);
        let segment = cx.meta.record(id);
        // A node that has just returned may still open the replicas that it missed.
        let lost_in_session = self
            .replicas(cx, id)
            .into_iter()
            .filter_map(|(node, condition)| {
                let inventory = self.present_inventory(node)?;
                let had_time = cx.now >= inventory.began_at.after_ms(self.timing.ready_timeout_ms);
                let is_lost = condition == Damaged || (condition == Missing && had_time);
                is_lost.then_some(id >= inventory.first_new_segment)
            });
        // What a node lost before its session, one roll mends. What it lost since may recur
        // forever.
        let (reason, may_recur) = if segment.quorum() != cx.meta.config_of(segment).quorum() {
            (RollReason::ReplicaCount, false)
        } else if segment
            .replicas
            .iter()
            .any(|node| cx.meta.is_departing(*node))
            || (is_old && self.could_use_more_zones(cx, id))
        {
            (RollReason::Drain, false)
        } else {
            (RollReason::ReplicaLost, lost_in_session.min()?)
        };
        let replicas = self.replicas(cx, id).into_iter();
        let working = replicas.filter(|(_, it)| !matches!(it, Away | Damaged | Missing));
        if !self.can_place_better(cx, segment, working.count()) {
            return None;
        }
        let rerolled = &mut self.copies.rerolled;
        let new_use = (cx.meta.next_segment(), cx.now);
        let allowed = !may_recur || id < rerolled.entry(segment.range).or_insert(new_use).0;
        allowed.then_some(reason)
    }
}
