//! Rebuilds the state of one range of the transaction log, which retention may have trimmed.
//!
//! A replay that starts above offset 0 buffers its records until it meets a snapshot that was taken
//! at one of their offsets. If an operator accepts a loss of records in this log, the replay
//! forgets all transactional ids, and their open transactions hang.

use super::entry::{Entry, Verdict};
use super::state::Transactions;
use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::BATCH_HEADER_LEN;
use seamlog_wire::codec::{self, CodecError};
use std::collections::VecDeque;
use std::ops::Range;

/// A snapshot is due after this many records or bytes, once they are also larger than it.
const SNAPSHOT_RECORDS: u64 = 1_000;
const SNAPSHOT_BYTES: usize = 256 << 10;
/// A snapshot is also due once the records since the last one may fill this many bytes of the log.
/// Retention keeps only 8 MiB, and must not delete the last snapshot.
const LOG_BYTES: usize = 4 << 20;
/// The bytes of headers that the log stores with a record, if the record is alone in its batch.
const RECORD_OVERHEAD: usize = BATCH_HEADER_LEN + 16;

#[derive(Debug, Default)]
pub struct Replay {
    /// The state and the offset of its next record. `None` until the replay has found its start.
    applied: Option<(Transactions, Offset)>,
    /// The offset, the timestamp and the value of each record that is not applied yet.
    unapplied: VecDeque<(Offset, i64, Bytes)>,
    unapplied_bytes: usize,
    /// The number of applied records since the last snapshot, and their bytes.
    since_snapshot: (u64, usize),
}

impl Replay {
    /// Returns the state and the offset of its next record, once the replay has found its start.
    pub fn applied(&self) -> Option<(&Transactions, Offset)> {
        self.applied.as_ref().map(|(state, next)| (state, *next))
    }

    pub fn memory_bytes(&self) -> usize {
        self.unapplied_bytes + self.applied().map_or(0, |(state, _)| state.memory_bytes())
    }

    /// Takes the next record of the log. Call [`Self::apply_one`] until it returns `None` before
    /// you give the replay anything else.
    pub fn push(&mut self, offset: Offset, timestamp_ms: i64, value: Bytes) {
        if self.applied.is_none() {
            let start = self.unapplied.front().map_or(offset, |first| first.0);
            if start == Offset(0) {
                self.applied = Some(Default::default());
            } else if let Ok(Entry::Snapshot { at, state }) = codec::load(&value)
                && (start..=offset).contains(&at)
            {
                self.applied = Some((state, at));
            }
        }
        self.unapplied_bytes += value.len();
        self.unapplied.push_back((offset, timestamp_ms, value));
    }

    /// Applies the next record that was pushed. Returns `None` if there is none, or no state yet.
    /// Fails at a record that it cannot read, because other routers may have applied it.
    pub fn apply_one(&mut self) -> Result<Option<Verdict>, CodecError> {
        let Some((state, next)) = &mut self.applied else {
            return Ok(None);
        };
        while let Some((offset, timestamp_ms, value)) = self.unapplied.pop_front() {
            self.unapplied_bytes -= value.len();
            if offset < *next {
                continue;
            }
            let (entry, (records, bytes)) = (codec::load(&value)?, self.since_snapshot);
            self.since_snapshot = if let Entry::Snapshot { .. } = entry {
                (0, 0)
            } else {
                (records + 1, bytes + value.len())
            };
            *next = offset.plus(1);
            return Ok(Some(state.apply(offset, timestamp_ms, &entry)));
        }
        Ok(None)
    }

    /// Takes a gap entry. Returns false if the replay has applied some of the lost records.
    #[must_use]
    pub fn skip(&mut self, lost: Range<Offset>) -> bool {
        let fits = self.applied().is_none_or(|(_, next)| next == lost.start);
        *self = Replay {
            applied: Some((Transactions::default(), lost.end)),
            ..Replay::default()
        };
        fits
    }

    /// Declares that the whole log has been read. An empty log then has an empty state.
    pub fn at_end(&mut self) {
        if self.unapplied.is_empty() {
            self.applied.get_or_insert_default();
        }
    }

    /// Returns the encoded snapshot that must lead the next append, if one is due.
    pub fn due_snapshot(&self) -> Option<Vec<u8>> {
        let ((state, at), (records, bytes)) = (self.applied()?, self.since_snapshot);
        let is_due = records >= SNAPSHOT_RECORDS || bytes >= SNAPSHOT_BYTES;
        let nears_trim = bytes + records as usize * RECORD_OVERHEAD >= LOG_BYTES;
        (nears_trim || (is_due && bytes >= state.memory_bytes())).then(|| {
            let state = state.clone();
            codec::store(&Entry::Snapshot { at, state })
        })
    }
}
