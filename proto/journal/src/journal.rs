//! The handle, and the two loops behind it: one writes and syncs, one keeps the supply of files.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;
use seam_work::{Next, Work, Worker};
use tokio::sync::oneshot;

use crate::Lsn;
use crate::config::{Durability, JournalConfig};
use crate::disk::Disk;
use crate::entry::Entry;
use crate::error::{JournalError, OpenError};
use crate::health::Health;
use crate::ledger::Ledger;
use crate::pool::{Keeper, Pool};
use crate::queue::{Pending, Queue, Turn, cost};
use crate::recover::{OpenReport, recover};
use crate::stats::{Counters, JournalStats};
use crate::writer::Writer;

/// Called once per accepted append, by the writer: it must be short and must not block.
pub type Completion = Box<dyn FnOnce(Result<Lsn, JournalError>) + Send>;

/// An open journal. Clones share it; dropping the last one shuts it down and waits for it.
#[derive(Clone)]
pub struct Journal {
    inner: Arc<Inner>,
}

struct Inner {
    parts: Arc<Parts>,
    workers: Mutex<Vec<Worker>>,
}

/// What the handle and the loops share.
struct Parts {
    config: JournalConfig,
    queue: Queue,
    ledger: Arc<Ledger>,
    pool: Arc<Pool>,
    health: Arc<Health>,
    counters: Arc<Counters>,
}

impl Journal {
    /// Opens the journal in `config.dir`, making it if there is none. Hands every intact entry to
    /// `replay`, in order, and makes sure they are durable, before it returns. Blocks.
    ///
    /// Entries that were released may be replayed too, since only whole files are let go. A
    /// replayed slice shares the memory of its group; copy it to keep it long. What `replay` was
    /// given counts only if the open succeeds.
    ///
    /// Errors: settings out of bounds, the directory in use, a disk error, or corruption of what
    /// was once synced.
    pub fn open(
        config: JournalConfig,
        replay: impl FnMut(Lsn, Bytes),
    ) -> Result<(Journal, OpenReport), OpenError> {
        config.validate()?;
        let disk = crate::disk::open_dir(&config.dir)?;
        Self::open_on(disk, config, replay)
    }

    /// Like [`Journal::open`], on any [`Disk`]; `config.dir` is not looked at. The disk is let go
    /// when every clone of the journal is dropped.
    pub fn open_on(
        disk: Arc<dyn Disk>,
        config: JournalConfig,
        mut replay: impl FnMut(Lsn, Bytes),
    ) -> Result<(Journal, OpenReport), OpenError> {
        config.validate()?;
        let found = recover(&*disk, &config, &mut replay)?;
        let (health, counters) = (Arc::new(Health::default()), Arc::new(Counters::default()));
        let next_lsn = found.report.next_lsn;
        let pool = Pool::new(
            disk,
            config.clone(),
            health.clone(),
            counters.clone(),
            found.supply,
        );
        pool.start(found.synced_through)?;
        let (pool, ledger) = (
            Arc::new(pool),
            Arc::new(Ledger::new(found.closed, next_lsn, found.synced_through)),
        );
        let writer = Writer::new(
            pool.clone(),
            ledger.clone(),
            counters.clone(),
            found.run,
            next_lsn,
        );
        let queue = Queue::new(&config, next_lsn);
        let parts = Arc::new(Parts {
            config,
            queue,
            ledger,
            pool,
            health,
            counters,
        });
        let journal = Journal {
            inner: Arc::new(Inner {
                parts: parts.clone(),
                workers: Mutex::default(),
            }),
        };
        // A failure found by either loop ends the other, and refuses appends before anything
        // completes with it.
        let weak = Arc::downgrade(&parts);
        parts.health.on_failure(Box::new(move |error| {
            if let Some(parts) = weak.upgrade() {
                parts.queue.refuse(error.clone());
            }
        }));
        let started = OpenError::io("start thread", "journal");
        let mut workers = journal.inner.workers.lock();
        let (pool, written, changed) = (
            parts.pool.clone(),
            parts.queue.arrived(),
            parts.pool.changed(),
        );
        let run = Run {
            parts,
            writer,
            unsynced: Vec::new(),
            lazy_since: None,
        };
        let writer =
            Worker::start("journal-writer", written, run).map(|writer| workers.push(writer));
        let files =
            writer.and_then(|()| Worker::start("journal-files", changed, Keeper::new(pool)));
        // The writer is waited for where the other cannot be started, so that the directory is free
        // then.
        let files = files.map(|files| workers.push(files));
        drop(workers);
        files.map_err(started)?;
        Ok((journal, found.report))
    }

    /// Queues an entry and returns its number at once. `done` is called by the writer when the
    /// entry is as durable as asked; entries of the same durability complete in the order of their
    /// numbers.
    ///
    /// On `Err` nothing was queued and `done` is dropped uncalled.
    pub fn append(
        &self,
        entry: impl Into<Entry>,
        durability: Durability,
        done: Completion,
    ) -> Result<Lsn, JournalError> {
        self.append_all(vec![entry.into()], durability, done)
            .map(|numbers| numbers[0])
    }

    /// Queues entries that belong together: the writer finds all of them in its queue or none, so
    /// that they share a sync where the group has room. `done` is called once, for the last.
    ///
    /// On `Err` nothing was queued and `done` is dropped uncalled.
    pub fn append_all(
        &self,
        entries: Vec<Entry>,
        durability: Durability,
        done: Completion,
    ) -> Result<Vec<Lsn>, JournalError> {
        let parts = &self.inner.parts;
        let pushed = parts.queue.push_all(entries, durability, done);
        match &pushed {
            Ok(numbers) => parts
                .counters
                .appends
                .fetch_add(numbers.len() as u64, Relaxed),
            Err(JournalError::Overloaded { .. }) => parts.counters.overloaded.fetch_add(1, Relaxed),
            Err(
                JournalError::TooLarge { .. } | JournalError::Failed { .. } | JournalError::Closed,
            ) => 0,
        };
        pushed
    }

    /// Like [`Journal::append`], with a channel for the completion.
    #[allow(clippy::type_complexity)]
    pub fn submit(
        &self,
        entry: impl Into<Entry>,
        durability: Durability,
    ) -> Result<(Lsn, oneshot::Receiver<Result<Lsn, JournalError>>), JournalError> {
        let (sender, receiver) = oneshot::channel();
        // A receiver that was dropped no longer cares.
        let done = Box::new(move |outcome| drop(sender.send(outcome)));
        Ok((self.append(entry, durability, done)?, receiver))
    }

    /// Appends and waits. Dropping the future does not undo the append.
    pub async fn write(
        &self,
        entry: impl Into<Entry>,
        durability: Durability,
    ) -> Result<Lsn, JournalError> {
        let (_, receiver) = self.submit(entry, durability)?;
        receiver.await.unwrap_or_else(|_| {
            Err(self
                .inner
                .parts
                .health
                .failure()
                .unwrap_or(JournalError::Closed))
        })
    }

    /// Everything before `before` is no longer needed. Files wholly below it are recycled once they
    /// are synced. A lower value than an earlier one does nothing.
    pub fn release(&self, before: Lsn) {
        self.inner
            .parts
            .ledger
            .release(before, &self.inner.parts.pool);
    }

    /// Bytes of files that cannot be recycled yet: whole files for those written full or by an
    /// earlier run, the used part for the one being written (none of it, if all was released).
    pub fn pinned_bytes(&self) -> u64 {
        self.inner.parts.ledger.pinned_bytes()
    }

    /// The number the next append gets.
    pub fn next_lsn(&self) -> Lsn {
        self.inner.parts.queue.next_lsn()
    }

    /// Everything up to here, inclusive, is durable. `Lsn(0)` if nothing is.
    pub fn synced_through(&self) -> Lsn {
        self.inner.parts.ledger.synced_through()
    }

    /// Counters since the open.
    pub fn stats(&self) -> JournalStats {
        let parts = &self.inner.parts;
        JournalStats {
            files_ready: parts.pool.ready() as u64,
            queued_bytes: parts.queue.bytes() as u64,
            pinned_bytes: parts.ledger.pinned_bytes(),
            ..parts.counters.snapshot()
        }
    }

    /// Bytes that wait to be written.
    pub fn queued_bytes(&self) -> usize {
        self.inner.parts.queue.bytes()
    }

    /// Fails the journal, for an owner whose other files on this disk failed: nothing is durable
    /// from now on.
    pub fn fail(&self, reason: String) {
        self.inner.parts.health.fail(reason);
    }

    /// The failure, if the journal failed.
    pub fn failed(&self) -> Option<JournalError> {
        self.inner.parts.health.failure()
    }

    /// Calls `listener` once when the journal fails, by the loop that found out, or now if it has
    /// already failed.
    pub fn on_failure(&self, listener: impl FnOnce(&JournalError) + Send + 'static) {
        self.inner.parts.health.on_failure(Box::new(listener));
    }

    /// Refuses further appends, writes and syncs what is queued, and waits for the loops. Blocks.
    /// Not from a completion. `Err` if the journal has failed.
    pub fn shutdown(&self) -> Result<(), JournalError> {
        self.inner.shut_down();
        self.failed().map_or(Ok(()), Err)
    }
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Journal")
            .field("next_lsn", &self.next_lsn())
            .field("failed", &self.failed())
            .finish()
    }
}

impl Inner {
    fn shut_down(&self) {
        self.parts.queue.refuse(JournalError::Closed);
        // Held throughout: whoever shuts down second waits as well. The writer comes first.
        let mut workers = self.workers.lock();
        for worker in workers.drain(..) {
            // The last handle may be dropped by a completion, in the writer's own turn: it ends on
            // its own.
            if worker.join().is_err() {
                self.parts
                    .health
                    .fail("a journal thread panicked".to_owned());
            }
            self.parts.pool.stop();
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shut_down();
    }
}

impl Parts {
    /// Refuses appends from now on and completes all that is queued with the error.
    fn refuse_all(&self, error: &JournalError) {
        // The thread that found the failure may not have come to this yet; nothing may slip in
        // behind the drain.
        self.queue.refuse(error.clone());
        for pending in self.queue.drain() {
            (pending.done)(Err(error.clone()));
        }
    }
}

/// The writer's loop.
struct Run {
    parts: Arc<Parts>,
    writer: Writer,
    /// Written, and to be completed by the next sync.
    unsynced: Vec<(Lsn, Completion)>,
    /// When the oldest write was made that no sync has covered yet.
    lazy_since: Option<Instant>,
}

impl Work for Run {
    fn turn(&mut self) -> Next {
        if self.parts.health.is_failed() {
            return Next::End;
        }
        let outcome = match self.parts.queue.take() {
            Turn::Write(batch) => self.write(batch),
            Turn::Idle => match self
                .lazy_since
                .map(|since| since + self.parts.config.lazy_sync_delay)
            {
                Some(due) if due <= Instant::now() => self.sync(),
                due => return Next::Wait(due),
            },
            Turn::End => {
                if !self.parts.health.is_failed()
                    && let Err(error) = self.writer.close()
                {
                    self.fail("sync at the end", &error);
                }
                return Next::End;
            }
        };
        if outcome.is_ok() {
            Next::Again
        } else {
            Next::End
        }
    }
}

impl Run {
    fn write(&mut self, batch: Vec<Pending>) -> Result<(), JournalError> {
        let bytes = batch.iter().map(|pending| cost(pending.entry.len())).sum();
        let (entries, waiting): (Vec<Entry>, Vec<_>) = batch
            .into_iter()
            .map(|pending| {
                (
                    pending.entry,
                    (pending.lsn, pending.durability, pending.done),
                )
            })
            .unzip();
        let written = self.writer.write(&entries);
        drop(entries);
        self.parts.queue.written(bytes);
        let error = written.err().map(|error| self.fail("write", &error));
        self.lazy_since.get_or_insert_with(Instant::now);
        for (lsn, durability, done) in waiting {
            match durability {
                // After an error all of them wait for the end of the thread, which completes them
                // with it, in order.
                Durability::Written if error.is_none() => done(Ok(lsn)),
                Durability::Written | Durability::Synced => self.unsynced.push((lsn, done)),
            }
        }
        if let Some(error) = error {
            return Err(error);
        }
        let is_lazy_over = self
            .lazy_since
            .is_some_and(|since| since.elapsed() >= self.parts.config.lazy_sync_delay);
        let is_lazy_full = self.writer.unsynced_bytes() >= self.parts.config.lazy_sync_bytes;
        if self.unsynced.is_empty() && !is_lazy_over && !is_lazy_full {
            Ok(())
        } else {
            self.sync()
        }
    }

    fn sync(&mut self) -> Result<(), JournalError> {
        self.lazy_since = None;
        match self.writer.sync() {
            Ok(()) => {
                self.complete_unsynced(&Ok(()));
                Ok(())
            }
            Err(error) => Err(self.fail("sync", &error)),
        }
    }

    fn complete_unsynced(&mut self, outcome: &Result<(), JournalError>) {
        for (lsn, done) in self.unsynced.drain(..) {
            done(outcome.clone().map(|()| lsn));
        }
    }

    fn fail(&self, action: &str, error: &std::io::Error) -> JournalError {
        self.parts
            .health
            .fail(format!("could not {action}: {error}"))
    }
}

/// Nothing may wait for ever on a writer that has ended.
impl Drop for Run {
    fn drop(&mut self) {
        if thread::panicking() {
            self.parts
                .health
                .fail("the journal writer panicked".to_owned());
        }
        if let Some(error) = self.parts.health.failure() {
            self.complete_unsynced(&Err(error.clone()));
            self.parts.refuse_all(&error);
        }
    }
}
