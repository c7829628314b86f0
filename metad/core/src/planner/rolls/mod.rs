//! The planner's `rolls` part rolls ranges. It asks heads to roll, and provides their successors
//! and the first segment of each range. It reads the parts `nodes` and `copies`.

mod candidates;
mod progress;
mod quota;
mod renewal;
mod timings;
mod turns;

pub(super) use candidates::SuccessorRequest;
pub(super) use renewal::could_spread;

use super::balance::Move;
use super::{Context, Copies, Nodes, Outbox};
use crate::{Command, Meta};
use progress::CandidateTimes;
use seamlog_wire::meta::RollReason;
use seamlog_wire::{RangeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// What this leader knows about the rolls that are under way.
#[derive(Debug, Default)]
pub(super) struct Rolls {
    /// Primaries' requests for a successor, by the old segment.
    successor_requests: BTreeMap<SegmentId, SuccessorRequest>,
    /// Times of each candidate, kept until it is sealed or reclaimed.
    candidate_times: BTreeMap<SegmentId, CandidateTimes>,
    timings: timings::Timings,
    /// The rolls that are being prepared, and those that wait because their node is at its limit.
    turns: turns::Turns,
    /// The rolls that count against a quota, by the principal that created their topic.
    by_owner: BTreeMap<String, quota::OwnerRolls>,
    /// For each range that replaced a segment for a lost replica in the last `reroll_ms`: the next
    /// free segment id then, and the time. Meanwhile only segments below that id are replaced for a
    /// loss that may recur.
    rerolled: BTreeMap<RangeId, (SegmentId, Tick)>,
    /// Since when each head of a range could have used more zones or hosts.
    crowded_since: BTreeMap<RangeId, Tick>,
}

impl Rolls {
    /// Proposes what head `id` lacks while it needs no recovery: a roll off lost, draining or full
    /// nodes, and a requested successor.
    pub fn reconcile_head(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &mut Outbox,
        id: SegmentId,
    ) {
        let head = cx.meta.record(id);
        self.renew_unsealed(cx, nodes, copies, out, id);
        // One request is enough: it stays in the segment's view until the segment is sealed.
        if head.roll_requested == 0 && nodes.should_move(cx, out, head) && self.take_turn(cx, id) {
            let lost = head.replicas.iter().any(|node| nodes.is_lost(cx, *node));
            let reason = if lost {
                RollReason::ReplicaLost
            } else {
                RollReason::Drain
            };
            out.propose(cx, roll_request(cx.meta, id, reason));
        } else if head.roll_requested == 0 && nodes.has_more_room_elsewhere(cx, out, head) {
            out.propose(cx, roll_request(cx.meta, id, RollReason::DiskSpace));
        }
        self.ensure_successor_if_requested(cx, nodes, out, id);
    }

    /// Proposes the requested successors of the ready candidates after head `id`. Such a candidate
    /// may take appends and fill up before metad records the roll into it.
    pub fn reconcile_candidates(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        id: SegmentId,
    ) {
        let head = cx.meta.record(id);
        for candidate in cx.meta.with_descendants(head.candidates.clone()) {
            if cx.meta.record(candidate).is_ready() {
                self.ensure_successor_if_requested(cx, nodes, out, candidate);
            }
        }
    }

    /// Proposes a step that moves a head for load. Its primary must be below `rolls_per_node`. From
    /// here on, the move is a roll like any other.
    pub fn start_move(&mut self, cx: Context<'_>, out: &mut Outbox, step: Move) {
        let (id, replicas) = match step {
            Move::Release(segment) => return out.propose(cx, Command::AskRelease { segment }),
            Move::Roll(id, replicas) => (id, replicas),
        };
        out.propose(cx, roll_request(cx.meta, id, RollReason::Load));
        if let Some(replicas) = replicas.filter(|_| self.take_turn(cx, id)) {
            let head = cx.meta.record(id);
            let command = Command::Prepare {
                prior: id,
                attempt: head.attempts + 1,
                replicas,
                trace: head.trace,
            };
            out.propose(cx, command);
        }
    }

    /// Drops the requests and times of the segments that are not `active`.
    pub fn retain(&mut self, active: impl Fn(&SegmentId) -> bool) {
        self.successor_requests.retain(|id, _| active(id));
        self.candidate_times.retain(|id, _| active(id));
    }
}

/// Returns the command that asks the primary of `head` to roll. Panics if the segment is unknown.
pub(super) fn roll_request(meta: &Meta, head: SegmentId, reason: RollReason) -> Command {
    Command::RequestRoll {
        segment: head,
        expected: meta.record(head).roll_requested,
        reason,
        trace: meta.record(head).trace,
    }
}
