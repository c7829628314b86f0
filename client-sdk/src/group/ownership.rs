//! The state that a member's background task and the application's consumer share. The task writes
//! which ranges to read, and the consumer writes how far it has got. There is no queue of events,
//! so the application may poll as late as it likes.
//!
//! `range` is an index in the consumed topic. `term` identifies one period of owning a range.

use super::{Assignment, OtherRange};
use crate::ConsumeError;
use futures::task::AtomicWaker;
use parking_lot::{Condvar, Mutex};
use seamlog_sdk_core::group::member::{Claims, Positions};
use seamlog_sdk_core::group::progress::{Finish, Position};
use seamlog_transport::clock::Clock;
use seamlog_wire::{Offset, Tick, TopicId};
use std::collections::BTreeMap;
use tokio::sync::Notify;

pub struct MemberShared {
    /// The group's name, and the id of its log.
    pub group: String,
    pub log: TopicId,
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
        (self.log.0 << 32) + term
    }

    /// Changes the position of `range` unless `term` has ended, and wakes the task if it waits.
    pub fn advance<T>(
        &self,
        range: u32,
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
}

/// A range that the member owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignedRange {
    pub term: u64,
    /// The offset that was committed when the term began, if any.
    pub from: Option<Offset>,
    /// A hand-over is pending, so the consumer must not deliver the range's records.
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
    /// The owned ranges by index, including moving ones.
    pub ranges: BTreeMap<u32, AssignedRange>,
    /// The progress in each owned range, from [`Self::set_start`] on.
    pub positions: Positions,
    /// The ranges that ended with uncommitted records, until a commit has reported them.
    pub lost: Claims,
    /// What the group's log says about every range of the topic, by index.
    pub all_ranges: Vec<OtherRange>,
    /// The consumer has to compare its readers with `ranges`, and then clears this flag.
    pub ranges_changed: bool,
    /// The task has no timer for a commit, so the next finished record must wake it.
    pub awaits_progress: bool,
    /// The consumer waits for a lease or a commit, so the task's next step must wake it.
    pub awaits_log: bool,
    /// The member's status. Its maps of ranges stay empty here.
    pub status: Assignment,
    /// The consumer may deliver records only before this time, and not at all with `None`.
    pub lease_until: Option<Tick>,
    pub has_stopped: bool,
    /// The member's final error, or a passing one until the application has received it.
    pub error: Option<ConsumeError>,
}

impl Ownership {
    pub fn begin(&mut self, range: u32, term: u64, from: Option<Offset>) {
        let is_moving = false;
        self.ranges.insert(
            range,
            AssignedRange {
                term,
                from,
                is_moving,
            },
        );
        self.ranges_changed = true;
    }

    pub fn end(&mut self, range: u32) {
        self.ranges.remove(&range);
        self.ranges_changed = true;
        if let Some(at) = self.positions.remove(&range)
            && at.delivered > at.start.max(self.committed(range))
        {
            self.lost.insert(range, (at.term, at.delivered));
        }
    }

    pub fn end_all(&mut self) {
        while let Some((&range, _)) = self.ranges.first_key_value() {
            self.end(range);
        }
    }

    pub fn set_moving(&mut self, range: u32, is_moving: bool) {
        self.ranges
            .entry(range)
            .and_modify(|it| it.is_moving = is_moving);
        self.ranges_changed = true;
    }

    /// Returns the group's committed offset, or 0.
    pub fn committed(&self, range: u32) -> Offset {
        self.all_ranges
            .get(range as usize)
            .and_then(|it| it.committed)
            .unwrap_or_default()
    }

    /// Returns the next offset to deliver, once it is known.
    pub fn next(&self, range: u32) -> Option<Offset> {
        let next = self.positions.get(&range).map(Position::next);
        next.or(self.ranges.get(&range)?.from)
    }

    pub fn position(&mut self, range: u32, term: u64) -> Option<&mut Position> {
        self.positions.get_mut(&range).filter(|it| it.term == term)
    }

    /// Records the offset at which reading starts, unless `term` has ended or already has a start.
    pub fn set_start(&mut self, range: u32, term: u64, start: Offset) {
        if self.ranges.get(&range).is_some_and(|it| it.term == term) {
            self.positions
                .entry(range)
                .or_insert(Position::new(term, start));
        }
    }

    /// Returns what a commit covers: the processed records, and those of lost ranges.
    pub fn claims(&self) -> Claims {
        let mut claims = self.lost.clone();
        let advanced = self
            .positions
            .iter()
            .filter(|(_, at)| at.processed() > at.start);
        claims.extend(advanced.map(|(range, at)| (*range, (at.term, at.processed()))));
        claims
    }

    /// Decides whether the record at `offset` may be delivered, and if so counts it as delivered.
    /// Panics before [`Self::set_start`].
    pub fn try_deliver(
        &mut self,
        now: Tick,
        (range, term): (u32, u64),
        offset: Offset,
        finish: Finish,
    ) -> Permission {
        if self
            .ranges
            .get(&range)
            .is_none_or(|it| it.term != term || it.is_moving)
        {
            // If the range stays after all, the consumer must add its reader again.
            self.ranges_changed = true;
            return Permission::Revoked;
        }
        if self.lease_until.is_none_or(|until| now >= until) {
            self.awaits_log = true;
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
        let deliver = |owned: &mut Ownership, now, term, offset| {
            owned.try_deliver(Tick(now), (3, term), Offset(offset), Finish::Implied)
        };
        let owned = &mut Ownership::default();
        owned.begin(3, 7, Some(Offset(5)));
        owned.set_start(3, 7, Offset(5));
        owned.lease_until = Some(Tick(100));
        assert_eq!(deliver(owned, 99, 7, 5), Granted);
        assert_eq!(deliver(owned, 100, 7, 6), NoLease);
        assert_eq!(deliver(owned, 99, 6, 6), Revoked);
        assert_eq!(owned.position(3, 6), None, "an old ack counts for nothing");
        owned.set_moving(3, true);
        assert_eq!(deliver(owned, 99, 7, 6), Revoked);
        owned.set_moving(3, false);
        assert_eq!(owned.next(3), Some(Offset(6)));
        assert_eq!(deliver(owned, 99, 7, 6), Granted);
        owned.end(3);
        assert_eq!(deliver(owned, 99, 7, 7), Revoked);
    }
}
