//! Reads a file from its beginning in small steps, and computes the data for the file's footer.

use super::contents::{Contents, STEP_BYTES};
use super::file_reader::{FileReader, ReadError};
use crate::store::entry::Content;
use seamlog_wire::Offset;
use seamlog_wire::batch::EntryKind;
use segd_core::table::ProducerTable;
use std::ops::Range;

pub struct Scan {
    reader: FileReader,
    /// The offsets that are still to be read.
    offsets: Range<Offset>,
    /// The index, size and digest of the batches so far.
    pub contents: Contents,
    /// The producer table after the batches so far; `None` if the initial table is unknown.
    pub table: Option<ProducerTable>,
    /// The byte position after the last envelope that was read and accepted.
    pub position: u64,
    /// One of the batches so far is a gap entry, which stands for records that were given up.
    pub has_gap: bool,
}

impl Scan {
    /// Starts a scan of the batches with `offsets`. It ignores later batches.
    pub fn new(reader: FileReader, offsets: Range<Offset>) -> Scan {
        Scan {
            position: reader.position,
            reader,
            offsets,
            contents: Contents::default(),
            table: None,
            has_gap: false,
        }
    }

    /// Reads about [`STEP_BYTES`], and returns whether the scan is finished. Fails on corruption
    /// and on a missing batch.
    pub fn step(&mut self) -> Result<bool, ReadError> {
        let pause_at = self.position + STEP_BYTES;
        while self.position < pause_at {
            let segment = self.reader.segment;
            let from = self.offsets.start;
            match self.reader.next()? {
                Some((
                    at,
                    Content::Batch {
                        base, next, batch, ..
                    },
                )) if base == from && next <= self.offsets.end => {
                    let header = self.contents.add(&batch, at);
                    if let Some(table) = &mut self.table {
                        table.apply(&header);
                    }
                    self.has_gap |= header.kind == EntryKind::Gap;
                    self.offsets.start = next;
                }
                Some((_, Content::Batch { .. })) | None if self.offsets.is_empty() => {
                    return Ok(true);
                }
                Some((_, Content::Batch { .. })) | None => {
                    return Err(ReadError::Missing { segment, from });
                }
                Some((_, Content::Start { table, .. })) => {
                    self.table = Some(ProducerTable::from_snapshot(&table));
                }
                Some(_) => {}
            }
            self.position = self.reader.position;
        }
        Ok(false)
    }

    /// Takes all remaining steps.
    pub fn finish(&mut self) -> Result<(), ReadError> {
        while !self.step()? {}
        Ok(())
    }
}
