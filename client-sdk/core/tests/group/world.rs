//! Members join, crash, pause and leave at random. The network delays, reorders and loses their
//! requests and answers, and routers restart. At every step only a range's owner delivers its
//! records, no committed record is delivered again, and no undelivered one is committed.

use crate::process::{Process, RANGES, ROUTERS, Stream, key, topic};
use crate::random::Random;
use crate::router::Router;
use proptest::prelude::*;
use seamlog_group::admin::GroupAnswer;
use seamlog_group::member::{MemberAnswer, MemberRequest};
use seamlog_group::membership::RangeKey;
use seamlog_group::state::Group;
use seamlog_sdk_core::group::member::Input;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::{ErrorCode, Machine, Offset, Tick, WireError};
use std::collections::{BTreeMap, BTreeSet};

/// The number of records in each range.
const END: u64 = 60;
const STEPS: u64 = 6_000;
const MAX_PROCESSES: usize = 5;

pub struct World {
    pub random: Random,
    pub now: Tick,
    pub truth: Group,
    pub routers: Vec<Router<Stream>>,
    /// The index of a router that takes no requests and has no timer.
    pub stuck: Option<usize>,
    /// The processes that have neither crashed nor left, including frozen ones.
    pub processes: Vec<Process>,
    /// The requests on their way, each with the index of its router.
    requests: Vec<(usize, Stream, MemberRequest)>,
    /// The answers on their way. `None` is a broken stream.
    answers: Vec<(Stream, Option<MemberAnswer>)>,
    /// Requests that the network holds back for long.
    stragglers: Vec<(usize, Stream, MemberRequest)>,
    /// The number of processes started so far.
    started: u64,
    /// The offsets that were delivered at least once.
    pub delivered: BTreeMap<RangeKey, BTreeSet<u64>>,
    /// Counts the deliveries of records that had been delivered before.
    repeats: u64,
    /// Counts the evictions of processes that have ended.
    evictions: u64,
    /// Counts the ranges that commits reported as fenced.
    fenced: u64,
    /// Whether steps inject faults, and make members join and leave.
    faults: bool,
}

impl World {
    pub fn new(seed: u64) -> World {
        World {
            random: Random(SplitMix64(seed)),
            now: Tick(1_000_000),
            truth: Group::default(),
            routers: (0..ROUTERS).map(|_| Router::new(topic())).collect(),
            stuck: None,
            processes: Vec::new(),
            requests: Vec::new(),
            answers: Vec::new(),
            stragglers: Vec::new(),
            started: 0,
            delivered: BTreeMap::new(),
            repeats: 0,
            evictions: 0,
            fenced: 0,
            faults: true,
        }
    }

    pub fn committed(&self, key: RangeKey) -> Option<Offset> {
        Some(self.truth.commit_of("t", key.topic, key.range)?.0)
    }

    pub fn spawn(&mut self, auto_commit: bool) {
        self.started += 1;
        let process = Process::start(self.started, auto_commit, self.now);
        self.processes.push(process);
    }

    pub fn take(&mut self, at: usize) {
        let Some((range, offset)) = self.processes[at].take(self.now, END, &mut self.random) else {
            return;
        };
        let membership = self.truth.membership();
        let owner = membership.range(range).unwrap().owner.unwrap();
        let id = &self.processes[at].member.settings().id;
        assert_eq!(&membership.members()[&owner].spec.id, id);
        assert!(Some(offset) >= self.committed(range), "{offset} repeats");
        let delivered = self.delivered.entry(range).or_default();
        assert!(offset.0 <= delivered.len() as u64, "{offset} comes early");
        self.repeats += u64::from(!delivered.insert(offset.0));
    }

    fn run_routers(&mut self) {
        for index in (0..ROUTERS).filter(|it| Some(*it) != self.stuck) {
            let answers = self.routers[index].run(self.now, &mut self.truth);
            let answers = answers.into_iter().map(|(to, answer)| (to, Some(answer)));
            self.answers.extend(answers);
        }
        for range in (0..RANGES).map(key) {
            let delivered = self.delivered.get(&range).map_or(0, BTreeSet::len);
            let committed = self.committed(range).unwrap_or_default();
            assert!(committed.0 <= delivered as u64, "{range:?} skipped records");
        }
    }

    fn land(&mut self, (router, stream, request): (usize, Stream, MemberRequest)) {
        if self.stuck != Some(router) {
            let ended = self.routers[router].take(&self.truth, request, stream);
            let done = ended.map(|it| (it, Some(MemberAnswer::Done)));
            self.answers.extend(done);
            self.run_routers();
        }
    }

    /// Gives the process the answers that have come for it.
    fn hear(&mut self, at: usize) {
        let process = &mut self.processes[at];
        let number = process.number;
        for ((_, stream), answer) in self.answers.extract_if(.., |it| it.0.0 == number) {
            if stream == process.request {
                let broken = || WireError::retry(ErrorCode::Unavailable, "on purpose");
                let answer = answer.map(GroupAnswer::Member).ok_or_else(broken);
                process.input(self.now, Input::Answer(answer));
            } else if stream == process.watch {
                let has_failed = answer.is_none();
                process.input(self.now, Input::WatchEnded { has_failed });
            }
        }
    }

    /// Also checks the process's commits, and takes its requests.
    fn tick(&mut self, at: usize) {
        let process = &mut self.processes[at];
        let deadline = process.member.next_deadline();
        if deadline.is_some_and(|due| due <= self.now) {
            process.input(self.now, Input::Tick);
        }
        self.requests.append(&mut process.outbox);
        for (claims, fenced) in std::mem::take(&mut process.answers) {
            self.fenced += fenced.len() as u64;
            for (key, (_, offset)) in claims {
                assert!(fenced.contains(&key.range) || self.committed(key) >= Some(offset));
            }
        }
    }

    fn inject_fault(&mut self, at: usize) {
        match self.random.below(400) {
            0 if self.processes.len() < MAX_PROCESSES => {
                let auto_commit = self.random.one_in(2);
                self.spawn(auto_commit);
            }
            1 => self.processes[at].paused = true,
            2 | 3 => self.processes.iter_mut().for_each(|it| it.paused = false),
            4 if self.random.one_in(2) => self.processes[at].has_stopped = true,
            5 if self.random.one_in(2) => {
                self.processes[at].finish_records(self.now);
                self.processes[at].input(self.now, Input::Close);
            }
            6 => self.now = self.now.after_us(self.random.below(5_000_000)),
            7 => {
                let router = &mut self.routers[at % ROUTERS];
                let open = std::mem::take(&mut router.coordinator).into_handles();
                self.answers.extend(open.map(|it| (it, None)));
            }
            8..12 if !self.stragglers.is_empty() => {
                let late = self.stragglers.remove(0);
                self.land(late);
            }
            12..40 => self.stragglers.extend(self.requests.pop()),
            40..60 => drop(self.answers.pop()),
            60..80 => self.answers.iter_mut().for_each(|it| it.1 = None),
            80..84 => self.processes[at].give_up(self.now, &mut self.random),
            _ => {}
        }
    }

    fn step(&mut self) {
        self.now = self.now.after_us(self.random.below(20_000));
        for gone in self.processes.extract_if(.., |it| it.has_stopped) {
            self.evictions += gone.evictions;
            self.answers.retain(|it| it.0.0 != gone.number);
        }
        if self.processes.is_empty() {
            return self.spawn(true);
        }
        let at = self.random.below(self.processes.len() as u64) as usize;
        if self.faults {
            self.inject_fault(at);
        }
        let commits_itself = self.processes[at]
            .member
            .settings()
            .auto_commit_us
            .is_none();
        match self.random.below(20) {
            0..8 if !self.requests.is_empty() => {
                let any = self.random.below(self.requests.len() as u64) as usize;
                let request = self.requests.swap_remove(any);
                self.land(request);
            }
            0..8 => self.run_routers(),
            _ if self.processes[at].paused => {}
            8..15 => self.hear(at),
            15..19 => self.take(at),
            _ if commits_itself => self.processes[at].commit(self.now),
            _ => {}
        }
        if !self.processes[at].paused {
            self.tick(at);
        }
    }

    /// Runs all processes for `ms` over a network without faults. Each hop takes a millisecond.
    pub fn idle(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now = self.now.after_ms(1);
            for at in 0..self.processes.len() {
                self.hear(at);
                self.tick(at);
            }
            for request in std::mem::take(&mut self.requests) {
                self.land(request);
            }
            self.run_routers();
        }
    }

    /// Runs without faults until every record is delivered and committed.
    fn heal(&mut self) {
        self.faults = false;
        self.processes.iter_mut().for_each(|it| it.paused = false);
        for _ in 0..200_000 {
            if (0..RANGES).all(|range| self.committed(key(range)) == Some(Offset(END))) {
                return;
            }
            self.step();
        }
        panic!("the group makes no progress: {:#?}", self.truth);
    }
}

fn run(seed: u64) -> World {
    let mut world = World::new(seed);
    for _ in 0..STEPS {
        world.step();
    }
    world.heal();
    let everything: BTreeSet<u64> = (0..END).collect();
    for range in 0..RANGES {
        assert_eq!(world.delivered[&key(range)], everything, "range {range}");
    }
    world
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn every_record_is_delivered_and_only_uncommitted_ones_repeat(seed in any::<u64>()) {
        run(seed);
    }
}

#[test]
fn the_simulation_reaches_repeats_evictions_and_fences() {
    let worlds: Vec<World> = (0..20).map(run).collect();
    let sum = |of: fn(&World) -> u64| worlds.iter().map(of).sum::<u64>();
    assert!(sum(|world| world.repeats) > 0);
    assert!(sum(|world| world.evictions) > 0);
    assert!(sum(|world| world.fenced) > 0);
}
