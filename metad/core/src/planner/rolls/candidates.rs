//! Provides the candidates of a range: its first segment, and a ready successor for each segment
//! that needs one. Asking twice does no harm.

use super::Rolls;
use crate::Command;
use crate::planner::outbox::{Provision, Subject};
use crate::planner::{Context, Nodes, Outbox};
use seamlog_wire::meta::BeginRight;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{RangeId, SegmentId, Tick, TraceContext};

/// While this many `PrepareRoot` and `MarkReady` commands are in flight, the leader prepares no
/// further candidate for a first segment that is only late.
const OPENINGS_AT_ONCE: usize = 16;

/// A primary's request for a successor, from its `SoftMark` report.
#[derive(Clone, Copy, Debug)]
pub(in crate::planner) struct SuccessorRequest {
    /// The primary accepts only candidates with this attempt number or a higher one.
    pub min_attempt: u32,
    /// When the first request for `min_attempt` arrived.
    pub received_at: Tick,
    /// The trace that the primary started for this roll.
    pub trace: Option<TraceContext>,
}

impl Rolls {
    pub(super) fn ensure_successor_if_requested(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        id: SegmentId,
    ) {
        if self.is_requested(cx, id) {
            self.ensure_successor(cx, nodes, out, id);
        }
    }

    /// Returns whether its primary or metad has asked for a successor of segment `id`.
    pub fn is_requested(&self, cx: Context<'_>, id: SegmentId) -> bool {
        let segment = cx.meta.record(id);
        // An earlier attempt shows that the primary asked, perhaps under an earlier leader.
        let primary_asked = self.successor_requests.contains_key(&id) || segment.attempts > 0;
        primary_asked || segment.roll_requested > 0
    }

    /// Proposes a candidate to follow segment `id`, unless one is in flight, or one on suitable
    /// nodes is ready or within its ready timeout. Returns `Blocked` if placement fails, and at the
    /// candidate limit, where it asks the primary to release one.
    pub fn ensure_successor(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        id: SegmentId,
    ) -> Provision {
        if out.is_proposed(&Subject::CandidateAfter(id)) {
            return Provision::Proposed;
        }
        let meta = cx.meta;
        let prior = meta.record(id);
        let attempt = prior.attempts + 1;
        let request = self.successor_requests.get(&id).copied();
        let min_attempt = request.map_or(1, |r| r.min_attempt).min(attempt);
        let waiting = meta.waiting_candidates(&prior.candidates, BeginRight::Primary);
        let mut viable = waiting.clone();
        viable.retain(|c| {
            meta.record(*c).attempt >= min_attempt && self.is_viable(cx, nodes, out, *c)
        });
        let any_ready = viable.iter().any(|c| meta.record(*c).is_ready());
        if any_ready
            || viable
                .last()
                .is_some_and(|c| self.wait_for(cx, out, *c, waiting.len()))
        {
            return Provision::Exists;
        }
        if waiting.len() >= meta.limits.candidates as usize {
            self.ask_to_release_one(cx, nodes, out, &waiting);
            return Provision::Blocked("too many candidates; one is being released".to_owned());
        }
        if attempt == 1
            && let Some(until) = self.quota_wait(cx, id)
        {
            self.end_turn(id);
            out.schedule.wake_at(until, prior.range);
            return Provision::Queued;
        }
        // After a failure, the next tick or change of a node tries again.
        let replicas = match nodes.place_successor(cx, out, prior, &waiting) {
            Ok(replicas) => replicas,
            Err(error) => return Provision::Blocked(error.to_string()),
        };
        // Only a first attempt counts against the node's limit `rolls_per_node`. Retries have their
        // own backoff, and would delay the first attempts of other segments.
        if attempt == 1 && !self.take_turn(cx, id) {
            return Provision::Queued;
        }
        let command = Command::Prepare {
            prior: id,
            attempt,
            replicas,
            trace: prior.trace.or(request.and_then(|r| r.trace)),
        };
        out.propose(cx, command);
        Provision::Proposed
    }

    /// Proposes another first segment for a range without a head, unless a viable one is within its
    /// ready timeout, or may only be queued behind the other ranges of a large topic.
    pub fn ensure_first_segment(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        range: RangeId,
        config: &TopicConfig,
    ) {
        let record = &cx.meta.ranges[&range];
        let waiting = cx.meta.waiting_candidates(&record.roots, BeginRight::Root);
        let newest_viable = waiting
            .iter()
            .rfind(|c| self.is_viable(cx, nodes, out, **c));
        if out.is_proposed(&Subject::PrepareRoot(range))
            || newest_viable.is_some_and(|c| self.wait_for(cx, out, *c, waiting.len()))
        {
            return;
        }
        let opens =
            |it: &&Command| matches!(it, Command::PrepareRoot { .. } | Command::MarkReady { .. });
        let openings = out.proposed_commands().filter(opens).count();
        if newest_viable.is_some() && openings >= OPENINGS_AT_ONCE {
            out.schedule.note_changed([range]);
        } else if let Ok(replicas) = nodes.place_first(cx, out, config, &waiting) {
            let command = Command::PrepareRoot {
                range,
                attempt: record.root_attempts + 1,
                replicas,
            };
            out.propose(cx, command);
        }
    }

    /// Sets a timer for the candidate's ready timeout, or returns `false` if the timeout has
    /// passed. The timeout grows with the number of `waiting` candidates, because yet another one
    /// would only slow the nodes down.
    fn wait_for(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        candidate: SegmentId,
        waiting: usize,
    ) -> bool {
        let timeout_ms = cx.timing.ready_timeout_ms << waiting.saturating_sub(1).min(3);
        let planned_at = self.times_of(cx.now, candidate).planned_at;
        let deadline = planned_at.after_ms(timeout_ms);
        if cx.now < deadline {
            out.schedule
                .wake_at(deadline, cx.meta.record(candidate).range);
        }
        cx.now < deadline
    }

    /// Returns whether the candidate's primary works and its replicas need not move.
    fn is_viable(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &Outbox,
        candidate: SegmentId,
    ) -> bool {
        let candidate = cx.meta.record(candidate);
        !nodes.primary_failed(cx, candidate)
            && !nodes.should_move(cx, out, candidate)
            && !nodes.has_suspect_primary(cx, out, candidate)
    }

    /// Asks the old primary to release the oldest unviable candidate, or else the oldest. Only one
    /// release runs at a time.
    fn ask_to_release_one(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        waiting: &[SegmentId],
    ) {
        if !waiting.iter().any(|c| cx.meta.record(*c).release_asked)
            && let Some(&segment) = waiting
                .iter()
                .min_by_key(|c| self.is_viable(cx, nodes, out, **c))
        {
            out.propose(cx, Command::AskRelease { segment });
        }
    }

    /// Records a primary's request for a successor of segment `id`, unless one for the same or a
    /// later attempt is known.
    pub fn note_request(&mut self, id: SegmentId, new: SuccessorRequest) {
        let request = self.successor_requests.entry(id).or_insert(new);
        if new.min_attempt > request.min_attempt {
            *request = new;
        }
    }
}
