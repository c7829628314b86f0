//! Two members share two ranges, through two routers that coordinate their group at once.
//!
//! The group's state machine and the coordinators are the real ones. Where time passes, it does so
//! in thirds of the session timeout, each with one heartbeat of each member, and only when all that
//! is not frozen or delayed has done its work. The checks
//! are G1 to G5. The goal is a stable assignment among the living members.

mod configs;
mod fingerprint;
mod log;
mod member;
mod router;

pub use configs::*;

use super::explore::{Protocol, only_if};
use log::Log;
use member::{Ask, Life, Member, Request};
use router::Task;
use seamlog_group::entry::{GroupEntry, Subscription};
use seamlog_group::member::{MemberAnswer, Refusal};
use seamlog_group::membership::{MemberKind, RangeKey};
use seamlog_wire::txn::Outcome;
use seamlog_wire::{Tick, TopicId};
use std::rc::Rc;

const THIRD_MS: u64 = 1_000;
const SESSION_MS: u64 = 3 * THIRD_MS;
const TOPIC: TopicId = TopicId(1);
const RANGES: usize = 2;
/// The range that the first member gives to the second. All commits go there.
const MOVING: usize = 1;

fn topic() -> Subscription {
    Subscription {
        topic: "t".into(),
        id: TOPIC,
        ranges: RANGES as u32,
    }
}

fn key_of(range: usize) -> RangeKey {
    RangeKey {
        topic: TOPIC,
        range: range as u32,
    }
}

/// One configuration.
pub struct Groups {
    kinds: [MemberKind; 2],
    /// How many members have their ranges at the start.
    settled: usize,
    /// The ordinary steps beyond those of every configuration.
    steps: &'static [Step],
    faults: &'static [Step],
}

/// A number names a member, a router or a late message.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// A member joins, or sends a heartbeat and keeps its ranges.
    Heartbeat(usize),
    /// A member gives up its revoked ranges.
    Release(usize),
    /// A router's entries land in the log, and the router reads them back.
    Land(usize),
    /// A router reads the others' entries.
    Read(usize),
    Tick,
    /// A member stops waiting for a frozen router, and turns to the other.
    Retry(usize),
    Thaw(usize),
    Resume(usize),
    Arrive(usize),

    // A run has at most one of these four.
    Commit(usize),
    Seek(usize),
    Leave(usize),
    /// A member adds its offset to a transaction, beside its own request.
    Transact(usize),
    End(Outcome),
    /// A router aborts the offsets that have come after their transaction's marker.
    AbortHanging,

    // The faults.
    /// A router forgets all. Its entries may still land.
    Crash(usize),
    Freeze(usize),
    Pause(usize),
    Kill(usize),
    /// A member turns to the other router, and loses the answer that it waits for.
    Turn(usize),
    /// The other router gets a copy of a member's request at any later time.
    Duplicate(usize),
}

#[derive(Clone)]
enum Late {
    Request { router: usize, request: Request },
    Entries(Rc<[GroupEntry]>),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    Sent,
    Added,
    Ended,
}

#[derive(Clone)]
pub struct State {
    now: Tick,
    log: Log,
    /// A router runs the group's task from its first request on.
    tasks: [Option<Rc<Task>>; 2],
    is_frozen: [bool; 2],
    members: [Member; 2],
    late: Vec<Late>,
    /// The number of requests so far.
    sent: u32,
    has_acted: bool,
    /// The transaction, with the term in which its member has read.
    txn: Option<(Phase, u64)>,
}

impl Protocol for Groups {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        let mut state = State {
            now: Tick(0),
            log: Log::default(),
            tasks: [None, None],
            is_frozen: [false; 2],
            members: [0, 1].map(|it| Member::new(it, self.kinds[it])),
            late: Vec::new(),
            sent: 0,
            has_acted: false,
            txn: None,
        };
        while !state.is_stable(&state.members[..self.settled]) {
            for it in 0..self.settled {
                state.take(Step::Read(it));
                state.take(Step::Release(it));
                state.take(Step::Heartbeat(it));
                while state.take(Step::Land(it)).is_some() {}
            }
        }
        state
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        let both = [Step::Heartbeat, Step::Release, Step::Land, Step::Read];
        let both = both.into_iter().flat_map(|step| [step(0), step(1)]);
        let ordinary = both.chain(self.steps.iter().copied());
        [ordinary.collect(), self.faults.to_vec()]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        // Further heartbeats would multiply the states of the timers.
        if let Step::Heartbeat(member) = step {
            let has_time = self.steps.iter().any(|it| matches!(it, Step::Tick));
            only_if(state.members[member].is_due || !has_time)?;
        }
        state.take(step)?;
        let [first, second] = (state.members.each_ref()).map(|it| state.ranges_read_by(it));
        assert!(
            !first.iter().zip(second).any(|(one, other)| *one && other),
            "G1: two members may read one range"
        );
        Some(())
    }

    fn is_goal(&self, state: &State) -> bool {
        state.is_stable(&state.members)
    }
}

impl State {
    fn take(&mut self, step: Step) -> Option<()> {
        match step {
            Step::Heartbeat(member) => self.ask(member, Member::heartbeat)?,
            Step::Release(member) => self.ask(member, Member::release)?,
            Step::Commit(member) => self.act(member, |it| it.term().map(Ask::Commit))?,
            Step::Seek(member) => self.act(member, |it| it.term().map(Ask::Seek))?,
            Step::Leave(member) => self.act(member, Member::leave)?,
            Step::Transact(member) => {
                let member = &self.members[member];
                only_if(!self.has_acted && member.life == Life::Running)?;
                let term = member.term()?;
                (self.has_acted, self.txn) = (true, Some((Phase::Sent, term)));
                self.sent += 1;
                self.deliver(member.router, member.request(self.sent, Ask::Pending(term)));
            }
            Step::End(outcome) => {
                let (phase, term) = self.txn?;
                only_if(
                    phase == Phase::Added || (phase, outcome) == (Phase::Sent, Outcome::Abort),
                )?;
                self.log.end_transaction(outcome, term);
                self.txn = Some((Phase::Ended, term));
            }
            Step::AbortHanging => {
                only_if(self.txn?.0 == Phase::Ended)?;
                self.log.abort_hanging()?;
            }
            Step::Land(router) => {
                only_if(!self.is_frozen[router])?;
                let entries = self.tasks[router].as_ref()?.appending.clone()?;
                let outcomes = self.log.append(&entries, self.now, &self.members);
                let task = Rc::make_mut(self.tasks[router].as_mut()?);
                task.read_back(self.now, &self.log.group, &outcomes);
                self.run(router);
            }
            Step::Read(router) => {
                let task = self.tasks[router].as_mut()?;
                only_if(!self.is_frozen[router] && task.appending.is_none())?;
                only_if(task.lags(&self.log.group))?;
                Rc::make_mut(task).follow(&self.log.group);
                self.run(router);
            }
            Step::Tick => self.tick()?,
            Step::Retry(member) => {
                let member = &mut self.members[member];
                only_if(self.is_frozen[member.router] && !self.is_frozen[1 - member.router])?;
                only_if(member.life == Life::Running && member.waiting.is_some())?;
                member.turn();
            }
            Step::Thaw(router) => {
                only_if(std::mem::take(&mut self.is_frozen[router]))?;
                self.run(router);
            }
            Step::Resume(member) => self.members[member].pass(Life::Paused, Life::Running)?,
            Step::Arrive(index) => match (index < self.late.len())
                .then(|| self.late.remove(index))?
            {
                Late::Request { router, request } => self.deliver(router, request),
                Late::Entries(entries) => drop(self.log.append(&entries, self.now, &self.members)),
            },
            Step::Crash(router) => {
                let task = self.tasks[router].take()?;
                self.late.extend(task.appending.clone().map(Late::Entries));
                self.is_frozen[router] = false;
                let served = self.members.iter_mut().filter(|it| it.router == router);
                served.for_each(Member::turn);
            }
            Step::Freeze(router) => {
                only_if(self.tasks[router].is_some() && !self.is_frozen[router])?;
                self.is_frozen[router] = true;
            }
            Step::Pause(member) => self.members[member].pass(Life::Running, Life::Paused)?,
            Step::Kill(member) => {
                only_if(self.members[member].life == Life::Running)?;
                self.members[member].end();
            }
            Step::Turn(member) => {
                only_if(self.members[member].life == Life::Running)?;
                self.members[member].turn();
            }
            Step::Duplicate(member) => {
                let member = &self.members[member];
                let request = member.waiting?.0;
                self.late.push(Late::Request {
                    router: 1 - member.router,
                    request: Request { id: 0, ..request },
                });
            }
        }
        Some(())
    }

    fn ask(&mut self, member: usize, ask: impl Fn(&mut Member) -> Option<Ask>) -> Option<()> {
        let member = &mut self.members[member];
        only_if(member.waiting.is_none() && matches!(member.life, Life::New | Life::Running))?;
        member.life = Life::Running;
        let ask = ask(member)?;
        self.sent += 1;
        let (router, request) = (member.router, member.request(self.sent, ask));
        member.waiting = (ask != Ask::Leave).then_some((request, self.now));
        member.asked_at = self.log.group.next();
        self.deliver(router, request);
        Some(())
    }

    fn act(&mut self, member: usize, ask: impl Fn(&mut Member) -> Option<Ask>) -> Option<()> {
        only_if(!std::mem::replace(&mut self.has_acted, true))?;
        only_if(self.members[member].released == [None; RANGES])?;
        self.ask(member, ask)
    }

    fn deliver(&mut self, router: usize, request: Request) {
        let task = self.tasks[router].get_or_insert_with(|| Rc::new(Task::open(&self.log.group)));
        Rc::make_mut(task).receive(request);
        self.run(router);
    }

    /// Lets a router plan, and gives the members its answers. A late answer would add nothing: a
    /// lease begins with its request.
    fn run(&mut self, router: usize) {
        let task = self.tasks[router].as_mut();
        let Some(task) = task.filter(|it| !self.is_frozen[router] && it.is_due(self.now)) else {
            return;
        };
        let task = Rc::make_mut(task);
        for (request, answer) in task.plan(self.now) {
            let member = &self.members[request.member];
            if matches!(answer, MemberAnswer::Assigned(_))
                && member.waiting.is_some_and(|it| it.0 == request)
            {
                let is_logged = member.is_logged_in(&task.view);
                assert!(is_logged, "G5: a router answers without an entry");
            }
            if let MemberAnswer::Refused(Refusal::UnknownMember | Refusal::FencedEpoch) = answer {
                let is_member = self.log.has(request.member, request.epoch);
                assert!(!is_member, "G2: a router turns a member away");
            }
            if let (Ask::Pending(term), MemberAnswer::Done) = (request.ask, &answer)
                && self.txn == Some((Phase::Sent, term))
            {
                self.txn = Some((Phase::Added, term));
            }
            self.members[request.member].hear(request, &answer);
        }
    }

    fn tick(&mut self) -> Option<()> {
        for (task, is_frozen) in self.tasks.iter().zip(self.is_frozen) {
            let is_busy = |it: &Rc<Task>| it.appending.is_some() || it.lags(&self.log.group);
            only_if(is_frozen || !task.as_ref().is_some_and(is_busy))?;
        }
        let owes = |it: &Member| it.life == Life::Running && it.is_due && it.waiting.is_none();
        only_if(!self.members.iter().any(owes))?;
        self.now = self.now.after_ms(THIRD_MS);
        self.members.iter_mut().for_each(|it| it.tick(self.now));
        self.run(0);
        self.run(1);
        Some(())
    }

    /// A Kafka client has no lease, so its ranges count only until its removal.
    fn ranges_read_by(&self, member: &Member) -> [bool; RANGES] {
        let may_read = match member.kind {
            MemberKind::Sdk => self.now < member.lease,
            MemberKind::Kafka => self.log.has(member.index, member.epoch),
        };
        member.held.map(|it| may_read && it.is_some())
    }

    /// Whether the group has just those of `members` that still run, with equal shares.
    fn is_stable(&self, members: &[Member]) -> bool {
        let living = Vec::from_iter(members.iter().filter(|it| it.life != Life::Dead));
        let membership = self.log.group.membership();
        let has_share = |it: &&Member| {
            let read = self.ranges_read_by(it).into_iter().filter(|it| *it).count();
            read == RANGES / living.len() && self.log.has(it.index, it.epoch)
        };
        living.is_empty()
            || (living.iter().all(has_share)
                && membership.members().len() == living.len()
                && !membership.needs_targets()
                && membership.ranges().all(|(_, it)| !it.is_revoked())
                && self.log.group.pending().next().is_none())
    }
}
