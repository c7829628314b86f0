//! Replaces heads and candidates whose replicas are not what they should be. Repairs copy only
//! sealed segments, so a head that lacks a replica is rolled, and a candidate is released. Without
//! that, replaced disks would cost an idle range its recovery quorum.

use super::{Rolls, roll_request};
use crate::Command;
use crate::planner::{Context, Copies, Nodes, Outbox};
use seamlog_wire::meta::{BeginRight, RollReason};
use seamlog_wire::{SegmentId, Tick};

impl Rolls {
    /// Proposes to roll head `id` and to release its candidates, each if it has lost a replica, has
    /// an outdated quorum, uses a node that is being removed or is reserved for maintenance, or
    /// could use more zones or hosts.
    ///
    /// Does nothing unless usable nodes can take all new replicas, or more than work now. Losses on
    /// a running node renew a range only once in `reroll_ms`.
    pub(super) fn renew_unsealed(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &mut Outbox,
        id: SegmentId,
    ) {
        let head = cx.meta.record(id);
        if could_spread(cx, nodes, copies, out, id) {
            self.crowded_since.entry(head.range).or_insert(cx.now);
        } else {
            self.crowded_since.remove(&head.range);
        }
        for segment in cx
            .meta
            .waiting_candidates(&head.candidates, BeginRight::Primary)
        {
            let candidate = cx.meta.record(segment);
            if !candidate.release_asked
                && self
                    .reason_to_renew(cx, nodes, copies, out, segment)
                    .is_some()
            {
                out.propose(cx, Command::AskRelease { segment });
            }
        }
        if head.roll_requested == 0
            && let Some(reason) = self.reason_to_renew(cx, nodes, copies, out, id)
            && self.take_turn(cx, id)
        {
            out.propose(cx, roll_request(cx.meta, id, reason));
        }
    }

    /// Returns why the segment should be replaced now. Counts that against the range's limit.
    fn reason_to_renew(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &Outbox,
        id: SegmentId,
    ) -> Option<RollReason> {
        let may_spread = cx.now >= self.spreads_at(cx, id);
        let segment = cx.meta.record(id);
        // One roll mends the loss of a replica from before the node's current session. A loss
        // during the session may recur forever.
        let (reason, may_recur) = if segment.quorum() != cx.meta.config_of(segment).quorum() {
            (RollReason::ReplicaCount, false)
        } else if segment
            .replicas
            .iter()
            .any(|node| cx.meta.is_departing(*node))
            || (may_spread && could_spread(cx, nodes, copies, out, id))
        {
            (RollReason::Drain, false)
        } else {
            (
                RollReason::ReplicaLost,
                copies.lost_in_session(cx, self, id)?,
            )
        };
        let working = copies.working_replicas(cx, self, id);
        if !nodes.can_place_better(cx, out, segment, working) {
            return None;
        }
        let rerolled = &mut self.rerolled;
        let new_use = (cx.meta.next_segment(), cx.now);
        let allowed = !may_recur || id < rerolled.entry(segment.range).or_insert(new_use).0;
        allowed.then_some(reason)
    }

    /// Returns from when segment `id` may be replaced to spread it. The wait doubles with
    /// each roll that fails to spread the range, up to `reroll_ms`. The candidate of a head that is
    /// not crowded always waits that long.
    fn spreads_at(&mut self, cx: Context<'_>, id: SegmentId) -> Tick {
        let planned_at = self.times_of(cx.now, id).planned_at;
        let longest_ms = cx.timing.repair.reroll_ms;
        let Some(&since) = self.crowded_since.get(&cx.meta.record(id).range) else {
            return planned_at.after_ms(longest_ms);
        };
        let tried_ms = planned_at.since(since) / 1000;
        let wait_ms = tried_ms.max(cx.timing.ready_timeout_ms);
        planned_at.max(since).after_ms(wait_ms.min(longest_ms))
    }

    /// Lifts the limit on the ranges whose last renewal was `reroll_ms` ago, and forgets deleted
    /// ranges.
    pub fn expire_renewals(&mut self, cx: Context<'_>) {
        self.crowded_since
            .retain(|range, _| cx.meta.ranges.contains_key(range));
        let reroll_ms = cx.timing.repair.reroll_ms;
        self.rerolled
            .retain(|_, (_, at)| cx.now < at.after_ms(reroll_ms));
    }
}

/// Returns whether the segment is crowded (in too few zones or on too few hosts), and a successor
/// would be spread better.
pub(in crate::planner) fn could_spread(
    cx: Context<'_>,
    nodes: &Nodes,
    copies: &Copies,
    out: &Outbox,
    id: SegmentId,
) -> bool {
    let segment = cx.meta.record(id);
    let used = copies.layout(&segment.replicas);
    let place = || nodes.place_successor(cx, out, segment, &[]);
    let mut others = copies.spreading_nodes(&used, segment.replicas.len());
    others.next().is_some()
        && place().is_ok_and(|replicas| copies.layout(&replicas).is_wider_than(&used))
}
