//! The loop of the file writer's thread.
//!
//! An entry goes into a file only once it is durable in the journal, so a restart can tell
//! corruption from a torn write (`restore`). To keep the journal's latency steady, the loop writes
//! in small steps, and syncs (`syncing`) and closes files with pauses. A write that finds the disk
//! full waits (`postponed`), and one that fails marks its copy as corrupt (`broken`).
//!
//! To close a replica is to append the footer to its complete file. To release entries is to let
//! the journal drop them.

mod broken;
mod postponed;
mod syncing;

use super::checkpoint::Checkpoint;
use super::closing::Closing;
use super::contents::STEP_BYTES;
use super::file_writer::{FileTask, FileWrite};
use super::folder::{FileKind, Folder, file_name, is_shortage, may_pass};
use super::log::SegmentLog;
use crate::process::config::SegdLimits;
use seamlog_journal::{Journal, Lsn};
use seamlog_wire::SegmentId;
use seamlog_work::{Next, Work};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// How often the loop repeats failed deletions.
const DELETE_EVERY: Duration = Duration::from_secs(1);

pub struct FileLoop {
    queue: Receiver<FileTask>,
    /// The bytes of envelopes that wait to be written; shared with the handle.
    queued: Arc<AtomicUsize>,
    /// Tasks taken from the queue. The first has to wait for the journal or for the next iteration.
    taken: VecDeque<FileTask>,
    folder: Arc<Folder>,
    limits: SegdLimits,
    /// The loop asks it what is durable, releases its entries, and fails it if the folder fails.
    journal: Journal,
    unsynced: syncing::Unsynced,
    postponed: postponed::Postponed,
    broken: broken::BrokenFiles,
    /// The replicas to close. One that needs another step goes to the back.
    closings: VecDeque<Box<Closing>>,
    /// The segments whose file could not be deleted. The loop keeps trying.
    undeleted: Vec<SegmentId>,
    /// A file was deleted since the last release.
    has_deleted: bool,
    /// The last journal entry that was applied to the files or postponed; 0 before the first.
    done_through: Lsn,
    /// The last entry that the start found in the journal.
    replayed_through: Lsn,
    /// The checkpoint of the last release. Only its `opened_below` has been updated since.
    checkpoint: Checkpoint,
    /// The loop has had [`FileTask::Begin`].
    may_release: bool,
    /// The earliest time for the next sync of a file or release of journal entries.
    sync_at: Instant,
    /// The earliest time for the next step of a closing.
    close_at: Instant,
    /// When the loop next repeats failed deletions.
    delete_at: Instant,
    /// The journal or the folder has failed. The loop discards all tasks and releases nothing.
    failed: bool,
}

impl Work for FileLoop {
    fn turn(&mut self) -> Next {
        self.failed |= self.journal.failed().is_some();
        let durable = self.journal.synced_through();
        let mut writes = BTreeMap::new();
        let mut bytes = 0;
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
        let mut has_more = bytes >= STEP_BYTES as usize || other.is_some();
        match other {
            Some(FileTask::Stop) => return self.finish(),
            Some(task) if !self.failed => self.take(task),
            Some(_) | None => {}
        }
        if self.closing_due().is_some_and(|due| due <= Instant::now()) {
            self.close_one();
        }
        has_more |= self.retry_postponed();
        has_more |= self.sync_if_due(has_more);
        self.retry_deletions();
        if has_more {
            return Next::Again;
        }
        let is_idle = queued == 0 && self.taken.is_empty();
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
            taken: VecDeque::new(),
            folder,
            limits,
            replayed_through: journal.synced_through(),
            journal,
            unsynced: Default::default(),
            postponed: Default::default(),
            broken: Default::default(),
            closings: VecDeque::new(),
            undeleted: Vec::new(),
            has_deleted: false,
            done_through: Lsn(0),
            checkpoint,
            may_release: false,
            sync_at: now,
            close_at: now,
            delete_at: now,
            failed: false,
        }
    }

    /// Returns the next task, unless its journal entry may still become durable.
    fn next_task(&mut self, durable: Lsn) -> Option<FileTask> {
        let task = match self
            .taken
            .pop_front()
            .map_or_else(|| self.queue.try_recv(), Ok)
        {
            Ok(task) => task,
            Err(TryRecvError::Disconnected) => FileTask::Stop,
            Err(TryRecvError::Empty) => return None,
        };
        if let FileTask::Write(_, FileWrite { lsn, .. }) | FileTask::Forget { lsn, .. } = &task
            && *lsn > durable
            && !self.failed
        {
            self.taken.push_front(task);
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
        // Postponed writes stay in the journal for the next start.
        while self.sync_oldest(self.done_through) {}
        self.release();
        Next::End
    }

    fn write(&mut self, log: Arc<SegmentLog>, writes: Vec<FileWrite>) {
        let segment = log.id;
        let opened_below = &mut self.checkpoint.opened_below;
        *opened_below = SegmentId(segment.0.saturating_add(1)).max(*opened_below);
        if self.failed || log.is_closed() || self.skips(segment, &writes) {
            return; // The next start finds the entries in the journal, or does not need them.
        }
        self.undeleted.retain(|other| *other != segment);
        let written = if self.postponed.has(segment) {
            0
        } else {
            self.write_now(&log, &writes)
        };
        if written < writes.len() {
            self.postponed.add(log, writes.into_iter().skip(written));
        }
    }

    /// Returns how many of `writes` need no repetition: all, if it has given the file up.
    fn write_now(&mut self, log: &Arc<SegmentLog>, writes: &[FileWrite]) -> usize {
        let mut written = 0;
        for run in writes.chunk_by(|a, b| a.position + a.envelope.size() as u64 == b.position) {
            let envelopes = Vec::from_iter(run.iter().map(|write| write.envelope.clone()));
            if let Err(error) =
                log.write_behind(&envelopes, run[0].position, self.limits.cache_bytes)
            {
                if may_pass(&error) {
                    self.pause_writes(log.id, &error);
                } else {
                    self.give_up(log, "write", &error);
                    return writes.len();
                }
                break;
            }
            written += run.len();
        }
        self.unsynced.note(log, &writes[..written], &self.limits);
        written
    }

    fn take(&mut self, task: FileTask) {
        match task {
            FileTask::Begin => {
                self.may_release = true;
                // The core did not listen before.
                self.broken.keys().for_each(|id| self.folder.notify(*id));
                self.done_through = self.done_through.max(self.replayed_through);
                self.store_checkpoint();
            }
            FileTask::RestoreCheckpoint => self.restore_checkpoint(),
            FileTask::GiveUp(log, error) => self.give_up(&log, "write", &error),
            FileTask::Close(closing) => self.closings.push_back(closing),
            FileTask::Install {
                log,
                summary,
                keep_old,
                done,
            } => {
                // Without this handle, the rename would free the old file at once.
                let replaced = self.folder.disk.open(&file_name(log.id));
                let outcome = log.install(&summary, keep_old).and_then(|()| {
                    self.let_go(log.id);
                    let confirmed = log.confirm_install();
                    confirmed.inspect_err(|error| self.fail("install", self.path(log.id), error))
                });
                if let (Ok(()), Ok(file)) = (&outcome, replaced) {
                    self.folder.trash.free(file);
                }
                let _ = done.send(outcome);
            }
            FileTask::Forget { lsn, segment } => {
                self.delete(segment);
                self.done_through = lsn;
            }
            FileTask::Write(..) | FileTask::Stop => unreachable!("`turn` handles these"),
        }
    }

    fn delete(&mut self, segment: SegmentId) {
        self.let_go(segment);
        self.has_deleted = true;
        if let Err(error) = self.folder.remove_copy(segment) {
            tracing::error!(%error, file = self.path(segment), "cannot delete a file");
            self.undeleted.push(segment);
        }
    }

    /// Forgets a file that needs nothing from the journal any more.
    fn let_go(&mut self, segment: SegmentId) {
        self.unsynced.remove(segment);
        self.postponed.remove(segment);
        self.broken.remove(&segment);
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
        let segment = closing.log.id;
        let began = Instant::now();
        let outcome = if self.postponed.has(segment) {
            Ok(closing.retry_later())
        } else {
            closing.step()
        };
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
            Err(error) => self.give_up(&closing.log, "close", &error),
        }
        true
    }

    /// Makes deletions durable, and releases the journal entries before the oldest unsynced write.
    fn release(&mut self) {
        if !self.failed
            && std::mem::take(&mut self.has_deleted)
            && let Err(error) = self.folder.disk.sync_dir()
        {
            self.fail("sync", "the folder segments".to_owned(), &error);
        }
        let oldest = self
            .unsynced
            .first_lsn()
            .into_iter()
            .chain(self.postponed.first_lsn())
            .chain(self.kept_for_broken_files());
        let needed = oldest.min().unwrap_or(self.done_through.next());
        if self.may_release && !self.failed && needed.0 > self.checkpoint.journal_from {
            self.checkpoint.journal_from = needed.0;
            self.store_checkpoint();
        }
    }

    fn restore_checkpoint(&mut self) {
        let is_behind = |found: Checkpoint| found.journal_from < self.checkpoint.journal_from;
        if self.may_release && Checkpoint::read(&*self.folder.disk).is_ok_and(is_behind) {
            tracing::warn!("segments/checkpoint is missing or outdated; the node writes it again");
            self.store_checkpoint();
        }
    }

    fn store_checkpoint(&mut self) {
        match self.checkpoint.write(&*self.folder.disk) {
            Ok(()) => self.journal.release(Lsn(self.checkpoint.journal_from)),
            // The next release tries again.
            Err(error) if is_shortage(&error) => self.checkpoint.journal_from -= 1,
            Err(error) => self.fail("write", "segments/checkpoint".to_owned(), &error),
        }
    }

    fn retry_deletions(&mut self) {
        if Instant::now() < self.delete_at {
            return;
        }
        self.delete_at = Instant::now() + DELETE_EVERY;
        self.has_deleted |= !self.undeleted.is_empty();
        self.undeleted
            .retain(|segment| self.folder.remove_copy(*segment).is_err());
    }
}
