//! The producer table: the latest batches of each producer, with their sequences and offsets. It
//! lets a retry get the offset of its original (invariant R9).
//!
//! The table depends only on the log, never on a clock. A segment stores the table at its start,
//! and each batch updates it, so all replicas compute the same table.

mod reuse;
mod transactions;

pub use reuse::ReuseGuard;
pub use transactions::MarkerCheck;

use crate::traps::{self, Trap};
use seamlog_wire::batch::{BatchHeader, is_sequence_after};
use seamlog_wire::mix::Fnv;
use seamlog_wire::producer_id::is_router;
use seamlog_wire::table::{
    ProducerEntry, REMEMBERED_BATCHES, REMEMBERED_ROUTER_BATCHES, RememberedBatch, TableSnapshot,
};
use seamlog_wire::txn::TxnState;
use seamlog_wire::{Offset, ProducerId};
use std::collections::BTreeMap;

/// The most producers that a range remembers. The one whose last write is oldest is dropped first,
/// unless it has an open transaction. This also limits the size of `Begin`.
pub const MAX_PRODUCERS: usize = 1024;
/// A range remembers more batches for a router's producer id than for a client's, but only for this
/// many ids. A router takes a new id at each start, so old ids would otherwise fill the table.
const MAX_LONG_ENTRIES: usize = 8;

/// A batch's producer, and its position in that producer's sequence of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Claim {
    pub id: ProducerId,
    /// The producer's epoch, not the segment's. A higher one replaces the producer's earlier
    /// session.
    pub epoch: i16,
    /// The sequence number of the batch's first record.
    pub base_sequence: i32,
    /// The number of records in the batch.
    pub records: u32,
}

/// Returns the claim in a batch header, or `None` if the batch has no producer id.
pub fn claim(header: &BatchHeader) -> Option<Claim> {
    let (id, epoch, base_sequence) = header.producer?;
    Some(Claim {
        id,
        epoch,
        base_sequence,
        records: header.record_count,
    })
}

impl Claim {
    /// Sequences wrap from `i32::MAX` to 0.
    fn last_sequence(&self) -> i32 {
        advance(self.base_sequence, self.records.saturating_sub(1))
    }
}

fn advance(sequence: i32, by: u32) -> i32 {
    let period = i64::from(i32::MAX) + 1;
    let next = (i64::from(sequence) + i64::from(by)) % period;
    i32::try_from(next).expect("a remainder by 2^31 fits")
}

/// How a batch relates to what its producer has written before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SequenceCheck {
    /// The batch is the producer's next one, and should be written.
    New,
    /// The batch is a retry. The log has its first record at `base_offset`.
    Duplicate { base_offset: Offset },
    /// The producer has written with the higher epoch `current`.
    Fenced { current: i16 },
    /// The batch is no remembered retry, and does not start at the `expected` sequence.
    OutOfSequence { expected: i32 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ProducerTable {
    /// Each producer's epoch and its latest batches in that epoch, oldest first.
    producers: BTreeMap<ProducerId, ProducerEntry>,
    /// The producers with an open transaction, by its first offset.
    open: BTreeMap<Offset, ProducerId>,
}

impl ProducerTable {
    pub fn from_snapshot(snapshot: &TableSnapshot) -> Self {
        let mut table = ProducerTable::default();
        table.apply_delta(snapshot, &[]);
        table
    }

    pub fn snapshot(&self) -> TableSnapshot {
        let entries = self.producers.values().cloned().collect();
        TableSnapshot { entries }
    }

    /// Inserts or replaces the `changed` entries, and drops the `removed` producers.
    pub fn apply_delta(&mut self, changed: &TableSnapshot, removed: &[ProducerId]) {
        for entry in &changed.entries {
            self.producers.insert(entry.id, entry.clone());
        }
        for id in removed {
            self.producers.remove(id);
        }
        let entries = self.producers.values();
        self.open = BTreeMap::from_iter(entries.filter_map(|it| Some((it.txn.open?.first, it.id))));
    }

    /// Returns the entries that are new or changed since `older`, and the producers dropped since.
    pub fn delta_since(&self, older: &ProducerTable) -> (TableSnapshot, Vec<ProducerId>) {
        let old = &older.producers;
        let new = &self.producers;
        let changed = |entry: &&ProducerEntry| old.get(&entry.id) != Some(entry);
        let entries = new.values().filter(changed).cloned().collect();
        let removed = old.keys().filter(|id| !new.contains_key(id));
        (TableSnapshot { entries }, removed.copied().collect())
    }

    /// Classifies a batch without changing the table. A new producer or epoch starts at sequence 0.
    pub fn check_sequence(&self, claim: &Claim) -> SequenceCheck {
        let batches = match self.producers.get(&claim.id) {
            Some(known) if claim.epoch < known.epoch && !traps::active(Trap::OldEpochWrites) => {
                return SequenceCheck::Fenced {
                    current: known.epoch,
                };
            }
            Some(known) if claim.epoch == known.epoch => &known.batches[..],
            _ => &[],
        };
        let sequences = (claim.base_sequence, claim.last_sequence());
        let same = |b: &&RememberedBatch| (b.base_sequence, b.last_sequence) == sequences;
        let expected = batches.last().map_or(0, |b| advance(b.last_sequence, 1));
        // A router's entry is long, so its usual batch skips the search.
        if claim.base_sequence == expected && batches.len() > REMEMBERED_BATCHES {
            return SequenceCheck::New;
        }
        match batches.iter().find(same) {
            Some(&RememberedBatch { base_offset, .. }) => SequenceCheck::Duplicate { base_offset },
            None if claim.base_sequence == expected => SequenceCheck::New,
            None => SequenceCheck::OutOfSequence { expected },
        }
    }

    /// Like [`Self::check_sequence`], for a batch that overtakes none of its producer's (ADR 84).
    /// An unknown producer may then start anywhere, and a router may skip the batches that it has
    /// given up.
    pub fn check_resumed(&self, claim: &Claim) -> SequenceCheck {
        let verdict = self.check_sequence(claim);
        let SequenceCheck::OutOfSequence { expected } = verdict else {
            return verdict;
        };
        let skips =
            is_router(claim.id, claim.epoch) && is_sequence_after(claim.base_sequence, expected);
        // The range does not know the sequence of a producer for which it has only a marker.
        let has_only_marker = |it: &ProducerEntry| it.batches.is_empty() && it.epoch == claim.epoch;
        if skips || self.producers.get(&claim.id).is_none_or(has_only_marker) {
            SequenceCheck::New
        } else {
            verdict
        }
    }

    /// Adds a batch that the log holds at `base_offset`, without checking it, and drops the oldest
    /// batch or producer if the table is full.
    pub fn record(&mut self, claim: &Claim, base_offset: Offset) {
        let producer = self.session(claim.id, claim.epoch);
        let most = if is_router(claim.id, claim.epoch) {
            REMEMBERED_ROUTER_BATCHES
        } else {
            REMEMBERED_BATCHES
        };
        if producer.batches.len() == most {
            producer.batches.remove(0);
        }
        producer.batches.push(RememberedBatch {
            base_sequence: claim.base_sequence,
            last_sequence: claim.last_sequence(),
            base_offset,
        });
        if producer.batches.len() == REMEMBERED_BATCHES + 1 {
            self.limit_long_entries();
        }
        self.evict();
    }

    /// Returns the producer's entry. Another epoch clears its batches, and aborts what is open.
    fn session(&mut self, id: ProducerId, epoch: i16) -> &mut ProducerEntry {
        let producer = self.producers.entry(id).or_insert_with(|| ProducerEntry {
            id,
            epoch,
            batches: Vec::new(),
            txn: TxnState::default(),
            checksums_since_abort: None,
        });
        if producer.epoch != epoch {
            (producer.epoch, producer.batches) = (epoch, Vec::new());
            producer.checksums_since_abort = None;
            if let Some(open) = producer.txn.open.take() {
                self.open.remove(&open.first);
            }
        }
        producer
    }

    fn evict(&mut self) {
        while self.producers.len() > MAX_PRODUCERS
            && let closed = self.producers.values().filter(|it| it.txn.open.is_none())
            && let Some((_, oldest)) = closed.map(last_write).min()
        {
            self.producers.remove(&oldest);
        }
    }

    /// Shortens the long entry whose last batch is oldest, if there is one too many.
    fn limit_long_entries(&mut self) {
        let entries = self.producers.values_mut();
        let long = Vec::from_iter(entries.filter(|it| it.batches.len() > REMEMBERED_BATCHES));
        if long.len() > MAX_LONG_ENTRIES
            && let Some(oldest) = long.into_iter().min_by_key(|it| last_write(it))
        {
            let kept_from = oldest.batches.len() - REMEMBERED_BATCHES;
            oldest.batches = oldest.batches.split_off(kept_from);
        }
    }

    /// Returns a hash of the table that is the same on every machine and in every release.
    pub fn stable_hash(&self) -> u64 {
        let mut fnv = Fnv::default();
        for (id, producer) in &self.producers {
            fnv.write(&id.0.to_le_bytes());
            fnv.write(&producer.epoch.to_le_bytes());
            for batch in &producer.batches {
                fnv.write(&batch.base_sequence.to_le_bytes());
                fnv.write(&batch.last_sequence.to_le_bytes());
                fnv.write(&batch.base_offset.0.to_le_bytes());
            }
            let TxnState {
                open,
                number,
                marked_at,
            } = producer.txn;
            let offsets = [open.map(|it| it.first), open.map(|it| it.last), marked_at];
            for value in offsets.iter().flatten().map(|it| it.0).chain(number) {
                fnv.write(&value.to_le_bytes());
            }
        }
        fnv.finish()
    }

    /// Returns the number of producers.
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }
}

fn last_write(entry: &ProducerEntry) -> (Option<Offset>, ProducerId) {
    let last_batch = entry.batches.last().map(|it| it.base_offset);
    (last_batch.max(entry.txn.marked_at), entry.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(epoch: i16, base_sequence: i32, records: u32) -> Claim {
        Claim {
            id: ProducerId(7),
            epoch,
            base_sequence,
            records,
        }
    }

    #[test]
    fn a_retry_gets_its_first_offset() {
        let mut table = ProducerTable::default();
        assert_eq!(table.check_sequence(&claim(0, 0, 3)), SequenceCheck::New);
        table.record(&claim(0, 0, 3), Offset(40));
        assert_eq!(
            table.check_sequence(&claim(0, 0, 3)),
            SequenceCheck::Duplicate {
                base_offset: Offset(40)
            }
        );
        assert_eq!(table.check_sequence(&claim(0, 3, 1)), SequenceCheck::New);
        assert_eq!(
            table.check_sequence(&claim(0, 4, 1)),
            SequenceCheck::OutOfSequence { expected: 3 }
        );
    }

    #[test]
    fn a_new_epoch_fences_the_old_and_begins_at_0() {
        let mut table = ProducerTable::default();
        table.record(&claim(0, 0, 3), Offset(40));
        assert_eq!(
            table.check_sequence(&claim(1, 3, 1)),
            SequenceCheck::OutOfSequence { expected: 0 }
        );
        table.record(&claim(1, 0, 1), Offset(43));
        assert_eq!(
            table.check_sequence(&claim(0, 3, 1)),
            SequenceCheck::Fenced { current: 1 }
        );
    }

    #[test]
    fn sequences_wrap() {
        let mut table = ProducerTable::default();
        table.record(&claim(0, i32::MAX - 1, 2), Offset(1));
        assert_eq!(table.check_sequence(&claim(0, 0, 1)), SequenceCheck::New);
        assert_eq!(advance(i32::MAX, 1), 0);
    }

    #[test]
    fn forgets_by_log_content_and_stays_bounded() {
        let mut table = ProducerTable::default();
        let of = |producer, sequence| Claim {
            id: ProducerId(producer),
            ..claim(0, sequence, 1)
        };
        for id in 0..=MAX_PRODUCERS as u64 {
            table.record(&of(id, 0), Offset(id));
        }
        assert_eq!(table.len(), MAX_PRODUCERS);
        let forgotten = SequenceCheck::OutOfSequence { expected: 0 };
        assert_eq!(table.check_sequence(&of(0, 1)), forgotten);
        assert_eq!(table.check_resumed(&of(0, 1)), SequenceCheck::New);
    }

    fn of_router(router: u64, sequence: i32) -> Claim {
        let (id, epoch, _) = seamlog_wire::producer_id::router_stamp(router, 0);
        Claim {
            id,
            ..claim(epoch, sequence, 1)
        }
    }

    #[test]
    fn among_known_producers_only_a_router_resumes_and_only_forwards() {
        let mut table = ProducerTable::default();
        let base_offset = Offset(1);
        table.record(&claim(0, 5, 1), Offset(0));
        table.record(&of_router(1, 5), base_offset);
        let expects = |expected| SequenceCheck::OutOfSequence { expected };
        assert_eq!(table.check_sequence(&of_router(1, 9)), expects(6));
        for (claim, verdict) in [
            (claim(0, 9, 1), expects(6)),
            (claim(1, 9, 1), expects(0)),
            (of_router(1, 9), SequenceCheck::New),
            (of_router(1, 5), SequenceCheck::Duplicate { base_offset }),
            (of_router(1, 4), expects(6)),
        ] {
            assert_eq!(table.check_resumed(&claim), verdict, "{claim:?}");
        }
    }

    #[test]
    fn only_the_latest_routers_keep_long_entries() {
        let mut table = ProducerTable::default();
        for at in 0..9 * 600 {
            table.record(&of_router(at / 600, (at % 600) as i32), Offset(at));
        }
        let lengths = Vec::from_iter(table.producers.values().map(|it| it.batches.len()));
        assert_eq!(lengths, [16, 512, 512, 512, 512, 512, 512, 512, 512]);
        assert_eq!(table.check_sequence(&of_router(0, 600)), SequenceCheck::New);
    }

    /// Nodes compare this hash, so it must not depend on the machine, the compiler or the release.
    #[test]
    fn the_hash_of_a_table_is_this_one_everywhere() {
        let mut table = ProducerTable::default();
        table.record(&claim(2, 0, 3), Offset(40));
        assert_eq!(table.stable_hash(), 0xd6fb_7c76_e64a_60ea);
    }

    #[test]
    fn a_delta_brings_an_older_table_up_to_date() {
        let mut older = ProducerTable::default();
        older.record(&claim(0, 0, 1), Offset(1));
        let mut newer = older.clone();
        newer.record(&claim(0, 1, 1), Offset(2));
        let (delta, removed) = newer.delta_since(&older);
        older.apply_delta(&delta, &removed);
        assert_eq!(older.stable_hash(), newer.stable_hash());
        assert_eq!(ProducerTable::from_snapshot(&newer.snapshot()), newer);
    }
}
