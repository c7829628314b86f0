//! Reads the envelopes of a segment file in order, keeping only one chunk in memory.

use super::log::ReadError;
use crate::entry::{self, Content, EntryError};
use bytes::Bytes;
use seam_journal::DiskFile;
use seam_wire::SegmentId;
use seam_wire::envelope::EnvelopeError;
use std::sync::Arc;

/// The size of one read, unless an envelope is larger.
const CHUNK_BYTES: u64 = 512 << 10;

pub struct FileReader {
    /// The segment that every envelope in the file must name.
    segment: SegmentId,
    file: Arc<dyn DiskFile>,
    /// Bytes that are read but not yet decoded. They start at `position`.
    buffer: Bytes,
    /// The byte position of the next envelope.
    pub position: u64,
    /// The byte position at which reading stops.
    end: u64,
}

impl FileReader {
    /// Reads the bytes `position..end` of `file`. An envelope must start at `position`.
    pub fn new(segment: SegmentId, file: Arc<dyn DiskFile>, position: u64, end: u64) -> Self {
        FileReader {
            segment,
            file,
            buffer: Bytes::new(),
            position,
            end,
        }
    }

    /// Returns the next envelope's byte position and content, or `None` at the end. Fails on a disk
    /// error, and if the bytes are not a valid envelope of this segment.
    pub fn next(&mut self) -> Result<Option<(u64, Content)>, ReadError> {
        let (segment, position) = (self.segment, self.position);
        let corrupt = |why: EntryError| ReadError::Corrupt {
            segment,
            position,
            why,
        };
        while position < self.end {
            match entry::decode(&self.buffer) {
                Ok((owner, item, len)) if owner == segment => {
                    self.buffer = self.buffer.slice(len..);
                    self.position += len as u64;
                    return Ok(Some((position, item)));
                }
                Ok((found, _, _)) => {
                    let expected = segment;
                    let why = EnvelopeError::WrongSegment { expected, found };
                    return Err(corrupt(why.into()));
                }
                Err(EntryError::Envelope(EnvelopeError::Truncated { need, .. }))
                    if need as u64 <= self.end - position =>
                {
                    let len = (need as u64).max(CHUNK_BYTES).min(self.end - position);
                    let mut fresh = vec![0; usize::try_from(len).expect("an envelope fits memory")];
                    self.file
                        .read_exact_at(&mut fresh, position)
                        .map_err(|source| ReadError::Io { segment, source })?;
                    self.buffer = Bytes::from(fresh);
                }
                Err(why) => return Err(corrupt(why)),
            }
        }
        Ok(None)
    }
}
