//! Segment files that refuse a write or a sync. The node loses only that copy, and goes on.
//!
//! The copy counts as corrupt, so metad has the segment rolled and the file replaced. Until then
//! the journal keeps the entries that the file may lack, and a restart tries them again. Only if
//! the journal needs the room first does the corruption become permanent.

use super::{FileLoop, FileWrite, SegmentLog};
use seamlog_journal::Lsn;
use seamlog_wire::SegmentId;
use std::collections::BTreeMap;
use std::io;

/// With more such files at once, the disk is at fault, and the node goes out of service.
const MAX_BROKEN: usize = 3;

/// For each file, the entry from which the journal is kept; `None` once the corruption is
/// permanent.
pub type BrokenFiles = BTreeMap<SegmentId, Option<Lsn>>;

impl FileLoop {
    /// Stops writing the file after `action` has failed with `error`, and tells the core.
    pub(super) fn give_up(&mut self, log: &SegmentLog, action: &str, error: &io::Error) {
        // With this flag a failed read writes no corruption marker, which would outlast a restart.
        log.state.lock().corrupt = true;
        if self.broken.len() >= MAX_BROKEN {
            return self.fail(action, self.path(log.id), error);
        }
        self.let_go(log.id);
        log.drop_file();
        self.broken
            .insert(log.id, Some(Lsn(self.checkpoint.journal_from)));
        self.folder
            .log_corruption(log.id, &format!("could not {action} it: {error}"));
        self.folder.notify(log.id);
    }

    /// Returns whether the segment's file takes no writes. Fails the node if records still arrive
    /// that the journal would not keep either.
    pub(super) fn skips(&mut self, segment: SegmentId, writes: &[FileWrite]) -> bool {
        let kept_from = self.broken.get(&segment).copied();
        if kept_from == Some(None) && writes.iter().any(|it| it.envelope.records.is_some()) {
            let error = io::Error::other("it is broken, and its segment has not rolled");
            self.fail("write", self.path(segment), &error);
        }
        kept_from.is_some()
    }

    /// Returns the oldest entry that the journal keeps for these files. If the journal is half full
    /// or has no room, first marks them so that no restart trusts them.
    pub(super) fn kept_for_broken_files(&mut self) -> Option<Lsn> {
        let oldest = *self.broken.values().flatten().min()?;
        let usage = self.journal.usage();
        if self.failed || (usage.pinned_bytes < usage.limit_bytes / 2 && !usage.waits_for_file) {
            return Some(oldest);
        }
        for segment in Vec::from_iter(self.broken.keys().copied()) {
            self.broken.insert(segment, None);
            if let Err(error) = self.folder.write_marker(segment) {
                self.fail("mark", self.path(segment), &error);
            }
        }
        None
    }
}
