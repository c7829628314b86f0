//! The handle of an open journal. It owns two threads: one writes and syncs, and one keeps spare
//! (free, preallocated) files ready for the writer.

use crate::engine::JournalEngine;
use crate::ledger::Ledger;
use crate::pool::SpareFileLoop;
use crate::queue::Queue;
use crate::write_loop::WriteLoop;
use crate::{
    CompleteWhen, Disk, Entry, JournalConfig, JournalError, JournalStats, JournalUsage, Lsn,
    OpenError, OpenReport,
};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::traps::{self, Trap};
use seamlog_work::Worker;
use std::sync::Arc;

/// A callback that the writer thread calls once for each accepted append, with the entry's number
/// or the journal's failure. It must not block; if it panics, the journal fails.
pub type Completion = Box<dyn FnOnce(Result<Lsn, JournalError>) + Send>;

/// An open journal. Clones share it. Dropping the last clone shuts it down, which blocks.
#[derive(Clone)]
pub struct Journal {
    inner: Arc<OpenJournal>,
}

struct OpenJournal {
    /// The accepted appends that wait for the writer thread.
    queue: Arc<Queue>,
    /// Tracks which entries are synced and released, and in which files. It also holds the free
    /// files, the counters and the failure flag.
    ledger: Arc<Ledger>,
    /// The writer thread, then the spare-file thread. Empty after the shutdown.
    workers: Mutex<Vec<Worker>>,
}

impl Journal {
    /// Opens or creates the journal in `config.dir`. Passes every intact entry to `replay`, in
    /// order, and makes those entries durable before it returns. Blocks.
    ///
    /// Released entries may be replayed too, because only whole files are recycled. A replayed
    /// slice shares the memory of its group; copy it to keep it for long. If the open fails, the
    /// caller must discard the replayed entries.
    pub fn open(
        config: JournalConfig,
        replay: impl FnMut(Lsn, Bytes),
    ) -> Result<(Journal, OpenReport), OpenError> {
        config.validate()?;
        let disk = crate::disk::open_dir(&config.dir)?;
        Self::open_on(disk, config, replay)
    }

    /// Like [`Journal::open`], on any [`Disk`]. Ignores `config.dir`.
    pub fn open_on(
        disk: Arc<dyn Disk>,
        config: JournalConfig,
        replay: impl FnMut(Lsn, Bytes),
    ) -> Result<(Journal, OpenReport), OpenError> {
        let (JournalEngine { writer }, report) = JournalEngine::open(disk, &config, replay)?;
        let pool = writer.ledger.pool.clone();
        let queue = Arc::new(Queue::new(config, report.next_lsn, pool.supplied.clone()));
        // A failure in either thread closes the queue before any append completes with the error.
        let weak = Arc::downgrade(&queue);
        pool.health.on_failure(Box::new(move |error| {
            if let Some(queue) = weak.upgrade() {
                queue.refuse(error.clone());
            }
        }));
        let inner = Arc::new(OpenJournal {
            queue: queue.clone(),
            ledger: writer.ledger.clone(),
            workers: Mutex::default(),
        });
        // If the second thread cannot start, dropping `inner` joins the first and frees the
        // directory.
        let keep = |started: std::io::Result<Worker>| {
            let kept = started.map(|worker| inner.workers.lock().push(worker));
            kept.map_err(OpenError::io("start thread", "journal"))
        };
        let arrived = queue.arrived.clone();
        let changed = pool.changed.clone();
        let writes = WriteLoop::new(queue, writer);
        let spares = SpareFileLoop::new(pool);
        keep(Worker::start("journal-writer", arrived, writes))?;
        keep(Worker::start("journal-files", changed, spares))?;
        Ok((Journal { inner }, report))
    }

    /// Queues an entry and returns its number at once. The writer thread calls `done` when the
    /// entry has reached `durability`. Entries of the same durability complete in order.
    ///
    /// On `Err` nothing was queued, and `done` is never called.
    pub fn append(
        &self,
        entry: impl Into<Entry>,
        durability: CompleteWhen,
        done: Completion,
    ) -> Result<Lsn, JournalError> {
        self.append_all(vec![entry.into()], durability, done)
    }

    /// Queues several entries atomically, so that they share a sync if they fit in one group.
    /// Returns the number of the first entry; the others follow consecutively. `done` is called
    /// once, for the last entry, and never if `entries` is empty.
    ///
    /// On `Err` nothing was queued, and `done` is never called.
    pub fn append_all(
        &self,
        entries: Vec<Entry>,
        durability: CompleteWhen,
        done: Completion,
    ) -> Result<Lsn, JournalError> {
        self.inner.queue.push_all(entries, durability, done)
    }

    /// Declares that the entries below `before` are no longer needed. Files that hold only such
    /// entries are recycled once they are synced. A lower value than before has no effect.
    pub fn release(&self, before: Lsn) {
        self.inner.ledger.release(before);
    }

    /// Returns the number that the next append will get.
    pub fn next_lsn(&self) -> Lsn {
        self.inner.queue.next_lsn()
    }

    /// Returns the last durable entry, or `Lsn(0)` if there is none.
    pub fn synced_through(&self) -> Lsn {
        self.inner.ledger.synced_through()
    }

    /// Returns the durations of syncs in microseconds, rounded up by at most a quarter, and how
    /// often each occurred.
    pub fn sync_counts_us(&self) -> Vec<(u64, u64)> {
        self.inner.ledger.pool.counters.lock().sync.counts_us()
    }

    /// Returns the counters since the open, and the current gauges.
    pub fn stats(&self) -> JournalStats {
        let OpenJournal { queue, ledger, .. } = &*self.inner;
        let mut stats = ledger.pool.counters.lock().snapshot();
        stats.files_ready = ledger.pool.ready_count() as u64;
        stats.pinned_bytes = ledger.pinned_bytes();
        queue.fill_in(&mut stats);
        stats
    }

    /// Returns how much of the journal's files is in use. Cheaper than [`Journal::stats`].
    pub fn usage(&self) -> JournalUsage {
        let ledger = &self.inner.ledger;
        let pinned_bytes = ledger.pinned_bytes();
        let free = ledger.pool.free.lock();
        JournalUsage {
            pinned_bytes,
            limit_bytes: ledger.pool.config.limit_bytes(),
            has_spare: !free.ready.is_empty(),
            waits_for_file: free.is_awaited,
        }
    }

    /// Returns the bytes that wait to be written, including 64 bytes of overhead for each entry.
    pub fn queued_bytes(&self) -> usize {
        self.inner.queue.bytes()
    }

    /// Marks the journal as permanently failed: calls the listeners, and fails all queued and later
    /// appends. An earlier failure keeps its reason. The owner calls this when its other files on
    /// the same disk fail.
    pub fn fail(&self, reason: String) {
        self.inner.ledger.pool.health.fail(reason);
    }

    /// Checks that the next open would find the files that this journal uses, and records how far
    /// it has synced. Restores a deleted or replaced file, while writes to it wait. Fails the
    /// journal if a file was cut or overwritten, or the folder is gone. Blocks.
    ///
    /// The owner calls this a few times a minute. It does nothing after a failure or a shutdown.
    pub fn check_files(&self) {
        if self.inner.queue.is_closed() || traps::active(Trap::JournalFilesUnwatched) {
            return;
        }
        match self.inner.ledger.find_loss() {
            Ok(None) => {}
            Ok(Some(loss)) => self.fail(loss),
            Err(error) => tracing::warn!(%error, "cannot check the journal's files"),
        }
    }

    /// The failure, if the journal failed.
    pub fn failed(&self) -> Option<JournalError> {
        self.inner.ledger.pool.health.failure()
    }

    /// Calls `listener` once: on the thread that detects the journal's failure, or at once if the
    /// journal has already failed.
    pub fn on_failure(&self, listener: impl FnOnce(&JournalError) + Send + 'static) {
        self.inner.ledger.pool.health.on_failure(Box::new(listener));
    }

    /// Refuses further appends, writes and syncs the queued ones, and joins the threads. Blocks; do
    /// not call it from a completion. Returns `Err` if the journal has failed, or has no room for
    /// the queued appends.
    pub fn shutdown(&self) -> Result<(), JournalError> {
        // A deleted file can be restored only while it is open.
        self.check_files();
        self.inner.shut_down();
        self.failed().map_or(Ok(()), Err)
    }
}

impl OpenJournal {
    fn shut_down(&self) {
        self.queue.refuse(JournalError::Closed);
        // The lock stays held, so that a concurrent shutdown waits too.
        let mut workers = self.workers.lock();
        for worker in workers.drain(..) {
            // A completion may drop the last handle on the writer thread. `join` then returns at
            // once.
            if worker.join().is_err() {
                let health = &self.ledger.pool.health;
                health.fail("a journal thread panicked".to_owned());
            }
            self.ledger.pool.stop();
        }
    }
}

impl Drop for OpenJournal {
    fn drop(&mut self) {
        self.shut_down();
    }
}
