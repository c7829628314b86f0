//! Writes to segment files that wait, because the disk is full or the process has no file
//! descriptor left (ADR 30).
//!
//! The journal keeps their entries, so its limit bounds them. Readers get them from the cache.

use super::{FileLoop, FileTask, FileWrite, STEP_BYTES, SegmentLog};
use seamlog_journal::Lsn;
use seamlog_wire::SegmentId;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

#[derive(Default)]
pub struct Postponed {
    /// Each segment's writes, oldest first; at least one.
    writes: BTreeMap<SegmentId, (Arc<SegmentLog>, VecDeque<FileWrite>)>,
    /// When the loop tries again; `None` once all writes are done.
    retry_at: Option<Instant>,
}

impl Postponed {
    pub fn has(&self, segment: SegmentId) -> bool {
        self.writes.contains_key(&segment)
    }

    pub fn add(&mut self, log: Arc<SegmentLog>, writes: impl Iterator<Item = FileWrite>) {
        let (_, waiting) = self.writes.entry(log.id).or_insert((log, VecDeque::new()));
        waiting.extend(writes);
    }

    pub fn remove(&mut self, segment: SegmentId) {
        self.writes.remove(&segment);
    }

    /// Returns the journal entry of the oldest write.
    pub fn first_lsn(&self) -> Option<Lsn> {
        self.writes.values().map(|(_, writes)| writes[0].lsn).min()
    }
}

impl FileLoop {
    /// Notes that a write has failed with `error` and must be repeated.
    pub(super) fn pause_writes(&mut self, segment: SegmentId, error: &io::Error) {
        if self.postponed.retry_at.is_none() {
            self.postponed.retry_at = Some(self.next_retry());
            tracing::warn!(%error, file = self.path(segment), "writes wait in the journal");
        }
        self.folder
            .set_out_of_space(seamlog_journal::is_full(error));
    }

    fn next_retry(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.limits.sync_pause_ms)
    }

    /// Repeats one step of the writes when it is time. Returns whether to go on at once.
    pub(super) fn retry_postponed(&mut self) -> bool {
        if self.failed || self.postponed.retry_at.is_none_or(|at| Instant::now() < at) {
            return false;
        }
        let Some((segment, (log, mut writes))) = self.postponed.writes.pop_first() else {
            self.postponed.retry_at = None;
            self.folder.set_out_of_space(false);
            return false;
        };
        let mut bytes = 0;
        let step = writes.iter().take_while(|write| {
            bytes += write.envelope.size() as u64;
            bytes <= STEP_BYTES
        });
        let count = step.count().max(1);
        let written = self.write_now(&log, &writes.make_contiguous()[..count]);
        writes.drain(..written);
        if !writes.is_empty() && !self.broken.contains_key(&segment) {
            self.postponed.writes.insert(segment, (log, writes));
        }
        if written < count {
            self.postponed.retry_at = Some(self.next_retry());
            if self.journal.usage().waits_for_file {
                self.overtake_journal();
            }
        }
        written == count
    }

    /// Carries out the queued deletions and a stop, while the journal and the segment files wait
    /// for each other. Each deletion is repeated after its tombstone. If a crash comes first, the
    /// start finds a corrupt replica, which metad has deleted again.
    fn overtake_journal(&mut self) {
        let mut tasks = std::mem::take(&mut self.taken);
        tasks.extend(self.queue.try_iter());
        for task in &tasks {
            if let FileTask::Forget { segment, .. } = task {
                self.delete(*segment);
            } else if let FileTask::Stop = task {
                self.journal.fail("the disk is full at the stop".to_owned());
            }
        }
        self.taken = tasks;
    }
}
