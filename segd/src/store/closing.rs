//! The two ways to a closed copy: a footer for a complete replica, or a repaired file in its place.
//! Only the file writer's thread does either, so no write runs at the same time.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A part is the
//! file `ID.part`, in which a repair builds a copy.

use super::contents::Contents;
use super::file_reader::{FileReader, ReadError};
use super::folder::{FileKind, file_name, may_pass};
use super::footer::{self, SealedSegment, Summary, Tag};
use super::log::{LogState, SegmentLog};
use super::scan::Scan;
use seamlog_journal::DiskFile;
use seamlog_wire::table::TableSnapshot;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The wait after the process lacked memory, a file descriptor or disk space.
const RETRY_AFTER: Duration = Duration::from_secs(1);

type TaggedFile = (Arc<dyn DiskFile>, Tag);

/// A replica that waits to be closed.
pub struct Closing {
    pub log: Arc<SegmentLog>,
    /// When the wait of `close_delay_ms` begins: at the core's request, or `RETRY_AFTER` after a
    /// read that must be retried.
    pub since: Instant,
    sealed: SealedSegment,
    /// The producer table at the segment's end, if the core had it.
    table: Option<TableSnapshot>,
    /// Reads a file that goes on beyond the segment's end, as it can after a recovery.
    scan: Option<Scan>,
}

impl Closing {
    pub fn new(log: Arc<SegmentLog>, sealed: SealedSegment, table: Option<TableSnapshot>) -> Self {
        Closing {
            log,
            since: Instant::now(),
            sealed,
            table,
            scan: None,
        }
    }

    /// Does a small part of the work, and returns whether none is left. The last step writes the
    /// footer, syncs and tells the core. Returns true without closing if the replica is corrupt,
    /// deleted or closed already. Waits if the disk is full, and fails on other write errors.
    pub fn step(&mut self) -> io::Result<bool> {
        let log = Arc::clone(&self.log);
        if log.is_deleted() || log.copy().is_some() {
            return Ok(true);
        }
        let generation = log.state.lock().generation;
        let (file, tag) = match log.unless_corrupt(generation, self.read()) {
            Ok(Some(Some(ready))) => ready,
            Ok(Some(None)) => return Ok(false),
            Ok(None) => return Ok(true),
            Err(error) => {
                tracing::warn!(%error, "cannot close a copy yet; retrying");
                return Ok(self.retry_later());
            }
        };
        let (contents, data_end, table) = match self.scan.take() {
            Some(scan) => (
                scan.contents,
                scan.position,
                scan.table.map(|table| table.snapshot()),
            ),
            None => {
                let state = log.state.lock();
                (state.contents.clone(), state.file_bytes, self.table.clone())
            }
        };
        let data = (&contents, data_end);
        let summary = match footer::write(&*file, tag, self.sealed.clone(), data, table) {
            // The next footer follows what was written of this one.
            Err(error) if may_pass(&error) => return Ok(self.retry_later()),
            written => written?,
        };
        log.sync_name()?;
        log.set_closed(&summary);
        log.folder.notify(log.id);
        Ok(true)
    }

    /// Delays the next step. Returns false, as a step does that leaves work.
    pub fn retry_later(&mut self) -> bool {
        self.since = Instant::now() + RETRY_AFTER;
        false
    }

    /// Returns the file and its tag, or `None` after a step of a scan that is not finished.
    fn read(&mut self) -> Result<Option<TaggedFile>, ReadError> {
        let log = &self.log;
        let offsets = self.sealed.start..self.sealed.decision.end;
        // The writer's handle would hide that somebody has deleted the file.
        let by_name = log
            .folder
            .disk
            .open(&file_name(log.id))
            .map_err(ReadError::io(log.id))?;
        let tag = footer::read_tag(&*by_name).map_err(ReadError::io(log.id))?;
        let state = log.state.lock();
        let file = state.file.clone().unwrap_or(by_name);
        let end = state.contents.end;
        let written = state.file_bytes;
        drop(state);
        // The file may be cut short. And appending to an unreadable block would fail.
        file.bytes()
            .and_then(|len| file.read_exact_at(&mut [0], len.max(written).saturating_sub(1)))
            .map_err(ReadError::io(log.id))?;
        let reader = FileReader::new(log.id, Arc::clone(&file), 0, written);
        let is_ready = end.unwrap_or(offsets.start) == offsets.end
            || self
                .scan
                .get_or_insert_with(|| Scan::new(reader, offsets))
                .step()?;
        Ok(is_ready.then_some((file, tag)))
    }
}

impl SegmentLog {
    /// Records that the file has this footer. Frees the cache, the index and the file descriptor.
    pub(super) fn set_closed(&self, summary: &Summary) {
        let mut state = self.state.lock();
        let closed = LogState {
            closed: Some((summary.copy(), summary.layout)),
            range: Some(summary.spec.range),
            topic: Some(summary.spec.topic),
            start: Some(summary.start),
            file_bytes: summary.layout.data_end,
            contents: Contents {
                end: Some(summary.decision.end),
                ..Contents::default()
            },
            reserved_end: state.reserved_end,
            corrupt: state.corrupt,
            generation: state.generation,
            ..LogState::default()
        };
        let _freed_after_unlock = std::mem::replace(&mut *state, closed);
        drop(state);
    }

    /// Renames the segment's closed part over its file. Sets the old file aside as `ID.kept` if it
    /// is closed with another digest, or not closed and `keep_old`. The copy counts as corrupt
    /// until [`Self::confirm_install`].
    pub(super) fn install(&self, summary: &Summary, keep_old: bool) -> io::Result<()> {
        let _renaming = self.renaming.lock();
        let disk = &self.folder.disk;
        let name = file_name(self.id);
        let old = self.copy().and_then(|copy| copy.closed);
        let mut aside = None;
        if old.map_or(keep_old, |old| old.digest != summary.digest) {
            // An earlier kept file may be the only one with the lost records.
            let kept = FileKind::Kept.name(self.id);
            let mut suffix = String::new();
            for number in 2.. {
                match disk.open(&format!("{kept}{suffix}")) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => break,
                    taken => suffix = taken.map(|_| format!("-{number}"))?,
                }
            }
            match disk.rename(&name, &format!("{kept}{suffix}")) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => aside = Some(renamed.map(|()| kept + &suffix)?),
            }
        }
        let rename_part = || disk.rename(&FileKind::Part.name(self.id), &name);
        if let Some(kept) = aside {
            if let Err(error) = disk.sync_dir().and_then(|()| rename_part()) {
                // The old file may be the only source of the next repair.
                return disk.rename(&kept, &name).and(Err(error));
            }
            tracing::warn!("segments/{kept} is a copy with other records; delete it by hand");
        } else {
            rename_part()?;
        }
        {
            let mut state = self.state.lock();
            state.generation += 1;
            state.corrupt = true; // Nobody may count the copy before its name is durable.
        }
        self.set_closed(summary);
        Ok(())
    }

    /// Makes the new file's name durable, removes the corruption marker and tells the core.
    pub(super) fn confirm_install(&self) -> io::Result<()> {
        self.folder.disk.sync_dir()?;
        if self.folder.remove(FileKind::Corrupt, self.id)? {
            self.folder.disk.sync_dir()?;
        }
        self.state.lock().corrupt = false;
        self.folder.notify(self.id);
        Ok(())
    }
}
