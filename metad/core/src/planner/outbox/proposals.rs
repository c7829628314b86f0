//! Tracks the proposals that the log has not applied yet, and gives each waiting caller exactly one
//! answer.
//!
//! At most one proposal per subject is in flight, so reconciling the same state twice proposes only
//! once. Forgetting a proposal is safe, because every command is a compare-and-set.

use super::Outbox;
use crate::planner::copies::departure_answer;
use crate::planner::{Answer, Context, Effect, ProposalId, ReplyId};
use crate::{BucketStep, Command, Outcome, PlannerTiming};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::identity::Admission;
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId, Tick, TopicId};
use std::collections::BTreeMap;

/// What a proposal changes. A variant without a comment stands for the [`Command`] of the same
/// name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::planner) enum Subject {
    BeginTerm,
    RecordJournals,
    /// A node's registration or state.
    Node(NodeId),
    /// The registration or removal of the router with this name.
    Router(String),
    /// The creation of a topic with this name.
    CreateTopic(String),
    /// A topic's settings, its number of ranges or its deletion.
    Topic(TopicId),
    PrepareRoot(RangeId),
    /// The next candidate to follow this segment. `Prepare` and `Recover` both create one.
    CandidateAfter(SegmentId),
    MarkReady(SegmentId),
    AskRelease(SegmentId),
    Released(SegmentId),
    CommitRoll(SegmentId),
    Trim(RangeId),
    Compact(RangeId),
    /// Requests only rise, so different commands for one range do not conflict.
    RequestCompaction(Vec<(RangeId, SegmentId)>),
    /// The offset below which records are deleted only rises, so different commands for one range
    /// do not conflict.
    DeleteRecords(Vec<(RangeId, Offset)>),
    ChangeCopies,
    /// The kept backups, or the right to write to the bucket.
    Bucket,
    BackupPeriod,
    ForgetObjects(RangeId),
    AcceptHoles,
    Depart(NodeId),
    RecordShortened(SegmentId),
    AcknowledgeLosses,
    AdvanceUptime,
    RaiseLevel,
    ChangePolicy,
    TopicDefaults,
    /// The confirmation that this node has deleted its replica of this segment.
    ConfirmReclaimed(SegmentId, NodeId),
    RequestRoll(SegmentId),
    RecordTimings,
}

impl Subject {
    fn of(command: &Command) -> Subject {
        use Command::*;
        match command {
            BeginTerm { .. } => Subject::BeginTerm,
            RecordJournals { .. } => Subject::RecordJournals,
            KeepOrphan { segment, node } => Subject::ConfirmReclaimed(*segment, *node),
            RecordShortened { segment, .. } => Subject::RecordShortened(*segment),
            AcknowledgeLosses => Subject::AcknowledgeLosses,
            RegisterNode(node) => Subject::Node(node.id),
            RegisterRouter(router) => Subject::Router(router.name.clone()),
            RemoveRouter { name } => Subject::Router(name.clone()),
            SetNodeState { id, .. } => Subject::Node(*id),
            CreateTopic { name, .. } => Subject::CreateTopic(name.clone()),
            AddRanges { topic, .. } | AlterTopic { topic, .. } | DeleteTopic { topic } => {
                Subject::Topic(*topic)
            }
            PrepareRoot { range, .. } => Subject::PrepareRoot(*range),
            Prepare { prior, .. } => Subject::CandidateAfter(*prior),
            Recover(appointment) => Subject::CandidateAfter(appointment.segment),
            MarkReady { segment, .. } => Subject::MarkReady(*segment),
            AskRelease { segment } => Subject::AskRelease(*segment),
            Released { segment, .. } => Subject::Released(*segment),
            CommitRoll(roll) => Subject::CommitRoll(roll.segment),
            DeleteRecords(starts) => Subject::DeleteRecords(starts.clone()),
            Trim { range, .. } => Subject::Trim(*range),
            Compact { range, .. } => Subject::Compact(*range),
            RequestCompaction(heads) => Subject::RequestCompaction(heads.clone()),
            ChangeCopies(_) => Subject::ChangeCopies,
            Bucket(BucketStep::ForgetObjects(range)) => Subject::ForgetObjects(*range),
            Bucket(BucketStep::RecordBackupPeriod { .. }) => Subject::BackupPeriod,
            Bucket(_) => Subject::Bucket,
            AcceptHoles(_) => Subject::AcceptHoles,
            Depart { node, .. } => Subject::Depart(*node),
            AdvanceUptime { .. } => Subject::AdvanceUptime,
            AlterTopicDefaults(_) => Subject::TopicDefaults,
            RaiseLevel(_) => Subject::RaiseLevel,
            ChangePolicy(_) => Subject::ChangePolicy,
            ConfirmReclaimed { segment, node } => Subject::ConfirmReclaimed(*segment, *node),
            RequestRoll { segment, .. } => Subject::RequestRoll(*segment),
            GateOpened { .. } | RollRecorded { .. } | RecordTimings { .. } => {
                Subject::RecordTimings
            }
        }
    }
}

/// A caller that waits for the outcome of a proposal.
#[derive(Clone, Copy, Debug)]
pub(in crate::planner) enum Waiter {
    /// A node that sent a report.
    Report(ReplyId),
    /// A registration, or an admin request that needs only this one command.
    Request(ReplyId),
    /// A `RollTopic` request, which needs one command per head. The segment is this command's head.
    Roll(ReplyId, SegmentId),
}

/// Progress of a `RollTopic` request.
#[derive(Clone, Debug, Default)]
pub(super) struct RollCall {
    /// Number of `RequestRoll` commands that have no outcome yet.
    outstanding: usize,
    /// The heads that were successfully asked to roll so far.
    rolling: Vec<SegmentId>,
}

/// A command in flight, with the callers that wait for its outcome.
#[derive(Clone, Debug)]
struct Proposal {
    command: Command,
    /// Empty if no caller waits, as for the planner's own proposals.
    waiters: Vec<Waiter>,
    /// The proposal times out `propose_timeout_ms` after this.
    proposed_at: Tick,
}

/// The proposals in flight.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    /// The number of the newest token issued, or 0. It keeps rising across terms.
    last_token: u64,
    /// Tokens rise over time, so the oldest proposal comes first.
    by_token: BTreeMap<ProposalId, Proposal>,
    /// An index into `by_token`.
    by_subject: BTreeMap<Subject, ProposalId>,
}

impl Proposals {
    /// Returns the proposal in flight for `subject`.
    fn get_mut(&mut self, subject: &Subject) -> Option<&mut Proposal> {
        self.by_token.get_mut(self.by_subject.get(subject)?)
    }

    fn remove(&mut self, token: ProposalId) -> Option<Proposal> {
        let proposal = self.by_token.remove(&token)?;
        self.by_subject.remove(&Subject::of(&proposal.command));
        Some(proposal)
    }
}

impl Outbox {
    /// Proposes `command`, unless a proposal with the same subject is in flight.
    pub fn propose(&mut self, cx: Context<'_>, command: Command) {
        let subject = Subject::of(&command);
        if self.is_proposed(&subject) {
            return;
        }
        self.schedule.note_changed(command.range(cx.meta));
        self.proposals.last_token += 1;
        let token = ProposalId(self.proposals.last_token);
        let proposal = Proposal {
            command: command.clone(),
            waiters: Vec::new(),
            proposed_at: cx.now,
        };
        self.proposals.by_subject.insert(subject, token);
        self.proposals.by_token.insert(token, proposal);
        self.effects.push(Effect::Propose { token, command });
    }

    /// Proposes `command` and answers `waiter` when it is applied. The waiter joins an equal
    /// command in flight. If a different command with the same subject is in flight, the waiter is
    /// told to retry, except that a `Waiter::Roll` counts as served.
    pub fn propose_for(&mut self, cx: Context<'_>, command: Command, waiter: Waiter) {
        self.propose(cx, command.clone());
        match (self.proposals.get_mut(&Subject::of(&command)), waiter) {
            (Some(proposal), _) if proposal.command == command => proposal.waiters.push(waiter),
            // Another request asks the same head to roll, which serves this caller too.
            (_, Waiter::Roll(id, head)) => self.count_roll_outcome(id, Some(head)),
            _ => {
                let why = "a conflicting change is in progress; try again";
                self.fail(waiter, WireError::retry(ErrorCode::Unavailable, why));
            }
        }
    }

    /// Returns the time at which the oldest proposal times out, and its token.
    pub fn next_proposal_timeout(&self, timing: &PlannerTiming) -> Option<(Tick, ProposalId)> {
        let (token, oldest) = self.proposals.by_token.first_key_value()?;
        let timeout = oldest.proposed_at.after_ms(timing.propose_timeout_ms);
        Some((timeout, *token))
    }

    /// Removes an applied proposal and answers its waiters. Returns when it was proposed, or `None`
    /// if it was abandoned earlier.
    pub fn finish_proposal(
        &mut self,
        cx: Context<'_>,
        token: ProposalId,
        outcome: &Outcome,
    ) -> Option<Tick> {
        let proposal = self.proposals.remove(token)?;
        for waiter in proposal.waiters {
            match (waiter, outcome.refusal()) {
                (Waiter::Roll(id, head), None) => self.count_roll_outcome(id, Some(head)),
                // The head was sealed meanwhile, so it has rolled already.
                (Waiter::Roll(id, _), Some(_)) => self.count_roll_outcome(id, None),
                (_, Some(refusal)) => self.fail(waiter, refusal.into()),
                (Waiter::Report(id), None) => self.reply(id, Answer::report(true, String::new())),
                (Waiter::Request(id), None) => {
                    self.reply(id, success_answer(cx, &proposal.command, outcome))
                }
            }
        }
        Some(proposal.proposed_at)
    }

    /// Removes a proposal that was lost or timed out, and tells its waiters that the outcome is
    /// unknown. Returns its command, or `None` for an unknown token.
    pub fn abandon_proposal(&mut self, token: ProposalId) -> Option<Command> {
        let proposal = self.proposals.remove(token)?;
        let why = "the log did not answer in time: the change may or may not have been made";
        for waiter in proposal.waiters {
            self.fail(waiter, WireError::unknown(ErrorCode::Unavailable, why));
        }
        Some(proposal.command)
    }

    /// Removes all proposals. The next leader may still commit them, so a request fails as
    /// indeterminate. A node's report gets `NotLeader`, because the node can safely repeat it.
    pub(super) fn cancel_proposals(&mut self) {
        self.proposals.by_subject.clear();
        let proposals = std::mem::take(&mut self.proposals.by_token);
        let why = "the leader has changed: the change may or may not have been made";
        for waiter in proposals.into_values().flat_map(|p| p.waiters) {
            match waiter {
                Waiter::Report(id) => self.reply(id, Answer::NotLeader),
                _ => self.fail(waiter, WireError::unknown(ErrorCode::Unavailable, why)),
            }
        }
    }

    fn fail(&mut self, waiter: Waiter, error: WireError) {
        let answer = match waiter {
            Waiter::Report(_) => Answer::report(!error.retryable, error.detail),
            Waiter::Request(_) | Waiter::Roll(..) => Answer::Failed(error),
        };
        self.answer_once(waiter, answer);
    }

    /// Answers `waiter`, unless it belongs to a `RollTopic` request that has failed already.
    fn answer_once(&mut self, waiter: Waiter, answer: Answer) {
        let (Waiter::Report(id) | Waiter::Request(id) | Waiter::Roll(id, _)) = waiter;
        if !matches!(waiter, Waiter::Roll(..)) || self.roll_calls.remove(&id).is_some() {
            self.reply(id, answer);
        }
    }

    /// Counts one command of a `RollTopic` request as finished, and answers after the last one.
    fn count_roll_outcome(&mut self, id: ReplyId, rolling: Option<SegmentId>) {
        let Some(mut call) = self.roll_calls.remove(&id) else {
            return;
        };
        call.outstanding -= 1;
        call.rolling.extend(rolling);
        if call.outstanding == 0 {
            return self.reply(id, Answer::Rolling(call.rolling));
        }
        self.roll_calls.insert(id, call);
    }

    /// Returns whether a proposal for `subject` is in flight.
    pub fn is_proposed(&self, subject: &Subject) -> bool {
        self.proposals.by_subject.contains_key(subject)
    }

    /// Returns the commands in flight, oldest first.
    pub fn proposed_commands(&self) -> impl Iterator<Item = &Command> {
        self.proposals
            .by_token
            .values()
            .map(|proposal| &proposal.command)
    }

    /// Returns the command in flight for `subject`.
    pub fn proposed_command(&self, subject: &Subject) -> Option<&Command> {
        let token = self.proposals.by_subject.get(subject)?;
        Some(&self.proposals.by_token.get(token)?.command)
    }

    /// Answers the report `reply` when the proposal for `subject` is applied. Tells the node
    /// to try again if none is in flight.
    pub fn join_report(&mut self, subject: &Subject, reply: ReplyId) {
        match self.proposals.get_mut(subject) {
            Some(proposal) => proposal.waiters.push(Waiter::Report(reply)),
            None => self.reply(reply, Answer::report(false, "try again".to_owned())),
        }
    }

    /// Answers the `RollTopic` request `reply` after the outcomes for this many `heads`.
    pub fn expect_rolls(&mut self, reply: ReplyId, heads: usize) {
        self.roll_calls.entry(reply).or_default().outstanding = heads;
    }
}

fn success_answer(cx: Context<'_>, command: &Command, outcome: &Outcome) -> Answer {
    match (command, outcome) {
        (Command::RegisterNode(node), _) => Answer::Registration(Admission::Admitted {
            verdict: cx
                .meta
                .verdict(node.id)
                .expect("the node has just registered"),
            at: cx.meta.history_point().unwrap_or_default(),
        }),
        (Command::AlterTopic { topic, .. } | Command::AddRanges { topic, .. }, _) => {
            Answer::Topic(*topic)
        }
        (
            Command::DeleteTopic { .. }
            | Command::AlterTopicDefaults(_)
            | Command::AcknowledgeLosses
            | Command::AcceptHoles(_)
            | Command::RegisterRouter(_)
            | Command::RemoveRouter { .. }
            | Command::DeleteRecords(_)
            | Command::RequestCompaction(_)
            | Command::Bucket(_)
            | Command::SetNodeState { .. },
            _,
        ) => Answer::Recorded,
        (Command::Depart { node, departure }, _) => departure_answer(cx, *node, departure),
        (_, Outcome::Created { topic }) => Answer::Topic(*topic),
        (_, &Outcome::Appointed { epoch, candidate }) => Answer::LossAccepted { epoch, candidate },
        _ => {
            let why = format!("an admin request became {command:?}: this is a bug");
            Answer::Failed(WireError::unknown(ErrorCode::Internal, why))
        }
    }
}
