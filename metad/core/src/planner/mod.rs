//! The planner makes the leader's decisions and proposes them to the log as commands.
//!
//! Nothing in the planner is replicated. A new leader starts empty and learns about unfinished work
//! from [`Meta`] and from the nodes, which repeat every report until it is answered.
//!
//! An input only marks ranges as dirty. The planner then compares each dirty range with the state
//! that the range should have, and proposes the next missing step. Periodic sweeps go round all
//! ranges, so a lost event delays a roll but never blocks it.

mod admin;
mod applied;
mod copies;
mod expiry;
mod io;
mod journals;
mod liveness;
mod loss;
mod nodes;
mod proposals;
mod range;
mod recovery;
mod registration;
mod reports;
mod retention;
mod space;
mod suspects;
mod turns;
mod uptime;

pub use copies::{InventoryPage, RepairSettings};
pub use io::*;
pub use nodes::NodeReport;

use crate::{Command, Meta, PlannerTiming};
use copies::Copies;
use liveness::Liveness;
use proposals::{Proposals, RollCall};
use range::{CandidateTimes, SuccessorRequest};
use recovery::{AgentTimes, Detection};
use seam_wire::{Machine, NodeId, RangeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// A sweep looks at this many ranges in turn, beside those that have changed since the last one.
const RANGES_PER_SWEEP: usize = 512;

/// Counts of the leader's unfinished work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Recoveries that have an agent and are not finished.
    pub recoveries: usize,
    /// Ranges whose recovery waits because too many other recoveries are running.
    pub paced: usize,
    /// Proposals that the log has not applied yet.
    pub proposals: usize,
}

/// What every handler of the planner reads.
#[derive(Clone, Copy)]
struct Context<'a> {
    now: Tick,
    /// The replicated state, as far as this member has applied the log.
    meta: &'a Meta,
}

/// The decision maker of one member. While the member does not lead, the planner answers every
/// request with `NotLeader`.
#[derive(Debug, Default)]
pub struct Planner {
    timing: PlannerTiming,
    /// Whether this member is the leader.
    leads: bool,
    /// Effects that the current call of `take` or `settle` has produced so far.
    out: Vec<Effect>,
    /// When the latest input arrived. A long gap after it means that this process was paused.
    last_input_at: Tick,
    /// The latest reading of the wall clock: when it was read, and the Unix time in milliseconds.
    /// Both are 0 until the first reading.
    wall_clock: (Tick, u64),
    /// When this member became the leader, and the committed uptime in milliseconds at that time.
    uptime_at_election: (Tick, u64),
    liveness: Liveness,
    /// How far the nodes' journals reach, where the log has not committed that yet.
    journals: journals::Journals,
    proposals: Proposals,
    /// Which copies the nodes have, and which need a repair or a move.
    copies: Copies,
    /// Unanswered `RollTopic` requests.
    roll_calls: BTreeMap<ReplyId, RollCall>,
    /// Primaries' requests for a successor, by the old segment.
    successor_requests: BTreeMap<SegmentId, SuccessorRequest>,
    /// Times of each candidate, kept until it is sealed or reclaimed.
    candidate_times: BTreeMap<SegmentId, CandidateTimes>,
    /// Microseconds that each `CommitRoll` took, by the new segment. They are proposed as
    /// `RollRecorded` later, so that the write does not compete with the new segment's first
    /// records.
    commit_durations_us: BTreeMap<SegmentId, u64>,
    /// Time of the latest `Stalled` report, for each head that has no recovery agent yet.
    stalled_at: BTreeMap<SegmentId, Tick>,
    /// Why and since when each head needs a recovery.
    detections: BTreeMap<SegmentId, Detection>,
    /// The current recovery agent's deadline and measurements, by the segment under recovery.
    recoveries: BTreeMap<SegmentId, AgentTimes>,
    /// For each segment that an agent reported `Undecidable`: the replicas that lost their copy or
    /// do not know its end.
    damaged_replicas: BTreeMap<SegmentId, Vec<NodeId>>,
    /// `CommitRoll` commands of agents that finished before their candidate was ready, by
    /// candidate. Each is proposed as soon as its candidate is ready.
    deferred_commits: BTreeMap<SegmentId, Command>,
    /// Ranges whose recovery waits because too many other recoveries are running.
    paced: BTreeSet<RangeId>,
    /// The rolls that are being prepared, and those that wait for that.
    turns: turns::Turns,
    /// The ranges for which a command was applied or proposed since the last sweep.
    changed: BTreeSet<RangeId>,
    /// The range at which the next sweep continues the round.
    sweep_from: RangeId,
    /// Ranges that the next `settle` reconciles.
    dirty: BTreeSet<RangeId>,
    /// Timers that each mark a range as dirty at the given time.
    wakeups: BTreeSet<(Tick, RangeId)>,
    /// When the planner sweeps next.
    next_sweep: Tick,
}

impl Machine for Planner {
    type Input = Input;
    type Effect = Effect;
    type Shared = Meta;

    fn take(&mut self, now: Tick, input: Input, meta: &Meta, out: &mut Vec<Effect>) {
        let cx = Context { now, meta };
        if self.leads && self.was_paused(now) {
            self.liveness.resume_after_pause(now);
        }
        self.last_input_at = now;
        match input {
            Input::BecameLeader => {
                self.stop_leading();
                self.leads = true;
                self.uptime_at_election = (now, meta.uptime_ms());
                self.liveness = Liveness::new(cx);
                self.next_sweep = now;
            }
            Input::LostLeadership => self.stop_leading(),
            Input::Tick => {}
            Input::Register(_, reply)
            | Input::Heartbeat(_, reply)
            | Input::Inventory(_, reply)
            | Input::Report { reply, .. }
            | Input::Admin { reply, .. }
                if !self.leads =>
            {
                self.reply(reply, Answer::NotLeader)
            }
            _ if !self.leads => {}
            Input::Unreachable { nodes } => self.on_unreachable(cx, &nodes),
            Input::SessionBroken { session } => self.on_session_broken(now, session),
            Input::Register(registration, reply) => self.on_register(cx, registration, reply),
            Input::Heartbeat(heartbeat, reply) => self.on_heartbeat(cx, heartbeat, reply),
            Input::Inventory(page, reply) => self.on_inventory(cx, page, reply),
            Input::Report {
                node,
                incarnation,
                report,
                reply,
            } => self.on_report(cx, (node, incarnation), report, reply),
            Input::Admin { request, reply } => self.on_admin(cx, request, reply),
            Input::Applied {
                token,
                command,
                outcome,
                segments,
            } => {
                self.note_copy_changes(cx, &command, &segments);
                self.on_applied(cx, token, &command, &outcome);
            }
            Input::Lost { token } => self.abandon_proposal(token),
        }
        out.append(&mut self.out);
    }

    fn settle(&mut self, now: Tick, meta: &Meta, out: &mut Vec<Effect>) {
        if !self.leads {
            return;
        }
        let cx = Context { now, meta };
        while let Some((_, token)) = self.next_proposal_timeout().filter(|(at, _)| *at <= now) {
            self.abandon_proposal(token);
        }
        if now >= self.liveness.next_check {
            self.detect_dead_nodes(cx);
            self.update_suspects(cx);
        }
        self.count_copies(cx);
        if now >= self.next_sweep {
            self.sweep(cx);
        }
        while let Some(&(_, range)) = self.wakeups.first().filter(|(at, _)| *at <= now) {
            self.wakeups.pop_first();
            self.dirty.insert(range);
        }
        while let Some(range) = self.dirty.pop_first().or_else(|| self.next_in_turn(now)) {
            self.reconcile(cx, range);
        }
        out.append(&mut self.out);
    }

    fn next_deadline(&self) -> Option<Tick> {
        let periodic = self.next_sweep.min(self.liveness.next_check);
        let timeout = self.next_proposal_timeout().map(|(at, _)| at);
        let wakeup = self.wakeups.first().map(|(at, _)| *at);
        let timers = [timeout, wakeup, self.copies.next_step];
        let earliest = timers.into_iter().flatten().fold(periodic, Tick::min);
        self.leads.then_some(earliest)
    }
}

impl Planner {
    /// Creates a planner that does not lead yet.
    pub fn new(timing: PlannerTiming) -> Self {
        Planner {
            timing,
            ..Planner::default()
        }
    }

    /// Returns whether this member leads: it got `BecameLeader`, and no `LostLeadership` since.
    pub fn leads(&self) -> bool {
        self.leads
    }

    /// Counts the unfinished work. All counts are 0 on a member that does not lead.
    pub fn backlog(&self) -> Backlog {
        Backlog {
            recoveries: self.recoveries.len(),
            paced: self.paced.len(),
            proposals: self.proposals.commands().count(),
        }
    }

    fn reply(&mut self, id: ReplyId, answer: Answer) {
        self.out.push(Effect::Reply { id, answer });
    }

    /// Answers all waiting callers with `NotLeader` and forgets what this term has learned.
    fn stop_leading(&mut self) {
        self.cancel_proposals();
        *self = Planner {
            out: std::mem::take(&mut self.out),
            last_input_at: self.last_input_at,
            wall_clock: self.wall_clock,
            // Keeps the token counter, so that an outcome of this term matches no later proposal.
            proposals: std::mem::take(&mut self.proposals),
            ..Planner::new(self.timing)
        };
    }

    /// Does the periodic work: marks ranges as dirty, trims them, and proposes waiting
    /// measurements.
    fn sweep(&mut self, cx: Context<'_>) {
        self.next_sweep = cx.now.after_ms(self.timing.sweep_ms);
        self.commit_uptime(cx);
        self.expire_turns(cx.now);
        self.commit_journal_ends(cx);
        let mut ranges = std::mem::take(&mut self.changed);
        let mut round = cx.meta.ranges.range(self.sweep_from..).map(|(id, _)| *id);
        ranges.extend(round.by_ref().take(RANGES_PER_SWEEP));
        self.sweep_from = round.next().unwrap_or_default();
        if self.sweep_from == RangeId::default() {
            self.forget_finished_segments(cx.meta);
        }
        self.dirty.extend(&ranges);
        for range in &ranges {
            if let Some(trim) = self.due_trim(cx, *range) {
                self.propose(cx, trim);
            }
            if let Some(roll) = self.due_retention_roll(cx, *range) {
                self.propose(cx, roll);
            }
            if let Some(step) = self.due_expiry(cx, *range) {
                self.propose(cx, step);
            }
        }
        self.sweep_copies(cx);
        for (segment, record_us) in std::mem::take(&mut self.commit_durations_us) {
            self.propose(cx, Command::RollRecorded { segment, record_us });
        }
    }

    /// Drops the entries of segments that are no longer planned, ready or open.
    fn forget_finished_segments(&mut self, meta: &Meta) {
        let active = |id: &SegmentId| meta.try_record(*id).is_ok_and(|s| s.state.is_unsealed());
        self.successor_requests.retain(|id, _| active(id));
        self.candidate_times.retain(|id, _| active(id));
        self.stalled_at.retain(|id, _| active(id));
        self.detections.retain(|id, _| active(id));
        self.deferred_commits.retain(|id, _| active(id));
        while let Some(&finished) = self.recoveries.keys().find(|id| !active(id)) {
            self.end_recovery(finished);
        }
    }
}
