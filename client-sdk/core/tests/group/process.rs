//! A simulated process: one member, its shell, and an application that reads and commits.

use crate::random::Random;
use seamlog_group::entry::Subscription;
use seamlog_group::member::MemberRequest;
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::member::{Call, Claims, Effect, Input, Member, MemberSettings};
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_sdk_core::group::{CommitError, GroupError};
use seamlog_wire::{Machine, Offset, Tick, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The number of ranges of the consumed topic.
pub const RANGES: u32 = 6;
pub const SESSION_MS: u64 = 3_000;
pub const ROUTERS: usize = 2;

pub fn topic() -> Subscription {
    Subscription {
        topic: "t".to_owned(),
        id: TopicId(1),
        ranges: RANGES,
    }
}

pub fn key(range: u32) -> RangeKey {
    let topic = topic().id;
    RangeKey { topic, range }
}

/// Names a request: the number of its process, and its own number there.
pub type Stream = (u64, u64);

pub struct Process {
    pub number: u64,
    pub member: Member,
    /// The whole process is frozen.
    pub paused: bool,
    pub has_stopped: bool,
    /// The index of the router that the process uses.
    pub router: usize,
    /// The requests that the network has yet to take, each with its router.
    pub outbox: Vec<(usize, Stream, MemberRequest)>,
    /// The number of requests so far, and those of the request and the watch that still count.
    pub streams: u64,
    pub request: u64,
    pub watch: u64,
    /// The progress in each owned range.
    pub positions: BTreeMap<RangeKey, Position>,
    revoked: BTreeSet<RangeKey>,
    /// The progress that the next commit covers: new deliveries, and commits that timed out.
    uncommitted: Claims,
    /// The application's commits in order; the index is the ticket. `None` once answered.
    commits: Vec<Option<Claims>>,
    /// The confirmed commits that the test has not checked yet, each with the indices of the ranges
    /// to which it did not apply.
    pub answers: Vec<(Claims, Vec<u32>)>,
    pub evictions: u64,
    pub waits: Vec<GroupError>,
}

impl Process {
    /// Starts a member, whose `Join` waits in `outbox`.
    pub fn start(number: u64, auto_commit: bool, now: Tick) -> Process {
        let settings = MemberSettings {
            group: "g".to_owned(),
            id: number.to_string(),
            topics: vec![topic()],
            label: "member".to_owned(),
            instance: None,
            session_timeout_us: SESSION_MS * 1_000,
            auto_commit_us: auto_commit.then_some(500_000),
            release_patience_us: 2_000_000,
            commit_deadline_us: 10_000_000,
        };
        let mut process = Process {
            number,
            member: Member::new(settings),
            paused: false,
            has_stopped: false,
            router: number as usize % ROUTERS,
            outbox: Vec::new(),
            streams: 0,
            request: 0,
            watch: 0,
            positions: BTreeMap::new(),
            revoked: BTreeSet::new(),
            uncommitted: Claims::new(),
            commits: Vec::new(),
            answers: Vec::new(),
            evictions: 0,
            waits: Vec::new(),
        };
        process.input(now, Input::Tick);
        process
    }

    fn send(&mut self, request: MemberRequest) -> u64 {
        self.streams += 1;
        let stream = (self.number, self.streams);
        self.outbox.push((self.router, stream, request));
        self.streams
    }

    /// Steps the member and carries out its effects. Panics if the member fails.
    pub fn input(&mut self, now: Tick, input: Input) {
        let mut out = Vec::new();
        self.member.step(now, input, &self.positions, &mut out);
        let deadline = self.member.next_deadline();
        assert!(deadline.is_none_or(|due| due > now), "the member spins");
        for effect in out {
            match effect {
                Effect::Send { request, elsewhere } => {
                    if elsewhere {
                        (self.router, self.watch) = ((self.router + 1) % ROUTERS, 0);
                    }
                    self.request = self.send(request);
                }
                Effect::Watch(request) => self.watch = self.send(request),
                Effect::LookUp(_) => {}
                Effect::Begin { range, term, from } => {
                    let position = Position::new(term, from.unwrap_or_default());
                    assert!(self.positions.insert(range, position).is_none());
                }
                Effect::Revoke { range } => {
                    assert!(self.positions.contains_key(&range));
                    self.revoked.insert(range);
                }
                Effect::End { range } => {
                    self.positions.remove(&range).expect("the range was begun");
                    self.revoked.remove(&range);
                }
                Effect::Done { ticket, result } => self.on_done(ticket, result),
                Effect::Evicted => self.evictions += 1,
                Effect::Waiting(wait) => self.waits.push(wait),
                Effect::Stopped(_) => self.has_stopped = true,
                Effect::Failed(failure) => panic!("{failure:?}"),
            }
        }
    }

    fn on_done(&mut self, ticket: u64, result: Result<(), CommitError>) {
        let claims = self.commits[ticket as usize].take().expect("one answer");
        match result {
            Ok(()) => self.answers.push((claims, Vec::new())),
            Err(CommitError::Fenced { ranges }) => {
                let fenced = ranges.into_iter().map(|(_, range)| range);
                self.answers.push((claims, fenced.collect()));
            }
            // The outcome is unknown, so the next commit repeats these claims.
            Err(_) => {
                for (range, claim) in claims {
                    let newest = self.uncommitted.entry(range).or_insert(claim);
                    *newest = claim.max(*newest);
                }
            }
        }
    }

    /// Marks all delivered records as processed, as asking for the next record does.
    pub fn finish_records(&mut self, now: Tick) {
        let positions = self.positions.values_mut();
        positions.for_each(Position::finish_implied);
        self.input(now, Input::Tick);
    }

    pub fn has_lease(&self, now: Tick) -> bool {
        self.member.lease_until().is_some_and(|until| now < until)
    }

    /// Marks earlier records as processed, and delivers the next record of a random owned range
    /// that is not revoked and has not reached `end`. Returns `None` if there is no such range or
    /// the member has no valid lease.
    pub fn take(&mut self, now: Tick, end: u64, random: &mut Random) -> Option<(RangeKey, Offset)> {
        self.finish_records(now);
        let mut ranges = Vec::from_iter(self.positions.keys().copied());
        ranges.retain(|it| !self.revoked.contains(it) && self.positions[it].delivered.0 < end);
        let range = *random.pick(&ranges).filter(|_| self.has_lease(now))?;
        let position = self.positions.get_mut(&range).unwrap();
        let (term, offset) = (position.term, position.delivered);
        position.deliver(offset, Finish::Implied);
        self.uncommitted.insert(range, (term, position.delivered));
        Some((range, offset))
    }

    /// Gives a random range up, as a transaction that aborts does.
    pub fn give_up(&mut self, now: Tick, random: &mut Random) {
        let ranges = Vec::from_iter(self.positions.keys().copied());
        if let Some(range) = random.pick(&ranges) {
            self.positions.get_mut(range).unwrap().give_up();
            self.revoked.insert(*range);
            self.input(now, Input::Tick);
        }
    }

    /// Asks the member to commit all delivered records.
    pub fn commit(&mut self, now: Tick) {
        let claims = std::mem::take(&mut self.uncommitted);
        let ticket = self.commits.len() as u64;
        self.commits.push(Some(claims.clone()));
        let call = Call::Commit(claims);
        self.input(now, Input::Call { ticket, call });
    }
}
