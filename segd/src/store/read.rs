//! Reads batches from a segment's file, going on past corruption, and records the corruption.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer.

use super::file_reader::{FileReader, ReadError};
use super::folder::file_name;
use super::footer::{self, Layout, Summary};
use super::log::{Batches, Pieces, SegmentLog};
use super::time_index::{Stretches, look_up};
use crate::store::entry::Content;
use seamlog_journal::DiskFile;
use seamlog_wire::Offset;
use seamlog_wire::msg::TimeHint;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::traps::{self, Trap};
use segd_core::io::ClosedCopy;
use std::ops::Range;
use std::sync::Arc;

/// An offset, and the producer table at that offset.
pub type TableAt = (Offset, TableSnapshot);

/// A segment's file, with what the log knew about it when it was opened.
pub(super) struct OpenFile {
    pub file: Arc<dyn DiskFile>,
    /// Tells this file from those that replace it.
    pub generation: u32,
    /// What the footer says; `None` if the file has none.
    pub closed: Option<(ClosedCopy, Layout)>,
    /// The byte position at which readers stop. For a corrupt file without a footer, its length.
    pub data_end: u64,
    /// The offset after the last record that the file should have; `None` if none is known.
    end: Option<Offset>,
}

impl SegmentLog {
    /// Reads whole batches, committed or not, starting with the one that contains `from` and ending
    /// at or below `until`. Returns at least one batch, and otherwise at most `max_bytes`; fails
    /// with `Missing` if there is none. Blocks on a cache miss.
    pub fn read(
        &self,
        from: Offset,
        until: Option<Offset>,
        max_bytes: usize,
    ) -> Result<Batches, ReadError> {
        let segment = self.id;
        let found = self.read_sound(from, until, max_bytes)?;
        found
            .filter(|(base, ..)| *base <= from)
            .ok_or(ReadError::Missing { segment, from })
    }

    /// Like [`Self::read`], but starts with a later batch if that at `from` is unreadable. Returns
    /// `None` if there is none. Corruption never fails the call.
    pub(super) fn read_sound(
        &self,
        from: Offset,
        until: Option<Offset>,
        max_bytes: usize,
    ) -> Result<Option<Batches>, ReadError> {
        let mut state = self.state.lock();
        self.note_use(&mut state, 0);
        let cached = state.cached(from, until, max_bytes);
        drop(state);
        if let Some(cached) = cached {
            return Ok(Some(cached.join()));
        }
        let found = match self.open()? {
            Some(open) => self.read_file(&open, from, until, max_bytes)?,
            None => None,
        };
        // The cache may have batches that a corrupt file lacks.
        let state = self.state.lock();
        let is_better = |first: &Offset| found.as_ref().is_none_or(|(base, ..)| first < base);
        let first = state
            .first_cached()
            .map(|first| first.max(from))
            .filter(is_better);
        let cached = first.and_then(|first| state.cached(first, until, max_bytes));
        drop(state);
        Ok(cached.map(Pieces::join).or(found))
    }

    fn read_file(
        &self,
        open: &OpenFile,
        from: Offset,
        until: Option<Offset>,
        max_bytes: usize,
    ) -> Result<Option<Batches>, ReadError> {
        let segment = self.id;
        let position = self.position_before(open, from)?;
        let span = self
            .state
            .lock()
            .contents
            .span_at(position, until, max_bytes);
        let mut reader = FileReader::new(segment, Arc::clone(&open.file), position, open.data_end)
            .with_first_read(span);
        let mut found = None::<(Offset, Offset)>;
        let mut batches = Vec::new();
        let mut bytes = 0;
        let mut last_seen = None;
        loop {
            let item = reader.next();
            let (at, base, next, batch) = match self.unless_corrupt(open.generation, item)? {
                Some(Some((
                    at,
                    Content::Batch {
                        base, next, batch, ..
                    },
                ))) if next > from => (at, base, next, batch),
                Some(Some(_)) => continue,
                None if found.is_none() => {
                    reader.skip_corruption();
                    continue;
                }
                Some(None) | None => break,
            };
            last_seen = Some((base, at));
            let is_full = bytes + batch.len() > max_bytes;
            if found.is_some_and(|(_, end)| is_full || end != base)
                || until.is_some_and(|until| next > until)
            {
                break;
            }
            bytes += batch.len();
            batches.push(batch);
            found = Some((found.map_or(base, |(first, _)| first), next));
            // The next batch may not fit, and the next call would then read it a second time.
            if bytes > max_bytes / 2 && !reader.has_buffered() {
                break;
            }
        }
        let first_seen = found
            .map(|(base, _)| base)
            .or(last_seen.map(|(base, _)| base));
        let should_have =
            self.origin().is_some_and(|(_, start)| start <= from) && Some(from) < open.end;
        if should_have && first_seen.is_none_or(|base| base > from) {
            self.note_corruption(open.generation, &ReadError::Missing { segment, from });
        }
        let mut state = self.state.lock();
        if let Some((base, at)) = last_seen
            && state.corrupt
            && state.generation == open.generation
        {
            // The index may end at the corruption. This lets the next read go on from here.
            state.contents.add_to_index(base, at);
        }
        drop(state);
        let payload = match &batches[..] {
            [only] if only.len() > max_bytes / 2 => only.clone(),
            several => several.concat().into(),
        };
        Ok(found.map(|(base, next)| (base, next, payload)))
    }

    /// Looks `offset` up in the index, which it first loads from the footer if necessary.
    fn position_before(&self, open: &OpenFile, offset: Offset) -> Result<u64, ReadError> {
        let mut state = self.state.lock();
        if let Some((_, layout)) = state.closed
            && state.generation == open.generation
            && state.contents.index.is_empty()
        {
            drop(state);
            let index = footer::read_piece(self.id, &open.file, layout.index_at);
            let index = self.unless_corrupt(open.generation, index)?;
            state = self.state.lock();
            if state.generation == open.generation {
                state.contents.index = index.unwrap_or_default();
                self.note_use(&mut state, 0);
            }
        }
        let is_current = state.generation == open.generation;
        Ok(if is_current {
            state.contents.position_before(offset)
        } else {
            0
        })
    }

    /// Opens the file for reading. Returns `None` if nothing was written to it, or if it is lost,
    /// which it records as corruption.
    pub(super) fn open(&self) -> Result<Option<OpenFile>, ReadError> {
        let renaming = self.renaming.lock();
        let state = self.state.lock();
        if state.file_bytes == 0 && !state.corrupt {
            return Ok(None);
        }
        let file = state.file.clone();
        let generation = state.generation;
        let closed = state.closed;
        let file_bytes = state.file_bytes;
        let end = state.contents.end;
        let corrupt = state.corrupt;
        drop(state);
        let file = file.map_or_else(|| self.folder.disk.open(&file_name(self.id)), Ok);
        drop(renaming);
        let open = file.and_then(|file| {
            let data_end = match (corrupt, closed) {
                (false, _) => file_bytes,
                (true, None) => file.bytes()?,
                // Or each read would try every sector that a truncated file has lost.
                (true, Some(_)) => file.bytes()?.min(file_bytes),
            };
            Ok(OpenFile {
                file,
                generation,
                closed,
                data_end,
                end,
            })
        });
        self.unless_corrupt(generation, open.map_err(ReadError::io(self.id)))
    }

    /// Returns the producer table at the end of a closed copy, or else at the replica's start;
    /// `None` if neither is readable.
    pub(super) fn table(&self) -> Result<Option<TableAt>, ReadError> {
        let Some(open) = self.open()? else {
            return Ok(None);
        };
        if let Some((copy, layout)) = open.closed {
            let table = footer::read_piece(self.id, &open.file, layout.table_at);
            if let Some(Some(table)) = self.unless_corrupt(open.generation, table)? {
                return Ok(Some((copy.decision.end, table)));
            }
        }
        let mut reader = FileReader::new(self.id, open.file, 0, open.data_end);
        loop {
            match self.unless_corrupt(open.generation, reader.next())? {
                Some(Some((_, Content::Start { start, table }))) => {
                    return Ok(Some((start, table)));
                }
                Some(Some((_, Content::Batch { .. })) | None) => return Ok(None),
                Some(Some(_)) => {}
                None => reader.skip_corruption(),
            }
        }
    }

    /// Returns whether the copy has an old footer, and no [`super::CopyCheck`] has indexed it yet.
    pub fn lacks_time_index(&self) -> bool {
        let state = self.state.lock();
        let is_old = state.closed.is_some_and(|(_, it)| it.times_at.is_none());
        is_old && state.contents.times.stretches.is_empty() && !state.corrupt
    }

    /// Looks `target_ms` up in the time index. Offsets that the index lacks may have any timestamp,
    /// such as those that only the journal has. Fails if corruption has cost the index. Blocks.
    pub fn find_time(
        &self,
        offsets: &Range<Offset>,
        target_ms: i64,
    ) -> Result<TimeHint, ReadError> {
        let segment = self.id;
        let from = offsets.start;
        let missing = ReadError::Missing { segment, from };
        let state = self.state.lock();
        if state.closed.is_none_or(|(_, it)| it.times_at.is_none()) {
            if state.corrupt {
                return Err(missing);
            }
            let mut stretches = state.contents.times.stretches.clone();
            let end = state.contents.end.filter(|_| !stretches.is_empty());
            drop(state);
            stretches.push((end.unwrap_or(from), i64::MAX));
            return Ok(look_up(&stretches, offsets, target_ms));
        }
        drop(state);
        let mut stored: Option<Stretches> = None;
        if let Some(open) = self.open()?
            && let Some(position) = open.closed.and_then(|(_, it)| it.times_at)
        {
            let piece = footer::read_piece(segment, &open.file, position);
            stored = self.unless_corrupt(open.generation, piece)?;
        }
        Ok(look_up(&stored.ok_or(missing)?, offsets, target_ms))
    }

    /// Reads the summary of a closed copy. Returns `None` if the copy is not closed, or if the
    /// summary is unreadable or has changed, which it records as corruption.
    pub(super) fn summary(&self) -> Result<Option<Summary>, ReadError> {
        let Some(open) = self.open()?.filter(|open| open.closed.is_some()) else {
            return Ok(None);
        };
        let summary = footer::read_summary(self.id, &open.file).and_then(|found| {
            let found = found.filter(|found| Some((found.copy(), found.layout)) == open.closed);
            found.ok_or(ReadError::Mismatch(self.id))
        });
        self.unless_corrupt(open.generation, summary)
    }

    /// If `outcome` shows corruption in the file of `generation`, records that and returns `None`.
    pub(super) fn unless_corrupt<T>(
        &self,
        generation: u32,
        outcome: Result<T, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        match outcome {
            Err(error) if error.is_corruption() => {
                self.note_corruption(generation, &error);
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    /// Logs the corruption, tells the core and marks the file, all once. Does nothing if the file
    /// of `generation` was replaced or deleted meanwhile.
    pub(super) fn note_corruption(&self, generation: u32, why: &ReadError) {
        let _renaming = self.renaming.lock();
        if self.is_deleted() || traps::active(Trap::CorruptionUnreported) {
            return;
        }
        let mut state = self.state.lock();
        if state.generation != generation || std::mem::replace(&mut state.corrupt, true) {
            return;
        }
        drop(state);
        self.folder.log_corruption(self.id, why);
        self.folder.notify(self.id);
        if let Err(error) = self.folder.write_marker(self.id) {
            tracing::warn!(%error, segment = %self.id, "a restart will forget this corruption");
        }
    }
}
