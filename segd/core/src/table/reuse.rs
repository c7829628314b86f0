//! Refuses a transactional batch whose sequence another transaction has used (invariant T5).
//!
//! librdkafka gives its unanswered batches up at an abort, and uses their sequences again in the
//! same epoch. Those batches may be in the log already, or arrive at any later time. By its
//! sequence alone, either batch would pass for a retry of the other (ADR 110).

use super::{MAX_PRODUCERS, ProducerTable, claim};
use crate::traps::{self, Trap};
use seamlog_wire::ProducerId;
use seamlog_wire::batch::{BatchHeader, is_sequence_after, retry_checksum};
use seamlog_wire::table::{REMEMBERED_BATCHES, RememberedBatch};
use std::collections::VecDeque;

/// The producers that a primary has seen reuse a sequence. Unlike the table, it does not follow
/// from the log, so a successor starts without them.
#[derive(Clone, Debug, Default, Hash)]
pub struct ReuseGuard {
    /// The producers, each with its epoch, oldest first.
    reusers: VecDeque<(ProducerId, i16)>,
}

impl ReuseGuard {
    /// Returns false if the primary must refuse the batch. Otherwise the table judges it.
    pub fn admits(&mut self, table: &ProducerTable, header: &BatchHeader) -> bool {
        let Some(claim) = claim(header).filter(|_| header.is_transactional) else {
            return true;
        };
        let known = table.producers.get(&claim.id);
        let Some(known) = known.filter(|it| it.epoch == claim.epoch) else {
            return true;
        };
        // Other batches can follow a late one, and their sequences then look right.
        let is_reuser = self.reusers.contains(&(claim.id, claim.epoch));
        let covers = |it: &&RememberedBatch| {
            !is_sequence_after(claim.base_sequence, it.last_sequence)
                && !is_sequence_after(it.base_sequence, claim.base_sequence)
        };
        let Some(original) = known.batches.iter().find(covers) else {
            return !is_reuser || traps::active(Trap::LateSuccessorWritten);
        };
        let is_across_marker = known.txn.marked_at > Some(original.base_offset);
        if is_across_marker && traps::active(Trap::RetryAcrossMarker) {
            return true;
        }
        let checksums = known.checksums_since_abort.as_ref();
        let has_other_records = checksums.is_some_and(|it| !it.contains(&retry_checksum(header)))
            && !traps::active(Trap::RetryWithOtherRecords);
        if has_other_records && !is_reuser {
            if self.reusers.len() == MAX_PRODUCERS {
                self.reusers.pop_front();
            }
            self.reusers.push_back((claim.id, claim.epoch));
        }
        !is_across_marker && !has_other_records
    }
}

impl ProducerTable {
    /// Keeps checksums only after an abort: no client reuses a sequence before one, and kafkajs
    /// gives the records of each retry new timestamps.
    pub(super) fn note_checksum(&mut self, id: ProducerId, header: &BatchHeader) {
        let known = self.producers.get_mut(&id);
        if let Some(checksums) = known.and_then(|it| it.checksums_since_abort.as_mut()) {
            if checksums.len() >= REMEMBERED_BATCHES {
                checksums.remove(0);
            }
            checksums.push(retry_checksum(header));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::Offset;
    use seamlog_wire::batch::{self, BatchBuilder};
    use seamlog_wire::txn::{Ending, Marker, Outcome};

    const ID: ProducerId = ProducerId(7);

    #[derive(Default)]
    struct Range {
        table: ProducerTable,
        guard: ReuseGuard,
        end: u64,
        epoch: i16,
    }

    impl Range {
        /// Returns the header of a batch with one record for each word.
        fn batch(&self, sequence: i32, words: &str) -> BatchHeader {
            let mut builder = BatchBuilder::default().producer(Some((ID, self.epoch, sequence)));
            for word in words.split(' ') {
                let value = Some(word.as_bytes());
                builder.push(0, None, value, &[]).expect("it fits");
            }
            let batch = batch::in_transaction(builder.build().expect("it is valid"));
            BatchHeader::parse(&batch).expect("it is valid")
        }

        fn admits(&mut self, sequence: i32, words: &str) -> bool {
            let header = self.batch(sequence, words);
            self.guard.admits(&self.table, &header)
        }

        /// Also passes the table on, as a roll does.
        fn append(&mut self, mut header: BatchHeader) {
            header.base_offset = Offset(self.end);
            self.end += header.span;
            self.table.apply(&header);
            self.table = ProducerTable::from_snapshot(&self.table.snapshot());
        }

        fn write(&mut self, sequence: i32, words: &str) {
            assert!(self.admits(sequence, words), "{words}");
            self.append(self.batch(sequence, words));
        }

        fn end(&mut self, outcome: Outcome) {
            let (epoch, number) = (self.epoch, self.end);
            let marker = batch::marker(&Marker {
                producer: ID,
                epoch,
                ending: Ending::Decided { number, outcome },
            });
            self.append(BatchHeader::parse(&marker.expect("it is valid")).expect("it is valid"));
        }
    }

    #[test]
    fn no_batch_is_the_retry_of_one_before_a_marker() {
        for outcome in [Outcome::Abort, Outcome::Commit] {
            let mut range = Range::default();
            range.write(0, "old old");
            range.end(outcome);
            for (sequence, words) in [(0, "old old"), (0, "new new"), (0, "fewer"), (1, "inside")] {
                assert!(!range.admits(sequence, words), "{words}");
            }
        }
    }

    #[test]
    fn a_late_batch_does_not_stand_in_for_the_next_transactions() {
        let mut range = Range::default();
        range.end(Outcome::Abort);
        range.write(0, "late");
        assert!(range.admits(0, "late"));
        assert!(!range.admits(0, "next"));
    }

    #[test]
    fn the_batches_behind_a_late_one_are_refused_until_the_next_epoch() {
        let mut range = Range::default();
        range.end(Outcome::Abort);
        range.write(0, "next");
        range.end(Outcome::Commit);
        assert!(!range.admits(0, "late"));
        assert!(!range.admits(1, "later"));
        range.epoch += 1;
        range.write(0, "first");
        range.write(1, "second");
    }

    #[test]
    fn a_late_copy_of_a_committed_batch_does_not_stop_its_producer() {
        let mut range = Range::default();
        range.end(Outcome::Abort);
        (0..40).for_each(|sequence| range.write(sequence, "sound"));
        range.end(Outcome::Commit);
        assert!(!range.admits(40 - REMEMBERED_BATCHES as i32, "sound"));
        range.write(40, "next");
    }

    #[test]
    fn a_retry_may_have_other_bytes_until_its_epoch_has_an_abort() {
        let mut range = Range::default();
        range.end(Outcome::Abort);
        range.epoch += 1;
        range.end(Outcome::Commit);
        range.write(0, "stamped");
        assert!(range.admits(0, "restamped"));
    }
}
