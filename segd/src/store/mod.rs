//! Stores this node's replicas: one shared journal, one file for each segment, and the newest
//! records in memory.
//!
//! A write is durable once the journal has synced it. One thread (`file_writer`) then copies it to
//! the segment file, and releases journal entries once the files are synced. The append path never
//! creates or syncs a segment file.
//!
//! The file of a sealed segment gets a `footer` and is a closed copy from then on. A repair builds
//! one in a temporary file (`part`). Corruption that a `read` or the periodic `scrub` finds costs
//! only that copy.

mod cache;
mod checkpoint;
mod clean_stop;
mod closing;
mod contents;
mod copies;
mod copy_check;
mod corrupt_end;
pub mod entry;
mod file_loop;
mod file_reader;
mod file_writer;
mod folder;
mod footer;
#[cfg(test)]
mod golden;
mod log;
mod part;
mod parts;
mod read;
mod recovered;
mod restore;
mod room;
mod scan;
mod scrub;
#[cfg(test)]
mod start_cost;
#[cfg(test)]
mod tests;
mod time_index;

pub use checkpoint::Checkpoint;
pub use contents::{Contents, Index};
pub use copy_check::CopyCheck;
pub use file_reader::{ReadError, decode_checked};
pub use folder::{FileKind, file_name, segment_of};
pub use footer::{Layout, Summary, TRAILER_BYTES};
pub use log::{Batches, Published, SegmentLog};
pub use part::{ClosedPart, Part, PartError};
pub use read::TableAt;
pub use scrub::scrub;
pub use time_index::{Stretches, look_up};

use crate::process::completions::Completions;
use crate::process::config::SegdLimits;
use entry::RawEnvelope;
use file_writer::{FileTask, FileWrite, FileWriter};
use folder::Folder;
use parking_lot::{Mutex, RwLock};
use seamlog_journal::{
    CompleteWhen, Disk, Journal, JournalConfig, JournalError, Trash, open_dir, open_shared_dir,
};
use seamlog_wire::{Offset, RangeId, SegmentId};
use segd_core::io::{self, Token, Write};
use segd_core::node::RestoredReplica;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The replicas that the store found on disk at the start.
#[derive(Default)]
pub struct StoredReplicas {
    pub replicas: Vec<RestoredReplica>,
    /// The copies that are closed or corrupt. A corrupt one may also be in `replicas`.
    pub copies: BTreeMap<SegmentId, io::StoredCopy>,
    /// All replicas that this disk ever had have lower ids.
    pub opened_below: SegmentId,
    /// The folder `segments` lacks entries that the journal has dropped. Any replica that is not
    /// closed may be too short, and `opened_below` too low.
    pub forgot_writes: bool,
}

/// All data of one node, shared by the node loop and the tails (read streams).
pub struct Store {
    journal: Journal,
    segments: RwLock<BTreeMap<SegmentId, Arc<SegmentLog>>>,
    /// The log start of each range that retention has trimmed since this process started.
    log_starts: RwLock<BTreeMap<RangeId, Offset>>,
    file_writer: FileWriter,
    /// The data directory itself, which holds the small marker files.
    home: Arc<dyn Disk>,
    folder: Arc<Folder>,
    /// The files `ID.part`, and whether a repair uses each.
    parts: Mutex<parts::Parts>,
    /// The size limit of each segment's cache.
    cache_bytes: usize,
    /// The disk is behind when more than this waits for the journal, or four times this for segment
    /// files.
    behind_bytes: usize,
}

impl Store {
    /// Opens or creates `data_dir`, locks it, restores the replicas in it, and starts the disk's
    /// threads. Blocks. Fails if the journal has no room or holds an unreadable entry.
    pub fn open(
        data_dir: &Path,
        limits: &SegdLimits,
    ) -> anyhow::Result<(Arc<Store>, StoredReplicas)> {
        // Take the lock first. Restoring rewrites data, which would corrupt a running node's
        // files.
        let disk = open_dir(&data_dir.join("journal"))?;
        let home = open_shared_dir(data_dir)?;
        let folder = Folder::open(data_dir.join("segments"), limits.page_cache_bytes)?;
        Store::open_on(home, disk, folder, limits)
    }

    /// Like [`Store::open`], with the data directory `home` and the journal's directory `disk`.
    fn open_on(
        home: Arc<dyn Disk>,
        disk: Arc<dyn Disk>,
        folder: Arc<Folder>,
        limits: &SegdLimits,
    ) -> anyhow::Result<(Arc<Store>, StoredReplicas)> {
        let found = Checkpoint::read(&*folder.disk)?;
        let last_stop = clean_stop::read(&*home);
        let mut restored = restore::read_files(&folder)?;
        let mut config = JournalConfig::new("journal");
        config.file_bytes = limits.journal_file_bytes;
        config.max_files = room::max_files(&config, &*disk, limits.journal_files)?;
        config.keep_files = config.max_files;
        config.wipe_after = Some(std::time::Duration::from_millis(limits.journal_wipe_ms));
        // The core cannot take a write back, so the node loop applies the backpressure
        // (`is_behind`).
        config.queue_bytes = usize::MAX;
        #[cfg(any(test, feature = "simulated"))]
        // Simulated disks live in memory, so their files are smaller than the largest legal batch.
        (config.max_entry_bytes = limits.journal_file_bytes as usize / 2);
        room::check(&config, &*disk)?;
        let (journal, report) =
            Journal::open_on(disk, config, |lsn, bytes| restored.replay(lsn, bytes))?;
        restored.check()?;
        tracing::info!(entries = report.entries, "journal replayed");
        let checkpoint = Checkpoint {
            journal_from: report.first_lsn.0,
            opened_below: found.opened_below.max(restored.opened_below),
        };
        let file_writer =
            FileWriter::start(Arc::clone(&folder), limits, journal.clone(), checkpoint)?;
        let parts = Mutex::new(std::mem::take(&mut restored.parts));
        let (logs, mut stored) = restored.finish(&file_writer, &last_stop)?;
        stored.opened_below = checkpoint.opened_below;
        stored.forgot_writes = found.journal_from < checkpoint.journal_from;
        if stored.forgot_writes {
            tracing::error!("segments/ is older than the journal; only its closed copies count");
        }
        let store = Store {
            journal,
            segments: RwLock::new(logs),
            log_starts: RwLock::default(),
            file_writer,
            home,
            folder,
            parts,
            cache_bytes: limits.cache_bytes,
            behind_bytes: (limits.memory_bytes / 32).min(64 << 20),
        };
        Ok((Arc::new(store), stored))
    }

    /// Removes the clean-stop marker; call this before the first write. From now on, an exit
    /// without [`Store::shutdown`] counts as a crash, and no later start reports the same
    /// [`StoredReplicas::forgot_writes`].
    pub fn begin(&self) -> std::io::Result<()> {
        self.file_writer.send(FileTask::Begin);
        clean_stop::clear(&*self.home)
    }

    /// Returns the data directory.
    pub fn home(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.home)
    }

    /// Queues `writes` for the journal and the segment file, and caches their batches. Creates the
    /// segment's log if there is none. Does not block. `completions` gets `token` when all writes
    /// have reached `durability`, and never if they fail.
    pub fn persist(
        &self,
        token: Token,
        segment: SegmentId,
        writes: &[Write],
        durability: io::Durability,
        completions: &Arc<Completions>,
    ) -> Result<(), JournalError> {
        let log = self.log_or_new(segment);
        let mut envelopes: Vec<RawEnvelope> = Vec::new();
        for write in writes {
            let mut encoded = entry::encode(segment, write);
            if let Write::Header { spec } = write {
                let mut state = log.state.lock();
                (state.range, state.topic) = (Some(spec.range), Some(spec.topic));
                encoded = encoded.into_iter().map(entry::with_tag).collect();
            } else if let Write::Start { start, .. } = write {
                log.state.lock().start = Some(*start);
            }
            envelopes.append(&mut encoded);
        }
        log.cache(&envelopes, self.cache_bytes);
        let durability = match durability {
            io::Durability::Synced => CompleteWhen::Synced,
            io::Durability::Received => CompleteWhen::Written,
        };
        completions.issue(token);
        let completions = Arc::clone(completions);
        // The journal's failure listener reports errors, once for all queued writes.
        let done = Box::new(move |outcome: Result<_, JournalError>| {
            if outcome.is_ok() {
                completions.complete(token);
            }
        });
        let positions: Vec<u64> = envelopes
            .iter()
            .map(|envelope| log.reserve(envelope.size()))
            .collect();
        let entries = envelopes
            .iter()
            .zip(&positions)
            .map(|(envelope, position)| {
                let position = entry::encode_position(*position);
                vec![envelope.header.clone(), envelope.body.clone(), position].into()
            });
        let entries = entries.collect();
        let mut lsn = self.journal.append_all(entries, durability, done)?;
        for (envelope, position) in envelopes.into_iter().zip(positions) {
            let write = FileWrite {
                lsn,
                envelope,
                position,
            };
            self.file_writer
                .send(FileTask::Write(Arc::clone(&log), write));
            lsn = lsn.next();
        }
        Ok(())
    }

    /// Returns whether so much data waits for the disk that the node should stop reading the
    /// network.
    pub fn is_behind(&self) -> bool {
        self.journal.queued_bytes() > self.behind_bytes
            || self.unwritten_bytes() > 4 * self.behind_bytes
    }

    /// Returns the bytes that wait to be written to segment files.
    pub fn unwritten_bytes(&self) -> usize {
        self.file_writer.queued_bytes()
    }

    /// Records a range's new log start, unless a higher one is known.
    pub fn raise_log_start(&self, range: RangeId, start: Offset) {
        let mut starts = self.log_starts.write();
        let known = starts.entry(range).or_insert(start);
        *known = (*known).max(start);
    }

    /// Returns a range's log start, if retention has raised it since this process started.
    pub fn log_start(&self, range: RangeId) -> Option<Offset> {
        self.log_starts.read().get(&range).copied()
    }

    /// Deletes a replica: ends its tails, journals a tombstone, and removes the file once the
    /// tombstone is durable. Does not block; errors are only logged. If retention is the cause,
    /// `log_start` is the new log start to tell the open tails.
    pub fn forget(&self, segment: SegmentId, log_start: Option<Offset>) {
        self.cancel_part(segment);
        let log = self.segments.write().remove(&segment);
        if let Some(log) = log {
            log.publish(|published| published.deleted = Some(log_start));
        }
        let envelope = entry::tombstone(segment);
        let done = Box::new(|outcome: Result<_, JournalError>| {
            if let Err(error) = outcome {
                tracing::error!(%error, "cannot write a tombstone");
            }
        });
        let entry = vec![envelope.header, envelope.body];
        match self.journal.append(entry, CompleteWhen::Synced, done) {
            Ok(lsn) => self.file_writer.send(FileTask::Forget { lsn, segment }),
            Err(error) => tracing::error!(%error, %segment, "cannot write a tombstone"),
        }
    }

    /// Changes what readers may see of `segment` and wakes them. Creates its log if there is none.
    pub fn publish(&self, segment: SegmentId, change: impl FnOnce(&mut Published)) {
        self.log_or_new(segment).publish(change);
    }

    /// Returns the data of `segment`, if this node has a replica of it.
    pub fn log(&self, segment: SegmentId) -> Option<Arc<SegmentLog>> {
        self.segments.read().get(&segment).cloned()
    }

    fn log_or_new(&self, segment: SegmentId) -> Arc<SegmentLog> {
        if let Some(log) = self.log(segment) {
            return log;
        }
        let mut segments = self.segments.write();
        let create = || Arc::new(SegmentLog::new(segment, &self.folder));
        Arc::clone(segments.entry(segment).or_insert_with(create))
    }

    /// Reads batches, committed or not, as [`SegmentLog::read`] does. Blocks on a cache miss.
    pub fn read(
        &self,
        segment: SegmentId,
        from: Offset,
        max_bytes: u32,
    ) -> Result<Batches, ReadError> {
        let log = self.log(segment).ok_or(ReadError::Unknown(segment))?;
        log.read(from, None, max_bytes as usize)
    }

    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Returns the deleted files whose space has not returned yet.
    pub fn trash(&self) -> &Trash {
        &self.folder.trash
    }

    /// Writes and syncs all queued data, then writes the clean-stop marker unless the journal has
    /// failed. `unknown` lists the replicas that may lack acknowledged records since an earlier
    /// crash. Leaves the trash to the next start. Blocks; errors are only logged.
    pub fn shutdown(&self, unknown: &BTreeSet<SegmentId>) {
        self.folder.trash.stop();
        self.file_writer.stop();
        if let Err(error) = self.journal.shutdown() {
            tracing::error!(%error, "the journal did not shut down cleanly");
            return;
        }
        if let Err(error) = clean_stop::write(&*self.home, unknown) {
            tracing::error!(%error, "cannot record the clean stop; it will count as a crash");
        }
    }
}
