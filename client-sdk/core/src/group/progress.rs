//! Tracks which delivered records of one range the application has finished, in any order.

use seamlog_wire::Offset;
use std::collections::BTreeSet;

/// How the application finishes a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// It asks for more records, commits or closes.
    Implied,
    /// It acknowledges this very record.
    ByAck,
}

/// The application's progress in one range during one term. Its size is bounded by the number of
/// records that the application holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub term: u64,
    /// The offset at which reading began.
    pub began: Offset,
    /// The member commits this offset even without auto commit. It is `began`, or the end of
    /// offsets that nobody can read any more.
    pub start: Offset,
    /// The offset after the last record that the application received. Initially `start`.
    pub delivered: Offset,
    /// The offset after the last marker, aborted batch or compacted hole that the reader has met.
    passed: Offset,
    /// The oldest unfinished record that was delivered as [`Finish::Implied`].
    implied: Option<Offset>,
    /// The records that the application can still acknowledge.
    unacked: BTreeSet<Offset>,
    /// The oldest record that the application dropped without an acknowledgement.
    abandoned: Option<Offset>,
    is_given_up: bool,
}

impl Position {
    pub fn new(term: u64, start: Offset) -> Self {
        Position {
            term,
            began: start,
            start,
            delivered: start,
            ..Position::default()
        }
    }

    /// Returns the offset at which reading goes on.
    pub fn next(&self) -> Offset {
        self.delivered.max(self.passed)
    }

    /// Steps over the offsets below `next`, which hold no record for the application.
    pub fn pass(&mut self, next: Offset) {
        self.passed = next;
    }

    /// Returns the offset of the oldest unfinished record, or [`Self::next`] if there is none.
    pub fn processed(&self) -> Offset {
        let oldest = [self.implied, self.unacked.first().copied(), self.abandoned];
        oldest.into_iter().flatten().fold(self.next(), Offset::min)
    }

    /// Returns the offset that the application's commit must reach, if the range has advanced.
    pub fn claim(&self) -> Option<Offset> {
        Some(self.processed()).filter(|it| *it > self.began)
    }

    /// Returns the offset that the member commits by itself, with or without auto commit.
    pub fn to_commit(&self, auto_commits: bool) -> Offset {
        if auto_commits {
            self.processed()
        } else {
            self.start
        }
    }

    /// Makes the member release the range and acquire it again, so that it restarts at the group's
    /// commit. The caller must deliver no more records in this term.
    pub fn give_up(&mut self) {
        self.is_given_up = true;
    }

    pub fn is_given_up(&self) -> bool {
        self.is_given_up
    }

    /// Counts `offset` as delivered. Panics unless it is above all earlier ones.
    pub fn deliver(&mut self, offset: Offset, finish: Finish) {
        assert!(self.delivered <= offset, "R6: {offset} is delivered twice");
        self.delivered = offset.plus(1);
        match finish {
            Finish::Implied => self.implied = self.implied.or(Some(offset)),
            Finish::ByAck => self.unacked.extend([offset]),
        }
    }

    /// Finishes the records that were delivered as [`Finish::Implied`].
    pub fn finish_implied(&mut self) {
        self.implied = None;
    }

    pub fn ack(&mut self, offset: Offset) {
        self.unacked.remove(&offset);
    }

    /// Keeps the record unfinished until the term ends. Returns true for the term's first one.
    pub fn abandon(&mut self, offset: Offset) -> bool {
        self.unacked.remove(&offset);
        let oldest = self.abandoned.map_or(offset, |it| it.min(offset));
        self.abandoned.replace(oldest).is_none()
    }

    /// Skips the offsets below `next`, which nobody can read. Also raises `start`, and returns
    /// true, if all earlier records are finished and lie below `settled`, so that nobody needs
    /// them.
    pub fn skip_to(&mut self, next: Offset, settled: Offset) -> bool {
        let is_clear = self.processed().min(settled.max(self.start)) >= self.delivered;
        self.delivered = self.delivered.max(next);
        if is_clear {
            self.start = self.delivered;
        }
        is_clear
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn progress_stops_at_the_oldest_unfinished_record(
            order in Just(Vec::from_iter(0..20u64)).prop_shuffle(),
            dropped in prop::collection::btree_set(0..40u64, 0..3),
        ) {
            let mut position = Position::default();
            let mut open = BTreeSet::from_iter(0..=20);
            (0..20).for_each(|n| position.deliver(Offset(n), Finish::ByAck));
            for n in order {
                if dropped.contains(&n) {
                    position.abandon(Offset(n));
                } else {
                    position.ack(Offset(n));
                    open.remove(&n);
                }
                position.finish_implied();
                prop_assert_eq!(position.processed().0, *open.first().unwrap());
            }
        }
    }

    #[test]
    fn a_marker_counts_as_processed_after_the_records_before_it() {
        let mut position = Position::new(1, Offset(5));
        position.deliver(Offset(5), Finish::ByAck);
        position.pass(Offset(7));
        assert_eq!((position.processed().0, position.next().0), (5, 7));
        position.ack(Offset(5));
        assert_eq!((position.processed().0, position.delivered.0), (7, 6));
        assert!(position.skip_to(Offset(9), Offset(7)));
    }

    #[test]
    fn a_commit_covers_records_that_retention_has_deleted_since_their_delivery() {
        let mut position = Position::new(1, Offset(5));
        assert_eq!(position.claim(), None);
        position.deliver(Offset(5), Finish::Implied);
        position.finish_implied();
        assert!(position.skip_to(Offset(9), Offset(9)));
        assert_eq!(position.claim(), Some(Offset(9)));
    }

    #[test]
    fn a_gap_commits_no_record_that_somebody_still_needs() {
        let mut position = Position::new(1, Offset(5));
        assert!(position.skip_to(Offset(10), Offset(0)));
        position.deliver(Offset(10), Finish::Implied);
        assert!(
            !position.skip_to(Offset(20), Offset(20)),
            "10 is unfinished"
        );
        position.finish_implied();
        assert!(
            !position.skip_to(Offset(30), Offset(10)),
            "10 is uncommitted"
        );
        assert_eq!((position.start.0, position.processed().0), (10, 30));
    }
}
