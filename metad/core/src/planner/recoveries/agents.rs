//! Decides when a head needs a recovery, appoints the agent, and replaces an agent that fails.
//!
//! Each appointment has a new epoch and its own candidate, so appointing too often is slow but
//! safe.

use super::Recoveries;
use crate::planner::outbox::{Provision, Subject};
use crate::planner::{Context, Nodes, Outbox};
use crate::{Appointment, Command, RecoveryCause, RecoveryStats};
use seamlog_wire::meta::Recovery;
use seamlog_wire::report::AgentStats;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{Epoch, NodeId, SegmentId, Tick};

/// A `Stalled` report that is not repeated expires after this multiple of `recovery_patience_ms`.
const STALL_EXPIRY_FACTOR: u64 = 3;

/// How the leader noticed that a segment needs a recovery. Only statistics and traces use this.
#[derive(Clone, Copy, Debug)]
pub(super) struct Detection {
    cause: RecoveryCause,
    /// When the primary was last seen, or when the stall or disk failure was reported.
    pub since: Tick,
    /// When the leader concluded that a recovery is needed.
    pub at: Tick,
}

/// The leader's timer and measurements for a segment's current recovery agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct AgentTimes {
    /// The epoch in which this agent was appointed.
    epoch: Epoch,
    /// When the leader replaces the agent.
    pub deadline: Tick,
    /// Number of earlier agents that this leader has seen for the segment. It lengthens the time
    /// that the agent gets.
    retries: u32,
    /// The agent has reported `Undecidable`.
    pub has_given_up: bool,
    /// When the appointment was proposed, or `appointed_at` if that is unknown. `None` if it was
    /// committed under an earlier leader.
    proposed_at: Option<Tick>,
    /// When the appointment was committed, or when this leader first saw it.
    appointed_at: Tick,
    /// When the agent's first `Recovered` report arrived. Recorded only if `proposed_at` is set.
    reported_at: Option<Tick>,
}

impl Recoveries {
    /// Returns whether head `id` is under recovery, has a failed primary or a suspect one that the
    /// other replicas can do without, was recently reported stalled, or dates from before the
    /// cluster was bootstrapped again.
    pub fn needs_recovery(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &Outbox,
        id: SegmentId,
    ) -> bool {
        let segment = cx.meta.record(id);
        let expiry_ms = cx.timing.recovery_patience_ms * STALL_EXPIRY_FACTOR;
        let stalled_at = self.stalled_at.get(&id);
        let stalled = stalled_at.is_some_and(|at| cx.now < at.after_ms(expiry_ms));
        let failed = nodes.primary_failed(cx, segment) || cx.meta.is_inherited(id);
        segment.recovery.is_some() || failed || stalled || nodes.should_take_over(cx, out, id)
    }

    /// Proposes a recovery agent for head `id`, unless one is in flight or working; for a working
    /// one, sets a timer for its deadline. Returns `Blocked` if too many recoveries are running,
    /// too few replicas are reachable, or no candidate can be placed.
    pub fn ensure_recovery(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        id: SegmentId,
    ) -> Provision {
        if out.is_proposed(&Subject::CandidateAfter(id)) {
            return Provision::Proposed;
        }
        let segment = cx.meta.record(id);
        self.note_detection(cx, nodes, id);
        if let Some(recovery) = segment.recovery.as_deref() {
            // A new leader gives the agent that it finds the full time.
            if self.agents.get(&id).map(|times| times.epoch) != Some(recovery.epoch) {
                self.start_agent_timer(cx, id, recovery.epoch, None);
            }
            if self.agent_is_working(cx, nodes, id, recovery) {
                out.schedule
                    .wake_at(self.agents[&id].deadline, segment.range);
                return Provision::Exists;
            }
        }
        if !self.take_turn(cx, out, id) {
            return Provision::Blocked("too many other recoveries are running".to_owned());
        }
        let inherited = cx.meta.is_inherited(id);
        if self.awaits_replicas(cx, nodes, id) {
            return Provision::Blocked(format!("the replicas of {id} have not registered yet"));
        }
        match self.next_appointment(
            cx,
            nodes,
            out,
            id,
            segment.last_records_given_up() || inherited,
        ) {
            Ok(command) => {
                out.propose(cx, command);
                Provision::Proposed
            }
            Err(why) => Provision::Blocked(why),
        }
    }

    /// Returns the `Recover` command with the next agent for head `id` and its candidate, or the
    /// reason why none is possible now. With `loss_accepted`, no recovery quorum has to be
    /// reachable. `loss_accepted` enters the command and cannot be undone; the agent then need not
    /// hold a replica.
    pub(super) fn next_appointment(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &Outbox,
        id: SegmentId,
        loss_accepted: bool,
    ) -> Result<Command, String> {
        let segment = cx.meta.record(id);
        let all = &segment.replicas;
        let needed = segment.quorum().recovery();
        let mut reachable = all.clone();
        reachable.retain(|node| nodes.is_reachable(cx, *node));
        if reachable.len() < needed && !loss_accepted {
            return Err(format!(
                "recovery of {id} needs {needed} of {all:?}, but only {reachable:?} are reachable"
            ));
        }
        let placed = nodes.place_successor(cx, out, segment, &[]);
        let replicas = placed.map_err(|error| error.to_string())?;
        // Without any reachable replica, any node can report that no records are left.
        let agent = self
            .choose_agent(cx, nodes, id, reachable)
            .unwrap_or(replicas[0]);
        Ok(Command::Recover(Appointment {
            segment: id,
            agent,
            agent_incarnation: cx.meta.nodes[&agent].view.incarnation,
            expected_epoch: segment.epoch(),
            replicas,
            trace: None,
            loss_accepted,
        }))
    }

    /// Returns whether only the primary of head `id` can end its recovery, and has not given up.
    /// With `ack = replicated`, the primary needs no recovery quorum unless it has restarted
    /// (ADR 90).
    pub(super) fn is_primarys_turn(&self, cx: Context<'_>, nodes: &Nodes, id: SegmentId) -> bool {
        let (head, Some(corrupt)) = (cx.meta.record(id), self.corrupt_replicas.get(&id)) else {
            return false;
        };
        let has_given_up = self.agents.get(&id).is_some_and(|it| it.has_given_up);
        let is_over =
            |it: &Recovery| it.loss_accepted || (it.agent == head.primary() && has_given_up);
        cx.meta.config_of(head).ack == AckMode::Replicated
            && !head.recovery.as_deref().is_some_and(is_over)
            && corrupt.len() >= head.quorum().ack
            && !corrupt.contains(&head.primary())
            && !nodes.primary_failed(cx, head)
            && head.replicas.iter().all(|it| nodes.is_reachable(cx, *it))
    }

    /// Picks one of `choices`. Above all it avoids corrupt replicas, which have nothing to copy
    /// from; then suspect nodes; then full disks; then the agent that just failed; then the
    /// primary, where the fault most likely is.
    fn choose_agent(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        id: SegmentId,
        mut choices: Vec<NodeId>,
    ) -> Option<NodeId> {
        let segment = cx.meta.record(id);
        if self.is_primarys_turn(cx, nodes, id) {
            return Some(segment.primary());
        }
        let previous = segment.recovery.as_ref().map(|recovery| recovery.agent);
        let corrupt = self.corrupt_replicas.get(&id);
        let rotation = segment.epoch().0 as usize % choices.len().max(1);
        choices.rotate_left(rotation);
        choices.into_iter().min_by_key(|&node| {
            let is_corrupt = corrupt.is_some_and(|corrupt| corrupt.contains(&node));
            (
                is_corrupt,
                nodes.suspects().contains(&node),
                nodes.space_level(cx, node),
                Some(node) == previous,
                node == segment.primary(),
            )
        })
    }

    /// Returns whether the agent has time left, and neither the agent nor its candidate's primary
    /// has failed. An agent for which this leader has no timer yet has time left.
    pub(super) fn agent_is_working(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        id: SegmentId,
        recovery: &Recovery,
    ) -> bool {
        let times = self.agents.get(&id);
        let candidate = cx.meta.segments.get(&recovery.candidate);
        times.is_none_or(|times| times.epoch != recovery.epoch || cx.now < times.deadline)
            && cx.meta.incarnation(recovery.agent) == Some(recovery.agent_incarnation)
            && (recovery.agent == cx.meta.record(id).primary()
                || !self.is_primarys_turn(cx, nodes, id))
            && !nodes.is_lost(cx, recovery.agent)
            && candidate.is_some_and(|c| c.state.is_candidate() && !nodes.primary_failed(cx, c))
    }

    /// Sets the deadline of a new agent for segment `id`, and clears the segment's `Stalled`
    /// report. The time allowed doubles with each agent, at most four times. `proposed_at` only
    /// feeds the measurements; it is `None` for an earlier leader's agent.
    pub(super) fn start_agent_timer(
        &mut self,
        cx: Context<'_>,
        id: SegmentId,
        epoch: Epoch,
        proposed_at: Option<Tick>,
    ) {
        let retries = self.agents.get(&id).map_or(0, |old| old.retries + 1);
        let times = AgentTimes {
            epoch,
            deadline: cx
                .now
                .after_ms(cx.timing.recovery_patience_ms << retries.min(4)),
            retries,
            has_given_up: false,
            proposed_at,
            appointed_at: cx.now,
            reported_at: None,
        };
        self.agents.insert(id, times);
        self.stalled_at.remove(&id);
    }

    /// Counts the agents of segment `id` that this leader has replaced.
    pub fn failed_agents(&self, id: SegmentId) -> usize {
        self.agents.get(&id).map_or(0, |it| it.retries as usize)
    }

    /// Records why the segment needs a recovery, unless a cause is recorded already.
    fn note_detection(&mut self, cx: Context<'_>, nodes: &Nodes, id: SegmentId) {
        let segment = cx.meta.record(id);
        let at = cx.now;
        let primary = nodes.health(cx, segment.primary());
        let lost = nodes.is_lost(cx, segment.primary());
        let (cause, since) = if cx.meta.primary_restarted(segment) {
            let last_seen = primary.last_seen_before_restart.unwrap_or(at);
            (RecoveryCause::Restarted, last_seen)
        } else if primary.disk_failed() {
            (RecoveryCause::DiskFailed, at)
        } else if lost && primary.session_is_broken() {
            (RecoveryCause::SessionBroken, primary.last_seen)
        } else if lost {
            (RecoveryCause::Silent, primary.last_seen)
        } else if let Some(reported_at) = self.stalled_at.get(&id) {
            (RecoveryCause::Stalled, *reported_at)
        } else if nodes.suspects().contains(&segment.primary()) {
            let is_late = primary.missed_checks > cx.timing.node_late_heartbeats;
            if is_late {
                (RecoveryCause::Silent, primary.last_seen)
            } else {
                (RecoveryCause::Suspect, at)
            }
        } else {
            return; // Only the leader that appointed the agent knew the cause.
        };
        let detection = Detection { cause, since, at };
        self.detections.entry(id).or_insert(detection);
    }

    /// Returns the measurements of a recovery whose agent has reported its result. Durations that
    /// this leader did not observe are 0. Stores the time of the first report, so that repeated
    /// reports get the same durations.
    pub fn recovery_stats(
        &mut self,
        now: Tick,
        id: SegmentId,
        (epoch, agent): (Epoch, NodeId),
        stats: AgentStats,
    ) -> RecoveryStats {
        let detection = self.detections.get(&id);
        let mut result = RecoveryStats {
            epoch,
            agent,
            cause: detection.map(|d| d.cause),
            detect_us: detection.map_or(0, |d| d.at.since(d.since)),
            wait_us: 0,
            appoint_us: 0,
            work_us: 0,
            stats,
        };
        if let Some(times) = self.agents.get_mut(&id).filter(|t| t.epoch == epoch)
            && let Some(proposed_at) = times.proposed_at
        {
            let reported_at = times.reported_at.get_or_insert(now);
            result.wait_us = detection.map_or(0, |d| proposed_at.since(d.at));
            result.appoint_us = times.appointed_at.since(proposed_at);
            result.work_us = reported_at.since(times.appointed_at);
        }
        result
    }
}
