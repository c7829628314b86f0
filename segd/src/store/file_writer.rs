//! The handle of the thread that copies journal entries into segment files, syncs, closes, replaces
//! and deletes the files, and releases the journal's entries. `file_loop` is the thread itself.

use super::checkpoint::Checkpoint;
use super::closing::Closing;
use super::file_loop::FileLoop;
use super::folder::Folder;
use super::footer::Summary;
use super::log::SegmentLog;
use crate::process::config::SegdLimits;
use crate::store::entry::RawEnvelope;
use seamlog_journal::{Journal, Lsn};
use seamlog_wire::SegmentId;
use seamlog_work::{Bell, Worker};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use tokio::sync::oneshot;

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
    /// Store the checkpoint, and from now on release journal entries.
    Begin,
    /// Store the checkpoint again if its file was deleted or changed.
    RestoreCheckpoint,
    /// Write no more to this file, in which a write has failed at startup.
    GiveUp(Arc<SegmentLog>, std::io::Error),
    /// Close a complete replica, after `close_delay_ms`.
    Close(Box<Closing>),
    /// Replace the segment's file with its finished `ID.part`.
    Install {
        log: Arc<SegmentLog>,
        summary: Box<Summary>,
        /// Set the old file aside if it is not closed. A closed one is set aside if its digest
        /// differs.
        keep_old: bool,
        done: oneshot::Sender<std::io::Result<()>>,
    },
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
    /// Starts the thread for the segment files in `folder`. `checkpoint` is the first to store.
    pub fn start(
        folder: Arc<Folder>,
        limits: &SegdLimits,
        journal: Journal,
        checkpoint: Checkpoint,
    ) -> std::io::Result<FileWriter> {
        let (tasks, queue) = mpsc::channel();
        let queued = Arc::new(AtomicUsize::new(0));
        let run = FileLoop::new(
            queue,
            Arc::clone(&queued),
            folder,
            limits.clone(),
            journal,
            checkpoint,
        );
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

    /// Queues a task. Never blocks. If the thread has ended, logs an error and drops the task.
    pub fn send(&self, task: FileTask) {
        // While writes wait, the thread wakes by itself every `write_step_ms`.
        let mut wakes = true;
        if let FileTask::Write(_, FileWrite { envelope, .. }) = &task {
            wakes = self.queued.fetch_add(envelope.size(), Ordering::Relaxed) == 0;
        }
        if self.tasks.send(task).is_err() {
            tracing::error!("the file writer has stopped; the journal grows until a restart");
        }
        if wakes {
            self.sent.ring();
        }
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
