//! Maps each key in the dirty (not yet compacted) part of a range to the offset of its last record.
//!
//! The map holds only a hash of each key. When it is full, it ends at the first record with another
//! key, and the next compaction goes on from there.
//!
//! Aborted records must not enter the map. So it pauses at the first transactional batch, and only
//! looks for commits and aborts in the rest of the compaction's input segments. A second pass then
//! maps the records whose outcome is known.

use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::{self, BatchError, BatchHeader, EntryKind, RecordKey};
use seamlog_wire::compaction::CompactionRules;
use seamlog_wire::txn::Filter;
use std::collections::BTreeMap;
use std::ops::Range;

/// The memory of one key, in the map and in the rewriter's list of offsets.
const KEY_BYTES: u64 = 64;

/// The map has room for one aborted transaction beside this many keys.
const KEYS_PER_ABORTED: u64 = 8;

/// Returns how many keys fit into an eighth of a node's memory.
pub fn max_keys(memory_bytes: u64) -> u64 {
    (memory_bytes / 8 / KEY_BYTES).max(1)
}

/// Hashes a key. Two keys with one hash count as one key, so the function must be a cryptographic
/// one, and the same on all compactors.
pub type KeyHasher = fn(&[u8]) -> u128;

/// How far the map is with the transactions of the inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    /// The map has met no transactional batch.
    Plain,
    /// The map has paused at this offset, and looks for outcomes.
    Outcomes { paused_at: Offset },
    /// The map knows the outcomes below `until`, and maps the offsets from `from` up to there.
    Second { from: Offset, until: Offset },
}

#[derive(Debug)]
pub struct KeyMap {
    pub(super) rules: CompactionRules,
    hash: KeyHasher,
    last: BTreeMap<u128, Offset>,
    /// The offset of the first record whose key did not fit.
    full_at: Option<Offset>,
    /// A record without a key, or a gap entry, lies among the mapped records.
    pub(super) has_keyless: bool,
    reading: Reading,
    pub(super) outcomes: Filter,
}

impl KeyMap {
    pub fn new(rules: CompactionRules, hash: KeyHasher) -> Self {
        let start = rules.clean.max(rules.floor);
        let max_aborted = 1 + rules.max_keys / KEYS_PER_ABORTED;
        KeyMap {
            rules,
            hash,
            last: BTreeMap::new(),
            full_at: (rules.max_keys == 0).then_some(start),
            has_keyless: false,
            reading: Reading::Plain,
            outcomes: Filter::new(start, max_aborted as usize),
        }
    }

    /// Returns the first offset that the map looks at.
    pub(super) fn start(&self) -> Offset {
        self.rules.clean.max(self.rules.floor)
    }

    /// Returns whether the map needs any of the next entries, which have these offsets.
    pub fn needs(&self, offsets: Range<Offset>) -> bool {
        let is_wanted = match self.reading {
            Reading::Plain => offsets.end > self.start(),
            Reading::Outcomes { .. } => self.outcomes.can_advance(),
            Reading::Second { from, until } => offsets.end > from && offsets.start < until,
        };
        self.full_at.is_none() && is_wanted
    }

    /// Ends a pass over the inputs. Returns true if the map needs another.
    pub fn rewind(&mut self) -> bool {
        let Reading::Outcomes { paused_at: from } = self.reading else {
            return false;
        };
        let until = self.outcomes.decided_end();
        self.reading = Reading::Second { from, until };
        true
    }

    /// Maps the next entries of the inputs. Fails if a batch is invalid.
    pub fn add(&mut self, entries: Bytes) -> Result<(), BatchError> {
        for entry in batch::split(entries) {
            let entry = entry?;
            let header = BatchHeader::parse(&entry)?;
            if self.needs(header.base_offset..header.next_offset()) {
                self.add_entry(&header, &entry)?;
            }
        }
        Ok(())
    }

    fn add_entry(&mut self, header: &BatchHeader, entry: &Bytes) -> Result<(), BatchError> {
        if self.reading == Reading::Plain && header.is_transactional {
            let paused_at = header.base_offset.max(self.start());
            self.reading = Reading::Outcomes { paused_at };
        }
        if let Reading::Outcomes { .. } = self.reading {
            let is_scanned = self.outcomes.scan(header);
            let why = "an earlier compaction has changed an undecided transaction";
            return is_scanned.then_some(()).ok_or(BatchError::Gap(why));
        }
        match header.kind {
            EntryKind::Records if !self.outcomes.is_aborted(header) => {
                batch::keys(entry, |record| self.add_record(record))?
            }
            EntryKind::Gap => self.has_keyless = true,
            EntryKind::Records | EntryKind::Empty | EntryKind::Marker(_) => {}
        }
        Ok(())
    }

    fn add_record(&mut self, record: RecordKey<'_>) {
        if !self.needs(record.offset..record.offset.plus(1)) {
            return;
        }
        let Some(hash) = record.key.map(self.hash) else {
            self.has_keyless = true;
            return;
        };
        if (self.last.len() as u64) < self.rules.max_keys || self.last.contains_key(&hash) {
            self.last.insert(hash, record.offset);
        } else {
            self.full_at = Some(record.offset);
        }
    }

    /// Returns the offset up to which the map has looked, if the inputs end at `end`.
    pub(super) fn end(&self, end: Offset) -> Offset {
        let stops = self.full_at.into_iter().chain(self.decided_end());
        stops.fold(end, Offset::min)
    }

    /// Returns the offset below which the map knows all outcomes, if it has looked for any.
    pub(super) fn decided_end(&self) -> Option<Offset> {
        match self.reading {
            Reading::Second { until, .. } => Some(until),
            Reading::Plain | Reading::Outcomes { .. } => None,
        }
    }

    /// Returns whether the map knows a record with this key after `offset`.
    pub(super) fn has_later(&self, key: &[u8], offset: Offset) -> bool {
        let last = || self.last.get(&(self.hash)(key));
        !self.last.is_empty() && last().is_some_and(|last| *last > offset)
    }

    /// Returns the offset of each key's last record, in order.
    pub(super) fn last_offsets(&self) -> Vec<Offset> {
        let mut offsets = Vec::from_iter(self.last.values().copied());
        offsets.sort_unstable();
        offsets
    }
}
