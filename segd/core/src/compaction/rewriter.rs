//! Turns the entries of a compaction's inputs into those of its outputs.
//!
//! The outputs cover exactly the inputs' offsets (invariant C1). Below the new *clean offset*, up
//! to which the range is compacted, they keep each key's last record, records without a key, and
//! gap entries. From there on they keep everything, also tombstones, whose keys may still have
//! older records (invariant C2).
//!
//! The record just below the clean offset stays even if it is an expired tombstone. So a log
//! without transactions never ends in an empty entry.
//!
//! Below the clean offset all transactions are decided. Their markers and aborted batches go, and
//! the committed batches become plain ones.

use super::KeyMap;
use crate::traps::{self, Trap};
use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::{self, BatchError, BatchHeader, EntryKind, RecordKey};
use std::ops::Range;

#[derive(Debug)]
pub struct Rewriter {
    map: KeyMap,
    /// The offset of each mapped key's last record, in order.
    last_offsets: Vec<Offset>,
    /// The clean offset after the compaction.
    clean: Offset,
    /// The outputs so far cover the offsets below this one.
    covered: Offset,
    has_new_tombstones: bool,
    awaits_marker: bool,
}

impl Rewriter {
    /// `map` has seen all that it needs of the inputs, which have the offsets `start..end`.
    pub fn new(map: KeyMap, start: Offset, end: Offset) -> Self {
        let clean = map.end(end).max(map.rules.clean);
        let is_undecided = map.decided_end() == Some(clean) && clean < end;
        Rewriter {
            last_offsets: map.last_offsets(),
            clean,
            awaits_marker: is_undecided && !map.outcomes.is_full_at(clean),
            covered: start,
            has_new_tombstones: false,
            map,
        }
    }

    /// Returns the offset below which the outputs have at most one record of each key.
    pub fn clean(&self) -> Offset {
        self.clean
    }

    /// Returns whether the outputs so far have a tombstone that this compaction has mapped.
    pub fn has_new_tombstones(&self) -> bool {
        self.has_new_tombstones
    }

    /// Returns whether only more inputs can raise the clean offset.
    pub fn awaits_marker(&self) -> bool {
        self.awaits_marker
    }

    /// Takes the next entries of the inputs, and returns the next ones of the output, if any.
    pub fn rewrite(&mut self, entries: Bytes) -> Result<Bytes, BatchError> {
        let mut out = Vec::new();
        for entry in batch::split(entries) {
            for kept in self.kept_of(entry?)? {
                let header = BatchHeader::parse(&kept)?;
                out.extend_from_slice(&self.cover_until(header.base_offset)?);
                out.extend_from_slice(&kept);
                self.covered = header.next_offset();
            }
        }
        Ok(out.into())
    }

    /// Returns the empty entry that the outputs need to reach `end`, or no bytes if they need none.
    /// The compactor calls it at the end of each output.
    pub fn cover_until(&mut self, end: Offset) -> Result<Bytes, BatchError> {
        let base = std::mem::replace(&mut self.covered, end);
        assert!(base <= end, "C1: the outputs reach {base}, beyond {end}");
        if base == end {
            return Ok(Bytes::new());
        }
        batch::empty(base, base.until(end))
    }

    fn kept_of(&mut self, entry: Bytes) -> Result<Vec<Bytes>, BatchError> {
        let header = BatchHeader::parse(&entry)?;
        let base = header.base_offset;
        let next = header.next_offset();
        let is_unmapped = base >= self.clean && !traps::active(Trap::TombstoneAboveClean);
        match header.kind {
            EntryKind::Marker(_) if base >= self.clean => Ok(vec![entry]),
            EntryKind::Empty | EntryKind::Marker(_) => Ok(Vec::new()),
            EntryKind::Records | EntryKind::Gap if next <= self.map.rules.floor => Ok(Vec::new()),
            EntryKind::Gap => Ok(vec![entry]),
            EntryKind::Records if is_unmapped => Ok(vec![entry]),
            EntryKind::Records if self.is_superseded(base..next) => Ok(Vec::new()),
            EntryKind::Records if header.is_transactional => {
                self.kept_of_transaction(&header, entry)
            }
            EntryKind::Records => batch::thin(&entry, |record| self.keeps(record)),
        }
    }

    fn kept_of_transaction(
        &mut self,
        header: &BatchHeader,
        entry: Bytes,
    ) -> Result<Vec<Bytes>, BatchError> {
        // An undecided batch begins below the clean offset only if the floor lies inside it.
        if Some(header.next_offset()) > self.map.decided_end() {
            return batch::thin(&entry, |record| self.keeps(record));
        }
        if self.map.outcomes.is_aborted(header) {
            return Ok(Vec::new());
        }
        batch::verify_crc(&entry)?;
        let plain = batch::without_transaction(entry);
        batch::thin(&plain, |record| self.keeps(record))
    }

    /// Returns whether the map shows that each record at these offsets has a later one. The
    /// compactor then need not read or unpack them again.
    pub fn is_superseded(&self, offsets: Range<Offset>) -> bool {
        let is_mapped = self.map.start() <= offsets.start && offsets.end <= self.clean;
        let below = |offset| self.last_offsets.partition_point(|last| *last < offset);
        is_mapped && !self.map.has_keyless && below(offsets.start) == below(offsets.end)
    }

    fn keeps(&mut self, record: RecordKey<'_>) -> bool {
        let offset = record.offset;
        let rules = self.map.rules;
        if offset < rules.floor {
            return false;
        }
        if offset >= self.clean {
            return !(record.is_tombstone && traps::active(Trap::TombstoneAboveClean));
        }
        if record
            .key
            .is_some_and(|key| self.map.has_later(key, offset))
        {
            return false;
        }
        self.has_new_tombstones |= record.is_tombstone && offset >= rules.clean;
        let has_expired = record.is_tombstone && offset < rules.horizon;
        !has_expired || offset.plus(1) == self.clean
    }
}
