//! The state that a member's background task and the application's consumer share. The task writes
//! which ranges to read, and the consumer writes how far it has got. There is no queue of events,
//! so the application may poll as late as it likes.
//!
//! `range` is an index in the consumed topic. `term` identifies one period of owning a range.

use super::Assignment;
use crate::GroupError;
use client_core::group::member::{Position, Positions};
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use seam_wire::{Offset, Tick};
use std::collections::BTreeMap;
use tokio::sync::Notify;

#[derive(Default)]
pub struct MemberShared {
    pub ownership: Mutex<Ownership>,
    /// Wakes the application's consumer after the task has changed `ownership`.
    pub consumer_waker: AtomicWaker,
    /// Wakes the task when a start offset is known or a paused range's records are processed.
    pub progressed: Notify,
}

/// A range that the member owns.
#[derive(Clone, Copy, Debug)]
pub struct AssignedRange {
    pub term: u64,
    /// The next offset to deliver. `None` while nothing is committed and the start is not resolved.
    pub next: Option<Offset>,
    /// A hand-over is pending, so the consumer must not deliver the range's records.
    pub paused: bool,
}

/// Whether the consumer may deliver a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    Granted,
    /// The range is paused or its term has ended. The consumer drops its records and its reader.
    Revoked,
    /// The member has no valid lease. The consumer keeps the record until the task wakes it.
    NoLease,
}

/// The member's ranges and the application's progress in them.
#[derive(Default)]
pub struct Ownership {
    /// The owned ranges by index, including paused ones.
    pub ranges: BTreeMap<u32, AssignedRange>,
    /// How far records are delivered and processed, by range index. A range appears here only after
    /// [`Self::set_start`].
    pub positions: Positions,
    /// The consumer has to compare its readers with `ranges`, and then clears this flag.
    pub ranges_changed: bool,
    /// The member's status. Its own `ranges` field stays empty here.
    pub status: Assignment,
    /// The consumer may deliver records only before this time, and not at all with `None`.
    pub lease_until: Option<Tick>,
    /// Why the member has stopped, if it has failed.
    pub failure: Option<GroupError>,
    /// A `NoCopy` error from the group's own log, until the application has received it.
    pub log_unreadable: Option<seam_wire::WireError>,
}

impl Ownership {
    /// Adds a range, not paused, and sets `ranges_changed`. `next` is its committed offset, if any.
    pub fn begin(&mut self, range: u32, term: u64, next: Option<Offset>) {
        let assigned = AssignedRange {
            term,
            next,
            paused: false,
        };
        self.ranges.insert(range, assigned);
        self.ranges_changed = true;
    }

    /// Removes a range and its position, and sets `ranges_changed`.
    pub fn end(&mut self, range: u32) {
        self.ranges.remove(&range);
        self.positions.remove(&range);
        self.ranges_changed = true;
    }

    /// Pauses or resumes the range if it is owned. Always sets `ranges_changed`.
    pub fn set_paused(&mut self, range: u32, paused: bool) {
        self.ranges.entry(range).and_modify(|it| it.paused = paused);
        self.ranges_changed = true;
    }

    /// Records the offset at which reading starts, unless `term` has ended or already has a start.
    pub fn set_start(&mut self, range: u32, term: u64, start: Offset) {
        if let Some(assigned) = self.ranges.get_mut(&range).filter(|it| it.term == term) {
            assigned.next.get_or_insert(start);
            self.positions.entry(range).or_insert(Position {
                term,
                start,
                delivered: start,
                processed: start,
            });
        }
    }

    /// Marks the records delivered in `term` as processed. Returns true if the range is paused, so
    /// that a hand-over waits for this. Does nothing and returns false if `term` has ended.
    pub fn mark_processed(&mut self, range: u32, term: u64) -> bool {
        let Some(position) = self.positions.get_mut(&range).filter(|it| it.term == term) else {
            return false;
        };
        position.processed = position.delivered;
        self.ranges[&range].paused
    }

    /// Decides whether the record at `offset` may be delivered, and if so counts it as delivered.
    /// `Revoked` sets `ranges_changed`. Panics if it would grant an offset twice, or before
    /// [`Self::set_start`].
    pub fn try_deliver(&mut self, now: Tick, range: u32, term: u64, offset: Offset) -> Permission {
        let assigned = self.ranges.get_mut(&range);
        let Some(assigned) = assigned.filter(|it| it.term == term && !it.paused) else {
            // If the range is resumed, the consumer must add its reader again.
            self.ranges_changed = true;
            return Permission::Revoked;
        };
        if self.lease_until.is_none_or(|until| now >= until) {
            return Permission::NoLease;
        }
        let position = self.positions.get_mut(&range).expect("reading has started");
        let is_new = position.delivered <= offset;
        assert!(is_new, "R6: range {range}: {offset} is delivered twice");
        position.delivered = offset.plus(1);
        assigned.next = Some(position.delivered);
        Permission::Granted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Owns range 3 in term 7 from offset 5, with a lease until tick 100.
    fn ownership() -> Ownership {
        let mut owned = Ownership::default();
        owned.begin(3, 7, Some(Offset(5)));
        owned.set_start(3, 7, Offset(5));
        owned.lease_until = Some(Tick(100));
        owned
    }

    #[test]
    fn delivery_needs_the_current_term_and_a_lease() {
        use Permission::*;
        let mut owned = ownership();
        assert_eq!(owned.try_deliver(Tick(99), 3, 7, Offset(5)), Granted);
        assert_eq!(owned.try_deliver(Tick(100), 3, 7, Offset(6)), NoLease);
        assert_eq!(owned.try_deliver(Tick(99), 3, 6, Offset(6)), Revoked);
        // A paused range delivers nothing, and later resumes where it stopped.
        owned.ranges_changed = false;
        owned.set_paused(3, true);
        assert!(owned.ranges_changed && owned.ranges[&3].paused);
        assert_eq!(owned.try_deliver(Tick(99), 3, 7, Offset(6)), Revoked);
        owned.set_paused(3, false);
        assert_eq!(owned.ranges[&3].next, Some(Offset(6)));
        assert_eq!(owned.try_deliver(Tick(99), 3, 7, Offset(6)), Granted);
        owned.end(3);
        assert_eq!(owned.try_deliver(Tick(99), 3, 7, Offset(7)), Revoked);
    }

    #[test]
    fn a_record_is_processed_only_in_the_term_of_its_delivery() {
        let mut owned = ownership();
        owned.try_deliver(Tick(0), 3, 7, Offset(5));
        assert_eq!(owned.positions[&3].processed, Offset(5));
        owned.mark_processed(3, 6);
        assert_eq!(owned.positions[&3].processed, Offset(5));
        owned.mark_processed(3, 7);
        assert_eq!(owned.positions[&3].processed, Offset(6));
    }
}
