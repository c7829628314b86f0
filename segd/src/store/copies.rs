//! What the core and repairs ask the store about the copies of sealed segments.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. Each read marks
//! the copy as corrupt if it meets corruption.

use super::closing::Closing;
use super::file_writer::FileTask;
use super::footer::SealedSegment;
use super::read::OpenFile;
use super::{Batches, ReadError, Store, Summary, TableAt};
use seamlog_journal::DiskFile;
use seamlog_wire::copies::Digest;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::Decision;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Offset, RangeId, SegmentId};
use segd_core::io::Input;
use std::sync::Arc;

impl Store {
    /// Registers `listener`. The store calls it, on any thread, after a copy was closed, replaced
    /// or found corrupt. Only the first listener counts.
    pub fn on_copy_changed(&self, listener: impl Fn(SegmentId) + Send + Sync + 'static) {
        let _ = self.folder.listener.set(Box::new(listener));
    }

    /// Closes a replica that has all records up to `decision.end`, in the background and after
    /// `close_delay_ms`. Does nothing if it is missing or corrupt. `table` is the producer table at
    /// that end; the store computes it if the replica goes on beyond it.
    pub fn close(
        &self,
        spec: SegmentSpec,
        start: Offset,
        decision: Decision,
        table: Option<TableSnapshot>,
    ) {
        if let Some(log) = self.log(spec.id) {
            let closing = Closing::new(
                log,
                SealedSegment {
                    spec,
                    start,
                    decision,
                },
                table,
            );
            self.file_writer.send(FileTask::Close(Box::new(closing)));
        }
    }

    /// Returns the first run of intact batches that end after `from` and at or below `until`, from
    /// whatever this node has of the segment. It has one batch, or at most `max_bytes`. If it
    /// starts after `from`, the offsets in between are unreadable here. Blocks.
    ///
    /// Fails only if the file may be intact, as when the process is out of file descriptors.
    pub fn read_sound(
        &self,
        segment: SegmentId,
        from: Offset,
        until: Offset,
        max_bytes: usize,
    ) -> Result<Option<Batches>, ReadError> {
        self.log(segment)
            .map_or(Ok(None), |log| log.read_sound(from, Some(until), max_bytes))
    }

    /// Returns the producer table at the end of a closed copy, or else at the start of the replica;
    /// `None` if both are missing or corrupt. Blocks.
    ///
    /// Fails only if the file may be intact, as when the process is out of file descriptors.
    pub fn try_table(&self, segment: SegmentId) -> Result<Option<TableAt>, ReadError> {
        self.log(segment).map_or(Ok(None), |log| log.table())
    }

    /// Works like [`Self::try_table`], but logs an error and returns `None` for it.
    pub fn table(&self, segment: SegmentId) -> Option<TableAt> {
        logged(self.try_table(segment))
    }

    /// Returns the summary of a closed copy, if it is readable. Blocks.
    pub fn summary(&self, segment: SegmentId) -> Option<Summary> {
        logged(self.log(segment)?.summary())
    }

    /// Opens the file of a closed copy, and returns it with its size. Fails unless the copy has
    /// `digest` and no known corruption. Blocks.
    pub fn closed_file(
        &self,
        segment: SegmentId,
        digest: Digest,
    ) -> Result<(Arc<dyn DiskFile>, u64), ReadError> {
        let log = self.log(segment).ok_or(ReadError::Unknown(segment))?;
        let is_sound = log.summary()?.is_some() && log.copy().is_some_and(|it| !it.corrupt);
        let has_digest = |open: &OpenFile| open.closed.is_some_and(|it| it.0.digest == digest);
        let open = log.open()?.filter(|open| is_sound && has_digest(open));
        let file = open.ok_or(ReadError::Mismatch(segment))?.file;
        let bytes = file.bytes().map_err(ReadError::io(segment))?;
        Ok((file, bytes))
    }

    /// Limits the page cache of such a file, for a read of its `latest` bytes. Blocks.
    pub fn evict_behind(&self, file: &dyn DiskFile, latest: std::ops::Range<u64>) {
        self.folder.evict_behind(file, latest);
    }

    /// Returns the range and the first offset of this node's data of `segment`, if it knows them.
    pub fn origin(&self, segment: SegmentId) -> Option<(RangeId, Offset)> {
        self.log(segment)?.origin()
    }

    /// Returns the answer to `Effect::ReadFooter`. It has no table, or 0 bytes, if that piece of
    /// the footer is unreadable. Blocks.
    pub fn read_footer(&self, segment: SegmentId) -> Input {
        let closed = self.log(segment).and_then(|log| log.copy()?.closed);
        let end = closed.map(|closed| closed.decision.end);
        let table = self.table(segment).filter(|(at, _)| Some(*at) == end);
        Input::FooterRead {
            segment,
            table: table.map(|(_, table)| table),
            bytes: self.summary(segment).map_or(0, |summary| summary.bytes),
        }
    }
}

fn logged<T>(outcome: Result<Option<T>, ReadError>) -> Option<T> {
    outcome
        .inspect_err(|error| tracing::warn!(%error, "cannot read a footer"))
        .ok()?
}
