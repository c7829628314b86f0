//! One replica's data: its file, a cache of its newest batches, and the bounds within which tails
//! (read streams) may read.

use super::file_reader::FileReader;
use crate::entry::{self, Content, RawEnvelope};
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use seam_journal::{Disk, DiskFile};
use seam_wire::msg::Decision;
use seam_wire::{Offset, SegmentId, TraceContext};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use thiserror::Error;
use tokio::sync::watch;

/// The least distance in the file between two entries of the sparse index.
const INDEX_BYTES: u64 = 32 << 10;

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

/// Why records could not be read from this node's store.
#[derive(Debug, Error)]
pub enum ReadError {
    #[error("this node has no replica of {0}")]
    Unknown(SegmentId),
    #[error("this node's replica of {segment} has no record at {from}")]
    Missing { segment: SegmentId, from: Offset },
    #[error("{segment} at byte {position}: {why}")]
    Corrupt {
        segment: SegmentId,
        position: u64,
        why: entry::EntryError,
    },
    #[error("reading {segment}: {source}")]
    Io {
        segment: SegmentId,
        source: io::Error,
    },
}

/// Returns the name of a segment's file.
pub fn file_name(segment: SegmentId) -> String {
    format!("{}.log", segment.0)
}

/// Parses a name made by [`file_name`]; `None` for any other name.
pub fn segment_of(file_name: &str) -> Option<SegmentId> {
    file_name.strip_suffix(".log")?.parse().ok().map(SegmentId)
}

/// One replica's data, shared by the node loop, the file writer and the tails.
pub struct SegmentLog {
    pub id: SegmentId,
    /// The directory of the segment files.
    dir: Arc<dyn Disk>,
    state: Mutex<LogState>,
    published: watch::Sender<Published>,
    /// Whether this process has sent any of the segment's records to a tail.
    delivered: AtomicBool,
}

#[derive(Default)]
struct LogState {
    /// The newest batches, one in each element, oldest first. It includes all that the file lacks.
    cache: VecDeque<Batches>,
    /// The total size of the batches in `cache`.
    cache_bytes: usize,
    /// The file, while it is open for writing.
    file: Option<Arc<dyn DiskFile>>,
    /// The directory was synced after the file's creation, so the name survives a power cut.
    is_name_durable: bool,
    /// The byte position after the last envelope written to the file.
    file_bytes: u64,
    /// The byte position after the last envelope given to the journal. The file will grow to here.
    reserved_end: u64,
    /// The offset after the last record in the file; `None` if it has no records.
    file_next: Option<Offset>,
    /// A sparse index: the first offset and the byte position of some batches, ascending.
    index: Vec<(Offset, u64)>,
    /// When this process first published the segment's decision.
    decided_at: Option<Instant>,
}

impl SegmentLog {
    /// Creates an empty log. Its file is opened or created by the first write.
    pub fn new(id: SegmentId, dir: &Arc<dyn Disk>) -> Self {
        SegmentLog {
            id,
            dir: Arc::clone(dir),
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

    /// Changes what readers may see, and wakes them. The first decision starts the wait of
    /// [`Self::close_decided`].
    pub fn publish(&self, change: impl FnOnce(&mut Published)) {
        self.published.send_modify(change);
        if self.published.borrow().decision.is_some() {
            let mut state = self.state.lock();
            state.decided_at.get_or_insert_with(Instant::now);
        }
    }

    /// Caches the batches among `envelopes`. Then shrinks the cache towards `cache_bytes`, dropping
    /// only batches that the file has.
    pub fn cache(&self, envelopes: &[RawEnvelope], cache_bytes: usize) {
        let mut state = self.state.lock();
        for envelope in envelopes {
            let Some((base, next)) = envelope.records else {
                continue;
            };
            state.cache_bytes += envelope.body.len();
            state.cache.push_back((base, next, envelope.body.clone()));
        }
        state.evict(cache_bytes);
    }

    /// Reserves `bytes` for the next envelope in the file and returns its position. Call this in
    /// the order of the journal's entries.
    pub fn reserve(&self, bytes: usize) -> u64 {
        let mut state = self.state.lock();
        let position = state.reserved_end;
        state.reserved_end += bytes as u64;
        position
    }

    /// Writes an envelope to its reserved position, without a sync, and shrinks the cache towards
    /// `cache_bytes`. Only the file writer calls this, in order.
    pub fn write_behind(
        &self,
        envelope: &RawEnvelope,
        position: u64,
        cache_bytes: usize,
    ) -> io::Result<()> {
        let file = self.file()?;
        let mut slices = [IoSlice::new(&envelope.header), IoSlice::new(&envelope.body)];
        file.write_all_at(&mut slices, position)?;
        let mut state = self.state.lock();
        if let Some((base, next)) = envelope.records {
            state.note_batch(base, next, position);
        }
        state.file_bytes = position + envelope.size() as u64;
        state.evict(cache_bytes);
        Ok(())
    }

    /// Opens or creates the file and keeps it open.
    fn file(&self) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        if let Some(file) = &state.file {
            return Ok(Arc::clone(file));
        }
        let name = file_name(self.id);
        let file = match self.dir.open(&name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.dir.create(&name)?,
            found => found?,
        };
        state.file = Some(Arc::clone(&file));
        Ok(file)
    }

    /// Makes the file's content and its name durable. Does nothing unless the file is open for
    /// writing.
    pub fn sync(&self) -> io::Result<()> {
        let (file, is_name_durable) = {
            let state = self.state.lock();
            (state.file.clone(), state.is_name_durable)
        };
        let Some(file) = file else { return Ok(()) };
        file.sync_data()?;
        if !is_name_durable {
            // On some file systems, syncing a file does not sync its name.
            self.dir.sync_dir()?;
            self.state.lock().is_name_durable = true;
        }
        Ok(())
    }

    /// Sets the state found at a restart: the length of the file's valid prefix, the position for
    /// the next envelope, and the first offset, end and byte position of each batch in the file.
    pub fn restored(&self, file_bytes: u64, reserved_end: u64, batches: &[(Offset, Offset, u64)]) {
        let mut state = self.state.lock();
        state.is_name_durable = file_bytes > 0; // The restore has synced the directory.
        state.file_bytes = file_bytes;
        state.reserved_end = reserved_end;
        for (base, next, position) in batches {
            state.note_batch(*base, *next, *position);
        }
    }

    /// Drops the cache and closes the file if the segment was decided at least `after` ago. Batches
    /// that the file lacks stay cached and keep it open. Returns true if the time has passed and
    /// the file is closed. The caller must have synced the file.
    pub fn close_decided(&self, after: std::time::Duration) -> bool {
        let mut state = self.state.lock();
        if state.decided_at.is_none_or(|at| at.elapsed() < after) {
            return false;
        }
        state.evict(0);
        if state.cache.is_empty() {
            state.file = None;
        }
        state.file.is_none()
    }

    /// Reads whole batches, committed or not, starting with the one that contains `from` and ending
    /// at or below `until`. Returns at least one batch, and otherwise at most `max_bytes`; fails
    /// with `Missing` if there is none. Blocks on a cache miss.
    pub fn read(
        &self,
        from: Offset,
        until: Option<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ReadError> {
        if let Some(found) = self.state.lock().cached(from, until, max_bytes) {
            return Ok(found);
        }
        self.read_file(from, until, max_bytes)
    }

    /// Returns whether the cache reaches back to `from`, so that a read needs no disk. Does not
    /// check that `from` exists yet. False if the cache is empty.
    pub fn is_cached(&self, from: Offset) -> bool {
        let state = self.state.lock();
        state.cache.front().is_some_and(|(base, ..)| *base <= from)
    }

    fn read_file(
        &self,
        from: Offset,
        until: Option<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ReadError> {
        let segment = self.id;
        let missing = || ReadError::Missing { segment, from };
        let (file, position, end) = {
            let state = self.state.lock();
            if state.file_next.is_none_or(|next| from >= next) {
                return Err(missing());
            }
            let at = state.index.partition_point(|(base, _)| *base <= from);
            let (_, position) = *state.index[..at].last().ok_or_else(missing)?;
            (state.file.clone(), position, state.file_bytes)
        };
        let file = file.map_or_else(|| self.dir.open(&file_name(segment)), Ok);
        let file = file.map_err(|source| ReadError::Io { segment, source })?;
        let mut items = FileReader::new(self.id, file, position, end);
        let mut found: Option<(Offset, Offset)> = None;
        let mut payload = BytesMut::new();
        while let Some((_, item)) = items.next()? {
            let Content::Batch { base, next, batch } = item else {
                continue;
            };
            if next <= from {
                continue;
            }
            let full = found.is_some() && payload.len() + batch.len() > max_bytes;
            if full || until.is_some_and(|until| next > until) {
                break;
            }
            payload.extend_from_slice(&batch);
            found = Some((found.map_or(base, |(first, _)| first), next));
        }
        let (base, next) = found.ok_or_else(missing)?;
        Ok((base, next, payload.freeze()))
    }
}

impl LogState {
    fn note_batch(&mut self, base: Offset, next: Offset, position: u64) {
        let last = self.index.last();
        if last.is_none_or(|(_, indexed)| position - indexed >= INDEX_BYTES) {
            self.index.push((base, position));
        }
        self.file_next = Some(next);
    }

    /// Drops the oldest batches until the cache fits `limit` bytes, but none that the file lacks.
    fn evict(&mut self, limit: usize) {
        while self.cache_bytes > limit
            && let Some((_, next, batch)) = self.cache.front()
            && Some(*next) <= self.file_next
        {
            self.cache_bytes -= batch.len();
            self.cache.pop_front();
        }
    }

    fn cached(&self, from: Offset, until: Option<Offset>, max_bytes: usize) -> Option<Batches> {
        let (first, _, _) = self.cache.front()?;
        if from < *first {
            return None;
        }
        let at = self.cache.partition_point(|(_, next, _)| *next <= from);
        let (base, mut end, batch) = self.cache.get(at)?.clone();
        if until.is_some_and(|until| end > until) {
            return None;
        }
        let fits = |total: usize, next: Offset| {
            total <= max_bytes && until.is_none_or(|until| next <= until)
        };
        let mut total = batch.len();
        let mut count = 1;
        for (_, next, more) in self.cache.iter().skip(at + 1) {
            if !fits(total + more.len(), *next) {
                break;
            }
            total += more.len();
            end = *next;
            count += 1;
        }
        if count == 1 {
            return Some((base, end, batch));
        }
        let mut payload = BytesMut::with_capacity(total);
        for (_, _, batch) in self.cache.range(at..at + count) {
            payload.extend_from_slice(batch);
        }
        Some((base, end, payload.freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seam_journal::sim::SimDisk;

    /// Regression: the journal released entries whose segment file could still lose its name.
    #[test]
    fn what_was_synced_keeps_its_name_through_a_power_cut() {
        for seed in 0..16 {
            let disk = SimDisk::new(seed);
            let dir: Arc<dyn Disk> = Arc::new(disk.clone());
            let log = SegmentLog::new(SegmentId(3), &dir);
            let (header, body) = (Bytes::from_static(b"some "), Bytes::from_static(b"bytes"));
            let envelope = RawEnvelope {
                header,
                body,
                records: None,
            };
            log.write_behind(&envelope, log.reserve(envelope.size()), 0)
                .expect("written");
            log.sync().expect("synced");
            disk.power_cut();
            let contents = disk.contents("3.log");
            assert_eq!(contents, Some(b"some bytes".to_vec()), "seed {seed}");
        }
    }
}
