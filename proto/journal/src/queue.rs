//! The bounded queue between appenders and the writer thread. It numbers the entries and counts
//! their bytes until they are written.

use std::collections::VecDeque;

use parking_lot::Mutex;
use seamlog_work::Bell;

use crate::{CompleteWhen, Completion, Entry, JournalConfig, JournalError, JournalStats, Lsn};

/// Returns the bytes that an entry counts against the queue's limit. The fixed overhead bounds the
/// number of empty entries.
pub(crate) fn cost(entry_bytes: usize) -> usize {
    entry_bytes + 64
}

/// An accepted append that is not written yet.
pub(crate) struct QueuedAppend {
    pub lsn: Lsn,
    pub entry: Entry,
    pub durability: CompleteWhen,
    /// Called when the entry reaches `durability` or fails. Does nothing for all but the last entry
    /// of one `push_all`.
    pub done: Completion,
}

#[derive(Default)]
struct QueueState {
    /// The entries that the writer has not taken yet, oldest first.
    waiting: VecDeque<QueuedAppend>,
    /// The total [`cost`] of accepted, unwritten entries, including those that the writer has
    /// taken.
    bytes: usize,
    /// The number for the next accepted entry.
    next_lsn: Lsn,
    /// The error for all further appends; `None` while the queue is open.
    refusal: Option<JournalError>,
    /// Entries accepted since the open.
    appends: u64,
    /// Appends refused as `Overloaded` since the open.
    overloaded: u64,
}

pub(crate) struct Queue {
    inner: Mutex<QueueState>,
    /// Wakes the writer thread when the queue stops being empty or is closed.
    pub arrived: Bell,
    pub config: JournalConfig,
}

impl QueueState {
    fn is_failed(&self) -> bool {
        matches!(self.refusal, Some(JournalError::Failed { .. }))
    }
}

impl Queue {
    pub fn new(config: JournalConfig, next_lsn: Lsn, arrived: Bell) -> Self {
        Queue {
            inner: Mutex::new(QueueState {
                next_lsn,
                ..QueueState::default()
            }),
            arrived,
            config,
        }
    }

    /// Queues all `entries` or none, and returns the number of the first. `done` belongs to the
    /// last, and is dropped if there is none. Never waits: fails if an entry is too large, or the
    /// queue is full or closed.
    pub fn push_all(
        &self,
        entries: Vec<Entry>,
        durability: CompleteWhen,
        done: Completion,
    ) -> Result<Lsn, JournalError> {
        let sizes = || entries.iter().map(|entry| entry.len);
        let limit = self.config.max_entry_bytes;
        if let Some(bytes) = sizes().find(|bytes| *bytes > limit) {
            return Err(JournalError::TooLarge { bytes, limit });
        }
        let mut inner = self.inner.lock();
        if let Some(refusal) = &inner.refusal {
            return Err(refusal.clone());
        }
        let queued = inner.bytes;
        let limit = self.config.queue_bytes;
        let bytes = queued + sizes().map(cost).sum::<usize>();
        if bytes > limit {
            inner.overloaded += 1;
            return Err(JournalError::Overloaded { queued, limit });
        }
        inner.appends += entries.len() as u64;
        inner.bytes = bytes;
        let was_empty = inner.waiting.is_empty();
        let last = entries.len().saturating_sub(1);
        let mut done = Some(done);
        let first = inner.next_lsn;
        for (index, entry) in entries.into_iter().enumerate() {
            let lsn = inner.next_lsn;
            inner.next_lsn = lsn.next();
            let done = done.take_if(|_| index == last);
            inner.waiting.push_back(QueuedAppend {
                lsn,
                entry,
                durability,
                done: done.unwrap_or_else(|| Box::new(|_| ())),
            });
        }
        drop(inner); // Otherwise the writer would wake up only to wait for the lock.
        if was_empty {
            self.arrived.ring();
        }
        Ok(first)
    }

    /// Takes the oldest entries, up to `max_bytes` and one group's size but at least one; an empty
    /// list if none wait. They occupy room until [`Queue::written`]. Returns `None` if the writer
    /// must end: the journal has failed, or is closed with nothing left to write.
    pub fn take(&self, max_bytes: usize) -> Option<Vec<QueuedAppend>> {
        let mut inner = self.inner.lock();
        if inner.waiting.is_empty() || inner.is_failed() {
            return inner.refusal.is_none().then(Vec::new);
        }
        let mut bytes = 0;
        let fitting = inner.waiting.iter().take_while(|pending| {
            bytes += cost(pending.entry.len);
            bytes <= self.config.max_group_bytes.min(max_bytes)
        });
        let count = fitting.count().max(1);
        Some(inner.waiting.drain(..count).collect())
    }

    /// Returns taken entries to the front of the queue.
    pub fn put_back(&self, appends: Vec<QueuedAppend>) {
        let waiting = &mut self.inner.lock().waiting;
        appends
            .into_iter()
            .rev()
            .for_each(|append| waiting.push_front(append));
    }

    /// Returns whether the queue refuses appends.
    pub fn is_closed(&self) -> bool {
        self.inner.lock().refusal.is_some()
    }

    /// Frees room in the queue: entries with a total [`cost`] of `bytes` were written.
    pub fn written(&self, bytes: usize) {
        self.inner.lock().bytes -= bytes;
    }

    /// Refuses all further appends with `error`, unless an earlier `Failed` stands, and wakes the
    /// writer. Queued entries are still written after `Closed`, but not after `Failed`.
    pub fn refuse(&self, error: JournalError) {
        let mut inner = self.inner.lock();
        if !inner.is_failed() {
            inner.refusal = Some(error);
        }
        self.arrived.ring();
    }

    /// Empties the queue and resets its byte count. The caller must complete the returned appends
    /// with an error.
    pub fn drain(&self) -> VecDeque<QueuedAppend> {
        let mut inner = self.inner.lock();
        inner.bytes = 0;
        std::mem::take(&mut inner.waiting)
    }

    /// Sets `appends`, `overloaded` and `queued_bytes` in `stats`.
    pub fn fill_in(&self, stats: &mut JournalStats) {
        let inner = self.inner.lock();
        stats.appends = inner.appends;
        stats.overloaded = inner.overloaded;
        stats.queued_bytes = inner.bytes as u64;
    }

    /// Returns the total [`cost`] of the unwritten entries.
    pub fn bytes(&self) -> usize {
        self.inner.lock().bytes
    }

    pub fn next_lsn(&self) -> Lsn {
        self.inner.lock().next_lsn
    }
}
