//! The planner's reaction to an applied command: it answers the callers, updates its timers and
//! measurements, and reports the finished steps of traced rolls and recoveries.

use super::{Context, Planner, ProposalId};
use crate::{Appointment, Command, Outcome, RollDecision};
use seamlog_wire::Tick;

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
        let proposed_at = token.and_then(|token| self.out.finish_proposal(cx, token, outcome));
        if outcome.refusal().is_none() {
            self.note_effect(cx, command, outcome, proposed_at);
            let nodes = &self.nodes;
            let copies = &self.copies;
            let out = &mut self.out;
            self.compaction
                .on_applied(cx, nodes, copies, &self.bucket, out, command);
        }
        let ranges = match command {
            Command::CreateTopic { id: topic, .. }
            | Command::AlterTopic { topic, .. }
            | Command::AddRanges { topic, .. } => cx
                .meta
                .topic(*topic)
                .map_or(Vec::new(), |topic| topic.ranges),
            Command::RegisterNode(_) | Command::SetNodeState { .. } | Command::Depart { .. } => {
                return self.out.schedule.mark_all();
            }
            Command::RequestCompaction(heads) => heads.iter().map(|(range, _)| *range).collect(),
            _ => Vec::from_iter(command.range(cx.meta)),
        };
        for range in &ranges {
            self.out.schedule.mark(*range);
        }
        self.out.schedule.note_changed(ranges);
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
        match (command, outcome) {
            (Command::RegisterNode(node), _) => self.nodes.note_registered(now, node.id),
            (&Command::Prepare { prior, .. }, Outcome::Prepared { segment }) => {
                self.rolls
                    .on_prepared(cx, &mut self.out, prior, *segment, proposed_at);
            }
            (Command::PrepareRoot { .. }, &Outcome::Prepared { segment }) => {
                self.rolls.note_planned(now, segment);
            }
            (&Command::MarkReady { segment, .. }, _) => {
                self.rolls.on_ready(cx, &mut self.out, segment, proposed_at);
                self.recoveries.propose_deferred(cx, &mut self.out, segment);
            }
            (
                &Command::Recover(Appointment { segment, .. }),
                &Outcome::Appointed { epoch, candidate },
            ) => {
                self.recoveries
                    .on_appointed(cx, &mut self.out, segment, epoch, proposed_at);
                self.rolls.note_planned(now, candidate);
            }
            (&Command::CommitRoll(RollDecision { segment, next, .. }), _) => {
                self.rolls
                    .on_committed(cx, &mut self.out, segment, next, proposed_at);
                self.recoveries.end_recovery(segment);
            }
            (Command::DeleteTopic { .. }, _) => self.forget_finished_segments(cx.meta),
            // New retention settings take effect immediately, and so does a request.
            (Command::AlterTopic { .. } | Command::RequestCompaction(_), _) => self.next_tick = now,
            _ => {}
        }
    }
}
