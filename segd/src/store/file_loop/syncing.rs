//! When segment files are synced, and which of them stay open (ADR 29).
//!
//! Normally the loop syncs one file after each pause. That is too slow for many busy segments,
//! because each of them keeps the oldest journal file in use. So when the journal is a quarter
//! full, a *round* syncs all files that have entries up to that moment.

use super::{FileLoop, FileWrite, SegdLimits, SegmentLog, is_shortage};
use seamlog_journal::Lsn;
use seamlog_wire::SegmentId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A round has the disk write this many files together, so that their syncs share the work.
const FILES_IN_STEP: usize = 32;

struct UnsyncedFile {
    log: Arc<SegmentLog>,
    /// When its oldest unsynced write was done.
    since: Instant,
    /// The total size of its unsynced envelopes.
    bytes: u64,
}

/// The files with unsynced writes.
#[derive(Default)]
pub struct Unsynced {
    /// By the journal entry of the oldest such write.
    files: BTreeMap<Lsn, UnsyncedFile>,
    /// Each segment's key in `files`.
    keys: BTreeMap<SegmentId, Lsn>,
    /// The keys of the files that have reached `sync_bytes`.
    large: BTreeSet<Lsn>,
    /// The keys of the files that stay open, at most `open_files`.
    open: BTreeSet<Lsn>,
    /// The last entry of the running round, and the time until which writes delay its next step.
    round: Option<(Lsn, Instant)>,
}

impl Unsynced {
    /// Counts `writes`, which may be none. Gives up the file's descriptor unless it may stay open.
    pub fn note(&mut self, log: &Arc<SegmentLog>, writes: &[FileWrite], limits: &SegdLimits) {
        if let Some(first) = writes.first() {
            let key = *self.keys.entry(log.id).or_insert(first.lsn);
            let file = self.files.entry(key).or_insert_with(|| UnsyncedFile {
                log: Arc::clone(log),
                since: Instant::now(),
                bytes: 0,
            });
            file.bytes += writes.iter().map(|it| it.envelope.size()).sum::<usize>() as u64;
            if file.bytes >= limits.sync_bytes {
                self.large.insert(key);
            }
            if self.open.len() < limits.open_files {
                self.open.insert(key);
            }
        }
        if !self
            .keys
            .get(&log.id)
            .is_some_and(|key| self.open.contains(key))
        {
            log.drop_file();
        }
    }

    /// Forgets the segment's writes, and gives up its file's descriptor.
    pub fn remove(&mut self, segment: SegmentId) {
        if let Some(key) = self.keys.remove(&segment)
            && let Some(file) = self.files.remove(&key)
        {
            file.log.drop_file();
            self.large.remove(&key);
            self.open.remove(&key);
        }
    }

    /// Returns the oldest journal entry that some file has not synced.
    pub fn first_lsn(&self) -> Option<Lsn> {
        self.files.keys().next().copied()
    }

    /// Returns the oldest file that is large, or else the oldest if it is older than `age`. The
    /// large one goes first, because it would make a later sync long.
    fn due(&self, age: Duration) -> Option<Arc<SegmentLog>> {
        let old = self
            .files
            .values()
            .next()
            .filter(|file| file.since.elapsed() >= age);
        let large = self.large.first().map(|key| &self.files[key]);
        large.or(old).map(|file| Arc::clone(&file.log))
    }
}

impl FileLoop {
    /// Syncs what is due and releases journal entries. Returns whether more is due at once.
    pub(super) fn sync_if_due(&mut self, writes_wait: bool) -> bool {
        let now = Instant::now();
        if self.failed {
            return false;
        }
        if now >= self.sync_at {
            if let Some(log) = self
                .unsynced
                .due(Duration::from_millis(self.limits.sync_age_ms))
            {
                self.sync(&log);
            }
            self.release();
            self.sync_at = Instant::now() + Duration::from_millis(self.limits.sync_pause_ms);
            if self.unsynced.round.is_none() && self.journal_needs_room() {
                self.unsynced.round = Some((self.journal.synced_through(), now));
            }
        }
        let Some((through, writes_until)) = self.unsynced.round else {
            return false;
        };
        // A file that is synced before it has all the round's entries would need a second sync.
        if self.done_through < through || (writes_wait && now < writes_until) {
            return false;
        }
        let goes_on = self.sync_oldest(through);
        self.unsynced.round = goes_on.then(|| (through, Instant::now() + now.elapsed()));
        if !goes_on {
            self.release();
        }
        goes_on
    }

    /// Returns whether the journal has a file to recycle, and is a quarter full or has no spare
    /// file.
    fn journal_needs_room(&self) -> bool {
        let usage = self.journal.usage();
        let is_tight = usage.pinned_bytes >= usage.limit_bytes / 4 || !usage.has_spare;
        usage.waits_for_file || (is_tight && usage.pinned_bytes >= self.limits.journal_file_bytes)
    }

    /// Syncs the next few files that have unsynced entries up to `through`. Returns false if there
    /// were none, or if one could not be synced.
    pub(super) fn sync_oldest(&mut self, through: Lsn) -> bool {
        let oldest = self.unsynced.files.range(..=through).take(FILES_IN_STEP);
        let logs = Vec::from_iter(oldest.map(|(_, file)| Arc::clone(&file.log)));
        logs.iter().for_each(|log| log.start_write_out());
        !self.failed && !logs.is_empty() && logs.iter().all(|log| self.sync(log))
    }

    /// Returns whether the file is synced now.
    fn sync(&mut self, log: &SegmentLog) -> bool {
        let outcome = log.sync();
        match &outcome {
            Ok(()) => self.unsynced.remove(log.id),
            Err(error) if is_shortage(error) => tracing::debug!(%error, "cannot sync a file yet"),
            Err(error) => self.give_up(log, "sync", error),
        }
        outcome.is_ok()
    }
}
