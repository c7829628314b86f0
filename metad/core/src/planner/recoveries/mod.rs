//! The planner's `recoveries` part recovers heads whose primary has failed. It also tells which
//! ranges are *stuck*: too few of their replicas can answer a recovery. It reads the `nodes` part.

mod agents;
mod loss;
mod turns;

use super::{Context, Nodes, Outbox};
use crate::{Command, RollDecision};
use agents::{AgentTimes, Detection};
use seamlog_wire::{Epoch, NodeId, RangeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// A head on an overloaded node is recovered only once it has been reported stalled for this long.
const OVERLOADED_STALL_MS: u64 = 3500;
/// A primary repeats that report every two seconds, so a longer pause means that the stall is over.
const STALL_REPEAT_MS: u64 = 3000;

/// What this leader knows about the recoveries that are needed or under way.
#[derive(Debug, Default)]
pub(super) struct Recoveries {
    /// Time of the latest `Stalled` report, for each head that has no recovery agent yet.
    stalled_at: BTreeMap<SegmentId, Tick>,
    /// The first and the latest of a series of such reports, for heads on overloaded nodes.
    excused: BTreeMap<SegmentId, (Tick, Tick)>,
    /// Why and since when each head needs a recovery.
    detections: BTreeMap<SegmentId, Detection>,
    /// The current recovery agent's deadline and measurements, by the segment under recovery.
    agents: BTreeMap<SegmentId, AgentTimes>,
    /// For each segment that an agent reported `Undecidable`: the replicas that lost their copy or
    /// do not know its end.
    corrupt_replicas: BTreeMap<SegmentId, Vec<NodeId>>,
    /// `CommitRoll` commands of agents that finished before their candidate was ready, by
    /// candidate. Each is proposed as soon as its candidate is ready.
    deferred_commits: BTreeMap<SegmentId, Command>,
    /// Ranges whose recovery waits because too many other recoveries are running.
    paced: BTreeSet<RangeId>,
    /// Like `paced`, for the logs of consumer groups that no client waits for.
    paced_idle: BTreeSet<RangeId>,
    /// The heads of groups' logs whose recovery a client waits for.
    awaited: BTreeSet<SegmentId>,
}

impl Recoveries {
    /// Counts the recoveries that have an agent and are not finished.
    pub fn running(&self) -> usize {
        self.agents.len()
    }

    /// Records a `Stalled` report for head `id`, which has no recovery agent yet.
    pub fn note_stalled(&mut self, now: Tick, id: SegmentId) {
        self.stalled_at.insert(id, now);
    }

    /// Notes a `Stalled` report for head `id`, and returns whether an overload explains it. Appends
    /// may then queue for seconds, and a recovery would only add work (ADR 92).
    pub fn excuses_stall(&mut self, cx: Context<'_>, nodes: &Nodes, id: SegmentId) -> bool {
        let mut replicas = cx.meta.record(id).replicas.iter();
        if !replicas.any(|node| nodes.is_overloaded(cx, *node)) {
            return false;
        }
        let (first, latest) = self.excused.entry(id).or_insert((cx.now, cx.now));
        if cx.now > std::mem::replace(latest, cx.now).after_ms(STALL_REPEAT_MS) {
            *first = cx.now;
        }
        cx.now < first.after_ms(OVERLOADED_STALL_MS)
    }

    /// Records the replicas that the agent of segment `id` has reported as corrupt.
    pub fn note_corrupt(&mut self, id: SegmentId, corrupt: Vec<NodeId>) {
        self.corrupt_replicas.insert(id, corrupt);
        self.agents
            .entry(id)
            .and_modify(|it| it.has_given_up = true);
    }

    /// Traces the appointment of an agent and starts its timer. `proposed_at` is `None` if this
    /// leader was not waiting for the command.
    pub fn on_appointed(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        segment: SegmentId,
        epoch: Epoch,
        proposed_at: Option<Tick>,
    ) {
        let now = cx.now;
        let in_log = proposed_at.map(|at| at..now);
        let detecting = self.detections.get(&segment).map(|d| d.since..d.at);
        out.trace_step(cx, segment, "metad.detect", detecting);
        out.trace_step(cx, segment, "metad.appoint", in_log);
        self.start_agent_timer(cx, segment, epoch, proposed_at.or(Some(now)));
    }

    /// Keeps an agent's decision until its candidate is ready.
    pub fn defer_commit(&mut self, roll: RollDecision) {
        self.deferred_commits
            .insert(roll.next, Command::CommitRoll(roll));
    }

    /// Proposes the decision that has waited for candidate `segment` to be ready, if any.
    pub fn propose_deferred(&mut self, cx: Context<'_>, out: &mut Outbox, segment: SegmentId) {
        if let Some(commit) = self.deferred_commits.remove(&segment) {
            out.propose(cx, commit);
        }
    }

    /// Forgets the recovery of segment `id`.
    pub fn end_recovery(&mut self, id: SegmentId) {
        self.stalled_at.remove(&id);
        self.detections.remove(&id);
        self.corrupt_replicas.remove(&id);
        self.agents.remove(&id);
        self.awaited.remove(&id);
    }

    /// Forgets the recoveries of the segments that are not `active`.
    pub fn retain(&mut self, active: impl Fn(&SegmentId) -> bool) {
        self.stalled_at.retain(|id, _| active(id));
        self.excused.retain(|id, _| active(id));
        self.detections.retain(|id, _| active(id));
        self.deferred_commits.retain(|id, _| active(id));
        self.corrupt_replicas.retain(|id, _| active(id));
        self.agents.retain(|id, _| active(id));
        self.awaited.retain(active);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_segment_is_forgotten_although_its_agent_has_no_timer_yet() {
        let mut recoveries = Recoveries::default();
        recoveries.note_corrupt(SegmentId(1), vec![NodeId(2)]);
        recoveries.retain(|_| false);
        assert!(recoveries.corrupt_replicas.is_empty());
    }
}
