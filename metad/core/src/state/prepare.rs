//! Applies the commands that create candidates and mark them ready.
//!
//! Exactly one party may begin each candidate (invariant R13): metad for a range's first segment,
//! the old primary, or the agent of one recovery epoch.

use super::nodes::check_incarnation;
use super::records::SegmentRecord;
use super::{CommandResult, Meta};
use crate::{Appointment, OpeningStats, Outcome, Refusal};
use seamlog_wire::meta::{BeginRight, Recovery, SegmentState};
use seamlog_wire::{Epoch, Incarnation, NodeId, Offset, RangeId, SegmentId, TraceContext};

impl Meta {
    /// Creates another candidate for the range's first segment. At the candidate limit, reclaims
    /// the oldest. Refuses if the range has a head or `attempt` is not the next number. A
    /// repetition returns the same candidate.
    pub(super) fn prepare_root(
        &mut self,
        range: RangeId,
        attempt: u32,
        replicas: &[NodeId],
    ) -> CommandResult {
        let config = self.live_config(range)?;
        let record = &self.ranges[&range];
        if let Some(segment) = self.find_same(&record.roots, attempt, replicas) {
            return Ok(Outcome::Prepared { segment });
        }
        if let Some(head) = record.head {
            return Err(Refusal::RangeOpen { range, head });
        }
        check_attempt(record.root_attempts + 1, attempt)?;
        self.check_replicas(replicas, config, config.quorum().open())?;
        // metad itself begins a first segment, so no primary has to release these.
        let mut surplus = self.waiting_candidates(&record.roots, BeginRight::Root);
        surplus.truncate((surplus.len() + 1).saturating_sub(self.limits.candidates as usize));
        self.reclaim_trees(surplus);
        let segment = self.create_candidate(range, None, replicas, BeginRight::Root);
        Ok(Outcome::Prepared { segment })
    }

    /// Creates a candidate that the primary of `prior` may switch to. `prior` must be ready or
    /// open. Refuses at the candidate limits, or if `attempt` is not the next number. A repetition
    /// returns the same candidate. `trace` is stored only if `prior` has none.
    pub(super) fn prepare(
        &mut self,
        prior: SegmentId,
        attempt: u32,
        replicas: &[NodeId],
        trace: Option<TraceContext>,
    ) -> CommandResult {
        let old = self.try_record(prior)?;
        let config = self.live_config(old.range)?;
        let mut siblings = old.candidates.clone();
        siblings.retain(|id| self.record(*id).begin_right == BeginRight::Primary);
        if let Some(segment) = self.find_same(&siblings, attempt, replicas) {
            return Ok(Outcome::Prepared { segment });
        }
        if old.state == SegmentState::Planned {
            return Err(self.wrong_state(prior));
        }
        if !old.is_ready() {
            self.check_is_head(prior)?;
        }
        check_attempt(old.attempts + 1, attempt)?;
        let waiting = self.waiting_candidates(&siblings, BeginRight::Primary);
        for (count, limit) in [
            (waiting.len(), self.limits.candidates),
            (siblings.len(), self.limits.unreclaimed),
        ] {
            if count >= limit as usize {
                return Err(Refusal::TooManyCandidates { prior, limit });
            }
        }
        self.check_replicas(replicas, config, config.quorum().open())?;
        // A roll keeps its first trace over all attempts.
        let starts_trace = old.trace.is_none() && trace.is_some();
        let segment = self.create_candidate(old.range, Some(prior), replicas, BeginRight::Primary);
        if starts_trace {
            self.change(prior).trace = trace;
        }
        Ok(Outcome::Prepared { segment })
    }

    /// Appoints an agent and creates its candidate. Reclaims the previous agent's candidate, so
    /// that `CommitRoll` can no longer choose it. Refuses unless the segment is the head and has
    /// the expected epoch. A repetition returns the same appointment. The agent must be alive in
    /// the given incarnation (process run) and, unless a loss is accepted, hold a replica. After an
    /// accepted loss, ordinary appointments are refused.
    pub(super) fn recover(&mut self, new: &Appointment) -> CommandResult {
        let (id, agent) = (new.segment, new.agent);
        let segment = self.try_record(id)?;
        let config = self.live_config(segment.range)?;
        // Replicas may have promised epochs that an earlier lineage never got into a snapshot.
        let lowest = self.history.lineage.first_id();
        let epoch = Epoch(new.expected_epoch.0.wrapping_add(1).max(lowest));
        if let Some(old) = &segment.recovery
            && (old.epoch, old.loss_accepted) == (epoch, new.loss_accepted)
            && (old.agent, old.agent_incarnation) == (agent, new.agent_incarnation)
            && self.segments.get(&old.candidate).map(|c| &c.replicas) == Some(&new.replicas)
        {
            let candidate = old.candidate;
            return Ok(Outcome::Appointed { epoch, candidate });
        }
        let start = self.check_is_head(id)?;
        let current = segment.epoch();
        let given = new.expected_epoch;
        if current != given {
            return Err(Refusal::WrongEpoch { current, given });
        }
        let right = if new.loss_accepted {
            BeginRight::Loss(epoch)
        } else if segment.last_records_given_up() {
            return Err(Refusal::LossAccepted(id));
        } else if !segment.replicas.contains(&agent) {
            return Err(Refusal::NotAReplica { segment: id, agent });
        } else {
            BeginRight::Recovery(epoch)
        };
        self.check_alive(agent, new.agent_incarnation)?;
        self.check_replicas(&new.replicas, config, config.quorum().open())?;

        let range = segment.range;
        self.reclaim_trees(segment.recovery.iter().map(|old| old.candidate).collect());
        let candidate = self.create_candidate(range, Some(id), &new.replicas, right);
        let segment = self.change(id);
        segment.trace = new.trace;
        segment.recovery = Some(Box::new(Recovery {
            epoch,
            agent,
            agent_incarnation: new.agent_incarnation,
            candidate,
            start,
            loss_accepted: new.loss_accepted,
        }));
        Ok(Outcome::Appointed { epoch, candidate })
    }

    /// Marks a candidate ready, or adds replicas to those on which it is open. A range's first
    /// segment becomes the head, and its competitors are reclaimed. The candidate must be open on
    /// its primary and a quorum. The first call fixes the primary's `incarnation` and the `opening`
    /// times. Changes nothing for a segment that is in the chain already.
    pub(super) fn mark_ready(
        &mut self,
        id: SegmentId,
        open_on: &[NodeId],
        incarnation: Incarnation,
        opening: OpeningStats,
    ) -> CommandResult {
        let segment = self.try_record(id)?;
        if segment.state.is_abandoned() {
            return Err(self.wrong_state(id));
        }
        // Only the process that first reported `Ready` may write the segment.
        let opener = segment.primary_incarnation.unwrap_or(incarnation);
        check_incarnation(segment.primary(), opener, incarnation)?;
        let known: &[NodeId] = match &segment.state {
            SegmentState::Planned => &[],
            SegmentState::Ready { open_on } => open_on,
            _ => return Ok(Outcome::Done),
        };
        let mut union = segment.replicas.clone();
        union.retain(|node| open_on.contains(node) || known.contains(node));
        if segment.is_ready() && union == known {
            return Ok(Outcome::Done);
        }
        self.check_alive(segment.primary(), incarnation)?;
        let needed = segment.quorum().open();
        if !open_on.contains(&segment.primary()) || union.len() < needed {
            let why = format!("open on {open_on:?}, but {needed} including the primary are needed");
            return Err(Refusal::BadReplicas(why));
        }

        let segment = self.change(id);
        segment.primary_incarnation = Some(incarnation);
        if segment.state == SegmentState::Planned {
            segment.opening = opening;
        }
        segment.state = SegmentState::Ready { open_on: union };
        if segment.begin_right == BeginRight::Root {
            self.make_head(id, Offset(0));
        }
        Ok(Outcome::Done)
    }

    /// Returns the one of `ids` that an earlier copy of the same command created.
    fn find_same(&self, ids: &[SegmentId], attempt: u32, replicas: &[NodeId]) -> Option<SegmentId> {
        let same = |s: &SegmentRecord| s.attempt == attempt && s.replicas == replicas;
        ids.iter().copied().find(|id| same(self.record(*id)))
    }
}

fn check_attempt(expected: u32, given: u32) -> Result<(), Refusal> {
    let wrong = Refusal::WrongAttempt { expected, given };
    (given == expected).then_some(()).ok_or(wrong)
}
