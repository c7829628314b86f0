//! Maps each key in the dirty part of a range to the offset of its last record.
//!
//! The map holds only a hash of each key. When it is full, it ends at the first record with another
//! key, and the next pass goes on from there.

use bytes::Bytes;
use seam_wire::Offset;
use seam_wire::batch::{self, BatchError, BatchHeader, EntryKind, RecordKey};
use seam_wire::compaction::PassRules;
use std::collections::BTreeMap;

/// The memory of one key, in the map and in the rewriter's list of offsets.
const KEY_BYTES: u64 = 64;

/// Returns how many keys fit into an eighth of a node's memory.
pub fn max_keys(memory_bytes: u64) -> u64 {
    (memory_bytes / 8 / KEY_BYTES).max(1)
}

/// Hashes a key. Two keys with one hash count as one key, so the function must be a cryptographic
/// one, and the same on all builders.
pub type KeyHasher = fn(&[u8]) -> u128;

#[derive(Debug)]
pub struct KeyMap {
    pub(super) rules: PassRules,
    hash: KeyHasher,
    last: BTreeMap<u128, Offset>,
    /// The offset of the first record whose key did not fit.
    full_at: Option<Offset>,
    /// A record without a key, or a gap entry, lies among the mapped records.
    pub(super) has_keyless: bool,
}

impl KeyMap {
    pub fn new(rules: PassRules, hash: KeyHasher) -> Self {
        KeyMap {
            rules,
            hash,
            last: BTreeMap::new(),
            full_at: (rules.max_keys == 0).then_some(rules.clean.max(rules.floor)),
            has_keyless: false,
        }
    }

    /// Returns the first offset that the map looks at.
    pub(super) fn start(&self) -> Offset {
        self.rules.clean.max(self.rules.floor)
    }

    /// Returns whether the map needs any of the next entries, which lie below `end`.
    pub fn needs(&self, end: Offset) -> bool {
        self.full_at.is_none() && end > self.start()
    }

    /// Maps the next entries of the inputs. Fails if a batch is invalid.
    pub fn add(&mut self, entries: Bytes) -> Result<(), BatchError> {
        for entry in batch::split(entries) {
            let entry = entry?;
            let header = BatchHeader::parse(&entry)?;
            match header.kind {
                EntryKind::Records if self.needs(header.next_offset()) => {
                    batch::keys(&entry, |record| self.add_record(record))?
                }
                EntryKind::Gap => self.has_keyless = true,
                EntryKind::Records | EntryKind::Empty => {}
            }
        }
        Ok(())
    }

    fn add_record(&mut self, record: RecordKey<'_>) {
        if !self.needs(record.offset.plus(1)) {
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
        self.full_at.map_or(end, |at| at.min(end))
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
