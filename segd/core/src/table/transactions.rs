//! The open transactions in the producer table, and the markers that close them (ADR 101).
//!
//! Transaction states depend only on the log, as the whole table does. So rolls and recoveries
//! carry them along without a step of their own.

use super::{ProducerTable, claim};
use crate::traps::{self, Trap};
use seamlog_wire::batch::{BatchHeader, EntryKind};
use seamlog_wire::txn::{MAX_OPEN_TXNS, Marker, Outcome, ProducerState, TxnState};
use seamlog_wire::{ErrorCode, Offset, ProducerId, WireError};

/// What a primary does with a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerCheck {
    Write,
    /// The primary acknowledges the marker without writing it. The ack must wait until the offsets
    /// below `end` are committed, because a recovery could drop the entries that rule the marker
    /// out (invariant R14).
    Acknowledge {
        end: Offset,
    },
}

impl ProducerTable {
    /// Adds the log's next entry, without checking it. Every replica calls this for every entry.
    pub fn apply(&mut self, header: &BatchHeader) {
        let at = header.base_offset;
        match header.kind {
            EntryKind::Records => {
                let Some(claim) = claim(header) else {
                    return;
                };
                self.record(&claim, at);
                if header.is_transactional {
                    self.change_txn_state(claim.id, |txn| txn.write(at));
                    self.note_checksum(claim.id, header);
                }
            }
            EntryKind::Marker(marker) => {
                let producer = self.session(marker.producer, marker.epoch);
                if marker.outcome_in(marker.epoch) == Outcome::Abort {
                    producer.checksums_since_abort.get_or_insert_default();
                }
                self.change_txn_state(marker.producer, |txn| txn.close(&marker, at));
                self.evict();
            }
            // The lost offsets may have held a part of each open transaction.
            EntryKind::Gap => {
                for (_, id) in self.open.clone() {
                    self.change_txn_state(id, |txn| txn.open = None);
                }
            }
            EntryKind::Empty => {}
        }
    }

    fn change_txn_state(&mut self, id: ProducerId, change: impl FnOnce(&mut TxnState)) {
        let txn = &mut self.producers.get_mut(&id).expect("it has written").txn;
        let first = |txn: &TxnState| txn.open.map(|open| open.first);
        let before = first(txn);
        change(txn);
        if first(txn) != before {
            if let Some(offset) = before {
                self.open.remove(&offset);
            }
            self.open.extend(first(txn).map(|offset| (offset, id)));
        }
    }

    /// Refuses a batch that is in sequence, if it does not fit its producer's transaction state.
    pub fn check_transaction(&self, header: &BatchHeader) -> Result<(), WireError> {
        if self.open.is_empty() {
            return Ok(());
        }
        let Some((id, epoch, _)) = header.producer else {
            return Ok(());
        };
        let open = self.producers.get(&id).filter(|it| it.txn.open.is_some());
        match open {
            Some(known) if known.epoch == epoch && !header.is_transactional => {
                let detail = "this producer has an open transaction here; end it first";
                Err(WireError::refused(ErrorCode::TransactionState, detail))
            }
            None if header.is_transactional && self.open.len() >= MAX_OPEN_TXNS => {
                let detail = format!("the range has {MAX_OPEN_TXNS} open transactions; try again");
                Err(WireError::retry(ErrorCode::TooManyProducers, detail))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Decides about a marker for a log that ends at `end`.
    pub fn check_marker(&self, marker: &Marker, end: Offset) -> MarkerCheck {
        let known = self.producers.get(&marker.producer);
        let (epoch, txn) = known.map_or((0, TxnState::default()), |it| (it.epoch, it.txn));
        if txn.takes(epoch, marker) {
            return MarkerCheck::Write;
        }
        let early = txn
            .marked_at
            .filter(|_| traps::active(Trap::EarlyMarkerRetry));
        MarkerCheck::Acknowledge {
            end: early.unwrap_or(end),
        }
    }

    /// Returns the first offset of the oldest open transaction.
    pub fn open_from(&self) -> Option<Offset> {
        self.open.keys().next().copied()
    }

    /// Describes all producers, in the order of their ids.
    pub fn states(&self) -> Vec<ProducerState> {
        Vec::from_iter(self.producers.values().map(|it| ProducerState {
            id: it.id,
            epoch: it.epoch,
            last_sequence: it.batches.last().map(|batch| batch.last_sequence),
            open: it.txn.open,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{MAX_PRODUCERS, SequenceCheck};
    use seamlog_wire::batch::{self, BatchBuilder, BatchError};
    use seamlog_wire::txn::Ending;

    fn at(offset: u64, entry: Result<bytes::Bytes, BatchError>) -> BatchHeader {
        let entry = entry.and_then(|entry| batch::stamped(entry, Offset(offset)));
        BatchHeader::parse(&entry.expect("it is valid")).expect("it is valid")
    }

    fn plain(offset: u64, id: u64, epoch: i16) -> BatchHeader {
        let mut builder = BatchBuilder::default().producer(Some((ProducerId(id), epoch, 5)));
        builder.push(0, None, None, &[]).expect("it fits");
        at(offset, builder.build())
    }

    fn inside(offset: u64, id: u64, epoch: i16) -> BatchHeader {
        BatchHeader {
            is_transactional: true,
            ..plain(offset, id, epoch)
        }
    }

    fn commit(id: u64, epoch: i16, number: u64) -> Marker {
        let outcome = Outcome::Commit;
        Marker {
            producer: ProducerId(id),
            epoch,
            ending: Ending::Decided { number, outcome },
        }
    }

    #[test]
    fn a_marker_a_higher_epoch_or_a_gap_closes_a_transaction_and_a_snapshot_keeps_it() {
        let mut table = ProducerTable::default();
        for (header, open_from) in [
            (inside(0, 1, 0), Some(0)),
            (inside(1, 2, 0), Some(0)),
            (inside(2, 1, 0), Some(0)),
            (inside(3, 3, 0), Some(0)),
            (at(4, batch::marker(&commit(1, 0, 7))), Some(1)),
            (inside(5, 2, 1), Some(3)),
            (plain(6, 3, 1), Some(5)),
            (at(7, batch::gap(Offset(7), 9)), None),
        ] {
            let before = table.stable_hash();
            let mut follower = table.clone();
            table.apply(&header);
            assert_eq!(table.open_from(), open_from.map(Offset));
            assert_ne!(table.stable_hash(), before);
            assert_eq!(ProducerTable::from_snapshot(&table.snapshot()), table);
            let (changed, removed) = table.delta_since(&follower);
            follower.apply_delta(&changed, &removed);
            assert_eq!(follower, table);
        }
        let repeated = MarkerCheck::Acknowledge { end: Offset(16) };
        for (marker, check) in [
            (commit(1, 0, 7), repeated),
            (commit(1, 0, 8), MarkerCheck::Write),
            (commit(2, 0, 8), repeated),
        ] {
            assert_eq!(table.check_marker(&marker, Offset(16)), check);
        }
    }

    #[test]
    fn open_transactions_are_limited_and_never_evicted() {
        let mut table = ProducerTable::default();
        let most = MAX_OPEN_TXNS as u64;
        for id in 0..most {
            assert_eq!(table.check_transaction(&inside(id, id, 0)), Ok(()));
            table.apply(&inside(id, id, 0));
        }
        let code = |header| {
            table
                .check_transaction(&header)
                .err()
                .map(|error| error.code)
        };
        assert_eq!(code(inside(0, most, 0)), Some(ErrorCode::TooManyProducers));
        assert_eq!(code(plain(0, 0, 0)), Some(ErrorCode::TransactionState));
        assert_eq!((code(inside(0, 0, 1)), code(plain(0, 0, 1))), (None, None));
        (most..5 * most).for_each(|id| table.apply(&plain(id, id, 0)));
        assert_eq!(table.len(), MAX_PRODUCERS);
        assert_eq!(table.open_from(), Some(Offset(0)));
    }

    #[test]
    fn a_forgotten_producer_resumes_behind_its_marker() {
        let mut table = ProducerTable::default();
        table.apply(&at(0, batch::marker(&commit(1, 2, 7))));
        let next = claim(&inside(1, 1, 2)).expect("it has a producer");
        assert_eq!(table.check_resumed(&next), SequenceCheck::New);
    }
}
