//! The loop of the file writer's thread.
//!
//! An entry goes into a file only once it is durable in the journal, so a restart can tell damage
//! from a torn write (`restore`). To keep the journal's latency steady, the loop writes in small
//! steps, and syncs and closes files one at a time, with pauses.
//!
//! To close a replica is to append the footer to its complete file. To release entries is to let
//! the journal drop them.

use super::checkpoint::Checkpoint;
use super::closing::Closing;
use super::contents::STEP_BYTES;
use super::file_writer::{FileTask, FileWrite};
use super::folder::{FileKind, Folder};
use super::log::SegmentLog;
use crate::config::SegdLimits;
use seam_journal::{Journal, Lsn};
use seam_wire::SegmentId;
use seam_work::{Next, Work};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// How long a decided segment that is not closed keeps its newest records in memory.
const FREE_AFTER: Duration = Duration::from_secs(5);
/// How often the loop looks for such segments.
const FREE_EVERY: Duration = Duration::from_secs(1);

/// The unsynced writes of one segment file.
struct UnsyncedWrites {
    /// The journal entry of the oldest one. The journal must keep it and all later entries.
    first_lsn: Lsn,
    /// When the oldest one was written.
    since: Instant,
    /// The total size of their envelopes.
    bytes: u64,
}

pub struct FileLoop {
    queue: Receiver<FileTask>,
    /// The bytes of envelopes that wait to be written; shared with the handle.
    queued: Arc<AtomicUsize>,
    /// A task taken from the queue that has to wait for the journal or for the next turn.
    next: Option<FileTask>,
    folder: Arc<Folder>,
    limits: SegdLimits,
    /// The loop asks it what is durable, releases its entries, and fails it if a file fails.
    journal: Journal,
    /// The files with unsynced writes.
    dirty: BTreeMap<SegmentId, UnsyncedWrites>,
    /// The logs whose files this thread keeps open.
    logs: BTreeMap<SegmentId, Arc<SegmentLog>>,
    /// The replicas to close. One that needs another step goes to the back.
    closings: VecDeque<Box<Closing>>,
    /// The segments whose file could not be deleted. The loop keeps trying.
    undeleted: Vec<SegmentId>,
    /// A file was deleted since the last release.
    has_deleted: bool,
    /// The last journal entry that was applied to the files, synced or not; 0 before the first.
    done_through: Lsn,
    /// What the last release stored. `opened_below` also covers the writes since.
    checkpoint: Checkpoint,
    /// The loop has had [`FileTask::Begin`].
    may_release: bool,
    /// The earliest time for the next sync of a file or release of journal entries.
    sync_at: Instant,
    /// The earliest time for the next step of a closing.
    close_at: Instant,
    /// When the loop next frees the caches of decided segments and retries failed deletions.
    free_at: Instant,
    /// The journal or a segment file has failed. The loop discards all tasks and releases nothing.
    failed: bool,
}

impl Work for FileLoop {
    fn turn(&mut self) -> Next {
        self.failed |= self.journal.failed().is_some();
        let durable = self.journal.synced_through();
        let (mut writes, mut bytes) = (BTreeMap::new(), 0);
        let mut other = None;
        while bytes < STEP_BYTES as usize && other.is_none() {
            match self.next_task(durable) {
                Some(FileTask::Write(log, write)) => {
                    bytes += write.envelope.size();
                    self.done_through = write.lsn;
                    writes
                        .entry(log.id)
                        .or_insert((log, Vec::new()))
                        .1
                        .push(write);
                }
                Some(task) => other = Some(task),
                None => break,
            }
        }
        for (log, writes) in writes.into_values() {
            self.write(log, writes);
        }
        let queued = self.queued.fetch_sub(bytes, Ordering::Relaxed) - bytes;
        let has_more = bytes >= STEP_BYTES as usize || other.is_some();
        match other {
            Some(FileTask::Stop) => return self.finish(),
            Some(task) if !self.failed => self.take(task),
            Some(_) | None => {}
        }
        if self.closing_due().is_some_and(|due| due <= Instant::now()) {
            self.close_one();
        }
        self.sync_one_if_due();
        self.free_decided();
        if has_more {
            return Next::Again;
        }
        let is_idle = queued == 0 && self.next.is_none();
        let pause_ms = if is_idle {
            self.limits.sync_pause_ms
        } else {
            self.limits.write_step_ms
        };
        let wake = Instant::now() + Duration::from_millis(pause_ms.max(1));
        Next::Wait(Some(self.closing_due().map_or(wake, |due| due.min(wake))))
    }
}

impl FileLoop {
    pub fn new(
        queue: Receiver<FileTask>,
        queued: Arc<AtomicUsize>,
        folder: Arc<Folder>,
        limits: SegdLimits,
        journal: Journal,
        checkpoint: Checkpoint,
    ) -> FileLoop {
        let now = Instant::now();
        FileLoop {
            queue,
            queued,
            next: None,
            folder,
            limits,
            journal,
            dirty: BTreeMap::new(),
            logs: BTreeMap::new(),
            closings: VecDeque::new(),
            undeleted: Vec::new(),
            has_deleted: false,
            done_through: Lsn(0),
            checkpoint,
            may_release: false,
            sync_at: now,
            close_at: now,
            free_at: now,
            failed: false,
        }
    }

    /// Returns the next task, unless its journal entry may still become durable.
    fn next_task(&mut self, durable: Lsn) -> Option<FileTask> {
        let task = match self.next.take().map_or_else(|| self.queue.try_recv(), Ok) {
            Ok(task) => task,
            Err(TryRecvError::Disconnected) => FileTask::Stop,
            Err(TryRecvError::Empty) => return None,
        };
        if let FileTask::Write(_, FileWrite { lsn, .. }) | FileTask::Forget { lsn, .. } = &task
            && *lsn > durable
            && !self.failed
        {
            self.next = Some(task);
            return None;
        }
        Some(task)
    }

    /// Fails the journal too: the node must not acknowledge entries that it can never release.
    fn fail(&mut self, action: &str, file: String, error: &io::Error) {
        self.failed = true;
        self.closings.clear();
        self.journal
            .fail(format!("could not {action} {file}: {error}"));
    }

    fn path(&self, segment: SegmentId) -> String {
        self.folder.path(FileKind::Log, segment)
    }

    fn finish(&mut self) -> Next {
        // A replica that needs more than one step is closed after the next start.
        while self.closing_due().is_some() {
            if !self.close_one() {
                self.closings.pop_back();
            }
        }
        while !self.failed
            && let Some((&segment, _)) = self.dirty.first_key_value()
        {
            self.sync(segment);
        }
        self.release();
        Next::End
    }

    fn write(&mut self, log: Arc<SegmentLog>, writes: Vec<FileWrite>) {
        let segment = log.id;
        let opened_below = &mut self.checkpoint.opened_below;
        *opened_below = SegmentId(segment.0.saturating_add(1)).max(*opened_below);
        if self.failed || log.is_closed() {
            return; // The next start finds the entries in the journal, or does not need them.
        }
        self.undeleted.retain(|other| *other != segment);
        for run in writes.chunk_by(|a, b| a.position + a.envelope.size() as u64 == b.position) {
            let envelopes = Vec::from_iter(run.iter().map(|write| write.envelope.clone()));
            if let Err(error) =
                log.write_behind(&envelopes, run[0].position, self.limits.cache_bytes)
            {
                return self.fail("write", self.path(segment), &error);
            }
        }
        let fresh = UnsyncedWrites {
            first_lsn: writes[0].lsn,
            since: Instant::now(),
            bytes: 0,
        };
        let bytes: usize = writes.iter().map(|write| write.envelope.size()).sum();
        self.dirty.entry(segment).or_insert(fresh).bytes += bytes as u64;
        self.logs.entry(segment).or_insert(log);
    }

    fn take(&mut self, task: FileTask) {
        match task {
            FileTask::Begin => {
                self.may_release = true;
                self.store_checkpoint();
            }
            FileTask::Close(closing) => self.closings.push_back(closing),
            FileTask::Install {
                log,
                summary,
                keep_old,
                done,
            } => {
                let outcome = log.install(&summary, keep_old).and_then(|()| {
                    self.let_go(log.id);
                    let confirmed = log.confirm_install();
                    confirmed.inspect_err(|error| self.fail("install", self.path(log.id), error))
                });
                let _ = done.send(outcome);
            }
            FileTask::Forget { lsn, segment } => {
                self.let_go(segment);
                if let Err(error) = self.folder.remove_copy(segment) {
                    tracing::error!(%error, file = self.path(segment), "cannot delete a file");
                    self.undeleted.push(segment);
                }
                (self.done_through, self.has_deleted) = (lsn, true);
            }
            FileTask::Write(..) | FileTask::Stop => unreachable!("`turn` handles these"),
        }
    }

    /// Forgets a file that needs nothing from the journal any more.
    fn let_go(&mut self, segment: SegmentId) {
        self.dirty.remove(&segment);
        self.logs.remove(&segment);
        self.undeleted.retain(|other| *other != segment);
    }

    /// Returns the time for the next step of a closing, if one waits.
    fn closing_due(&self) -> Option<Instant> {
        let closing = self.closings.front().filter(|_| !self.failed)?;
        let delay = Duration::from_millis(self.limits.close_delay_ms);
        Some(self.close_at.max(closing.since + delay))
    }

    /// Takes one step of the first closing. Returns false if it went back into the queue.
    fn close_one(&mut self) -> bool {
        let Some(mut closing) = self.closings.pop_front() else {
            return true;
        };
        let (segment, began) = (closing.log.id, Instant::now());
        let outcome = closing.step();
        // However many segments roll together, closing takes at most half of the disk's time.
        self.close_at = Instant::now() + began.elapsed();
        match outcome {
            Ok(false) => {
                self.closings.push_back(closing);
                return false;
            }
            Ok(true) if closing.log.is_closed() && !closing.log.is_deleted() => {
                self.let_go(segment)
            }
            Ok(true) => {}
            Err(error) => self.fail("close", self.path(segment), &error),
        }
        true
    }

    fn sync_one_if_due(&mut self) {
        if self.failed || Instant::now() < self.sync_at {
            return;
        }
        let age = Duration::from_millis(self.limits.sync_age_ms);
        let due = |dirty: &UnsyncedWrites| {
            dirty.bytes >= self.limits.sync_bytes || dirty.since.elapsed() >= age
        };
        let due = self.dirty.iter().filter(|(_, dirty)| due(dirty));
        if let Some((&segment, _)) = due.min_by_key(|(_, dirty)| dirty.first_lsn) {
            self.sync(segment);
        }
        self.release();
        self.sync_at = Instant::now() + Duration::from_millis(self.limits.sync_pause_ms);
    }

    fn sync(&mut self, segment: SegmentId) {
        self.dirty.remove(&segment);
        if let Some(Err(error)) = self.logs.get(&segment).map(|log| log.sync()) {
            self.fail("sync", self.path(segment), &error);
        }
    }

    /// Makes deletions durable, and releases the journal entries before the oldest unsynced write.
    fn release(&mut self) {
        if !self.failed
            && std::mem::take(&mut self.has_deleted)
            && let Err(error) = self.folder.disk.sync_dir()
        {
            self.fail("sync", "the folder segments".to_owned(), &error);
        }
        let oldest_dirty = self.dirty.values().map(|dirty| dirty.first_lsn).min();
        let needed = oldest_dirty.unwrap_or(self.done_through.next());
        if self.may_release && !self.failed && needed.0 > self.checkpoint.journal_from {
            self.checkpoint.journal_from = needed.0;
            self.store_checkpoint();
        }
    }

    fn store_checkpoint(&mut self) {
        match self.checkpoint.write(&*self.folder.disk) {
            Ok(()) => self.journal.release(Lsn(self.checkpoint.journal_from)),
            Err(error) => self.fail("write", "segments/checkpoint".to_owned(), &error),
        }
    }

    /// Frees the caches and file descriptors of segments that are decided and synced, and retries
    /// failed deletions.
    fn free_decided(&mut self) {
        if Instant::now() < self.free_at {
            return;
        }
        self.free_at = Instant::now() + FREE_EVERY;
        self.has_deleted |= !self.undeleted.is_empty();
        self.undeleted
            .retain(|segment| self.folder.remove_copy(*segment).is_err());
        let dirty = &self.dirty;
        self.logs
            .retain(|segment, log| dirty.contains_key(segment) || !log.free_decided(FREE_AFTER));
    }
}
