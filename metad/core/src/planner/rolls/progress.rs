//! Follows each roll through its applied commands, and keeps its timers and measurements.
//!
//! In this file `proposed_at` is `None` if this leader was not waiting for the command.

use super::Rolls;
use crate::OpeningStats;
use crate::planner::{Context, Outbox};
use seamlog_wire::{SegmentId, Tick};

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

impl Rolls {
    /// Returns the times of `candidate`. They start at `now` if this leader has none yet.
    pub(super) fn times_of(&mut self, now: Tick, candidate: SegmentId) -> &mut CandidateTimes {
        let entry = self.candidate_times.entry(candidate);
        entry.or_insert(CandidateTimes::new(now))
    }

    /// Starts the ready timeout of a candidate that the log has just created.
    pub fn note_planned(&mut self, now: Tick, candidate: SegmentId) {
        self.candidate_times
            .insert(candidate, CandidateTimes::new(now));
    }

    /// Starts the ready timeout of `segment`, which follows `prior`, and measures its planning.
    pub fn on_prepared(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        prior: SegmentId,
        segment: SegmentId,
        proposed_at: Option<Tick>,
    ) {
        let now = cx.now;
        let in_log = proposed_at.map(|at| at..now);
        let requested_at = self.successor_requests.get(&prior).map(|r| r.received_at);
        let placing = requested_at
            .zip(proposed_at)
            .filter(|(from, to)| from <= to);
        let mut times = CandidateTimes::new(now);
        times.opening.placement_us = placing.map_or(0, |(from, to)| to.since(from));
        times.opening.commit_us = now.since(requested_at.or(proposed_at).unwrap_or(now));
        self.candidate_times.insert(segment, times);
        let placing = placing.map(|(from, to)| from..to);
        out.trace_step(cx, prior, "metad.placement", placing);
        out.trace_step(cx, prior, "metad.commit", in_log);
    }

    /// Measures the commit of a candidate's `MarkReady`, and frees its roll's slot on the node.
    pub fn on_ready(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        segment: SegmentId,
        proposed_at: Option<Tick>,
    ) {
        let now = cx.now;
        let in_log = proposed_at.map(|at| at..now);
        if let Some(prior) = cx.meta.record(segment).prior {
            out.trace_step(cx, prior, "metad.ready", in_log);
            self.end_turn(prior);
        }
        let times = self.times_of(now, segment);
        if times.ready_us == 0 {
            times.ready_us = now.since(proposed_at.unwrap_or(now));
        }
    }

    /// Forgets the roll from `segment` to `next`, and measures its `CommitRoll`.
    pub fn on_committed(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        segment: SegmentId,
        next: SegmentId,
        proposed_at: Option<Tick>,
    ) {
        let now = cx.now;
        let in_log = proposed_at.map(|at| at..now);
        out.trace_step(cx, segment, "metad.record", in_log);
        self.successor_requests.remove(&segment);
        self.candidate_times.remove(&segment);
        self.end_turn(segment);
        let duration = proposed_at.map(|at| (next, now.since(at)));
        self.timings.commits_us.extend(duration);
    }

    /// Returns when segment `id` was committed, or when this leader first timed it.
    pub fn planned_at(&self, id: SegmentId) -> Option<Tick> {
        Some(self.candidate_times.get(&id)?.planned_at)
    }

    /// Returns the measurements of candidate `id`, which is ready at `now`. All 0 if unknown.
    pub fn opening_stats(&self, now: Tick, id: SegmentId) -> OpeningStats {
        let opening = self.candidate_times.get(&id).map(|times| OpeningStats {
            open_us: now.since(times.planned_at),
            ..times.opening
        });
        opening.unwrap_or_default()
    }

    /// Returns how long the log took to commit the first `MarkReady` of `id`, or 0 if unknown.
    pub fn ready_us(&self, id: SegmentId) -> u64 {
        self.candidate_times.get(&id).map_or(0, |t| t.ready_us)
    }
}
