//! Finds the outcomes of a range's transactions by reading ahead, and hides aborted batches.
//!
//! A reader [scans](Filter::scan) entries until those at its offset are decided, and then
//! [passes](Filter::pass) them (invariant T3). The filter keeps no records, so the reader may read
//! them twice. It looks only forward, so it may start at any offset.
//!
//! Compaction removes markers and aborted batches, and a reader may get some entries from before a
//! compaction and some from after it. Where the filter meets such a mix, it scans again.

use super::Outcome;
use crate::batch::{self, BatchError, BatchHeader, EntryKind};
use crate::traps::{self, Trap};
use crate::{Offset, ProducerId};
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Filter {
    /// The filter has seen the entries below this offset.
    scanned: Offset,
    /// The epoch and the first offset of each undecided transaction.
    open: BTreeMap<ProducerId, (i16, Offset)>,
    /// The epoch and the end of each aborted transaction, by its producer and its first offset.
    aborted: BTreeMap<(ProducerId, Offset), (i16, Offset)>,
    max_aborted: usize,
    /// The first offset of the first transaction for which `aborted` had no room.
    full_at: Option<Offset>,
    /// The end of the last scanned entry that a compaction has made.
    compacted_end: Offset,
}

/// The leading entries whose outcomes are known, as a `read_committed` reader gets them.
#[derive(Debug, PartialEq, Eq)]
pub struct Passed {
    /// Whole entries, with an empty one in place of each aborted batch.
    pub entries: Bytes,
    /// The offset after them.
    pub next: Offset,
    /// The entries that have not passed.
    pub rest: Bytes,
}

impl Filter {
    /// Creates a filter for a reader at `from`. Once it remembers `max_aborted` aborted
    /// transactions, it tracks no new ones, and scans again when the reader has passed the known
    /// ones.
    pub fn new(from: Offset, max_aborted: usize) -> Self {
        Filter {
            scanned: from,
            open: BTreeMap::new(),
            aborted: BTreeMap::new(),
            max_aborted,
            full_at: None,
            compacted_end: Offset(0),
        }
    }

    /// Returns the offset of the next entry to scan.
    pub fn scanned(&self) -> Offset {
        self.scanned
    }

    /// Returns the offset below which the filter knows the outcome of each batch.
    pub fn decided_end(&self) -> Offset {
        let firsts = self.open.values().map(|(_, first)| *first);
        firsts.chain(self.full_at).min().unwrap_or(self.scanned)
    }

    /// Returns whether the filter has had no room for the transaction that begins at `offset`.
    pub fn is_full_at(&self, offset: Offset) -> bool {
        self.full_at == Some(offset)
    }

    /// Returns whether more entries can raise [`Self::decided_end`].
    pub fn can_advance(&self) -> bool {
        self.full_at.is_none() || !self.open.is_empty()
    }

    /// Estimates the memory of the outcomes.
    pub fn memory_bytes(&self) -> usize {
        48 * (self.open.len() + self.aborted.len())
    }

    /// Notes the next entry, and ignores one that it has scanned. Returns false if a compaction may
    /// have removed a marker that the filter waits for. The reader must then drop the entries that
    /// it has read, and go on from [`Self::scanned`].
    #[must_use]
    pub fn scan(&mut self, header: &BatchHeader) -> bool {
        let first = header.base_offset.max(self.scanned);
        let next = header.next_offset();
        if next <= self.scanned {
            return true;
        }
        if header.is_compacted() && !traps::active(Trap::FilterCrossesSwap) {
            if !self.open.is_empty() {
                self.scanned = self.decided_end();
                (self.open, self.full_at) = (BTreeMap::new(), None);
                return false;
            }
            self.compacted_end = next;
        }
        match header.kind {
            EntryKind::Records => self.scan_batch(header, first),
            EntryKind::Marker(marker) => {
                if let Some(&(epoch, _)) = self.open.get(&marker.producer) {
                    self.close(marker.producer, marker.outcome_in(epoch), first);
                }
            }
            EntryKind::Gap => {
                for producer in Vec::from_iter(self.open.keys().copied()) {
                    self.close(producer, Outcome::Abort, first);
                }
            }
            EntryKind::Empty => {}
        }
        self.scanned = next;
        true
    }

    fn scan_batch(&mut self, header: &BatchHeader, first: Offset) {
        let Some((producer, epoch, _)) = header.producer else {
            return;
        };
        if self.open.get(&producer).is_some_and(|it| it.0 != epoch) {
            self.close(producer, Outcome::Abort, first);
        }
        if !header.is_transactional || self.full_at.is_some() || self.open.contains_key(&producer) {
            return;
        }
        if self.aborted.len() < self.max_aborted {
            self.open.insert(producer, (epoch, first));
        } else {
            self.full_at = Some(first);
        }
    }

    fn close(&mut self, producer: ProducerId, outcome: Outcome, end: Offset) {
        if let Some((epoch, first)) = self.open.remove(&producer)
            && outcome == Outcome::Abort
        {
            self.aborted.insert((producer, first), (epoch, end));
        }
    }

    /// Returns whether an entry below [`Self::decided_end`] is a batch of an aborted transaction.
    pub fn is_aborted(&self, header: &BatchHeader) -> bool {
        let Some((producer, epoch, _)) = header.producer.filter(|_| header.is_transactional) else {
            return false;
        };
        let next = header.next_offset();
        let mut earlier = self.aborted.range((producer, Offset(0))..(producer, next));
        earlier
            .next_back()
            .is_some_and(|(_, it)| it.0 == epoch && next <= it.1)
    }

    /// Forgets the transactions below `next`, because the reader has taken all up to there.
    pub fn advance(&mut self, next: Offset) {
        if next > self.decided_end() || self.is_full_at(next) {
            *self = Filter::new(next, self.max_aborted);
        }
        self.aborted.retain(|_, (_, end)| *end > next);
        if traps::active(Trap::AbortForgottenEarly) {
            self.aborted.retain(|(_, first), _| *first >= next);
        }
    }

    /// Passes the decided front of `entries`, which begin at the reader's offset `from` or hold it.
    /// It stops at `until`. If nothing passes, the reader must drop the entries that it has read.
    pub fn pass(
        &mut self,
        entries: &Bytes,
        from: Offset,
        until: Option<Offset>,
    ) -> Result<Passed, BatchError> {
        let end = self.decided_end();
        let end = until.map_or(end, |until| until.min(end));
        // `changed` has the result for the bytes below `copied`.
        let mut changed = Vec::new();
        let mut copied = 0;
        let mut at = 0;
        let mut next = from;
        while at < entries.len() && next < end {
            let header = BatchHeader::parse(&entries[at..])?;
            // The scan has seen this batch only after a compaction, and so has not seen its marker.
            if header.is_transactional && header.base_offset < self.compacted_end {
                if at == 0 {
                    *self = Filter::new(from, self.max_aborted);
                }
                break;
            }
            let after = at + header.length as usize;
            if self.is_aborted(&header) {
                changed.extend_from_slice(&entries[copied..at]);
                changed.extend_from_slice(&batch::empty(header.base_offset, header.span)?);
                copied = after;
            }
            (at, next) = (after, header.next_offset());
        }
        let passed = if copied == 0 {
            entries.slice(..at)
        } else {
            changed.extend_from_slice(&entries[copied..at]);
            changed.into()
        };
        Ok(Passed {
            entries: passed,
            next,
            rest: entries.slice(at..),
        })
    }
}
