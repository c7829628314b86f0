//! Reconciles one range with the state that it should have: an open head with a healthy primary,
//! and a ready successor if one was requested. Reconciling twice does no harm.

use super::admin::roll_request;
use super::proposals::Subject;
use super::{Context, Planner};
use crate::{Command, OpeningStats};
use seam_wire::meta::{BeginRight, RollReason};
use seam_wire::topic::TopicConfig;
use seam_wire::{RangeId, SegmentId, Tick, TraceContext};

/// A primary's request for a successor, from its `SoftMark` report.
#[derive(Clone, Copy, Debug)]
pub(super) struct SuccessorRequest {
    /// The primary accepts only candidates with this attempt number or a higher one.
    pub min_attempt: u32,
    /// When the first request for `min_attempt` arrived.
    pub received_at: Tick,
    /// The trace that the primary started for this roll.
    pub trace: Option<TraceContext>,
}

/// The leader's timer and measurements for one candidate.
#[derive(Clone, Copy, Debug)]
pub(super) struct CandidateTimes {
    /// When the candidate was committed, or when this leader first saw it. The ready timeout runs
    /// from here.
    pub planned_at: Tick,
    /// How long the candidate's placement and commit took.
    pub opening: OpeningStats,
    /// How long the log took to commit the first `MarkReady`. 0 until then.
    pub ready_us: u64,
}

impl CandidateTimes {
    /// Starts the ready timeout at `planned_at`, with all measurements 0.
    pub fn new(planned_at: Tick) -> Self {
        CandidateTimes {
            planned_at,
            opening: OpeningStats::default(),
            ready_us: 0,
        }
    }
}

/// The result of trying to provide a successor or a recovery agent.
pub(super) enum Provision {
    /// A suitable one exists already. A candidate counts even if it is still opening.
    Exists,
    /// The command that creates one is in flight.
    Proposed,
    /// The leader will create one when the roll has its turn.
    Queued,
    /// None can be created now, for the given reason.
    Blocked(String),
}

impl Planner {
    /// Proposes what the range lacks: a first segment, a recovery, a roll off lost or draining
    /// nodes, or requested successors. Ignores an unknown or deleted range.
    pub(super) fn reconcile(&mut self, cx: Context<'_>, range: RangeId) {
        let Ok(config) = cx.meta.live_config(range) else {
            return;
        };
        let Some(id) = cx.meta.ranges[&range].head else {
            return self.ensure_first_segment(cx, range, config);
        };
        let head = cx.meta.record(id);
        if self.needs_recovery(cx, id) {
            self.ensure_recovery(cx, id);
        } else {
            self.renew_unsealed(cx, id);
            // One request is enough: it stays in the segment's view until the segment is sealed.
            if head.roll_requested == 0 && self.should_move(cx, head) && self.take_turn(cx, id) {
                let lost = head.replicas.iter().any(|node| self.is_lost(cx, *node));
                let reason = if lost {
                    RollReason::ReplicaLost
                } else {
                    RollReason::Drain
                };
                self.propose(cx, roll_request(cx.meta, id, reason));
            } else if head.roll_requested == 0 && self.has_more_room_elsewhere(cx, head) {
                self.propose(cx, roll_request(cx.meta, id, RollReason::DiskSpace));
            }
            self.ensure_successor_if_requested(cx, id);
        }
        // A ready candidate may take appends and fill up before metad records the roll into it.
        for candidate in cx.meta.with_descendants(head.candidates.clone()) {
            if cx.meta.record(candidate).is_ready() {
                self.ensure_successor_if_requested(cx, candidate);
            }
        }
    }

    fn ensure_successor_if_requested(&mut self, cx: Context<'_>, id: SegmentId) {
        let segment = cx.meta.record(id);
        // An earlier attempt shows that the primary asked, perhaps under an earlier leader.
        let primary_asked = self.successor_requests.contains_key(&id) || segment.attempts > 0;
        if primary_asked || segment.roll_requested > 0 {
            self.ensure_successor(cx, id);
        }
    }

    /// Proposes a candidate to follow segment `id`, unless one is in flight, or one on suitable
    /// nodes is ready or within its ready timeout. Returns `Blocked` if placement fails, and at the
    /// candidate limit, where it asks the primary to release one.
    pub(super) fn ensure_successor(&mut self, cx: Context<'_>, id: SegmentId) -> Provision {
        if self.proposals.contains(&Subject::CandidateAfter(id)) {
            return Provision::Proposed;
        }
        let meta = cx.meta;
        let prior = meta.record(id);
        let attempt = prior.attempts + 1;
        let request = self.successor_requests.get(&id).copied();
        let min_attempt = request.map_or(1, |r| r.min_attempt).min(attempt);
        let waiting = meta.waiting_candidates(&prior.candidates, BeginRight::Primary);
        let mut viable = waiting.clone();
        viable.retain(|c| meta.record(*c).attempt >= min_attempt && self.is_viable(cx, *c));
        let any_ready = viable.iter().any(|c| meta.record(*c).is_ready());
        if any_ready
            || viable
                .last()
                .is_some_and(|c| self.wait_for(cx, *c, waiting.len()))
        {
            return Provision::Exists;
        }
        if waiting.len() >= meta.limits.candidates as usize {
            self.ask_to_release_one(cx, &waiting);
            return Provision::Blocked("too many candidates; one is being released".to_owned());
        }
        // After a failure, the next sweep or change of a node tries again.
        let replicas =
            match self.place_candidate(cx, meta.config_of(prior), &prior.replicas, &waiting) {
                Ok(replicas) => replicas,
                Err(error) => return Provision::Blocked(error.to_string()),
            };
        // Further attempts have their own backoff, and would keep others from their first.
        if attempt == 1 && !self.take_turn(cx, id) {
            return Provision::Queued;
        }
        let command = Command::Prepare {
            prior: id,
            attempt,
            replicas,
            trace: prior.trace.or(request.and_then(|r| r.trace)),
        };
        self.propose(cx, command);
        Provision::Proposed
    }

    /// Proposes another first segment for a range without a head, unless a viable one is within its
    /// ready timeout.
    fn ensure_first_segment(&mut self, cx: Context<'_>, range: RangeId, config: &TopicConfig) {
        let record = &cx.meta.ranges[&range];
        let waiting = cx.meta.waiting_candidates(&record.roots, BeginRight::Root);
        let newest_viable = waiting.iter().rfind(|c| self.is_viable(cx, **c));
        if !self.proposals.contains(&Subject::PrepareRoot(range))
            && !newest_viable.is_some_and(|c| self.wait_for(cx, *c, waiting.len()))
            && let Ok(replicas) = self.place_candidate(cx, config, &[], &waiting)
        {
            let command = Command::PrepareRoot {
                range,
                attempt: record.root_attempts + 1,
                replicas,
            };
            self.propose(cx, command);
        }
    }

    /// Returns the times of `candidate`. They start at `now` if this leader has none yet.
    pub(super) fn times_of(&mut self, now: Tick, candidate: SegmentId) -> &mut CandidateTimes {
        let entry = self.candidate_times.entry(candidate);
        entry.or_insert(CandidateTimes::new(now))
    }

    /// Sets a timer for the candidate's ready timeout, or returns `false` if the timeout has
    /// passed. The timeout grows with the number of `waiting` candidates, because yet another one
    /// would only slow the nodes down.
    fn wait_for(&mut self, cx: Context<'_>, candidate: SegmentId, waiting: usize) -> bool {
        let timeout_ms = self.timing.ready_timeout_ms << waiting.saturating_sub(1).min(3);
        let planned_at = self.times_of(cx.now, candidate).planned_at;
        let deadline = planned_at.after_ms(timeout_ms);
        if cx.now < deadline {
            self.wakeups
                .insert((deadline, cx.meta.record(candidate).range));
        }
        cx.now < deadline
    }

    /// Returns whether the candidate's primary works and its replicas need not move.
    fn is_viable(&self, cx: Context<'_>, candidate: SegmentId) -> bool {
        let candidate = cx.meta.record(candidate);
        !self.primary_failed(cx, candidate)
            && !self.should_move(cx, candidate)
            && !self.has_suspect_primary(cx, candidate)
    }

    /// Asks the old primary to release the oldest unviable candidate, or else the oldest. Only one
    /// release runs at a time.
    fn ask_to_release_one(&mut self, cx: Context<'_>, waiting: &[SegmentId]) {
        if !waiting.iter().any(|c| cx.meta.record(*c).release_asked)
            && let Some(&segment) = waiting.iter().min_by_key(|c| self.is_viable(cx, **c))
        {
            self.propose(cx, Command::AskRelease { segment });
        }
    }
}
