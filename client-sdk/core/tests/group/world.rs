//! Members join, crash, pause and leave at random, over one log. At every step only a range's owner
//! delivers its records, no committed record is delivered again, and no undelivered one is
//! committed.

use crate::process::{Process, RANGES, Sent};
use crate::random::Random;
use proptest::prelude::*;
use seamlog_group::entry::GroupEntry;
use seamlog_group::replay::LogRecord;
use seamlog_group::state::Group;
use seamlog_sdk_core::group::member::Input;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::{Machine, Offset, Tick};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of records in each range.
const END: u64 = 60;
const STEPS: u64 = 6_000;
const MAX_PROCESSES: usize = 5;

struct World {
    random: Random,
    now: Tick,
    /// The encoded entries of the group's log, by offset. Trimming removes none of them.
    log: Vec<LogRecord>,
    /// The log start, where new members begin to read.
    log_start: u64,
    /// The group's state after all entries of `log`. The members may lag behind it.
    truth: Group,
    /// The processes that have neither crashed nor left, including frozen ones.
    processes: Vec<Process>,
    /// For each crashed process, the entries that it had in flight. They may still reach the log.
    orphans: Vec<VecDeque<Sent>>,
    /// The number of processes started so far.
    sessions: u64,
    /// The offsets that were delivered at least once, by range index.
    delivered: BTreeMap<u32, BTreeSet<u64>>,
    /// The first offset that was never delivered, by range index.
    prefix: BTreeMap<u32, u64>,
    /// Counts the deliveries of records that had been delivered before.
    repeats: u64,
    /// Counts the evictions of processes that have ended.
    evictions: u64,
    /// Counts the ranges that commits reported as fenced.
    fenced: u64,
    /// Whether steps inject faults, trim the log, and make members join and leave.
    faults: bool,
}

impl World {
    fn new(seed: u64) -> World {
        World {
            random: Random(SplitMix64(seed)),
            now: Tick(1_000_000),
            log: Vec::new(),
            log_start: 0,
            truth: Group::default(),
            processes: Vec::new(),
            orphans: Vec::new(),
            sessions: 0,
            delivered: BTreeMap::new(),
            prefix: BTreeMap::new(),
            repeats: 0,
            evictions: 0,
            fenced: 0,
            faults: true,
        }
    }

    fn committed(&self, range: u32) -> Option<Offset> {
        self.truth.ownerships("t").get(range as usize)?.committed
    }

    fn append(&mut self, (timestamp_ms, value): Sent) {
        let offset = Offset(self.log.len() as u64);
        self.truth.apply(
            offset,
            value.len(),
            GroupEntry::decode(&value).ok().as_ref(),
        );
        self.truth.assert_invariants();
        self.log.push(LogRecord {
            offset,
            timestamp_ms,
            value: value.into(),
        });
        for range in 0..RANGES {
            let delivered = self.prefix.get(&range).copied().unwrap_or_default();
            let committed = self.committed(range).unwrap_or_default();
            assert!(committed.0 <= delivered, "range {range} skipped records");
        }
    }

    fn spawn(&mut self) {
        self.sessions += 1;
        let auto_commit = self.random.one_in(2);
        // Real sessions are random, so their order differs from the order of arrival.
        let session = self.random.0.next_u64() << 16 | self.sessions;
        self.processes.push(Process::start(
            session,
            auto_commit,
            self.log_start,
            self.now,
        ));
    }

    fn take(&mut self, at: usize) {
        let Some((range, offset)) = self.processes[at].take(self.now, END, &mut self.random) else {
            return;
        };
        let ownership = self.truth.ownerships("t")[range as usize];
        assert_eq!(ownership.owner, Some(self.processes[at].member.id()));
        assert!(
            Some(offset) >= ownership.committed,
            "{offset}, {ownership:?}"
        );
        if !self.delivered.entry(range).or_default().insert(offset.0) {
            self.repeats += 1;
        }
        let prefix = self.prefix.entry(range).or_default();
        while self.delivered[&range].contains(prefix) {
            *prefix += 1;
        }
    }

    /// Appends the process's oldest entry in flight to the log, or rarely loses it.
    fn land(&mut self, at: usize) {
        if let Some(value) = self.processes[at].appends.pop_front()
            && !(self.faults && self.random.one_in(100))
        {
            self.append(value);
        }
    }

    fn read(&mut self, at: usize) {
        let process = &mut self.processes[at];
        if let Some(record) = self.log.get(process.cursor as usize) {
            process.cursor += 1;
            process.input(self.now, Input::Records(vec![record.clone()]));
        }
        self.check_answers(at);
    }

    fn check_answers(&mut self, at: usize) {
        for (claims, fenced) in std::mem::take(&mut self.processes[at].answers) {
            self.fenced += fenced.len() as u64;
            for (range, (_, offset)) in claims {
                assert!(fenced.contains(&range) || self.committed(range) >= Some(offset));
            }
        }
    }

    fn tick(&mut self, at: usize) {
        let process = &mut self.processes[at];
        let deadline = process.member.next_deadline();
        if deadline.is_some_and(|due| due <= self.now) {
            process.input(self.now, Input::Tick);
        }
        self.check_answers(at);
    }

    /// Moves the log start up to the last snapshot, but not past any reader.
    fn trim(&mut self) {
        let base = |record: &LogRecord| match GroupEntry::decode(&record.value) {
            Ok(GroupEntry::Snapshot { at, .. }) => Some(at.0),
            _ => None,
        };
        let snapshot = self.log.iter().rev().find_map(base).unwrap_or_default();
        let cursors = self.processes.iter().map(|process| process.cursor);
        self.log_start = self.log_start.max(cursors.fold(snapshot, u64::min));
    }

    fn step(&mut self) {
        self.now = self.now.after_us(self.random.below(20_000));
        if self.processes.is_empty() {
            return self.spawn();
        }
        let at = self.random.below(self.processes.len() as u64) as usize;
        if self.faults {
            match self.random.below(400) {
                0 if self.processes.len() < MAX_PROCESSES => self.spawn(),
                1 => self.processes[at].paused = true,
                2 | 3 => self
                    .processes
                    .iter_mut()
                    .for_each(|process| process.paused = false),
                4 if self.random.one_in(2) => {
                    let dead = self.processes.swap_remove(at);
                    self.evictions += dead.evictions;
                    self.orphans.push(dead.appends);
                    return;
                }
                5 if self.random.one_in(2) => {
                    self.processes[at].finish_records();
                    self.processes[at].input(self.now, Input::Close);
                }
                6 => self.now = self.now.after_us(self.random.below(5_000_000)),
                7 => self.trim(),
                8 | 9 => {
                    if let Some(value) = self.orphans.iter_mut().find_map(VecDeque::pop_front) {
                        self.append(value);
                    }
                }
                _ => {}
            }
        }
        if self.processes[at].paused {
            // Entries that a frozen process had already sent still arrive.
            return self.land(at);
        }
        match self.random.below(20) {
            0..5 => self.land(at),
            5..12 => self.read(at),
            12..15 => self.tick(at),
            15..19 => self.take(at),
            _ if !self.processes[at].auto_commit => {
                self.processes[at].commit(self.now);
                self.check_answers(at);
            }
            _ => {}
        }
        if self.processes[at].left {
            let gone = self.processes.swap_remove(at);
            self.evictions += gone.evictions;
        }
    }

    /// Runs all processes for `ms` over a log without faults and delays.
    fn idle(&mut self, ms: u64) {
        self.faults = false;
        for _ in 0..ms {
            self.now = self.now.after_ms(1);
            for at in 0..self.processes.len() {
                self.tick(at);
                self.land(at);
                while self.processes[at].cursor < self.log.len() as u64 {
                    self.read(at);
                }
            }
        }
    }

    /// Runs without faults until every record is delivered and committed.
    fn heal(&mut self) {
        self.faults = false;
        self.processes
            .iter_mut()
            .for_each(|process| process.paused = false);
        let done =
            |world: &World| (0..RANGES).all(|range| world.committed(range) == Some(Offset(END)));
        for _ in 0..200_000 {
            if done(self) {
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
        assert_eq!(world.delivered[&range], everything, "range {range}");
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

/// Regression: the simulated application repeated the older of two commits that had timed out.
#[test]
fn two_commits_that_time_out_leave_the_newer_offset() {
    run(681_534_783_957_645_516);
}

#[test]
fn the_simulation_reaches_repeats_evictions_fences_and_trims() {
    let worlds: Vec<World> = (0..20).map(run).collect();
    let sum = |of: fn(&World) -> u64| worlds.iter().map(of).sum::<u64>();
    assert!(sum(|world| world.repeats) > 0);
    assert!(
        sum(|world| world.evictions
            + world
                .processes
                .iter()
                .map(|process| process.evictions)
                .sum::<u64>())
            > 0
    );
    assert!(sum(|world| world.fenced) > 0);
    assert!(sum(|world| world.log_start) > 0);
}

#[test]
fn a_dead_member_holds_its_ranges_for_one_session_timeout_whenever_the_next_one_comes() {
    for (absent_ms, wait_ms) in [(0, 3_000), (2_000, 1_000), (20_000, 190)] {
        let mut world = World::new(1);
        world.spawn();
        world.idle(10);
        world.processes.clear();
        world.idle(absent_ms);
        world.spawn();
        world.idle(wait_ms - 50);
        assert_eq!(world.truth.members().len(), 2);
        world.idle(100);
        assert_eq!(world.truth.members().len(), 1);
    }
}

#[test]
fn a_newcomer_with_a_fast_clock_evicts_no_live_member() {
    let mut world = World::new(1);
    // The last member owns no range, so it has nothing to hand over either.
    for _ in 0..=RANGES {
        world.spawn();
        world.idle(20);
    }
    world.spawn();
    world.processes.last_mut().unwrap().appends[0].0 += 3_600_000;
    world.idle(5_000);
    assert!(world.processes.iter().all(|it| it.evictions == 0));
}

#[test]
fn idle_members_send_their_heartbeats_together_and_sleep_in_between() {
    let mut world = World::new(1);
    for _ in 0..10 {
        world.spawn();
        world.idle(97);
    }
    world.idle(5_000);
    let due = world
        .processes
        .iter()
        .map(|it| it.member.next_deadline().unwrap());
    assert!(due.clone().max().unwrap().since(due.min().unwrap()) <= 5_000);
}
