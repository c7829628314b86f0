//! The state that a member's background task and the application's consumer share. The task writes
//! which ranges to read, and the consumer writes how far it has got. There is no queue of events,
//! so the application may poll as late as it likes.
//!
//! `term` identifies one period of owning a range.

use super::Assignment;
use crate::ConsumeError;
use futures::task::AtomicWaker;
use parking_lot::{Condvar, Mutex};
use seamlog_group::admin::LogId;
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::member::{Claims, Member, Positions};
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_transport::clock::Clock;
use seamlog_wire::{Offset, Tick, TopicId};
use std::collections::BTreeMap;
use tokio::sync::Notify;

pub struct MemberShared {
    /// The group's name and log, and the member's id.
    pub group: String,
    pub log: LogId,
    pub id: String,
    /// The clock of the lease: the time in which the member may deliver records, because nobody can
    /// have evicted it yet.
    pub clock: Clock,
    pub ownership: Mutex<Ownership>,
    /// Wakes the application's consumer after the task has changed `ownership`.
    pub consumer_waker: AtomicWaker,
    /// Wakes the task when it has something to commit or to hand over.
    pub progressed: Notify,
    /// Wakes a dropped consumer when the task has set `has_stopped`.
    pub stopped: Condvar,
}

impl MemberShared {
    /// Returns the fencing token for `term`. It includes the log's id, because terms start again in
    /// a re-created group, whose log has a higher id.
    pub fn fencing_token(&self, term: u64) -> u64 {
        (self.log.id.0 << 32) + term
    }

    /// Changes the position of `range` unless `term` has ended, and wakes the task if it waits.
    pub fn advance<T>(
        &self,
        range: RangeKey,
        term: u64,
        change: impl FnOnce(&mut Position) -> T,
    ) -> Option<T> {
        let mut ownership = self.ownership.lock();
        let result = change(ownership.position(range, term)?);
        if std::mem::take(&mut ownership.awaits_progress) || ownership.ranges[&range].is_moving {
            self.progressed.notify_one();
        }
        Some(result)
    }

    /// Stops `range` unless `term` has ended. Its next term starts at the group's commit.
    pub fn give_up(&self, range: RangeKey, term: u64) {
        let mut ownership = self.ownership.lock();
        if let Some(position) = ownership.position(range, term) {
            position.give_up();
            ownership.revoke(range);
            self.progressed.notify_one();
        }
    }
}

/// A range that the member owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignedRange {
    pub term: u64,
    /// The member is about to release the range, so the consumer must not deliver its records.
    pub is_moving: bool,
}

/// Whether the consumer may deliver a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    Granted,
    /// The range is moving or its term has ended. The consumer drops its records and its reader.
    Revoked,
    /// The member has no valid lease. The consumer keeps the record until the task wakes it.
    NoLease,
}

/// The member's ranges and the application's progress in them.
#[derive(Default)]
pub struct Ownership {
    /// The owned ranges, including moving ones.
    pub ranges: BTreeMap<RangeKey, AssignedRange>,
    /// The progress in each owned range, from [`Self::set_start`] on.
    pub positions: Positions,
    /// The ranges that ended with uncommitted records, until a commit has reported them.
    pub lost: Claims,
    /// The offsets that the group has committed in the owned ranges.
    committed: BTreeMap<RangeKey, Offset>,
    /// With `ReadFrom::Latest`, where a range without a commit starts. The task commits that even
    /// if the application has not polled yet.
    pub latest: BTreeMap<RangeKey, Offset>,
    /// The number of ranges of each topic.
    pub range_counts: BTreeMap<TopicId, u32>,
    /// The consumer has to compare its readers with `ranges`, and then clears this flag.
    pub ranges_changed: bool,
    /// The task has no timer for a commit, so the next finished record must wake it.
    awaits_progress: bool,
    /// The consumer waits for a lease or a commit, so the task's next step must wake it.
    pub awaits_task: bool,
    /// The member's status. Its map of ranges stays empty here.
    pub status: Assignment,
    /// The consumer may deliver records only before this time, and not at all with `None`.
    pub lease_until: Option<Tick>,
    pub has_stopped: bool,
    /// The member's final error, or a passing one until the application has received it.
    pub error: Option<ConsumeError>,
}

impl Ownership {
    /// Copies what the consumer needs to know of `member`.
    pub fn follow(&mut self, member: &Member) {
        let committed = |range: &RangeKey| Some((*range, member.committed(*range)?));
        self.committed = self.ranges.keys().filter_map(committed).collect();
        let topics = member.settings().topics.iter();
        self.range_counts
            .extend(topics.map(|it| (it.id, it.ranges)));
        self.awaits_progress = member.awaits_progress();
        self.status.waiting = member.awaited();
        self.status.joined = member.is_joined();
        self.status.generation = member.generation();
        self.lease_until = member.lease_until();
    }

    pub fn begin(&mut self, range: RangeKey, term: u64, from: Option<Offset>) {
        let is_moving = false;
        self.ranges.insert(range, AssignedRange { term, is_moving });
        self.ranges_changed = true;
        if let Some(start) = from.or(self.latest.get(&range).copied()) {
            self.set_start(range, term, start);
        }
    }

    pub fn end(&mut self, range: RangeKey, committed: Option<Offset>) {
        self.ranges.remove(&range);
        self.ranges_changed = true;
        if let Some(at) = self.positions.remove(&range)
            && at.delivered > at.began.max(committed.unwrap_or_default())
        {
            self.lost.insert(range, (at.term, at.delivered));
        }
    }

    pub fn revoke(&mut self, range: RangeKey) {
        let owned = self.ranges.entry(range);
        owned.and_modify(|it| it.is_moving = true);
        self.ranges_changed = true;
    }

    /// Returns the group's committed offset in an owned range, or 0.
    pub fn committed(&self, range: RangeKey) -> Offset {
        self.committed.get(&range).copied().unwrap_or_default()
    }

    /// Returns the next offset to deliver, once it is known.
    pub fn next(&self, range: RangeKey) -> Option<Offset> {
        self.positions.get(&range).map(Position::next)
    }

    pub fn position(&mut self, range: RangeKey, term: u64) -> Option<&mut Position> {
        self.positions.get_mut(&range).filter(|it| it.term == term)
    }

    /// Records the offset at which reading starts, unless `term` has ended or already has a start.
    pub fn set_start(&mut self, range: RangeKey, term: u64, start: Offset) {
        if self.ranges.get(&range).is_some_and(|it| it.term == term) {
            self.positions
                .entry(range)
                .or_insert(Position::new(term, start));
        }
    }

    /// Returns what a commit covers: the processed records, and those of lost ranges.
    pub fn claims(&self) -> Claims {
        let mut claims = self.lost.clone();
        let positions = self.positions.iter();
        claims.extend(positions.filter_map(|(range, at)| Some((*range, (at.term, at.claim()?)))));
        claims
    }

    /// Decides whether the record at `offset` may be delivered, and if so counts it as delivered.
    /// Panics before [`Self::set_start`].
    pub fn try_deliver(
        &mut self,
        now: Tick,
        (range, term): (RangeKey, u64),
        offset: Offset,
        finish: Finish,
    ) -> Permission {
        let owned = self.ranges.get(&range);
        if owned.is_none_or(|it| it.term != term || it.is_moving) {
            return Permission::Revoked;
        }
        if self.lease_until.is_none_or(|until| now >= until) {
            self.awaits_task = true;
            return Permission::NoLease;
        }
        self.position(range, term)
            .expect("reading has started")
            .deliver(offset, finish);
        Permission::Granted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delivery_needs_the_current_term_and_a_lease() {
        use Permission::*;
        let (topic, range) = (TopicId(1), 3);
        let range = RangeKey { topic, range };
        let deliver = |owned: &mut Ownership, now, term, offset| {
            owned.try_deliver(Tick(now), (range, term), Offset(offset), Finish::Implied)
        };
        let owned = &mut Ownership::default();
        owned.begin(range, 7, Some(Offset(5)));
        owned.lease_until = Some(Tick(100));
        assert_eq!(deliver(owned, 99, 7, 5), Granted);
        assert_eq!(deliver(owned, 100, 7, 6), NoLease);
        assert_eq!(deliver(owned, 99, 6, 6), Revoked);
        assert_eq!(owned.position(range, 6), None, "an old ack does not count");
        owned.revoke(range);
        assert_eq!(deliver(owned, 99, 7, 6), Revoked);
        assert_eq!(owned.next(range), Some(Offset(6)));
        owned.end(range, None);
        assert_eq!(deliver(owned, 99, 7, 6), Revoked);
    }
}
