//! The indexes, size and digest of a file's batches. They grow with the file, so that closing it
//! needs no read.

use super::time_index::TimeIndex;
use crate::store::entry::RawEnvelope;
use seamlog_journal::DiskFile;
use seamlog_wire::Offset;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::copies::Digest;
use std::io::{self, IoSlice};

/// The least distance in the file between two regular entries of the index.
const INDEX_BYTES: u64 = 32 << 10;
/// The largest read that the index suggests. A thinned or corrupt index has long gaps.
const MAX_SPAN_BYTES: u64 = 2 << 20;
/// Files are written out to the disk, and read in the background, in steps of this size. Larger
/// steps would hold up the journal's syncs.
pub const STEP_BYTES: u64 = 512 << 10;

/// A sparse index: the first offset and the byte position of some batches, by ascending offset.
pub type Index = Vec<(Offset, u64)>;

#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// The offset after the last batch; `None` if there is no batch.
    pub end: Option<Offset>,
    /// The total size of the batches.
    pub bytes: u64,
    pub digest: Digest,
    pub index: Index,
    pub times: TimeIndex,
}

impl Contents {
    /// Adds the batch whose envelope starts at the byte `position`, and returns its header. Panics
    /// if that does not parse.
    pub fn add(&mut self, batch: &[u8], position: u64) -> BatchHeader {
        let header = BatchHeader::parse(batch).expect("the batch was parsed for its envelope");
        if self
            .index
            .last()
            .is_none_or(|(_, last)| position >= last + INDEX_BYTES)
        {
            self.add_to_index(header.base_offset, position);
        }
        self.times.add(&header);
        self.end = Some(header.next_offset());
        self.bytes += batch.len() as u64;
        self.digest = self.digest.with(&header);
        header
    }

    /// Adds the batches among `envelopes`, which lie back to back from the byte `position` on.
    /// Returns the position after them.
    pub fn add_all(&mut self, envelopes: &[RawEnvelope], mut position: u64) -> u64 {
        for envelope in envelopes {
            if envelope.records.is_some() {
                self.add(&envelope.body, position);
            }
            position += envelope.size() as u64;
        }
        position
    }

    /// Sets the index entry for the batch at `base`, however near its neighbors are.
    pub fn add_to_index(&mut self, base: Offset, position: u64) {
        match self.index.binary_search_by_key(&base, |(base, _)| *base) {
            Ok(at) => self.index[at].1 = position,
            Err(at) => self.index.insert(at, (base, position)),
        }
    }

    /// Returns the byte position from which to search for the batch that contains `offset`; 0 if
    /// the index has no entry at or before it.
    pub fn position_before(&self, offset: Offset) -> u64 {
        let after = self.index.partition_point(|(base, _)| *base <= offset);
        self.index[..after]
            .last()
            .map_or(0, |(_, position)| *position)
    }

    /// Returns how many bytes to read at the byte `start`, so that the read ends at an entry of the
    /// index: the last within `max_bytes` and at or below `until`, or else the next. Returns `None`
    /// if there is no such entry within 2 MiB.
    pub fn span_at(&self, start: u64, until: Option<Offset>, max_bytes: usize) -> Option<u64> {
        let later = &self.index[self.index.partition_point(|(_, at)| *at <= start)..];
        let limit = start + MAX_SPAN_BYTES.min(max_bytes as u64);
        let fitting = later
            .partition_point(|(base, at)| *at <= limit && until.is_none_or(|until| *base <= until));
        let (_, end) = later.get(fitting.saturating_sub(1))?;
        end.checked_sub(start)
            .filter(|bytes| *bytes <= MAX_SPAN_BYTES)
    }
}

/// Writes `envelopes` back to back from the byte `position` on, in one call. Starts the write-out
/// of each step that they complete, so that the next sync finds little left.
pub fn write_envelopes(
    file: &dyn DiskFile,
    envelopes: &[RawEnvelope],
    position: u64,
) -> io::Result<()> {
    let pieces = envelopes
        .iter()
        .flat_map(|envelope| [&envelope.header, &envelope.body]);
    let mut slices: Vec<_> = pieces.map(|piece| IoSlice::new(piece)).collect();
    let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
    file.write_all_at(&mut slices, position)?;
    let steps = position - position % STEP_BYTES..end - end % STEP_BYTES;
    if !steps.is_empty() {
        file.start_write_out(steps);
    }
    Ok(())
}

#[test]
fn a_read_ends_at_an_entry_of_the_index_unless_that_is_far() {
    let positions = [100, 200, 300, 5000, 9 << 20];
    let contents = Contents {
        index: (0..).map(Offset).zip(positions).collect(),
        ..Contents::default()
    };
    assert_eq!(contents.span_at(100, None, 250), Some(200));
    assert_eq!(contents.span_at(100, Some(Offset(1)), 250), Some(100));
    assert_eq!(contents.span_at(100, None, usize::MAX), Some(4900));
    assert_eq!(contents.span_at(300, None, 250), Some(4700));
    assert_eq!(contents.span_at(5000, None, 250), None);
    assert_eq!(contents.span_at(9 << 20, None, 250), None);
}
