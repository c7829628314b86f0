//! One replica's data: its file, a cache of its newest batches, and the bounds within which tails
//! (read streams) may read.

use super::contents::{Contents, write_envelopes};
use super::file_reader::ReadError;
use super::folder::{FileKind, Folder, file_name, is_shortage, lasting};
use super::footer::Layout;
use crate::store::entry::RawEnvelope;
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_journal::{DiskFile, FileStamp};
use seamlog_wire::msg::Decision;
use seamlog_wire::{Offset, RangeId, SegmentId, TopicId, TraceContext};
use segd_core::io::{ClosedCopy, StoredCopy};
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use std::time::Instant;
use tokio::sync::watch;

/// What the core has published about a segment for its readers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Published {
    /// The segment's first offset; `None` until the segment has begun and this node has published
    /// that.
    pub start: Option<Offset>,
    /// Readers may see the offsets below this one.
    pub committed: Offset,
    /// The final end and the successor, once they are decided.
    pub decision: Option<Decision>,
    /// The first offset of the oldest open transaction, if this node is the primary.
    pub open_from: Option<Offset>,
    /// The trace of the roll that began this segment. The first records of a tail that opened
    /// without an offset carry it.
    pub roll_trace: Option<TraceContext>,
    /// The primary has begun the switch or was fenced, so a successor may already have committed
    /// records. Never cleared.
    pub switching: bool,
    /// This node may serve reads: it is the primary, or holds the whole decided segment.
    pub serves: bool,
    /// `Some` once the replica is deleted. The inner value is the new log start if retention
    /// deleted it.
    pub deleted: Option<Option<Offset>>,
}

/// Consecutive whole batches: their first offset, their end (exclusive) and their bytes.
pub type Batches = (Offset, Offset, Bytes);

/// One replica's data, shared by the node loop, the file writer and the tails.
pub struct SegmentLog {
    pub id: SegmentId,
    pub(super) folder: Arc<Folder>,
    /// Never held during a disk operation, because the node loop takes it.
    pub(super) state: Mutex<LogState>,
    /// Held while the file is replaced, and while it is opened for reading or marked as corrupt.
    pub(super) renaming: Mutex<()>,
    published: watch::Sender<Published>,
    /// Whether this process has sent any of the segment's records to a tail.
    delivered: AtomicBool,
}

#[derive(Default)]
pub(super) struct LogState {
    /// The newest batches, one in each element, oldest first. It includes all that the file lacks.
    pub cache: VecDeque<Batches>,
    /// The total size of the batches in `cache`.
    pub cache_bytes: usize,
    /// When the segment was last written or read. `None` if its cache was freed since.
    pub used_at: Option<Instant>,
    /// The file, while it is open for writing.
    pub file: Option<Arc<dyn DiskFile>>,
    /// [`Folder::name_syncs`] when this process created the file. Its name is durable after the
    /// next sync of the folder.
    pub named_at: Option<u64>,
    /// The byte position after the last envelope written to the file.
    pub file_bytes: u64,
    /// The byte position after the last envelope given to the journal. The file will grow to here.
    pub reserved_end: u64,
    /// The batches in the file. A closed copy has only their end, and the index while it is read.
    /// It keeps a time index here only if its footer has none.
    pub contents: Contents,
    /// The segment's range and first offset, once they are known.
    pub range: Option<RangeId>,
    pub start: Option<Offset>,
    pub topic: Option<TopicId>,
    /// What the footer says, if the file has one.
    pub closed: Option<(ClosedCopy, Layout)>,
    /// A part of the file, or all of it, is unreadable. Also set while a repaired copy is
    /// installed.
    pub corrupt: bool,
    /// The file as the latest check of the folder found it.
    pub checked_stamp: Option<FileStamp>,
    /// Counts the repaired copies that have replaced the file.
    pub generation: u32,
}

impl SegmentLog {
    /// Creates an empty log. Its file is opened or created by the first write.
    pub(super) fn new(id: SegmentId, folder: &Arc<Folder>) -> Self {
        SegmentLog {
            id,
            folder: Arc::clone(folder),
            renaming: Mutex::default(),
            state: Mutex::default(),
            published: watch::Sender::new(Published::default()),
            delivered: AtomicBool::new(false),
        }
    }

    /// Returns a receiver of the current bounds for readers, and of each change.
    pub fn subscribe(&self) -> watch::Receiver<Published> {
        self.published.subscribe()
    }

    /// Notes that records were sent to a tail. Returns true on the first call only.
    pub fn first_delivery(&self) -> bool {
        !self.delivered.load(Ordering::Relaxed) && !self.delivered.swap(true, Ordering::Relaxed)
    }

    /// Changes what readers may see, and wakes them.
    pub fn publish(&self, change: impl FnOnce(&mut Published)) {
        self.published.send_modify(change);
    }

    /// Caches the batches among `envelopes`. Then shrinks the cache towards `cache_bytes`, dropping
    /// only batches that the file has.
    pub fn cache(&self, envelopes: &[RawEnvelope], cache_bytes: usize) {
        let mut state = self.state.lock();
        for envelope in envelopes {
            let (Some((base, next)), None) = (envelope.records, state.closed) else {
                continue;
            };
            self.note_use(&mut state, envelope.body.len());
            state.cache_bytes += envelope.body.len();
            state.cache.push_back((base, next, envelope.body.clone()));
        }
        state.evict(self.cache_limit(cache_bytes));
    }

    /// Returns `cache_bytes` while a tail reads the segment. A sixteenth suffices for a tail that
    /// opens near the end, and more would put each new batch into fresh memory (ADR 96).
    fn cache_limit(&self, cache_bytes: usize) -> usize {
        match self.published.receiver_count() {
            0 => cache_bytes / 16,
            _ => cache_bytes,
        }
    }

    /// Reserves `bytes` for the next envelope in the file and returns its position. Call this in
    /// the order of the journal's entries.
    pub fn reserve(&self, bytes: usize) -> u64 {
        let mut state = self.state.lock();
        let position = state.reserved_end;
        state.reserved_end += bytes as u64;
        position
    }

    /// Returns the state of the file for the core; `None` unless it is closed or corrupt.
    pub fn copy(&self) -> Option<StoredCopy> {
        let state = self.state.lock();
        let closed = state.closed.map(|(copy, _)| copy);
        let corrupt = state.corrupt;
        (closed.is_some() || corrupt).then_some(StoredCopy { closed, corrupt })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.published.borrow().deleted.is_some()
    }

    /// Returns the segment's range and first offset, if both are known.
    pub(super) fn origin(&self) -> Option<(RangeId, Offset)> {
        let state = self.state.lock();
        state.range.zip(state.start)
    }

    /// Writes neighboring envelopes to their reserved position, without a sync, and shrinks the
    /// cache towards `cache_bytes`. Only the file writer calls this, in order. Only writes the
    /// corruption marker if the file is lost, or if a write without batches fails in a corrupt
    /// file.
    pub(super) fn write_behind(
        &self,
        envelopes: &[RawEnvelope],
        position: u64,
        cache_bytes: usize,
    ) -> io::Result<()> {
        let Some(file) = self.file()? else {
            // The file may come back without these envelopes. No restart may trust it then.
            return self.folder.write_marker(self.id);
        };
        if let Err(error) = write_envelopes(&*file, envelopes, position) {
            // A write fails if it shares a block with a bad sector, and would after each start.
            // A repair takes only batches from a corrupt file, so it misses nothing else.
            let has_batches = envelopes.iter().any(|it| it.records.is_some());
            if has_batches || !self.state.lock().corrupt {
                return Err(error);
            }
            tracing::warn!(%error, segment = %self.id, "cannot write to a corrupt file");
            return self.folder.write_marker(self.id);
        }
        let mut state = self.state.lock();
        if state.corrupt
            && let Some((base, _)) = envelopes.iter().find_map(|it| it.records)
        {
            state.contents.add_to_index(base, position);
        }
        let end = state.contents.add_all(envelopes, position);
        state.file_bytes = end;
        state.evict(self.cache_limit(cache_bytes));
        drop(state);
        self.folder.evict_behind(&*file, position..end);
        Ok(())
    }

    /// Opens or creates the file and keeps it open. Returns `None` if the file is lost.
    fn file(&self) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let state = self.state.lock();
        let file = state.file.clone();
        let is_new = state.file_bytes == 0;
        let generation = state.generation;
        drop(state);
        let file = match file {
            Some(file) => return Ok(Some(file)),
            None if is_new => {
                self.state.lock().named_at = Some(self.folder.name_syncs.load(Ordering::Relaxed));
                Some(self.folder.open_or_create(FileKind::Log, self.id)?)
            }
            None => match self.folder.disk.open(&file_name(self.id)) {
                Err(error) if is_shortage(&error) => return Err(error),
                file => self
                    .unless_corrupt(generation, file.map_err(ReadError::io(self.id)))
                    .map_err(io::Error::other)?,
            },
        };
        self.state.lock().file.clone_from(&file);
        Ok(file)
    }

    /// Gives up the descriptor for writing. The next write or sync opens the file again.
    pub(super) fn drop_file(&self) {
        let _closed_after_unlock = self.state.lock().file.take();
    }

    /// Lets the disk begin to store the whole file, if it can be opened. A sync must follow.
    pub(super) fn start_write_out(&self) {
        if let Ok(file) = self.folder.disk.open(&file_name(self.id)) {
            let end = self.state.lock().file_bytes;
            file.start_write_out(0..end);
        }
    }

    /// Makes the file's content and its name durable, or the corruption marker if the file is lost.
    pub(super) fn sync(&self) -> io::Result<()> {
        let Some(file) = self.file()? else {
            return self.folder.write_marker(self.id);
        };
        file.sync_data()
            .and_then(|()| self.sync_name())
            .map_err(lasting)
    }

    /// Makes the file's name durable. On some file systems, syncing the file does not.
    pub(super) fn sync_name(&self) -> io::Result<()> {
        let syncs = &self.folder.name_syncs;
        if self.state.lock().named_at == Some(syncs.load(Ordering::Relaxed)) {
            self.folder.disk.sync_dir()?;
            syncs.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns whether the cache reaches back to `from`, so that a read needs no disk. Does not
    /// check that `from` exists yet. False if the cache is empty.
    pub fn is_cached(&self, from: Offset) -> bool {
        let state = self.state.lock();
        state.cache.front().is_some_and(|(base, ..)| *base <= from)
    }
}

impl LogState {
    /// Returns the first offset in the cache.
    pub fn first_cached(&self) -> Option<Offset> {
        self.cache.front().map(|(base, ..)| *base)
    }

    /// Drops the oldest batches until the cache fits `limit` bytes, but none that the file lacks.
    pub fn evict(&mut self, limit: usize) {
        while self.cache_bytes > limit
            && let Some((_, next, batch)) = self.cache.front()
            && Some(*next) <= self.contents.end
        {
            self.cache_bytes -= batch.len();
            self.cache.pop_front();
        }
    }

    /// Returns the cached batches from the one that contains `from`. They end at or below `until`,
    /// and unless there is only one, they have at most `max_bytes`.
    pub fn cached(&self, from: Offset, until: Option<Offset>, max_bytes: usize) -> Option<Pieces> {
        self.first_cached().filter(|first| *first <= from)?;
        let at = self.cache.partition_point(|(_, next, _)| *next <= from);
        let (base, ..) = *self.cache.get(at)?;
        let mut found = Pieces(base..base, Vec::new());
        let mut bytes = 0;
        for (_, next, batch) in self.cache.range(at..) {
            bytes += batch.len();
            let is_full = bytes > max_bytes && !found.1.is_empty();
            if is_full || until.is_some_and(|until| *next > until) {
                break;
            }
            found.0.end = *next;
            found.1.push(batch.clone());
        }
        (!found.1.is_empty()).then_some(found)
    }
}

/// Consecutive batches and their offsets. A reader copies them only after it has released the log's
/// lock, because the node loop must not wait for a background thread.
pub(super) struct Pieces(Range<Offset>, Vec<Bytes>);

impl Pieces {
    pub fn join(self) -> Batches {
        let Pieces(offsets, batches) = self;
        let payload = match &batches[..] {
            [only] => only.clone(),
            several => several.concat().into(),
        };
        (offsets.start, offsets.end, payload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_journal::sim::{Fault, SimDisk};

    #[test]
    fn a_failed_write_is_ignored_only_if_the_file_is_corrupt_and_no_batch_is_lost() {
        let batch = Some((Offset(0), Offset(1)));
        for (corrupt, records, spared) in [
            (true, None, true),
            (true, batch, false),
            (false, None, false),
        ] {
            let disk = SimDisk::new(1);
            let dir = Folder::simulated(&disk);
            let log = SegmentLog::new(SegmentId(3), &dir);
            log.file().expect("created");
            log.state.lock().corrupt = corrupt;
            let mut envelope = crate::store::entry::footer(log.id, Vec::new());
            envelope.records = records;
            disk.fault_after(0, Fault::Eio);
            assert_eq!(log.write_behind(&[envelope], 0, 0).is_ok(), spared);
            disk.power_cut();
            assert_eq!(disk.contents("3.damaged").is_some(), spared);
        }
    }

    /// Regression: the journal released entries whose segment file could still lose its name.
    #[test]
    fn what_was_synced_keeps_its_name_through_a_power_cut() {
        for seed in 0..16 {
            let disk = SimDisk::new(seed);
            let dir = Folder::simulated(&disk);
            let log = SegmentLog::new(SegmentId(3), &dir);
            let (header, body) = (Bytes::from_static(b"some "), Bytes::from_static(b"bytes"));
            let envelope = RawEnvelope {
                header,
                body,
                records: None,
            };
            log.write_behind(&[envelope], 0, 0).expect("written");
            log.sync().expect("synced");
            disk.power_cut();
            let contents = disk.contents("3.log");
            assert_eq!(contents, Some(b"some bytes".to_vec()), "seed {seed}");
        }
    }
}
