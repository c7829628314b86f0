//! Turns nodes' reports into commands. A report that needs a command is answered when the command
//! is applied. All others are answered immediately, either as done or as to be repeated later.

use super::proposals::{Subject, Waiter};
use super::range::{Provision, SuccessorRequest};
use super::{Answer, Context, Planner, ReplyId};
use crate::{Command, OpeningStats, RollBy, RollDecision};
use seam_wire::meta::SegmentState;
use seam_wire::report::Report;
use seam_wire::{Incarnation, NodeId, SegmentId};

/// What the planner does about a report.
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
    /// Returns the verdict for a report that asked for a successor or an agent for segment `id`.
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
            ReportAction::Propose(command) => return self.propose_for(cx, command, waiter),
            ReportAction::Join(subject) => match self.proposals.get_mut(&subject) {
                Some(proposal) => return proposal.waiters.push(waiter),
                None => Answer::report(false, "try again".to_owned()),
            },
        };
        self.reply(reply, answer);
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
                let opening = self.candidate_times.get(&id).map(|times| OpeningStats {
                    open_us: cx.now.since(times.planned_at),
                    ..times.opening
                });
                ReportAction::Propose(Command::MarkReady {
                    segment: id,
                    open_on,
                    incarnation,
                    opening: opening.unwrap_or_default(),
                })
            }
            Report::GateOpened { segment, gate } if from_primary => {
                if let Some(record_us) = self.commit_durations_us.remove(&segment) {
                    self.propose(cx, Command::RollRecorded { segment, record_us });
                }
                ReportAction::Propose(Command::GateOpened { segment, gate })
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
                roll.recovery = Some(self.recovery_stats(cx.now, id, (epoch, node), stats).into());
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
            Report::Undecidable { epoch, damaged, .. } => {
                if agent_in(epoch) == Some(node) {
                    self.damaged_replicas.insert(id, damaged);
                }
                ReportAction::Done
            }
        }
    }

    /// Handles the end and successor that a primary or an agent reported.
    fn on_decision(&mut self, cx: Context<'_>, mut roll: RollDecision) -> ReportAction {
        let (subject, next) = (Subject::CommitRoll(roll.segment), roll.next);
        // A repeated report would get a later `sealed_at_ms`, so compare only the decision.
        if let Some(Command::CommitRoll(first)) =
            self.proposals.get_mut(&subject).map(|p| &p.command)
            && (first.decision(), first.by) == (roll.decision(), roll.by)
        {
            return ReportAction::Join(subject);
        }
        if cx.meta.record(roll.segment).state.decision() == Some(roll.decision()) {
            return ReportAction::Done;
        }
        roll.ready_us = self.candidate_times.get(&next).map_or(0, |t| t.ready_us);
        roll.sealed_at_ms = self.unix_ms(cx.now);
        roll.sealed_uptime_ms = self.uptime_ms(cx.now);
        let next_state = cx.meta.segments.get(&next).map(|next| &next.state);
        if roll.by != RollBy::Planned && next_state == Some(&SegmentState::Planned) {
            self.deferred_commits
                .insert(next, Command::CommitRoll(roll));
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
        let request = self.successor_requests.entry(id).or_insert(new);
        if new.min_attempt > request.min_attempt {
            *request = new;
        }
        if segment.open_start().is_some() && self.needs_recovery(cx, id) {
            self.dirty.insert(segment.range);
            return ReportAction::Retry(format!("{id} is being recovered"));
        }
        ReportAction::of(self.ensure_successor(cx, id), id)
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
            self.stalled_at.insert(id, cx.now);
        }
        ReportAction::of(self.ensure_recovery(cx, id), id)
    }
}
