//! The planner's reaction to an applied command: it answers the callers, updates its timers and
//! measurements, and reports the finished steps of traced rolls and recoveries.

use super::range::CandidateTimes;
use super::{Context, Effect, Planner, ProposalId, Step};
use crate::{Appointment, Command, Outcome, RollDecision};
use seam_wire::{SegmentId, Tick};
use std::ops::Range;

impl Planner {
    /// Answers the callers that wait for proposal `token`, which is `None` for another process's
    /// command. Updates the timers unless the command was refused. Marks the ranges that it may
    /// affect for reconciling.
    pub(super) fn on_applied(
        &mut self,
        cx: Context<'_>,
        token: Option<ProposalId>,
        command: &Command,
        outcome: &Outcome,
    ) {
        let proposed_at = token.and_then(|token| self.finish_proposal(cx, token, outcome));
        if outcome.refusal().is_none() {
            self.note_effect(cx, command, outcome, proposed_at);
        }
        let ranges = match command {
            Command::CreateTopic { id: topic, .. } | Command::AlterTopic { topic, .. } => cx
                .meta
                .topic(*topic)
                .map_or(Vec::new(), |topic| topic.ranges),
            Command::RegisterNode(_) | Command::SetNodeState { .. } | Command::Depart { .. } => {
                return self.dirty.extend(cx.meta.ranges.keys());
            }
            _ => Vec::from_iter(command.range(cx.meta)),
        };
        self.dirty.extend(&ranges);
        self.changed.extend(ranges);
    }

    /// Updates the planner after a successful command. `proposed_at` is `None` if this leader was
    /// not waiting for the command.
    fn note_effect(
        &mut self,
        cx: Context<'_>,
        command: &Command,
        outcome: &Outcome,
        proposed_at: Option<Tick>,
    ) {
        let now = cx.now;
        let in_log = proposed_at.map(|at| at..now);
        match (command, outcome) {
            (Command::RegisterNode(node), _) => self.liveness.note_registered(now, node.id),
            (&Command::Prepare { prior, .. }, Outcome::Prepared { segment }) => {
                let requested_at = self.successor_requests.get(&prior).map(|r| r.received_at);
                let placing = requested_at
                    .zip(proposed_at)
                    .filter(|(from, to)| from <= to);
                let mut times = CandidateTimes::new(now);
                times.opening.placement_us = placing.map_or(0, |(from, to)| to.since(from));
                times.opening.commit_us = now.since(requested_at.or(proposed_at).unwrap_or(now));
                self.candidate_times.insert(*segment, times);
                let placing = placing.map(|(from, to)| from..to);
                self.trace_step(cx, prior, "metad.placement", placing);
                self.trace_step(cx, prior, "metad.commit", in_log);
            }
            (Command::PrepareRoot { .. }, &Outcome::Prepared { segment }) => {
                self.candidate_times
                    .insert(segment, CandidateTimes::new(now));
            }
            (&Command::MarkReady { segment, .. }, _) => {
                if let Some(prior) = cx.meta.record(segment).prior {
                    self.trace_step(cx, prior, "metad.ready", in_log);
                    self.end_turn(prior);
                }
                let times = self.times_of(now, segment);
                if times.ready_us == 0 {
                    times.ready_us = now.since(proposed_at.unwrap_or(now));
                }
                if let Some(commit) = self.deferred_commits.remove(&segment) {
                    self.propose(cx, commit);
                }
            }
            (
                &Command::Recover(Appointment { segment, .. }),
                &Outcome::Appointed { epoch, candidate },
            ) => {
                let detecting = self.detections.get(&segment).map(|d| d.since..d.at);
                self.trace_step(cx, segment, "metad.detect", detecting);
                self.trace_step(cx, segment, "metad.appoint", in_log);
                self.start_agent_timer(now, segment, epoch, proposed_at.or(Some(now)));
                self.candidate_times
                    .insert(candidate, CandidateTimes::new(now));
            }
            (&Command::CommitRoll(RollDecision { segment, next, .. }), _) => {
                self.trace_step(cx, segment, "metad.record", in_log);
                self.successor_requests.remove(&segment);
                self.candidate_times.remove(&segment);
                self.end_recovery(segment);
                self.end_turn(segment);
                let duration = proposed_at.map(|at| (next, now.since(at)));
                self.commit_durations_us.extend(duration);
            }
            (Command::DeleteTopic { .. }, _) => self.forget_finished_segments(cx.meta),
            // New retention settings take effect immediately.
            (Command::AlterTopic { .. }, _) => self.next_sweep = now,
            _ => {}
        }
    }

    /// Emits a step of the roll or recovery that ends `segment`, if it is traced and `time` is
    /// known.
    fn trace_step(
        &mut self,
        cx: Context<'_>,
        segment: SegmentId,
        name: &'static str,
        time: Option<Range<Tick>>,
    ) {
        let trace = cx.meta.segments.get(&segment).and_then(|s| s.trace);
        if let (Some(trace), Some(time)) = (trace, time) {
            self.out.push(Effect::Step(Step {
                trace,
                name,
                segment,
                time,
            }));
        }
    }
}
