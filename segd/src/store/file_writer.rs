//! The background thread that copies journal entries into segment files, syncs the files, and
//! releases the journal's entries.
//!
//! An entry goes into a file only once it is durable in the journal, so a restart can tell damage
//! from a torn write (`restore`). Files are synced one at a time, with pauses, to keep the
//! journal's latency steady.

use super::log::{SegmentLog, file_name};
use crate::config::SegdLimits;
use crate::entry::RawEnvelope;
use seam_journal::{Disk, Journal, Lsn, whole};
use seam_wire::SegmentId;
use seam_work::{Bell, Next, Work, Worker};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant};

/// How long a decided segment keeps its newest records in memory.
const CLOSE_AFTER: Duration = Duration::from_secs(5);
/// How often the loop looks for such segments.
const CLOSE_EVERY: Duration = Duration::from_secs(1);
/// How often the loop checks whether the next entry has become durable.
const DURABLE_POLL: Duration = Duration::from_millis(5);

/// An envelope that the journal has and its segment file needs.
pub struct FileWrite {
    /// The journal entry that holds the envelope.
    pub lsn: Lsn,
    pub envelope: RawEnvelope,
    /// The envelope's byte position in the segment file.
    pub position: u64,
}

/// Work for the thread. Tasks must be sent in the order of their journal entries.
pub enum FileTask {
    /// Write the envelope to this segment's file, once its journal entry is durable.
    Write(Arc<SegmentLog>, FileWrite),
    /// Delete the segment's file, once its tombstone at `lsn` is durable.
    Forget { lsn: Lsn, segment: SegmentId },
    /// Sync all files and end the thread.
    Stop,
}

/// The handle of the thread.
pub struct FileWriter {
    tasks: mpsc::Sender<FileTask>,
    /// The bytes of envelopes that wait to be written.
    queued: Arc<AtomicUsize>,
    /// Wakes the thread when a task is sent.
    sent: Bell,
    /// `None` after `stop`.
    worker: parking_lot::Mutex<Option<Worker>>,
}

impl FileWriter {
    /// Starts the thread for the segment files in `dir`.
    pub fn start(
        dir: Arc<dyn Disk>,
        limits: &SegdLimits,
        journal: Journal,
    ) -> std::io::Result<FileWriter> {
        let (tasks, queue) = mpsc::channel();
        let queued = Arc::new(AtomicUsize::new(0));
        let run = FileWriteLoop {
            queue,
            queued: Arc::clone(&queued),
            next: None,
            durable_through: journal.synced_through(),
            dir,
            pause: Duration::from_millis(limits.sync_pause_ms.max(1)),
            limits: limits.clone(),
            journal,
            dirty: BTreeMap::new(),
            logs: BTreeMap::new(),
            undeleted: Vec::new(),
            done_through: Lsn(0),
            last_sync: Instant::now(),
            last_close_check: Instant::now(),
            failed: false,
        };
        let sent = Bell::default();
        let worker = Worker::start("segment-files", sent.clone(), run)?;
        Ok(FileWriter {
            tasks,
            queued,
            sent,
            worker: parking_lot::Mutex::new(Some(worker)),
        })
    }

    /// Returns the bytes of envelopes that wait to be written.
    pub fn queued_bytes(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Queues a task and wakes the thread. Never blocks. If the thread has ended, logs an error and
    /// drops the task.
    pub fn send(&self, task: FileTask) {
        if let FileTask::Write(_, FileWrite { envelope, .. }) = &task {
            self.queued.fetch_add(envelope.size(), Ordering::Relaxed);
        }
        if self.tasks.send(task).is_err() {
            tracing::error!("the file writer has stopped; the journal grows until a restart");
        }
        self.sent.ring();
    }

    /// Waits until the thread has written and synced all queued data and has ended. After a disk
    /// failure, it discards the data instead. A second call does nothing.
    pub fn stop(&self) {
        if let Some(worker) = self.worker.lock().take() {
            self.send(FileTask::Stop);
            if worker.join().is_err() {
                tracing::error!("the file writer panicked");
            }
        }
    }
}

/// The unsynced writes of one segment file.
struct UnsyncedWrites {
    /// The journal entry of the oldest one. The journal must keep it and all later entries.
    first_lsn: Lsn,
    /// When the oldest one was written.
    since: Instant,
    /// The total size of their envelopes.
    bytes: u64,
}

/// The state of the thread.
struct FileWriteLoop {
    queue: mpsc::Receiver<FileTask>,
    /// The bytes of envelopes that wait to be written; shared with the handle.
    queued: Arc<AtomicUsize>,
    /// A task taken from the queue whose journal entry is not durable yet.
    next: Option<FileTask>,
    /// The journal's last durable entry, as of the last check.
    durable_through: Lsn,
    /// The directory of the segment files.
    dir: Arc<dyn Disk>,
    limits: SegdLimits,
    /// The shortest time between two syncs, except at the stop. Also the longest sleep of the idle
    /// thread.
    pause: Duration,
    /// The loop asks it what is durable, releases its entries, and fails it if a file fails.
    journal: Journal,
    /// The files with unsynced writes.
    dirty: BTreeMap<SegmentId, UnsyncedWrites>,
    /// The logs whose files this thread keeps open.
    logs: BTreeMap<SegmentId, Arc<SegmentLog>>,
    /// The segments whose file could not be deleted. The loop keeps trying.
    undeleted: Vec<SegmentId>,
    /// The last journal entry that was applied to the files, synced or not; 0 before the first.
    done_through: Lsn,
    /// When the last sync of any segment file ended; at first, when the thread started.
    last_sync: Instant,
    /// When the loop last looked for decided segments to close.
    last_close_check: Instant,
    /// The journal or a segment file has failed. The loop discards all tasks and releases nothing.
    failed: bool,
}

impl Work for FileWriteLoop {
    fn turn(&mut self) -> Next {
        let pause = match self.next.take().map_or_else(|| self.queue.try_recv(), Ok) {
            Ok(FileTask::Stop) | Err(TryRecvError::Disconnected) => {
                self.finish();
                return Next::End;
            }
            Ok(task) if self.may_take(&task) => {
                self.take(task);
                None
            }
            Ok(task) => {
                self.next = Some(task);
                Some(DURABLE_POLL)
            }
            Err(TryRecvError::Empty) => Some(self.pause),
        };
        self.sync_one_if_due();
        self.close_decided();
        pause.map_or(Next::Again, |pause| {
            Next::Wait(Some(Instant::now() + pause))
        })
    }
}

impl FileWriteLoop {
    /// Returns whether the task's journal entry is durable, or never will be.
    fn may_take(&mut self, task: &FileTask) -> bool {
        let (FileTask::Write(_, FileWrite { lsn, .. }) | FileTask::Forget { lsn, .. }) = task
        else {
            return true;
        };
        if *lsn > self.durable_through {
            self.failed |= self.journal.failed().is_some();
            self.durable_through = self.journal.synced_through();
        }
        self.failed || *lsn <= self.durable_through
    }

    /// Fails the journal too: the node must not acknowledge entries that it can never release.
    fn fail(&mut self, segment: SegmentId, action: &str, error: &std::io::Error) {
        self.failed = true;
        self.journal
            .fail(format!("could not {action} the file of {segment}: {error}"));
    }

    fn finish(&mut self) {
        while !self.failed
            && let Some((&segment, _)) = self.dirty.first_key_value()
        {
            self.sync(segment);
        }
        self.release();
    }

    fn take(&mut self, task: FileTask) {
        if let FileTask::Write(_, FileWrite { envelope, .. }) = &task {
            self.queued.fetch_sub(envelope.size(), Ordering::Relaxed);
        }
        if self.failed {
            return; // The next start finds the entry in the journal.
        }
        match task {
            FileTask::Write(log, write) => {
                let (segment, lsn) = (log.id, write.lsn);
                self.undeleted.retain(|other| *other != segment);
                let (envelope, position) = (write.envelope, write.position);
                if let Err(error) = log.write_behind(&envelope, position, self.limits.cache_bytes) {
                    return self.fail(segment, "write", &error);
                }
                let fresh = UnsyncedWrites {
                    first_lsn: lsn,
                    since: Instant::now(),
                    bytes: 0,
                };
                self.dirty.entry(segment).or_insert(fresh).bytes += envelope.size() as u64;
                self.logs.entry(segment).or_insert(log);
                self.done_through = lsn;
            }
            FileTask::Forget { lsn, segment } => {
                self.dirty.remove(&segment);
                self.logs.remove(&segment);
                if let Err(error) = whole::remove(&*self.dir, &file_name(segment)) {
                    tracing::error!(%error, %segment, "cannot delete a segment's file");
                    self.undeleted.push(segment);
                }
                self.done_through = lsn;
            }
            FileTask::Stop => {}
        }
    }

    fn sync_one_if_due(&mut self) {
        if self.failed || self.last_sync.elapsed() < self.pause {
            return;
        }
        let age = Duration::from_millis(self.limits.sync_age_ms);
        let due = |dirty: &UnsyncedWrites| {
            dirty.bytes >= self.limits.sync_bytes || dirty.since.elapsed() >= age
        };
        let due = self.dirty.iter().filter(|(_, dirty)| due(dirty));
        if let Some((&segment, _)) = due.min_by_key(|(_, dirty)| dirty.first_lsn) {
            self.sync(segment);
            self.release();
        }
    }

    fn sync(&mut self, segment: SegmentId) {
        self.dirty.remove(&segment);
        let Some(log) = self.logs.get(&segment) else {
            return;
        };
        let synced = log.sync();
        self.last_sync = Instant::now();
        if let Err(error) = synced {
            self.fail(segment, "sync", &error);
        }
    }

    /// Releases the journal entries before the oldest unsynced write.
    fn release(&self) {
        if self.failed {
            return;
        }
        let oldest_dirty = self.dirty.values().map(|dirty| dirty.first_lsn).min();
        self.journal
            .release(oldest_dirty.unwrap_or(self.done_through.next()));
    }

    /// Frees the caches and file descriptors of segments that are decided and synced, and retries
    /// failed deletions.
    fn close_decided(&mut self) {
        if self.last_close_check.elapsed() < CLOSE_EVERY {
            return;
        }
        self.last_close_check = Instant::now();
        let remove = |segment| whole::remove(&*self.dir, &file_name(segment));
        self.undeleted.retain(|segment| remove(*segment).is_err());
        let dirty = &self.dirty;
        self.logs
            .retain(|segment, log| dirty.contains_key(segment) || !log.close_decided(CLOSE_AFTER));
    }
}
