//! Rebuilds a group's state from its log. If retention has trimmed the log, the replay starts from
//! the first snapshot that was taken at or above the log start. It then applies the entries that
//! were appended between the taking of the snapshot and the snapshot's own record.

use super::entry::{GroupEntry, GroupEntryError, MemberId};
use super::state::{ApplyOutcome, Group};
use bytes::Bytes;
use seamlog_wire::Offset;
use std::collections::{BTreeMap, VecDeque};
use thiserror::Error;

/// The most records to buffer in search of a snapshot. Members write one about every 1,000.
const MAX_BUFFERED: usize = 1_000_000;
/// An estimate of how many times larger an entry is in memory than in the log.
const DECODED_EXPANSION: usize = 8;

/// Why a log cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ReplayError {
    /// The record at `offset` has a newer format than this client reads.
    #[error("offset {offset} of the group's log: {error}")]
    Unreadable {
        offset: Offset,
        error: GroupEntryError,
    },
    /// The log starts at `start`, above 0, and has no usable snapshot before its end or within
    /// `MAX_BUFFERED` records.
    #[error("the group's log was trimmed to offset {start}, and no usable snapshot follows")]
    NoSnapshot { start: Offset },
}

/// An entry and the outcome of applying it.
pub type Applied = (GroupEntry, ApplyOutcome);

/// A record of a group's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    pub offset: Offset,
    /// The Unix time on its author's clock.
    pub timestamp_ms: i64,
    pub value: Bytes,
}

/// A record of the log that is not applied yet.
#[derive(Clone, Debug)]
struct BufferedRecord {
    offset: Offset,
    /// The length of the record's value.
    bytes: usize,
    /// `None` if the value is not an entry.
    entry: Option<GroupEntry>,
}

/// Applies the records of a group's log, from the log start on.
#[derive(Clone, Debug, Default)]
pub struct Replay {
    /// The records that are not applied yet. They pile up while `group` is `None`.
    buffered: VecDeque<BufferedRecord>,
    /// An estimate of their memory, while `group` is `None`.
    buffered_bytes: usize,
    /// `None` until the replay has seen offset 0 or a usable snapshot.
    group: Option<Group>,
    /// The timestamp of each member's latest entry among the records that were read.
    written_ms: BTreeMap<MemberId, i64>,
    /// The timestamp of the first record that was read.
    first_ms: Option<i64>,
}

impl Replay {
    pub fn new() -> Self {
        Replay::default()
    }

    /// Returns the state, or `None` while the replay still looks for its starting point.
    pub fn group(&self) -> Option<&Group> {
        self.group.as_ref()
    }

    /// Estimates the memory of the state, or of the records that wait for a snapshot.
    pub fn memory_bytes(&self) -> usize {
        self.group()
            .map_or(self.buffered_bytes, Group::memory_bytes)
    }

    /// Returns how much older the latest entry of `member` is than that of `witness`, by their own
    /// clocks. Returns 0 if the replay has not read both.
    pub fn silence_us(&self, member: MemberId, witness: MemberId) -> u64 {
        let times = self
            .written_ms
            .get(&member)
            .zip(self.written_ms.get(&witness));
        let ms = times.map_or(0, |(then, now)| now.saturating_sub(*then));
        u64::try_from(ms).unwrap_or(0).saturating_mul(1_000)
    }

    /// Returns an eviction for each native member whose latest entry is older than its session
    /// timeout at the Unix time `now_ms`. It compares two clocks, as a native newcomer does.
    pub fn overdue_evictions(&self, now_ms: i64) -> Vec<GroupEntry> {
        let mut evictions = Vec::new();
        for (&member, info) in self.group.iter().flat_map(Group::members) {
            let written_ms = self.written_ms.get(&member).copied().or(self.first_ms);
            let end_ms = written_ms.map(|ms| ms.saturating_add_unsigned(info.session_timeout_ms));
            if end_ms.is_some_and(|end_ms| end_ms < now_ms) {
                let last_seen = info.last_seen;
                evictions.push(GroupEntry::Evict { member, last_seen });
            }
        }
        evictions
    }

    /// Declares that the whole log has been read, and returns the state. An empty log gives an
    /// empty group. Fails if a trimmed log had no usable snapshot.
    pub fn at_end(&mut self) -> Result<&Group, ReplayError> {
        match self.buffered.front().map(|first| first.offset) {
            Some(start) => Err(ReplayError::NoSnapshot { start }),
            None => Ok(self.group.get_or_insert_default()),
        }
    }

    /// Skips the lost offsets `from..next` of a gap entry, and drops the buffered records. A gap at
    /// 0 starts an empty group. Returns false if the replay has already applied some of the lost
    /// records; the caller must then start a new replay.
    #[must_use]
    pub fn skip(&mut self, from: Offset, next: Offset) -> bool {
        self.buffered.clear();
        self.buffered_bytes = 0;
        if from == Offset(0) {
            self.group.get_or_insert_default();
        }
        self.group.as_mut().is_none_or(|it| it.skip(from, next))
    }

    /// Takes the next record of the log, and returns the entries that this call
    /// applied: none before the starting snapshot, possibly several at that snapshot, and at most
    /// one afterwards. Once the state is known, panics if the record is not the next one.
    pub fn take(&mut self, record: &LogRecord) -> Result<Vec<Applied>, ReplayError> {
        self.push(record)?;
        Ok(std::iter::from_fn(|| self.apply_one()).collect())
    }

    /// Like [`Self::take`], but applies nothing. Call [`Self::apply_one`] until it returns `None`
    /// before you give the replay anything else.
    pub fn push(&mut self, record: &LogRecord) -> Result<(), ReplayError> {
        let at = record.offset;
        let value = &record.value;
        self.first_ms.get_or_insert(record.timestamp_ms);
        let entry = match GroupEntry::decode(value) {
            Ok(entry) => Some(entry),
            Err(GroupEntryError::Foreign) => None,
            Err(error) => return Err(ReplayError::Unreadable { offset: at, error }),
        };
        // A hostile client can write under ever new ids, and never write a snapshot.
        if let Some(group) = &self.group
            && self.written_ms.len() > 8 * crate::state::MAX_MEMBERS
        {
            self.written_ms
                .retain(|id, _| group.members().contains_key(id));
        }
        match (&entry, &self.group) {
            (Some(GroupEntry::Member { member, .. }), _) => {
                self.written_ms.insert(*member, record.timestamp_ms);
            }
            (Some(GroupEntry::Snapshot { .. }), Some(group)) => {
                self.written_ms
                    .retain(|id, _| group.members().contains_key(id));
            }
            _ => {}
        }
        let start = self.buffered.front().map_or(at, |first| first.offset);
        let is_starting = self.group.is_none();
        if is_starting {
            self.buffered_bytes += size_of::<BufferedRecord>() + DECODED_EXPANSION * value.len();
            self.group = match &entry {
                // A snapshot from below the log start would need entries that are trimmed.
                Some(GroupEntry::Snapshot { at: taken, group }) if start > Offset(0) => {
                    (group.next() == *taken && (start..=at).contains(taken)).then(|| group.clone())
                }
                _ => (start == Offset(0)).then(Group::default),
            };
        }
        self.buffered.push_back(BufferedRecord {
            offset: at,
            bytes: value.len(),
            entry,
        });
        match &self.group {
            Some(group) if is_starting => self.buffered.retain(|it| it.offset >= group.next()),
            None if self.buffered.len() > MAX_BUFFERED => {
                return Err(ReplayError::NoSnapshot { start });
            }
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Applies the next entry that was pushed. Returns `None` if there is none, or no state yet.
    pub fn apply_one(&mut self) -> Option<Applied> {
        let group = self.group.as_mut()?;
        while let Some(record) = self.buffered.pop_front() {
            let outcome = group.apply(record.offset, record.bytes, record.entry.as_ref());
            if let Some(entry) = record.entry {
                return Some((entry, outcome));
            }
        }
        self.buffered = VecDeque::new();
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_that_wait_for_a_snapshot_count_as_memory() {
        let after_record_at = |offset| {
            let value = GroupEntry::Forget {
                topics: Default::default(),
            }
            .encode()
            .into();
            let record = LogRecord {
                offset: Offset(offset),
                timestamp_ms: 0,
                value,
            };
            let mut replay = Replay::new();
            replay.take(&record).unwrap();
            replay.memory_bytes()
        };
        assert_eq!(after_record_at(0), 0);
        assert!(after_record_at(1) > size_of::<BufferedRecord>());
    }
}
