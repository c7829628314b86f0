//! A simulated process: one member, its shell, and an application that reads and commits.

use crate::random::Random;
use seamlog_group::entry::Subscription;
use seamlog_sdk_core::group::CommitError;
use seamlog_sdk_core::group::member::{Claims, Effect, Input, Member, MemberSettings};
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_wire::{Machine, Offset, Tick, TopicId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of ranges of the consumed topic "t".
pub const RANGES: u32 = 6;

fn settings(auto_commit: bool) -> MemberSettings {
    MemberSettings {
        group: "g".to_owned(),
        subscription: Subscription {
            topic: "t".to_owned(),
            id: TopicId(1),
            ranges: RANGES,
        },
        label: "member".to_owned(),
        is_instance: false,
        session_timeout_us: 3_000_000,
        auto_commit_us: auto_commit.then_some(500_000),
        release_patience_us: 2_000_000,
        commit_deadline_us: 10_000_000,
        snapshot_records: 40,
        snapshot_bytes: 1 << 20,
    }
}

/// The timestamp of an entry, and its bytes.
pub type Sent = (i64, Vec<u8>);

pub struct Process {
    pub member: Member,
    /// Whether the member commits by itself. Otherwise the test calls [`Process::commit`].
    pub auto_commit: bool,
    /// The next offset of the group's log to read.
    pub cursor: u64,
    /// The whole process is frozen.
    pub paused: bool,
    /// The member has left the group.
    pub left: bool,
    /// The encoded entries that have not reached the log yet, in order.
    pub appends: VecDeque<Sent>,
    /// The progress in each owned range, by range index.
    positions: BTreeMap<u32, Position>,
    /// The ranges that deliver nothing because a hand-over is pending.
    paused_ranges: BTreeSet<u32>,
    /// The progress that the next commit covers: new deliveries, and commits that timed out.
    uncommitted: Claims,
    /// The application's commits in order; the index is the ticket. `None` once answered.
    commits: Vec<Option<Claims>>,
    /// The confirmed commits that the test has not checked yet, each with the indices of the ranges
    /// to which it did not apply.
    pub answers: Vec<(Claims, Vec<u32>)>,
    /// How often the member was evicted.
    pub evictions: u64,
}

impl Process {
    /// Starts a member with the id `session` that reads the group's log from the offset `cursor`.
    /// Its `Join` waits in `appends`.
    pub fn start(session: u64, auto_commit: bool, cursor: u64, now: Tick) -> Process {
        let mut process = Process {
            member: Member::new(session, settings(auto_commit)),
            auto_commit,
            cursor,
            paused: false,
            left: false,
            appends: VecDeque::new(),
            positions: BTreeMap::new(),
            paused_ranges: BTreeSet::new(),
            uncommitted: Claims::new(),
            commits: Vec::new(),
            answers: Vec::new(),
            evictions: 0,
        };
        process.input(now, Input::Start);
        process
    }

    /// Steps the member and carries out its effects. Panics if the member fails.
    pub fn input(&mut self, now: Tick, input: Input) {
        let mut out = Vec::new();
        self.member.step(now, input, &self.positions, &mut out);
        for effect in out {
            match effect {
                Effect::Append(value) => self.appends.push_back(((now.0 / 1_000) as i64, value)),
                Effect::Begin { range, term, from } => {
                    let start = from.unwrap_or_default();
                    let position = Position::new(term, start);
                    self.positions.insert(range, position);
                }
                Effect::Pause { range } => {
                    assert!(self.positions.contains_key(&range) && self.paused_ranges.insert(range))
                }
                Effect::Resume { range } => assert!(self.paused_ranges.remove(&range)),
                Effect::End { range } => {
                    self.positions.remove(&range).expect("the range was begun");
                    self.paused_ranges.remove(&range);
                }
                Effect::Answer { ticket, result } => {
                    let claims = self.commits[ticket as usize].take().expect("one answer");
                    match result {
                        Ok(()) => self.answers.push((claims, Vec::new())),
                        Err(CommitError::Fenced { ranges }) => self.answers.push((claims, ranges)),
                        // The outcome is unknown, so the next commit repeats these claims.
                        Err(_) => {
                            for (range, claim) in claims {
                                let newest = self.uncommitted.entry(range).or_insert(claim);
                                *newest = claim.max(*newest);
                            }
                        }
                    }
                }
                Effect::Evicted => self.evictions += 1,
                Effect::Left => self.left = true,
                Effect::TopicDeleted => panic!("the topic exists"),
                Effect::Failed(failure) => panic!("{failure}"),
            }
        }
    }

    /// Marks all delivered records as processed, as asking for the next record does.
    pub fn finish_records(&mut self) {
        self.positions
            .values_mut()
            .for_each(Position::finish_implied);
    }

    /// Marks earlier records as processed, and delivers the next record of a random owned range
    /// that is not paused and has not reached `end`. Returns its range index and offset, or `None`
    /// if there is no such range or the member has no valid lease.
    pub fn take(&mut self, now: Tick, end: u64, random: &mut Random) -> Option<(u32, Offset)> {
        self.finish_records();
        self.member.lease_until().filter(|until| now < *until)?;
        let mut ranges = Vec::from_iter(self.positions.keys().copied());
        ranges
            .retain(|it| !self.paused_ranges.contains(it) && self.positions[it].delivered.0 < end);
        let range = *random.pick(&ranges)?;
        let position = self.positions.get_mut(&range).unwrap();
        let (term, offset) = (position.term, position.delivered);
        position.deliver(offset, Finish::Implied);
        self.uncommitted.insert(range, (term, position.delivered));
        Some((range, offset))
    }

    /// Asks the member to commit all delivered records.
    pub fn commit(&mut self, now: Tick) {
        let claims = std::mem::take(&mut self.uncommitted);
        let ticket = self.commits.len() as u64;
        self.commits.push(Some(claims.clone()));
        self.input(now, Input::Commit { ticket, claims });
    }
}
