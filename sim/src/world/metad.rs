//! metad's members: one linearizable command log that stands for `MetaLog`, and at each member a
//! real `Planner` and a real `Meta` over as much of the log as it has applied. The log can lose its
//! leader, be slow, be out of reach, and leave proposals in doubt.
//!
//! The state over the whole log is kept beside them, for the checks; every state over the same log
//! is the same (R11).

mod leaders;

use super::World;
use super::event::{Act, Ask, Proc, What};
use super::net::{Frame, PipeId};
use super::sometimes::Sometimes;
use super::trace::trace;
use metad_core::{
    Command, Effect, Input, Meta, MetaLimits, Planner, ReplyId, SessionId, Timing, Token,
};
use seam_wire::meta::{MetaItem, MetaUpdate};
use seam_wire::report::Report;
use seam_wire::{Machine, RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub struct Member {
    planner: Planner,
    meta: Meta,
    /// It was deposed and does not know it yet: it decides over the state it had, and applies
    /// nothing.
    is_deposed: bool,
    /// Commands.
    applied: usize,
    pub watchers: BTreeMap<PipeId, u64>,
    /// Nodes' sessions that a heartbeat came on.
    pub sessions: BTreeSet<PipeId>,
    replies: BTreeMap<ReplyId, (Proc, u32, u64)>,
    next_reply: u64,
}

pub struct Metad {
    pub meta: Meta,
    log: Vec<Command>,
    history: Vec<Vec<MetaItem>>,
    /// Commands covered, and the bytes.
    snapshot: (usize, Vec<u8>),
    members: Vec<Member>,
    pub leader: Option<u8>,
    pub term: u64,
    inflight: VecDeque<(Token, Command)>,
    /// Committed in an earlier term, applied before the next one begins.
    in_doubt: Vec<Command>,
    last_commit_at: u64,
    pub slow_by_us: u64,
    /// Segments whose soft mark came to a leader.
    announced: BTreeSet<SegmentId>,
}

impl Metad {
    pub fn new(members: u8, timing: Timing, candidates: u32) -> Self {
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

    /// Commands that moved the start of a log.
    pub fn trims(&self) -> u64 {
        self.log
            .iter()
            .filter(|command| matches!(command, Command::Trim { .. }))
            .count() as u64
    }

    pub fn waits(&self) -> metad_core::Waits {
        self.leader
            .map(|leader| self.members[usize::from(leader)].planner.waits())
            .unwrap_or_default()
    }
}

impl World {
    pub(super) fn member(&mut self, n: u8) -> &mut Member {
        &mut self.metad.members[usize::from(n)]
    }

    /// As the leader answers an operator who asks.
    pub(super) fn is_stuck(&self, leader: u8, range: RangeId) -> bool {
        let clock = self.clock(Proc::Metad(leader));
        self.metad.members[usize::from(leader)]
            .planner
            .stuck(clock, &self.metad.meta, range)
            .is_some()
    }

    pub(super) fn start_metad(&mut self, n: u8) {
        let timing = self.plan.timing;
        self.member(n).planner = Planner::new(timing);
        self.catch_up(n);
    }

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

    pub(super) fn metad_pauses(&mut self, n: u8) {
        if self.metad.leader == Some(n) {
            let election_us = self.plan.metad.election_us;
            self.depose(n, 50, election_us, 10_000);
        }
        self.look_at_leader();
    }

    pub(super) fn at_metad(&mut self, n: u8, what: What) {
        let me = Proc::Metad(n);
        match what {
            What::Wake => {
                self.state_mut(me).wake_at = None;
                let clock = self.clock(me);
                match self.member(n).planner.next_deadline() {
                    Some(at) if at <= clock => self.metad_input(n, Input::Tick),
                    due @ (Some(_) | None) => self.wake_at(me, due),
                }
            }
            What::Frame {
                pipe,
                number,
                frame,
            } => match self.arrived(pipe, me, number, frame) {
                Some(Frame::Watch { after }) => {
                    self.member(n).watchers.insert(pipe, after);
                    self.push_updates(n);
                }
                Some(Frame::Fin) => self.metad_pipe_gone(n, pipe),
                Some(_) => unreachable!("not for metad"),
                None => {}
            },
            What::Broken { pipe } => self.metad_pipe_gone(n, pipe),
            What::Ask {
                from,
                from_life,
                call,
                ask,
            } => {
                if let Ask::Heartbeat { session, .. } = &*ask {
                    if !self.net.pipes.contains_key(session) {
                        return; // It was on its way when its session broke.
                    }
                    self.metad.members[usize::from(n)].sessions.insert(*session);
                }
                if let Ask::Report {
                    report: Report::SoftMark { segment, .. },
                    ..
                } = &*ask
                    && self.metad.leader == Some(n)
                {
                    let again = !self.metad.announced.insert(*segment);
                    self.stats.reached.hit_if(Sometimes::TwoSoftMarks, again);
                }
                let member = self.member(n);
                member.next_reply += 1;
                let reply = ReplyId(member.next_reply);
                member.replies.insert(reply, (from, from_life, call));
                self.metad_input(n, input_of(*ask, reply));
            }
            What::Peer { .. }
            | What::PeerUp(_)
            | What::Founded(_)
            | What::Synced { .. }
            | What::Received
            | What::JournalFailed
            | What::TailStep { .. }
            | What::ReadDone { .. }
            | What::Answer { .. }
            | What::Beat
            | What::Watch
            | What::Load => unreachable!("not for metad"),
        }
    }

    pub(super) fn metad_input(&mut self, n: u8, input: Input) {
        let me = Proc::Metad(n);
        let clock = self.clock(me);
        let mut effects = Vec::new();
        let member = self.member(n);
        member
            .planner
            .step(clock, input, &member.meta, &mut effects);
        let deadline = member.planner.next_deadline();
        for effect in effects {
            match effect {
                Effect::Propose { token, command } => self.propose(n, token, command),
                Effect::Step(_) => {}
                Effect::Reply { id, answer } => {
                    if let Some((to, life, call)) = self.member(n).replies.remove(&id)
                        && !self.net.is_cut(me, to)
                    {
                        let at = self.now + self.net.delay(me, to);
                        self.at_life(
                            at,
                            to,
                            life,
                            What::Answer {
                                call,
                                answer: Some(answer),
                            },
                        );
                    }
                }
            }
        }
        self.wake_at(me, deadline);
    }

    // -- the log

    fn propose(&mut self, n: u8, token: Token, command: Command) {
        if self.metad.leader != Some(n) {
            self.stats.reached.hit(Sometimes::DeposedProposes);
            return; // A deposed leader's proposals go nowhere.
        }
        trace!(self, "metad-{} proposes {command:?}", n + 1);
        let plan = &self.plan.metad;
        let takes =
            self.log_rng.between(plan.commit_min_us, plan.commit_max_us) + self.metad.slow_by_us;
        let at = (self.now + takes).max(self.metad.last_commit_at + 1);
        self.metad.last_commit_at = at;
        self.metad.inflight.push_back((token, command));
        let term = self.metad.term;
        self.act_at(at, Act::Commit { term });
    }

    pub(super) fn commit_next(&mut self, term: u64) {
        if term != self.metad.term {
            return;
        }
        if let (Some((token, command)), Some(leader)) =
            (self.metad.inflight.pop_front(), self.metad.leader)
        {
            self.commit(command, Some((leader, token)));
        }
    }

    fn commit(&mut self, command: Command, by: Option<(u8, Token)>) {
        let applied = self.metad.meta.apply(&command);
        trace!(
            self,
            "v{} {command:?} -> {:?}",
            self.metad.meta.version(),
            applied.outcome
        );
        for item in &applied.items {
            if let MetaItem::Segment(view) = item {
                self.see_loss(view);
            }
        }
        self.oracle.recorded(&applied.items);
        self.see_commit(&command, &applied.outcome, &applied.items);
        if let Command::Trim { range, .. } = &command
            && let Some(view) = self.metad.meta.range(*range)
        {
            self.oracle.log_starts(view.index, view.start);
        }
        self.metad.log.push(command.clone());
        self.metad.history.push(applied.items);
        let index = self.metad.log.len();
        if let Some((leader, token)) = by {
            self.apply_through(leader, index);
            self.metad_input(
                leader,
                Input::Applied {
                    token: Some(token),
                    command,
                    outcome: applied.outcome,
                },
            );
            self.push_updates(leader);
        }
        for member in (0..self.plan.sizes.metads)
            .filter(|member| by.is_none_or(|(leader, _)| leader != *member))
        {
            let lag = self
                .log_rng
                .between(100, self.plan.metad.follower_lag_us.max(100));
            self.act_at(self.now + lag, Act::ApplyAt { member, index });
        }
    }

    pub(super) fn apply_at(&mut self, n: u8, index: usize) {
        if !self.runs(Proc::Metad(n)) {
            return; // It catches up when it is back.
        }
        let is_out_of_reach = self
            .metad
            .leader
            .is_some_and(|leader| leader != n && !self.hear_each_other(leader, n));
        if self.member(n).is_deposed || is_out_of_reach {
            return self.act_at(self.now + 10_000, Act::ApplyAt { member: n, index });
        }
        self.apply_through(n, index);
        self.push_updates(n);
    }

    fn apply_through(&mut self, n: u8, index: usize) {
        let metad = &mut self.metad;
        let member = &mut metad.members[usize::from(n)];
        for command in metad.log.get(member.applied..index).unwrap_or_default() {
            member.meta.apply(command);
        }
        member.applied = member.applied.max(index);
    }

    /// A member that was paused applies what it missed.
    pub(super) fn catch_up(&mut self, n: u8) {
        let index = self.metad.log.len();
        self.act_at(self.now + 1, Act::ApplyAt { member: n, index });
    }

    /// Sends every watcher of this member what it has not sent yet.
    fn push_updates(&mut self, n: u8) {
        let applied = self.member(n).applied as u64;
        let behind: Vec<(PipeId, u64)> = self
            .member(n)
            .watchers
            .iter()
            .filter(|(_, sent)| **sent < applied)
            .map(|(pipe, sent)| (*pipe, *sent))
            .collect();
        for (pipe, sent) in behind {
            let too_far = applied - sent > self.plan.metad.retained as u64;
            self.stats
                .reached
                .hit_if(Sometimes::WatchReset, sent > 0 && too_far);
            if sent == 0 || too_far {
                let meta = &self.member(n).meta;
                let (version, items) = (meta.version(), meta.all_items());
                self.send(
                    pipe,
                    Proc::Metad(n),
                    Frame::Update(MetaUpdate {
                        version,
                        reset: true,
                        items,
                    }),
                );
                self.member(n).watchers.insert(pipe, version);
                continue;
            }
            if self.plan.metad.coalesce {
                let range = sent as usize..applied as usize;
                let items = self.metad.history[range]
                    .iter()
                    .flatten()
                    .cloned()
                    .collect();
                self.send(
                    pipe,
                    Proc::Metad(n),
                    Frame::Update(MetaUpdate {
                        version: applied,
                        reset: false,
                        items,
                    }),
                );
            } else {
                for version in sent + 1..=applied {
                    let items = self.metad.history[version as usize - 1].clone();
                    if !items.is_empty() {
                        self.send(
                            pipe,
                            Proc::Metad(n),
                            Frame::Update(MetaUpdate {
                                version,
                                reset: false,
                                items,
                            }),
                        );
                    }
                }
            }
            self.member(n).watchers.insert(pipe, applied);
        }
    }

    /// R11: the last snapshot and the commands after it give the same state, bit for bit.
    pub(super) fn check_replay(&mut self) {
        let (covered, bytes) = &self.metad.snapshot;
        let mut own = Meta::restore(bytes).expect("R11: a snapshot of ours restores");
        for command in &self.metad.log[*covered..] {
            own.apply(command);
        }
        assert_eq!(
            own.hash(),
            self.metad.meta.hash(),
            "R11: the same log gives the same state"
        );
        self.metad.snapshot = (self.metad.log.len(), own.snapshot());
        self.stats.snapshots_restored += 1;
    }

    // -- callers

    /// Asks a member of metad; the answer, or `None` after a while, comes back under the number
    /// returned.
    pub(super) fn ask(&mut self, from: Proc, member: u8, ask: Ask) -> u64 {
        let call = self.next_call;
        self.next_call += 1;
        let to = Proc::Metad(member);
        let from_life = self.state(from).life;
        if !self.net.is_cut(from, to) {
            let at = self.now + self.net.delay(from, to);
            self.at(
                at,
                to,
                What::Ask {
                    from,
                    from_life,
                    call,
                    ask: Box::new(ask),
                },
            );
        }
        let patience_us = self.plan.net.idle_us + 60_000;
        self.at(
            self.now + patience_us,
            from,
            What::Answer { call, answer: None },
        );
        call
    }
}

fn input_of(ask: Ask, reply: ReplyId) -> Input {
    match ask {
        Ask::Register { node, incarnation } => Input::Register {
            id: node,
            name: format!("segd-{}", node.0),
            addr: format!("10.0.0.{}:7000", node.0),
            domain: format!("rack-{}", node.0 % 4),
            incarnation,
            reply,
        },
        Ask::Heartbeat {
            session,
            node,
            incarnation,
            write_bytes_per_s,
            open_segments,
            disk_failed,
        } => Input::Heartbeat {
            session: SessionId(session.0),
            round_trip_us: 0,
            node,
            incarnation,
            free_bytes: 1 << 40,
            write_bytes_per_s,
            open_segments,
            disk_failed,
            reply,
        },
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
