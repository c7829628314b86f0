//! Reads a segment file in order, one envelope (a checksummed header and its entry) at a time,
//! keeping only one chunk in memory. It can go on past corruption.

use super::folder::is_shortage;
use crate::store::entry::{self, Content, EntryError};
use bytes::Bytes;
use seamlog_journal::DiskFile;
use seamlog_wire::envelope::{self, ENVELOPE_HEADER_LEN, ENVELOPE_MAGIC, EnvelopeError};
use seamlog_wire::{Offset, SegmentId, batch};
use std::io;
use std::sync::Arc;

/// The size of one read, unless an envelope is larger.
const CHUNK_BYTES: u64 = 128 << 10;
/// The unit in which a disk loses data.
const SECTOR_BYTES: u64 = 512;

/// Why records could not be read from this node's store.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("this node has no replica of {0}")]
    Unknown(SegmentId),
    #[error("this node's replica of {segment} has no sound record at {from}")]
    Missing { segment: SegmentId, from: Offset },
    #[error("{segment} at byte {position}: {why}")]
    Corrupt {
        segment: SegmentId,
        position: u64,
        why: EntryError,
    },
    /// The footer, or a piece of it, is missing or misplaced, or has another digest than the
    /// batches.
    #[error("the file of {0} does not match its footer")]
    Mismatch(SegmentId),
    #[error("reading {segment}: {source}")]
    Io {
        segment: SegmentId,
        source: io::Error,
    },
}

impl ReadError {
    pub(super) fn io(segment: SegmentId) -> impl Fn(io::Error) -> ReadError {
        move |source| ReadError::Io { segment, source }
    }

    /// Returns false if the file may be sound: the process lacks resources, a later release wrote
    /// the file, or the segment is unknown.
    pub(super) fn is_corruption(&self) -> bool {
        match self {
            ReadError::Missing { .. } | ReadError::Mismatch(_) => true,
            ReadError::Corrupt { why, .. } => !why.is_newer(),
            ReadError::Io { source, .. } => !is_shortage(source),
            ReadError::Unknown(_) => false,
        }
    }
}

/// Decodes the first envelope of `bytes`, and returns its content and size. Fails unless it belongs
/// to `segment`, and a batch in it is sound.
#[inline]
pub fn decode_checked(segment: SegmentId, bytes: &Bytes) -> Result<(Content, usize), EntryError> {
    let (found, item, len) = entry::decode(bytes)?;
    if found != segment {
        let expected = segment;
        return Err(EnvelopeError::WrongSegment { expected, found }.into());
    }
    // The envelope's checksum misses a bit that flipped before the write.
    if let Content::Batch {
        base, ref batch, ..
    } = item
        && !batch::is_crc_proven(batch, envelope::body_crc(bytes))
    {
        batch::verify_crc(batch).map_err(|why| EntryError::Batch { segment, base, why })?;
    }
    Ok((item, len))
}

pub struct FileReader {
    /// The segment that every envelope in the file must name.
    pub segment: SegmentId,
    file: Arc<dyn DiskFile>,
    /// Bytes that are read but not yet decoded. They start at `position`.
    buffer: Bytes,
    /// The byte position of the next envelope.
    pub position: u64,
    /// The byte position at which reading stops.
    end: u64,
    /// Below this byte position the reader reads no more than it needs.
    read_ahead_from: u64,
    /// The size of the first read, if the caller knows a better one than `CHUNK_BYTES`.
    first_read_bytes: Option<u64>,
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
            read_ahead_from: 0,
            first_read_bytes: None,
        }
    }

    /// Sets the size of the first read. The reader returns the same envelopes with any size.
    pub fn with_first_read(mut self, bytes: Option<u64>) -> Self {
        self.first_read_bytes = bytes;
        self
    }

    /// Makes the reader read only the envelopes that it returns.
    pub fn without_read_ahead(mut self) -> Self {
        self.read_ahead_from = u64::MAX;
        self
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
            match decode_checked(segment, &self.buffer) {
                Ok((item, len)) => {
                    self.advance(len as u64);
                    return Ok(Some((position, item)));
                }
                Err(EntryError::Envelope(EnvelopeError::Truncated { need, .. }))
                    if need as u64 <= self.end - position =>
                {
                    self.fill(need as u64).map_err(ReadError::io(segment))?;
                }
                Err(why) => return Err(corrupt(why)),
            }
        }
        Ok(None)
    }

    /// Moves on from an envelope on which [`Self::next`] failed, to where the next one may start.
    pub fn skip_corruption(&mut self) {
        // A sound header tells the length. That keeps the search out of the records' values, which
        // may look like envelopes.
        if let Some(len) = self.next_len() {
            return self.advance(len as u64);
        }
        self.advance(1);
        while self.position < self.end {
            let rest_of_sector = SECTOR_BYTES - self.position % SECTOR_BYTES;
            if self.buffer.is_empty() && self.fill(rest_of_sector).is_err() {
                self.advance(rest_of_sector);
                continue;
            }
            // The magic number may go on in the next chunk.
            let is_magic = |at: &usize| {
                self.buffer[*at..]
                    .iter()
                    .zip(ENVELOPE_MAGIC)
                    .all(|(a, b)| *a == b)
            };
            match (0..self.buffer.len()).find(is_magic) {
                Some(at) => return self.advance(at as u64),
                None => self.advance(self.buffer.len() as u64),
            }
        }
    }

    /// Returns the header of the envelope on which [`Self::next`] failed, if the header is sound,
    /// names this segment, and the file is long enough for the body.
    pub fn corrupt_header(&self) -> Option<envelope::Envelope> {
        let (header, len) = envelope::decode_header(&self.buffer).ok()?;
        let fits = self.position + len as u64 <= self.end;
        (fits && header.segment == self.segment).then_some(header)
    }

    /// Returns whether the next envelope has been read from the disk in full.
    pub fn has_buffered(&self) -> bool {
        self.next_len().is_some_and(|len| len <= self.buffer.len())
    }

    /// Returns the length of the next envelope, if the buffer has a sound header for it.
    fn next_len(&self) -> Option<usize> {
        match envelope::decode(self.buffer.get(..ENVELOPE_HEADER_LEN)?) {
            Err(EnvelopeError::Truncated { need, .. }) => Some(need),
            _ => None,
        }
    }

    fn advance(&mut self, bytes: u64) {
        self.buffer = self.buffer.slice(self.buffer.len().min(bytes as usize)..);
        self.position += bytes;
    }

    /// Reads until the buffer has `need` bytes or reaches the end. A bad sector after these bytes
    /// does not fail the call.
    fn fill(&mut self, need: u64) -> io::Result<()> {
        let chunk_bytes = self.first_read_bytes.take().unwrap_or(CHUNK_BYTES);
        if self.position >= self.read_ahead_from && need < chunk_bytes {
            if self.extend_to(chunk_bytes).is_ok() {
                return Ok(());
            }
            self.read_ahead_from = self.position + chunk_bytes;
        }
        self.extend_to(need)
    }

    fn extend_to(&mut self, len: u64) -> io::Result<()> {
        let len = len.min(self.end - self.position);
        let known = self.buffer.len() as u64;
        let mut fresh = Vec::with_capacity(len as usize);
        fresh.extend_from_slice(&self.buffer);
        let missing = self.position + known..self.position + len;
        self.file.read_appending(&mut fresh, missing)?;
        self.buffer = Bytes::from(fresh);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::IoSlice;
    use std::ops::Range;

    /// A file in which each read fails that touches these bytes.
    struct BadSector(Vec<u8>, Range<usize>);

    impl DiskFile for BadSector {
        fn bytes(&self) -> io::Result<u64> {
            Ok(self.0.len() as u64)
        }

        fn read_exact_at(&self, buf: &mut [u8], at: u64) -> io::Result<()> {
            let wanted = at as usize..at as usize + buf.len();
            if overlap(&wanted, &self.1) {
                return Err(io::Error::other("bad sector"));
            }
            buf.copy_from_slice(&self.0[wanted]);
            Ok(())
        }

        fn write_all_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
            unreachable!("the test only reads")
        }

        fn sync_data(&self) -> io::Result<()> {
            unreachable!("the test only reads")
        }
    }

    fn overlap(a: &Range<usize>, b: &Range<usize>) -> bool {
        a.start < b.end && b.start < a.end
    }

    #[test]
    fn a_bad_sector_costs_only_the_envelopes_that_touch_it() {
        let envelope = entry::footer(SegmentId(3), vec![b'S'; 297]);
        let size = envelope.size();
        let bytes = [envelope.header, envelope.body].concat().repeat(40);
        for bad in (0..bytes.len()).step_by(512).map(|at| at..at + 512) {
            let file = Arc::new(BadSector(bytes.clone(), bad.clone()));
            let mut reader = FileReader::new(SegmentId(3), file, 0, bytes.len() as u64);
            let mut found = Vec::new();
            while let Some(item) = reader.next().transpose() {
                match item {
                    Ok((at, _)) => found.push(at as usize),
                    Err(_) => reader.skip_corruption(),
                }
            }
            let sound = (0..bytes.len())
                .step_by(size)
                .filter(|at| !overlap(&(*at..at + size), &bad));
            assert_eq!(found, Vec::from_iter(sound), "{bad:?}");
        }
    }
}
