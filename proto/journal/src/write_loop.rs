//! The journal's writer thread: takes queued entries, writes and syncs them as one group, and calls
//! their completions.

use crate::health::FailureFlag;
use crate::pace::JournalPace;
use crate::pool::ROOM_POLL;
use crate::queue::{Queue, QueuedAppend, cost};
use crate::writer::GroupWriter;
use crate::{CompleteWhen, Completion, JournalError, Lsn};
use seamlog_work::{Next, Work};
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct WriteLoop {
    queue: Arc<Queue>,
    writer: GroupWriter,
    /// The written `Synced` appends that the next sync completes, oldest first. After a failed
    /// write it also holds the `Written` ones, until the drop fails them all.
    unsynced: Vec<(Lsn, Completion)>,
    /// When the oldest unsynced write must be synced at the latest; `None` if all are synced.
    sync_due: Option<Instant>,
    /// The next call of `turn` syncs. That is a separate call so that a simulation can crash
    /// between the write and the sync.
    syncs_next: bool,
    /// The earliest time for the next group, while the journal is more than half full.
    paused_until: Option<Instant>,
}

impl Work for WriteLoop {
    fn turn(&mut self) -> Next {
        if self.health().is_failed() {
            return Next::End;
        }
        if std::mem::take(&mut self.syncs_next) {
            return self.sync().map_or(Next::End, |()| Next::Again);
        }
        self.paused_until
            .take_if(|until| *until <= Instant::now() || self.queue.is_closed());
        if self.paused_until.is_some() {
            return Next::Wait(self.paused_until);
        }
        let leave_at = self.writer.leave_old_file();
        let pace = JournalPace::of(
            self.writer.ledger.pinned_bytes(),
            self.queue.config.limit_bytes(),
        );
        let group_bytes = pace.map_or(usize::MAX, JournalPace::group_bytes);
        let batch = match self.writer.allowed_bytes() {
            Some(0) if !self.queue.is_closed() => Some(Vec::new()),
            allowed => self
                .queue
                .take(group_bytes.min(allowed.unwrap_or(usize::MAX))),
        };
        let next = match batch {
            Some(batch) if !batch.is_empty() => self.write(batch, pace).unwrap_or(Next::End),
            Some(_) if self.is_sync_due() => Next::Sync,
            Some(_) => return Next::Wait(self.sync_due.or(leave_at)),
            None => {
                if !self.health().is_failed()
                    && let Err(error) = self.writer.close()
                {
                    self.fail("sync at shutdown", &error);
                }
                return Next::End;
            }
        };
        self.syncs_next = next == Next::Sync;
        next
    }
}

impl WriteLoop {
    pub fn new(queue: Arc<Queue>, writer: GroupWriter) -> Self {
        WriteLoop {
            queue,
            writer,
            unsynced: Vec::new(),
            sync_due: None,
            syncs_next: false,
            paused_until: None,
        }
    }

    fn health(&self) -> &FailureFlag {
        &self.writer.ledger.pool.health
    }

    fn is_sync_due(&self) -> bool {
        self.sync_due.is_some_and(|due| due <= Instant::now())
    }

    fn write(
        &mut self,
        mut batch: Vec<QueuedAppend>,
        pace: Option<JournalPace>,
    ) -> Result<Next, JournalError> {
        let take_entry = |append: &mut QueuedAppend| std::mem::take(&mut append.entry);
        let mut entries: Vec<_> = batch.iter_mut().map(take_entry).collect();
        let syncs_next = batch.iter().any(|it| it.durability == CompleteWhen::Synced);
        let written = self.writer.write(&entries, syncs_next);
        if let Ok(count) = written
            && count < batch.len()
        {
            let rest = batch.drain(count..).zip(entries.drain(count..));
            self.queue.put_back(
                rest.map(|(append, entry)| QueuedAppend { entry, ..append })
                    .collect(),
            );
            if count == 0 {
                return self.wait_for_file();
            }
        }
        let bytes = entries.into_iter().map(|entry| cost(entry.len)).sum();
        self.queue.written(bytes);
        self.paused_until = pace.map(|pace| Instant::now() + pace.pause(bytes));
        let written = written.map_err(|error| self.fail("write", &error));
        let delay = self.queue.config.lazy_sync_delay;
        self.sync_due.get_or_insert_with(|| Instant::now() + delay);
        for append in batch {
            // After an error, `drop` completes all appends with that error, in order.
            if append.durability == CompleteWhen::Written && written.is_ok() {
                (append.done)(Ok(append.lsn));
            } else {
                self.unsynced.push((append.lsn, append.done));
            }
        }
        written?;
        let is_full = self.writer.unsynced_bytes >= self.queue.config.lazy_sync_bytes;
        if !self.unsynced.is_empty() || self.is_sync_due() || is_full || pace.is_some() {
            return Ok(Next::Sync);
        }
        Ok(Next::Again)
    }

    /// Syncs first, because only a synced file can be recycled. A shutdown does not wait.
    fn wait_for_file(&self) -> Result<Next, JournalError> {
        if self.sync_due.is_some() {
            return Ok(Next::Sync);
        }
        if self.queue.is_closed() {
            return Err(self.fail("write at shutdown", &std::io::ErrorKind::StorageFull.into()));
        }
        Ok(Next::Wait(Some(Instant::now() + ROOM_POLL)))
    }

    fn sync(&mut self) -> Result<(), JournalError> {
        self.sync_due = None;
        let synced = self.writer.sync();
        synced.map_err(|error| self.fail("sync", &error))?;
        for (lsn, done) in self.unsynced.drain(..) {
            done(Ok(lsn));
        }
        Ok(())
    }

    fn fail(&self, action: &str, error: &std::io::Error) -> JournalError {
        self.health().fail(format!("could not {action}: {error}"))
    }
}

/// After a failure or a panic, fails all outstanding appends, so that no caller waits forever.
impl Drop for WriteLoop {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.health().fail("the journal writer panicked".to_owned());
        }
        if let Some(error) = self.health().failure() {
            for (_, done) in self.unsynced.drain(..) {
                done(Err(error.clone()));
            }
            // The thread that failed may not have closed the queue yet. No append may follow the
            // drain.
            self.queue.refuse(error.clone());
            for append in self.queue.drain() {
                (append.done)(Err(error.clone()));
            }
        }
    }
}
