//! The simulated metad members. Each runs the real planner over its own copy of the real state. One
//! shared command log stands in for Raft. `n` is a member's index.

mod leaders;
mod log;

use super::World;
use super::cores::Core;
use super::event::{Ask, Caller, Proc, What};
use super::net::PipeId;
use super::sometimes::Sometimes;
use metad_core::{
    Command, Effect, Input, Meta, MetaLimits, Planner, PlannerTiming, ProposalId, ReplyId,
    SessionId,
};
use seam_wire::meta::MetaItem;
use seam_wire::report::Report;
use seam_wire::{Machine, RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// One metad process.
pub struct Member {
    planner: Planner,
    /// The state after the commands that this member has applied.
    meta: Meta,
    /// Whether the member has lost the leadership without knowing it. It then keeps planning on
    /// stale state and applies nothing.
    is_deposed: bool,
    /// The number of commands that this member has applied.
    applied: usize,
    /// The last metadata version sent on each watch stream.
    pub watchers: BTreeMap<PipeId, u64>,
    /// The session pipes on which a heartbeat has arrived.
    pub sessions: BTreeSet<PipeId>,
    /// The requests that the planner has not answered yet.
    replies: BTreeMap<ReplyId, Caller>,
    /// The most recently assigned reply id.
    next_reply: u64,
}

impl Core for Planner {}

/// The whole metad cluster.
pub struct Metad {
    /// The state after all committed commands. The checks read it; the members do not.
    pub meta: Meta,
    /// The committed commands.
    log: Vec<Command>,
    /// The views that each command in `log` changed.
    history: Vec<Vec<MetaItem>>,
    /// The latest snapshot: the number of commands that it covers, and its bytes.
    snapshot: (usize, Vec<u8>),
    members: Vec<Member>,
    /// The index of the leader, or `None` during an election.
    pub leader: Option<u8>,
    /// Rises each time a leader is lost.
    pub term: u64,
    /// The leader's proposals that are not committed yet, oldest first.
    inflight: VecDeque<(ProposalId, Command)>,
    /// The lost leader's proposals that will commit when the next leader is elected.
    in_doubt: Vec<Command>,
    /// The time of the latest scheduled commit. Later proposals commit after it.
    last_commit_at: u64,
    /// The delay that a fault currently adds to each commit.
    pub slow_by_us: u64,
    /// The segments for which a leader has received a soft-mark report.
    announced: BTreeSet<SegmentId>,
}

impl Metad {
    /// Creates `members` members without a leader. `candidates` limits the candidates per segment.
    pub fn new(members: u8, timing: PlannerTiming, candidates: u32) -> Self {
        let meta = Meta::new(MetaLimits {
            candidates,
            ..MetaLimits::default()
        });
        let member = || Member {
            planner: Planner::new(timing),
            meta: meta.clone(),
            is_deposed: false,
            applied: 0,
            watchers: BTreeMap::new(),
            sessions: BTreeSet::new(),
            replies: BTreeMap::new(),
            next_reply: 0,
        };
        Metad {
            members: (0..members).map(|_| member()).collect(),
            snapshot: (0, meta.snapshot()),
            meta,
            log: Vec::new(),
            history: Vec::new(),
            leader: None,
            term: 1,
            inflight: VecDeque::new(),
            in_doubt: Vec::new(),
            last_commit_at: 0,
            slow_by_us: 0,
            announced: BTreeSet::new(),
        }
    }

    /// Counts the committed `Trim` commands.
    pub fn trims(&self) -> u64 {
        let is_trim = |command: &&Command| matches!(command, Command::Trim { .. });
        self.log.iter().filter(is_trim).count() as u64
    }

    /// Returns the leader's counts of unfinished work, or zeros if there is no leader.
    pub fn waits(&self) -> metad_core::Backlog {
        self.leader
            .map(|leader| self.members[usize::from(leader)].planner.backlog())
            .unwrap_or_default()
    }
}

impl World {
    pub(super) fn member(&mut self, n: u8) -> &mut Member {
        &mut self.metad.members[usize::from(n)]
    }

    /// Returns whether the leader would tell an operator that `range` is stuck.
    pub(super) fn is_stuck(&self, leader: u8, range: RangeId) -> bool {
        let clock = self.clock(Proc::Metad(leader));
        self.metad.members[usize::from(leader)]
            .planner
            .stuck(clock, &self.metad.meta, range)
            .is_some()
    }

    /// Gives the member a new planner and lets it catch up with the log.
    pub(super) fn start_metad(&mut self, n: u8) {
        let timing = self.plan.timing;
        self.member(n).planner = Planner::new(timing);
        self.catch_up(n);
    }

    /// Drops the member's connections. Starts an election if it led or the leader lost its
    /// majority.
    pub(super) fn crash_metad(&mut self, n: u8) {
        let member = self.member(n);
        member.watchers.clear();
        member.sessions.clear();
        member.replies.clear();
        member.is_deposed = false;
        if self.metad.leader == Some(n) {
            let election_us = self.plan.metad.election_us;
            self.lose_leader(50, election_us);
        }
        self.look_at_leader();
    }

    /// Deposes the leader if the paused member was the leader or was needed for its majority.
    pub(super) fn metad_pauses(&mut self, n: u8) {
        if self.metad.leader == Some(n) {
            let election_us = self.plan.metad.election_us;
            self.depose(n, 50, election_us, 10_000);
        }
        self.look_at_leader();
    }

    /// Ticks the member's planner if its deadline has passed.
    pub(super) fn metad_timer(&mut self, n: u8) {
        let deadline = self.member(n).planner.next_deadline();
        if self.is_due_or_rearm(Proc::Metad(n), deadline) {
            self.metad_input(n, Input::Tick);
        }
    }

    /// Starts sending the metadata changes after version `after` on `pipe`.
    pub(super) fn serve_watch(&mut self, n: u8, pipe: PipeId, after: u64) {
        self.member(n).watchers.insert(pipe, after);
        self.push_updates(n);
    }

    /// Passes a request to the member's planner and remembers whom to answer.
    pub(super) fn metad_request(&mut self, n: u8, caller: Caller, ask: Ask) {
        if let Ask::Heartbeat { session, .. } = &ask {
            if !self.net.pipes.contains_key(session) {
                return; // The session broke while the heartbeat was in flight.
            }
            self.metad.members[usize::from(n)].sessions.insert(*session);
        }
        if let Ask::Report {
            report: Report::SoftMark { segment, .. },
            ..
        } = &ask
            && self.metad.leader == Some(n)
        {
            let again = !self.metad.announced.insert(*segment);
            self.stats.reached.hit_if(Sometimes::TwoSoftMarks, again);
        }
        let member = self.member(n);
        member.next_reply += 1;
        let reply = ReplyId(member.next_reply);
        member.replies.insert(reply, caller);
        self.metad_input(n, input_of(ask, reply));
    }

    /// Steps the member's planner and carries out its effects.
    pub(super) fn metad_input(&mut self, n: u8, input: Input) {
        self.step_core(
            Proc::Metad(n),
            input,
            |world| {
                let member = world.member(n);
                Some((&mut member.planner, &member.meta))
            },
            |world, effect| world.metad_effect(n, effect),
        );
    }

    fn metad_effect(&mut self, n: u8, effect: Effect) {
        let me = Proc::Metad(n);
        match effect {
            Effect::Propose { token, command } => self.propose(n, token, command),
            Effect::Step(_) => {}
            Effect::Reply { id, answer } => {
                if let Some(Caller { who, life, call }) = self.member(n).replies.remove(&id)
                    && !self.net.is_cut(me, who)
                {
                    let at = self.now + self.net.delay(me, who);
                    self.at_life(at, who, life, What::Answer(call, Some(answer)));
                }
            }
        }
    }

    /// Sends a request to a metad member, schedules its timeout and returns its id.
    pub(super) fn ask(&mut self, from: Proc, member: u8, ask: Ask) -> u64 {
        let call = self.next_call;
        self.next_call += 1;
        let to = Proc::Metad(member);
        let (who, life) = (from, self.state(from).life);
        if !self.net.is_cut(from, to) {
            let at = self.now + self.net.delay(from, to);
            self.at(at, to, What::Ask(Caller { who, life, call }, Box::new(ask)));
        }
        let patience_us = self.plan.net.idle_us + 60_000;
        self.at(self.now + patience_us, from, What::Answer(call, None));
        call
    }
}

fn input_of(ask: Ask, reply: ReplyId) -> Input {
    match ask {
        Ask::Register { node, incarnation } => Input::Register(
            metad_core::Registration {
                id: node,
                name: format!("segd-{}", node.0),
                addr: format!("10.0.0.{}:7000", node.0),
                domain: format!("rack-{}", node.0 % 4),
                incarnation,
            },
            reply,
        ),
        Ask::Heartbeat {
            session,
            node,
            incarnation,
            write_bytes_per_s,
            open_segments: _,
            disk_failed,
        } => Input::Heartbeat(
            metad_core::Heartbeat {
                session: SessionId(session.0),
                round_trip_us: 0,
                node,
                incarnation,
                free_bytes: 1 << 40,
                write_bytes_per_s,
                disk_failed,
            },
            reply,
        ),
        Ask::Report {
            node,
            incarnation,
            report,
        } => Input::Report {
            node,
            incarnation,
            report,
            reply,
        },
        Ask::Admin(request) => Input::Admin { request, reply },
    }
}
