//! The Raft log in memory: the vote and all entries since the last purge. This file does no I/O.
//!
//! Every change is a journal [`LogRecord`], so a restart rebuilds the image by replaying the
//! journal.

use super::record::LogRecord;
use super::types::{Entry, LogId, Vote};
use std::collections::VecDeque;
use std::io;

/// The sequence number of a record in the journal.
pub type JournalPosition = u64;

#[derive(Clone, Debug)]
struct StoredEntry {
    entry: Entry,
    /// The size of the entry's journal record.
    bytes: u64,
    position: JournalPosition,
}

/// The result of applying all journal records in order.
#[derive(Clone, Debug, Default)]
pub struct LogImage {
    /// This member's latest vote: a term and the member that it supports. `None` before the first.
    pub vote: Option<Vote>,
    /// The last entry that was dropped because a snapshot covers it. `None` before the first purge.
    pub purged: Option<LogId>,
    /// The last entry known to be committed. It is journaled only as part of other records.
    pub committed: Option<LogId>,
    /// The kept entries: consecutive, oldest first.
    entries: VecDeque<StoredEntry>,
    /// The total size of the kept entries' records.
    pub bytes: u64,
    /// The position of the newest [`LogRecord::Base`], which the journal must keep. `None` before
    /// the first.
    base_position: Option<JournalPosition>,
}

impl LogImage {
    /// Returns the id of the last entry, even if that entry was purged. `None` if there is neither
    /// a kept nor a purged entry.
    pub fn last(&self) -> Option<LogId> {
        let last = self.entries.back().map(|stored| stored.entry.log_id);
        last.or(self.purged)
    }

    /// Returns the kept entries with an index in `start..end`, up to `max_bytes` in total. The
    /// first entry is returned whatever its size.
    pub fn read(&self, start: u64, end: u64, max_bytes: u64) -> Vec<Entry> {
        let mut bytes = 0;
        let mut read = Vec::new();
        for stored in self.entries.range(self.count_below(start)..) {
            bytes += stored.bytes;
            if stored.entry.log_id.index >= end || (bytes > max_bytes && !read.is_empty()) {
                break;
            }
            read.push(stored.entry.clone());
        }
        read
    }

    /// Returns the number of kept entries whose index is below `index`.
    fn count_below(&self, index: u64) -> usize {
        let is_below = |stored: &StoredEntry| stored.entry.log_id.index < index;
        self.entries.partition_point(is_below)
    }

    /// Returns the last index to purge so that at most `keep_bytes` remain, or `None` if all fit.
    /// The caller must check that a snapshot covers it.
    pub fn last_index_to_purge(&self, keep_bytes: u64) -> Option<u64> {
        let mut kept = 0u64;
        for stored in self.entries.iter().rev() {
            kept += stored.bytes;
            if kept > keep_bytes {
                return Some(stored.entry.log_id.index);
            }
        }
        None
    }

    /// Returns the total size of the entries after `index`.
    pub fn bytes_after(&self, index: u64) -> u64 {
        let later = self.entries.range(self.count_below(index + 1)..);
        later.map(|stored| stored.bytes).sum()
    }

    /// Returns a *base* record, which restates all but the entries, so older records can go.
    pub fn base(&self) -> LogRecord {
        LogRecord::Base {
            vote: self.vote,
            purged: self.purged,
            committed: self.committed,
        }
    }

    /// Returns the first journal position that is still needed: that of the newest base record or
    /// of the oldest kept entry, whichever is lower. `None` without a base, when all records are
    /// needed.
    pub fn release_below(&self) -> Option<JournalPosition> {
        let first_entry = self.entries.front().map(|stored| stored.position);
        let base = self.base_position?;
        Some(first_entry.map_or(base, |position| position.min(base)))
    }

    /// Drops the entries up to and including `upto`, which may lie beyond the last entry, and
    /// raises `purged` to it.
    pub fn purge(&mut self, upto: LogId) {
        for stored in self.entries.drain(..self.count_below(upto.index + 1)) {
            self.bytes -= stored.bytes;
        }
        self.purged = self.purged.max(Some(upto));
    }

    /// Drops the entries after `after`, or all entries for `None`.
    fn truncate(&mut self, after: Option<LogId>) {
        let keep = after.map_or(0, |id| self.count_below(id.index + 1));
        for stored in self.entries.drain(keep..) {
            self.bytes -= stored.bytes;
        }
    }

    /// Applies a record of `bytes` bytes at `position`. Fails if an entry does not follow the last.
    /// `bytes` counts only for entries. A log without kept or purged entries accepts any index.
    pub fn apply(
        &mut self,
        record: LogRecord,
        position: JournalPosition,
        bytes: u64,
    ) -> io::Result<()> {
        if let LogRecord::Entry { entry, .. } = &record {
            check_follows(entry, self.last())?;
        }
        self.replay(record, position, bytes)
    }

    /// Like [`LogImage::apply`], for startup: allows a hole before the first entry. The oldest
    /// journal file may begin with an outdated base, and a later base may purge the hole. Call
    /// [`LogImage::check`] after the last record.
    pub fn replay(
        &mut self,
        record: LogRecord,
        position: JournalPosition,
        bytes: u64,
    ) -> io::Result<()> {
        match record {
            LogRecord::Entry { committed, entry } => {
                if !self.entries.is_empty() || Some(entry.log_id) <= self.purged {
                    check_follows(&entry, self.last())?;
                }
                self.committed = self.committed.max(committed);
                self.bytes += bytes;
                self.entries.push_back(StoredEntry {
                    entry,
                    bytes,
                    position,
                });
            }
            LogRecord::Vote(vote) => self.vote = Some(vote),
            LogRecord::Truncate { after } => self.truncate(after),
            LogRecord::Base {
                vote,
                purged,
                committed,
            } => {
                self.vote = vote;
                self.committed = self.committed.max(committed);
                if let Some(purged) = purged {
                    self.purge(purged);
                }
                self.base_position = Some(position);
            }
        }
        Ok(())
    }

    /// Fails if entries are missing between the last purged entry and the first kept one. Passes if
    /// nothing is purged or nothing is kept.
    pub fn check(&self) -> io::Result<()> {
        let first = self.entries.front();
        first.map_or(Ok(()), |first| check_follows(&first.entry, self.purged))
    }
}

/// Fails unless `entry` directly follows `before`. Without `before`, any index is allowed.
fn check_follows(entry: &Entry, before: Option<LogId>) -> io::Result<()> {
    let index = entry.log_id.index;
    if before.is_none_or(|before| before.index + 1 == index) {
        return Ok(());
    }
    let text = format!("the metadata log has a hole: entry {index} follows {before:?}");
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::Types;
    use openraft::testing::{blank_ent, log_id};

    /// Returns the id of the entry at `index` in term 1.
    fn id(index: u64) -> LogId {
        log_id::<Types>(1, 1, index)
    }

    fn entry(index: u64) -> LogRecord {
        LogRecord::Entry {
            committed: None,
            entry: blank_ent::<Types>(1, 1, index),
        }
    }

    fn base(purged: u64) -> LogRecord {
        LogRecord::Base {
            vote: Some(Vote::new(2, 1)),
            purged: Some(id(purged)),
            committed: None,
        }
    }

    /// Returns entries of 100 bytes, each at ten times its index in the journal.
    fn filled(indexes: std::ops::RangeInclusive<u64>) -> LogImage {
        let mut image = LogImage::default();
        for index in indexes {
            image.apply(entry(index), index * 10, 100).unwrap();
        }
        image
    }

    fn indexes(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn reads_are_bounded_by_bytes_but_never_empty() {
        let image = filled(3..=9);
        assert_eq!(
            indexes(&image.read(0, 100, u64::MAX)),
            [3, 4, 5, 6, 7, 8, 9]
        );
        assert_eq!(indexes(&image.read(4, 8, 250)), [4, 5]);
        assert_eq!(indexes(&image.read(4, 8, 1)), [4]);
        assert!(image.read(10, 12, 1000).is_empty());
        assert!(image.read(1, 3, 1000).is_empty());
    }

    #[test]
    fn bytes_follow_purge_and_truncate() {
        let mut image = filled(1..=10);
        image.purge(id(4));
        assert_eq!((image.bytes, image.purged), (600, Some(id(4))));
        image.truncate(Some(id(8)));
        assert_eq!((image.bytes, image.last()), (400, Some(id(8))));
        assert_eq!(image.bytes_after(6), 200);
        assert_eq!(image.last_index_to_purge(250), Some(6));
        assert_eq!(image.last_index_to_purge(400), None);
        image.purge(log_id::<Types>(2, 1, 50));
        assert_eq!((image.bytes, image.last().unwrap().index), (0, 50));
    }

    #[test]
    fn a_hole_is_refused() {
        let mut image = filled(1..=3);
        assert!(image.apply(entry(5), 50, 1).is_err());
        image.purge(id(7));
        assert!(image.apply(entry(9), 90, 1).is_err());
        image.apply(entry(8), 80, 1).unwrap();
    }

    #[test]
    fn the_journal_keeps_the_base_and_the_first_entry() {
        let mut image = filled(1..=5);
        assert_eq!(image.release_below(), None, "without a base nothing may go");
        image.purge(log_id::<Types>(1, 1, 3));
        image.apply(image.base(), 60, 10).unwrap();
        assert_eq!(image.release_below(), Some(40));
        image.purge(log_id::<Types>(1, 1, 5));
        image.apply(image.base(), 70, 10).unwrap();
        assert_eq!(image.release_below(), Some(70));
    }

    /// A member once refused to start because its oldest journal file began with an outdated base,
    /// whose next entries had been deleted with the file before.
    #[test]
    fn a_log_whose_oldest_file_begins_with_an_outdated_base_opens() {
        let mut image = LogImage::default();
        for (position, record) in (0..).zip([base(3), entry(7), entry(8), base(7), entry(9)]) {
            image.replay(record, position, 10).unwrap();
        }
        image.check().unwrap();
        assert_eq!(indexes(&image.read(0, 100, u64::MAX)), [8, 9]);
        assert_eq!(image.bytes, 20);

        // Without the later base the hole is an error, and so is any hole between entries.
        let mut lacking = LogImage::default();
        lacking.replay(base(3), 0, 10).unwrap();
        lacking.replay(entry(7), 1, 10).unwrap();
        assert!(lacking.check().is_err());
        assert!(lacking.replay(entry(9), 2, 10).is_err());
    }

    #[test]
    fn a_released_journal_plays_back_to_the_same_log() {
        // The journal starts at entry 4. After the base, a new leader replaces entry 5.
        let mut image = filled(4..=5);
        let truncate = LogRecord::Truncate { after: Some(id(4)) };
        let replace = LogRecord::Entry {
            committed: Some(id(4)),
            entry: blank_ent::<Types>(2, 1, 5),
        };
        for (position, record) in (60..).zip([base(3), truncate, replace]) {
            image.apply(record, position, 10).unwrap();
        }
        assert_eq!(image.last(), Some(log_id::<Types>(2, 1, 5)));
        assert_eq!(image.committed, Some(id(4)));
        assert_eq!(image.vote, Some(Vote::new(2, 1)));
    }
}
