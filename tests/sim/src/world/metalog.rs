//! The replicated log under the simulated metad members, in place of Raft.
//!
//! One task orders all commands and elects leaders. Commits take time and followers lag. A leader
//! that crashes, pauses or loses its majority is deposed, learns of that only later, and leaves its
//! last proposals in doubt. Each member applies commands inside its own process.
//!
//! The log also applies every command to a reference state. The oracles read that state, and every
//! new leader's state must equal it (invariant R11).

use super::plan::{MetadPlan, Plan};
use super::rng::Rng;
use crate::host;
use bytes::Bytes;
use futures::future::BoxFuture;
use metad_core::{Applied, Command, FormatLevel, Meta, MetaLimits};
use metad_log::{Leadership, LogStatus, MetaLog, ProposeError, StateMachine};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};

/// The delay before an election without a majority, or replication to an unreachable member, is
/// tried again.
const RETRY_US: u64 = 10_000;

/// Something that happened in the log. Members are numbered from 0.
pub enum LogEvent<'a> {
    /// A command was committed, with this result and this new state. No member has applied it yet.
    Committed(&'a Command, &'a Applied, &'a Meta),
    /// This member is the new leader.
    Elected(u8),
    /// The leader was deposed, for any reason.
    LeaderLost,
    /// The leader runs but cannot reach a majority.
    LeaderCutOff,
    /// A deposed leader proposed a command, which is dropped.
    DeposedProposes,
}

/// Takes the index of a committed proposal or barrier. Dropping it means that the outcome is
/// unknown.
type Reply = oneshot::Sender<u64>;

/// Work for the log's task.
type Job = Box<dyn FnOnce(&mut Sequencer) + Send>;

/// Work for a member's process, on its state machine and its view of the leadership.
type MemberJob = Box<dyn FnOnce(&mut dyn StateMachine, &watch::Sender<Leadership>) + Send>;

/// The queue of the log's task.
#[derive(Clone)]
struct Jobs(mpsc::UnboundedSender<Job>);

impl Jobs {
    fn push(&self, job: impl FnOnce(&mut Sequencer) + Send + 'static) {
        drop(self.0.send(Box::new(job)));
    }

    fn push_after(&self, delay_us: u64, job: impl FnOnce(&mut Sequencer) + Send + 'static) {
        let jobs = self.clone();
        host::spawn(async move {
            host::sleep_us(delay_us).await;
            jobs.push(job);
        });
    }
}

/// The true state of the log, which members learn with a delay.
#[derive(Default)]
struct Reference {
    /// `None` before the first election, and from a deposition until the next election.
    leader: Option<u8>,
    /// All committed entries. The entry with index 1 comes first.
    entries: Vec<Bytes>,
    /// The state after all `entries`.
    meta: Meta,
    /// The encoded state at the latest election (at first the empty state), and the number of
    /// entries that it covers.
    snapshot: (Bytes, usize),
}

/// The world's handle to the log. Changes take effect when the log's task next runs, at the same
/// simulated time.
#[derive(Clone)]
pub struct SimLog {
    jobs: Jobs,
    reference: Rc<RefCell<Reference>>,
}

impl SimLog {
    /// Starts the log's task and the first election. `connected(a, b)` says whether both members
    /// run and can reach each other.
    pub fn start(
        plan: &Plan,
        rng: Rng,
        connected: impl Fn(u8, u8) -> bool + 'static,
        on_event: impl FnMut(LogEvent<'_>) + 'static,
    ) -> SimLog {
        let mut meta = Meta::new(MetaLimits {
            candidates: plan.candidates,
            ..MetaLimits::default()
        });
        if plan.upgrade_at_us.is_some() {
            let number = seamlog_wire::codec::OLDEST_LEVEL;
            let release = String::new();
            meta.apply(&Command::RaiseLevel(FormatLevel { number, release }));
            // A leader raises the level by itself only in a cluster that has had no term.
            meta.apply(&Command::BeginTerm { tag: plan.seed });
        }
        let (jobs, mut queue) = mpsc::unbounded_channel();
        let log = SimLog {
            jobs: Jobs(jobs),
            reference: Rc::default(),
        };
        log.reference.borrow_mut().snapshot = (meta.snapshot().into(), 0);
        log.reference.borrow_mut().meta = meta;
        let mut sequencer = Sequencer {
            log: log.clone(),
            plan: plan.metad.clone(),
            rng,
            connected: Box::new(connected),
            on_event: Box::new(on_event),
            members: (0..plan.sizes.metads).map(|_| Member::default()).collect(),
            term: 1,
            uncommitted: VecDeque::new(),
            last_commit_us: 0,
            slow_us: 0,
        };
        log.jobs.push_after(1, Sequencer::elect);
        host::spawn(async move {
            while let Some(job) = queue.recv().await {
                job(&mut sequencer);
            }
        });
        log
    }

    /// Connects a starting member's empty state machine to the log. Call it inside that member's
    /// process.
    pub fn join(&self, member: u8, mut state: Box<dyn StateMachine>) -> Arc<dyn MetaLog> {
        let (inbox, mut queue) = mpsc::unbounded_channel::<MemberJob>();
        let (publisher, leadership) = watch::channel(Leadership::default());
        tokio::spawn(async move {
            while let Some(job) = queue.recv().await {
                job(&mut *state, &publisher);
            }
        });
        self.jobs.push(move |log| log.restart(member, inbox));
        Arc::new(MemberLog {
            member,
            jobs: self.jobs.clone(),
            leadership,
        })
    }

    /// Returns the true leader. A deposed member may still believe that it leads.
    pub fn leader(&self) -> Option<u8> {
        self.reference.borrow().leader
    }

    /// Calls `read` with the state after all committed commands.
    pub fn with_meta<T>(&self, read: impl FnOnce(&Meta) -> T) -> T {
        read(&self.reference.borrow().meta)
    }

    /// Deposes the leader, if any, which learns of it after `zombie_us`, and elects the next one
    /// after `for_us`. Each proposal in flight survives with a chance of `kept_percent`, if all
    /// earlier ones did.
    pub fn depose(&self, kept_percent: u32, for_us: u64, zombie_us: u64) {
        self.jobs
            .push(move |log| log.depose(kept_percent, for_us, zombie_us));
    }

    /// Goes on from `meta`, as a new bootstrap does. All members must be down.
    pub fn replace_state(&self, meta: Meta) {
        self.jobs.push(move |log| {
            log.uncommitted.clear();
            let mut reference = log.log.reference.borrow_mut();
            reference.snapshot = (meta.snapshot().into(), reference.entries.len());
            reference.meta = meta;
        });
    }

    /// Makes every later proposal take `extra_us` longer. Replaces the previous value.
    pub fn set_slow(&self, extra_us: u64) {
        self.jobs.push(move |log| log.slow_us = extra_us);
    }

    /// Deposes the leader if it has stopped or lost its majority. Call it after every cut, crash
    /// and pause.
    pub fn check_leader(&self) {
        self.jobs.push(Sequencer::check_leader);
    }

    /// Asserts that the latest snapshot and the entries after it give the reference state.
    pub fn check_replay(&self) {
        let reference = self.reference.borrow();
        let (snapshot, covered) = &reference.snapshot;
        let mut replayed = Meta::restore(snapshot).expect("R11: a snapshot can be restored");
        for entry in &reference.entries[*covered..] {
            replayed.apply(&command_of(entry));
        }
        let same = replayed == reference.meta;
        assert!(same, "R11: replaying the log gives another state");
    }
}

fn command_of(entry: &[u8]) -> Command {
    metad::LogEntry::decode(entry).expect("an entry").command
}

/// What the log's task knows about one member.
#[derive(Default)]
struct Member {
    /// The queue of the member's latest process. `None` before its first start.
    inbox: Option<mpsc::UnboundedSender<MemberJob>>,
    /// Number of entries sent to the member. They survive its crash.
    sent: usize,
    /// The term in which the member led, if it is deposed and does not know yet. It receives
    /// nothing meanwhile.
    zombie_of: Option<u64>,
    /// Proposals and barriers that fail when the member learns that it is deposed.
    doomed: Vec<Reply>,
}

impl Member {
    fn run(
        &self,
        job: impl FnOnce(&mut dyn StateMachine, &watch::Sender<Leadership>) + Send + 'static,
    ) {
        // Sending fails if the process has crashed.
        drop(self.inbox.as_ref().map(|inbox| inbox.send(Box::new(job))));
    }
}

/// The state of the log's task.
struct Sequencer {
    log: SimLog,
    plan: MetadPlan,
    rng: Rng,
    /// Whether two members both run and can reach each other.
    connected: Box<dyn Fn(u8, u8) -> bool>,
    on_event: Box<dyn FnMut(LogEvent<'_>)>,
    /// Indexed by member number.
    members: Vec<Member>,
    /// Rises whenever a leader is deposed.
    term: u64,
    /// Proposed entries, oldest first. While there is no leader: those that the next leader will
    /// commit.
    uncommitted: VecDeque<Bytes>,
    /// The time at which the newest proposal commits.
    last_commit_us: u64,
    /// Extra time that each commit takes.
    slow_us: u64,
}

impl Sequencer {
    fn member(&mut self, member: u8) -> &mut Member {
        &mut self.members[usize::from(member)]
    }

    fn all(&self) -> std::ops::Range<u8> {
        0..self.members.len() as u8
    }

    /// Returns the number of committed entries.
    fn committed(&self) -> usize {
        self.log.reference.borrow().entries.len()
    }

    fn has_majority(&self, member: u8) -> bool {
        let reached = self.all().filter(|other| (self.connected)(member, *other));
        reached.count() * 2 > self.members.len()
    }

    /// Gives a member's new process the latest snapshot, and the later entries that the member had
    /// before.
    fn restart(&mut self, id: u8, inbox: mpsc::UnboundedSender<MemberJob>) {
        let (snapshot, covered) = self.log.reference.borrow().snapshot.clone();
        let member = self.member(id);
        let had = std::mem::take(member).sent;
        (member.inbox, member.sent) = (Some(inbox), covered);
        member.run(move |state, _| {
            state
                .restore(covered as u64, &snapshot)
                .expect("a snapshot")
        });
        self.send_entries(id, had);
        self.announce(id, None);
        self.replicate(id, self.committed());
    }

    /// Commits `entry` after a delay and then answers. Without an entry this is a read barrier.
    fn propose(&mut self, member: u8, entry: Option<Bytes>, reply: Reply) {
        if self.log.leader() != Some(member) {
            if entry.is_some() {
                (self.on_event)(LogEvent::DeposedProposes);
            }
            return self.fail(member, reply);
        }
        let Some(entry) = entry else {
            return self.answer(member, reply);
        };
        let now = host::now_us();
        let term = self.term;
        let plan = &self.plan;
        let delay_us = self.rng.between(plan.commit_min_us, plan.commit_max_us) + self.slow_us;
        self.last_commit_us = (now + delay_us).max(self.last_commit_us + 1);
        self.uncommitted.push_back(entry);
        let commit = move |log: &mut Sequencer| {
            if log.term != term {
                return log.fail(member, reply);
            }
            log.commit_next();
            log.replicate_to_all(member);
            log.answer(member, reply);
        };
        self.log.jobs.push_after(self.last_commit_us - now, commit);
    }

    /// Answers once the member has applied all entries sent to it so far.
    fn answer(&mut self, member: u8, reply: Reply) {
        let index = self.committed() as u64;
        self.member(member).run(move |_, _| _ = reply.send(index));
    }

    /// Fails a request as soon as the member knows that it does not lead.
    fn fail(&mut self, member: u8, reply: Reply) {
        let member = self.member(member);
        member.doomed.extend(member.zombie_of.map(|_| reply));
    }

    fn commit_next(&mut self) {
        let entry = self.uncommitted.pop_front().expect("a proposed entry");
        let command = command_of(&entry);
        let reference = &self.log.reference;
        let applied = reference.borrow_mut().meta.apply(&command);
        reference.borrow_mut().entries.push(entry);
        let meta = &reference.borrow().meta;
        (self.on_event)(LogEvent::Committed(&command, &applied, meta));
    }

    /// Brings the leader up to date now, and each follower after a random lag.
    fn replicate_to_all(&mut self, leader: u8) {
        let count = self.committed();
        self.replicate(leader, count);
        for follower in self.all().filter(|member| *member != leader) {
            let lag_us = self.rng.between(100, self.plan.follower_lag_us.max(100));
            self.log
                .jobs
                .push_after(lag_us, move |log| log.replicate(follower, count));
        }
    }

    /// Sends a member the first `count` entries and the leader's name, as soon as a leader can
    /// reach it.
    fn replicate(&mut self, member: u8, count: usize) {
        let leader = self.log.leader();
        let reachable = leader.is_some_and(|l| l == member || (self.connected)(l, member));
        if reachable && self.member(member).zombie_of.is_none() {
            self.send_entries(member, count);
            self.announce(member, leader);
        } else if count == self.committed() {
            // The retry for the newest entry covers all earlier ones.
            self.log
                .jobs
                .push_after(RETRY_US, move |log| log.replicate(member, count));
        }
    }

    fn send_entries(&mut self, member: u8, count: usize) {
        let member = &mut self.members[usize::from(member)];
        for position in member.sent..count {
            let entry = self.log.reference.borrow().entries[position].clone();
            member.run(move |state, _| drop(state.apply(position as u64 + 1, &entry)));
            member.sent += 1;
        }
    }

    /// Tells a member the current term and who leads.
    fn announce(&mut self, member: u8, leader: Option<u8>) {
        let new = Leadership {
            term: self.term,
            is_leader: leader == Some(member),
            leader: leader.map(|leader| format!("metad-{}", leader + 1)),
        };
        self.member(member).run(move |_, leadership| {
            leadership.send_if_modified(|old| std::mem::replace(old, new) != *old);
        });
    }

    fn check_leader(&mut self) {
        let election_us = self.plan.election_us;
        match self.log.leader() {
            Some(leader) if !(self.connected)(leader, leader) => {
                self.depose(50, election_us, RETRY_US)
            }
            Some(leader) if !self.has_majority(leader) => {
                (self.on_event)(LogEvent::LeaderCutOff);
                self.depose(50, election_us, election_us);
            }
            _ => {}
        }
    }

    fn depose(&mut self, kept_percent: u32, for_us: u64, zombie_us: u64) {
        let Some(leader) = self.log.reference.borrow_mut().leader.take() else {
            return;
        };
        (self.on_event)(LogEvent::LeaderLost);
        let term = self.term;
        self.term += 1;
        self.member(leader).zombie_of = Some(term);
        let kept = (0..self.uncommitted.len()).take_while(|_| self.rng.percent(kept_percent));
        self.uncommitted.truncate(kept.count());
        let jobs = &self.log.jobs;
        jobs.push_after(zombie_us, move |log| log.step_down(leader, term));
        jobs.push_after(for_us, Sequencer::elect);
    }

    /// Tells the leader of `term` that it is deposed. A paused member first runs for a moment
    /// without knowing.
    fn step_down(&mut self, member: u8, term: u64) {
        if self.member(member).zombie_of != Some(term) {
            return;
        }
        if !(self.connected)(member, member) {
            let retry = move |log: &mut Sequencer| log.step_down(member, term);
            return self.log.jobs.push_after(RETRY_US, retry);
        }
        self.announce(member, None);
        self.member(member).zombie_of = None;
        self.member(member).doomed.clear();
    }

    fn elect(&mut self) {
        let eligible = Vec::from_iter(self.all().filter(|member| self.has_majority(*member)));
        if eligible.is_empty() {
            return self.log.jobs.push_after(RETRY_US, Sequencer::elect);
        }
        let leader = self.rng.pick(&eligible);
        if let Some(term) = self.member(leader).zombie_of {
            self.step_down(leader, term);
        }
        while !self.uncommitted.is_empty() {
            self.commit_next();
        }
        self.log.check_replay();
        let snapshot = Bytes::from(self.log.with_meta(Meta::snapshot));
        self.log.reference.borrow_mut().snapshot = (snapshot.clone(), self.committed());
        self.log.reference.borrow_mut().leader = Some(leader);
        self.last_commit_us = host::now_us();
        (self.on_event)(LogEvent::Elected(leader));
        self.replicate_to_all(leader);
        self.member(leader).run(move |state, _| {
            assert!(state.snapshot() == snapshot, "R11: members' states differ");
        });
    }
}

/// One member's handle to the log.
struct MemberLog {
    member: u8,
    jobs: Jobs,
    /// Who leads, as far as this member knows. The term is 0 until the member has restored its
    /// state.
    leadership: watch::Receiver<Leadership>,
}

impl MemberLog {
    async fn submit(&self, entry: Option<Bytes>) -> Result<u64, ProposeError> {
        if !self.leadership.borrow().is_leader {
            let leader = self.leadership.borrow().leader.clone();
            return Err(ProposeError::NotLeader { leader });
        }
        let (member, (reply, index)) = (self.member, oneshot::channel());
        self.jobs.push(move |log| log.propose(member, entry, reply));
        let deposed = |_| ProposeError::Unknown("the leader was deposed".to_owned());
        index.await.map_err(deposed)
    }
}

impl MetaLog for MemberLog {
    fn propose(&self, entry: Bytes) -> BoxFuture<'_, Result<(u64, Bytes), ProposeError>> {
        Box::pin(async { Ok((self.submit(Some(entry)).await?, Bytes::new())) })
    }

    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async { self.submit(None).await.map(drop) })
    }

    fn caught_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.leadership().wait_for(|known| known.term > 0).await) })
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn status(&self) -> LogStatus {
        LogStatus::default()
    }

    fn transfer(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
