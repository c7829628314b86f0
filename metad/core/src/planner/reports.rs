//! Turns nodes' reports into commands. A report that needs a command is answered when the command
//! is applied. All others are answered immediately, either as done or as to be repeated later.

use super::outbox::{Provision, Subject, Waiter};
use super::rolls::SuccessorRequest;
use super::{Answer, Context, Planner, ReplyId};
use crate::{Command, RollBy, RollDecision};
use seamlog_wire::meta::SegmentState;
use seamlog_wire::report::Report;
use seamlog_wire::{Incarnation, NodeId, SegmentId};

/// What the planner does about a report.
#[expect(clippy::large_enum_variant, reason = "nobody stores it")]
enum ReportAction {
    /// Answer that the report is handled.
    Done,
    /// Answer that the report is invalid or obsolete, for this reason. The node does not repeat it.
    Ignore(String),
    /// Answer that the node must repeat the report later, for this reason.
    Retry(String),
    /// Propose the command, and answer when it is applied.
    Propose(Command),
    /// Answer when the proposal in flight for this subject is applied.
    Join(Subject),
}

impl ReportAction {
    /// Returns the action for a report that asked for a successor or an agent for segment `id`.
    fn of(provision: Provision, id: SegmentId) -> ReportAction {
        match provision {
            Provision::Exists | Provision::Queued => ReportAction::Done,
            Provision::Proposed => ReportAction::Join(Subject::CandidateAfter(id)),
            Provision::Blocked(why) => ReportAction::Retry(why),
        }
    }
}

impl Planner {
    /// Handles a report, and answers `reply` now or when the report's command is applied.
    pub(super) fn on_report(
        &mut self,
        cx: Context<'_>,
        sender: (NodeId, Incarnation),
        report: Report,
        reply: ReplyId,
    ) {
        let waiter = Waiter::Report(reply);
        let answer = match self.judge(cx, sender, report) {
            ReportAction::Done => Answer::report(true, String::new()),
            ReportAction::Ignore(why) => Answer::report(true, why),
            ReportAction::Retry(why) => Answer::report(false, why),
            ReportAction::Propose(command) => return self.out.propose_for(cx, command, waiter),
            ReportAction::Join(subject) => return self.out.join_report(&subject, reply),
        };
        self.out.reply(reply, answer);
    }

    fn judge(
        &mut self,
        cx: Context<'_>,
        sender: (NodeId, Incarnation),
        report: Report,
    ) -> ReportAction {
        let ((node, incarnation), id) = (sender, report.segment());
        let segment = match cx.meta.segments.get(&id) {
            Some(segment) => segment,
            None if cx.meta.was_removed(id) && matches!(report, Report::Disputed { .. }) => {
                return ReportAction::Propose(Command::KeepOrphan { segment: id, node });
            }
            None if cx.meta.is_gone(id) && matches!(report, Report::Reclaimed { .. }) => {
                return ReportAction::Done;
            }
            None if cx.meta.is_gone(id) => {
                return ReportAction::Ignore(format!("{id} was deleted"));
            }
            // Nodes learn only committed ids, so this member is a deposed leader that lags. The
            // node must keep the report for the real leader.
            None => return ReportAction::Retry(format!("this member does not know {id} yet")),
        };
        let is_not =
            |role| ReportAction::Ignore(format!("{node} ({incarnation}) is no {role} of {id}"));
        let from_primary = segment.primary() == node;
        let opened_by = segment.primary_incarnation;
        let agent_in = |epoch| {
            Some(
                segment
                    .recovery
                    .as_ref()
                    .filter(|r| r.epoch == epoch)?
                    .agent,
            )
        };
        match report {
            Report::SoftMark { attempt, trace, .. }
                if from_primary && opened_by.is_none_or(|opener| opener == incarnation) =>
            {
                let request = SuccessorRequest {
                    min_attempt: attempt,
                    received_at: cx.now,
                    trace,
                };
                self.on_soft_mark(cx, id, request)
            }
            Report::Ready {
                open_on,
                incarnation: opener,
                ..
            } if from_primary && opener == incarnation => {
                let nothing_new = match &segment.state {
                    SegmentState::Ready { open_on: known } => {
                        open_on.iter().all(|node| known.contains(node))
                    }
                    state => state.start().is_some(),
                };
                if nothing_new && opened_by == Some(incarnation) {
                    return ReportAction::Done;
                }
                let opening = self.rolls.opening_stats(cx.now, id);
                ReportAction::Propose(Command::MarkReady {
                    segment: id,
                    open_on,
                    incarnation,
                    opening,
                })
            }
            Report::GateOpened { segment, gate } if from_primary => {
                self.rolls.on_gate_opened(segment, gate);
                ReportAction::Done
            }
            Report::SoftMark { .. } | Report::Ready { .. } | Report::GateOpened { .. } => {
                is_not("primary")
            }
            Report::Sealed {
                start,
                end,
                next,
                stats,
                ..
            } => {
                if !cx.meta.has_replica(id, node) && !cx.meta.has_replica(next, node) {
                    return is_not("replica");
                }
                if let Some(known) = segment.open_start().filter(|known| *known != start) {
                    return ReportAction::Ignore(format!(
                        "R3: {id} starts at {known}, not at {start}"
                    ));
                }
                let mut roll = RollDecision::new(id, end, next, RollBy::Planned);
                roll.bytes = stats.bytes;
                *roll.stats = stats;
                self.on_decision(cx, roll)
            }
            Report::Recovered {
                epoch,
                end,
                next,
                stats,
                ..
            } => {
                if agent_in(epoch).is_some_and(|agent| agent != node) {
                    return is_not("recovery agent");
                }
                let mut roll = RollDecision::new(id, end, next, RollBy::Recovery(epoch));
                roll.bytes = stats.bytes;
                roll.recovery = Some(
                    self.recoveries
                        .recovery_stats(cx.now, id, (epoch, node), stats)
                        .into(),
                );
                self.on_decision(cx, roll)
            }
            Report::Released { .. } if segment.state.is_discarded() => ReportAction::Done,
            Report::Released { segment } => ReportAction::Propose(Command::Released {
                segment,
                node,
                incarnation,
            }),
            Report::Reclaimed { node: other, .. } if other != node => {
                ReportAction::Ignore(format!("{node} cannot confirm a deletion for {other}"))
            }
            Report::Reclaimed { .. } => {
                if segment.state.is_discarded() && !segment.unconfirmed.contains(&node) {
                    return ReportAction::Done;
                }
                ReportAction::Propose(Command::ConfirmReclaimed { segment: id, node })
            }
            // The state refuses this for a segment that is in use, which no node deletes anyway.
            Report::Disputed { segment } => {
                ReportAction::Propose(Command::KeepOrphan { segment, node })
            }
            Report::Shortened { .. } if !cx.meta.has_replica(id, node) => is_not("replica"),
            Report::Shortened { segment, committed } => {
                ReportAction::Propose(Command::RecordShortened {
                    segment,
                    node,
                    committed,
                })
            }
            Report::Stalled { .. } => {
                let mut involved = segment.candidates.iter().chain([&id]);
                if !involved.any(|segment| cx.meta.has_replica(*segment, node)) {
                    return is_not("replica");
                }
                self.on_stalled(cx, id)
            }
            Report::Undecidable { epoch, corrupt, .. } => {
                if agent_in(epoch) == Some(node) {
                    self.recoveries.note_corrupt(id, corrupt);
                    self.out.schedule.wake_at(cx.now, cx.meta.record(id).range);
                }
                ReportAction::Done
            }
        }
    }

    /// Handles the end and successor that a primary or an agent reported.
    fn on_decision(&mut self, cx: Context<'_>, mut roll: RollDecision) -> ReportAction {
        let subject = Subject::CommitRoll(roll.segment);
        let next = roll.next;
        // A repeated report would get a later `sealed_at_ms`, so compare only the decision.
        if let Some(Command::CommitRoll(first)) = self.out.proposed_command(&subject)
            && (first.decision(), first.by) == (roll.decision(), roll.by)
        {
            return ReportAction::Join(subject);
        }
        if cx.meta.record(roll.segment).state.decision() == Some(roll.decision()) {
            return ReportAction::Done;
        }
        roll.ready_us = self.rolls.ready_us(next);
        roll.sealed_at_ms = cx.unix_ms();
        roll.sealed_uptime_ms = cx.uptime_ms();
        let next_state = cx.meta.segments.get(&next).map(|next| &next.state);
        if roll.by != RollBy::Planned && next_state == Some(&SegmentState::Planned) {
            self.recoveries.defer_commit(roll);
            return ReportAction::Retry(format!("{next} is not ready yet"));
        }
        ReportAction::Propose(Command::CommitRoll(roll))
    }

    fn on_soft_mark(
        &mut self,
        cx: Context<'_>,
        id: SegmentId,
        new: SuccessorRequest,
    ) -> ReportAction {
        let segment = cx.meta.record(id);
        if segment.state == SegmentState::Planned {
            return ReportAction::Retry(format!("{id} is not ready yet"));
        }
        if !segment.state.is_unsealed() {
            return ReportAction::Ignore(format!("{id} is {}", segment.state.name()));
        }
        self.rolls.note_request(id, new);
        if segment.open_start().is_some()
            && self
                .recoveries
                .needs_recovery(cx, &self.nodes, &self.out, id)
        {
            self.out.schedule.mark(segment.range);
            return ReportAction::Retry(format!("{id} is being recovered"));
        }
        ReportAction::of(
            self.rolls
                .ensure_successor(cx, &self.nodes, &mut self.out, id),
            id,
        )
    }

    /// Starts a recovery of the stalled head. A stalled candidate waits for the head's end, so the
    /// head is recovered in that case too.
    fn on_stalled(&mut self, cx: Context<'_>, id: SegmentId) -> ReportAction {
        let segment = cx.meta.record(id);
        if let Some(prior) = segment.prior.filter(|_| segment.state.is_candidate()) {
            return self.on_stalled(cx, prior);
        }
        if segment.open_start().is_none() {
            return ReportAction::Ignore(format!("{id} is {}", segment.state.name()));
        }
        if segment.recovery.is_none() {
            // The primary reports again while the stall lasts.
            if self.recoveries.excuses_stall(cx, &self.nodes, id) {
                return ReportAction::Done;
            }
            self.recoveries.note_stalled(cx.now, id);
        }
        ReportAction::of(
            self.recoveries
                .ensure_recovery(cx, &self.nodes, &mut self.out, id),
            id,
        )
    }
}
