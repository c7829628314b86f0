//! The footer of a closed copy: five envelopes of the kind `Footer` at the end of its file.
//!
//! | envelope | body |
//! | --- | --- |
//! | index | the sparse index |
//! | table | the producer table at the end, if the node knew it |
//! | times | the time index; release 0.2.0 neither writes nor reads it |
//! | summary | a [`Summary`] |
//! | trailer | 16 bytes, little-endian: the summary's byte position, and the file's tag |
//!
//! The trailer is written only after everything before it is synced. A file that has one therefore
//! needs nothing from the journal. A start may find a trailer that is not synced yet. If a power
//! cut takes that one, the file is a complete replica again, and the node closes it once more.
//!
//! An open file ends in bytes that a client chose, and these could imitate a footer. So the trailer
//! repeats the file's *tag*, a number in its first envelope that no client sees.

use super::contents::{Contents, Index, write_envelopes};
use super::file_reader::{FileReader, ReadError};
use super::folder::lasting;
use crate::store::entry::{self, Content, EntryError};
use bytes::Bytes;
use seamlog_journal::DiskFile;
use seamlog_wire::copies::Digest;
use seamlog_wire::envelope::{self, ENVELOPE_HEADER_LEN, EnvelopeKind};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::Decision;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Offset, SegmentId, codec};
use segd_core::io::ClosedCopy;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

pub const TRAILER_BYTES: usize = ENVELOPE_HEADER_LEN + 16;
/// The byte position of the tag: the offset field of the file's first envelope.
const TAG_AT: u64 = 16;
/// A longer index is thinned out, so that it fits in an envelope.
const MAX_INDEX_ENTRIES: usize = 1 << 16;

pub type Tag = [u8; 8];

/// What a closed copy says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub spec: SegmentSpec,
    /// The segment's first offset.
    pub start: Offset,
    /// The segment's end and successor.
    pub decision: Decision,
    /// The hash of the batches, which is equal on all good copies.
    pub digest: Digest,
    /// The total size of the batches.
    pub bytes: u64,
    pub layout: Layout,
}

/// Byte positions in a closed file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The copy's envelopes end here. Nobody reads the bytes between them and the index, such as
    /// records beyond the segment's end.
    pub data_end: u64,
    pub index_at: u64,
    pub table_at: u64,
    #[serde(default)]
    pub times_at: Option<u64>,
}

/// What metad has committed about a segment whose copy is to be closed.
#[derive(Clone, Debug)]
pub struct SealedSegment {
    pub spec: SegmentSpec,
    /// The segment's first offset.
    pub start: Offset,
    /// The segment's end and successor.
    pub decision: Decision,
}

impl Summary {
    pub(super) fn copy(&self) -> ClosedCopy {
        ClosedCopy {
            range: self.spec.range,
            start: self.start,
            decision: self.decision,
            digest: self.digest,
        }
    }
}

/// Appends the footer to a file, and syncs all of it. The file has `contents` below the byte
/// position `data_end`.
pub fn write(
    file: &dyn DiskFile,
    tag: Tag,
    sealed: SealedSegment,
    (contents, data_end): (&Contents, u64),
    table: Option<TableSnapshot>,
) -> io::Result<Summary> {
    let segment = sealed.spec.id;
    let stride = contents.index.len().div_ceil(MAX_INDEX_ENTRIES).max(1);
    let index: Index = contents.index.iter().copied().step_by(stride).collect();
    let index = entry::footer(segment, codec::store(&index));
    let table = entry::footer(segment, codec::store(&table));
    let times = entry::footer(segment, codec::store(&contents.times.stretches));
    let index_at = file.bytes()?;
    let table_at = index_at + index.size() as u64;
    let times_at = table_at + table.size() as u64;
    let summary_at = times_at + times.size() as u64;
    let summary = Summary {
        spec: sealed.spec,
        start: sealed.start,
        decision: sealed.decision,
        digest: contents.digest,
        bytes: contents.bytes,
        layout: Layout {
            data_end,
            index_at,
            table_at,
            times_at: Some(times_at),
        },
    };
    let stored = entry::footer(segment, codec::store(&summary));
    let trailer = entry::footer(segment, [summary_at.to_le_bytes(), tag].concat());
    let trailer_at = summary_at + stored.size() as u64;
    write_envelopes(file, &[index, table, times, stored], index_at)?;
    file.sync_data().map_err(lasting)?;
    write_envelopes(file, &[trailer], trailer_at)?;
    file.sync_data().map_err(lasting)?;
    Ok(summary)
}

/// Reads the tag from the file's first envelope, without verifying that envelope.
pub fn read_tag(file: &dyn DiskFile) -> io::Result<Tag> {
    let mut tag = [0; 8];
    file.read_exact_at(&mut tag, TAG_AT)?;
    Ok(tag)
}

/// Returns the summary of a closed file, or `None` if the file does not end in a trailer with its
/// tag. Fails on a read error or a corrupt summary.
pub fn read_summary(
    segment: SegmentId,
    file: &Arc<dyn DiskFile>,
) -> Result<Option<Summary>, ReadError> {
    let failed = ReadError::io(segment);
    let Some(at) = file
        .bytes()
        .map_err(&failed)?
        .checked_sub(TRAILER_BYTES as u64)
    else {
        return Ok(None);
    };
    let mut trailer = [0; TRAILER_BYTES];
    file.read_exact_at(&mut trailer, at).map_err(&failed)?;
    let is_trailer = envelope::decode(&trailer)
        .is_ok_and(|(found, _, len)| found.kind == EnvelopeKind::Footer && len == TRAILER_BYTES);
    let (summary_at, tag) = trailer[ENVELOPE_HEADER_LEN..].split_at(8);
    if !is_trailer || tag != read_tag(&**file).map_err(&failed)? {
        return Ok(None);
    }
    let summary_at = u64::from_le_bytes(summary_at.try_into().expect("eight bytes"));
    read_piece(segment, file, summary_at).map(Some)
}

/// Fails unless the envelopes of the indexes and the table are intact. Does not decode them.
pub fn check_pieces(
    segment: SegmentId,
    file: &Arc<dyn DiskFile>,
    layout: Layout,
) -> Result<(), ReadError> {
    read_body(segment, file, layout.index_at)?;
    if let Some(position) = layout.times_at {
        read_body(segment, file, position)?;
    }
    read_body(segment, file, layout.table_at).map(drop)
}

/// Decodes the `Footer` envelope at the byte `position`.
pub fn read_piece<T: DeserializeOwned>(
    segment: SegmentId,
    file: &Arc<dyn DiskFile>,
    position: u64,
) -> Result<T, ReadError> {
    codec::load(&read_body(segment, file, position)?).map_err(|why| {
        let kind = EnvelopeKind::Footer;
        let why = EntryError::Body { segment, kind, why };
        ReadError::Corrupt {
            segment,
            position,
            why,
        }
    })
}

fn read_body(
    segment: SegmentId,
    file: &Arc<dyn DiskFile>,
    position: u64,
) -> Result<Bytes, ReadError> {
    let reader = FileReader::new(segment, Arc::clone(file), position, u64::MAX);
    match reader.without_read_ahead().next()? {
        Some((_, Content::Footer(body))) => Ok(body),
        Some(_) | None => Err(ReadError::Mismatch(segment)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use seamlog_journal::Disk;
    use seamlog_journal::sim::{Fault, SimDisk};
    use seamlog_wire::meta::BeginRight;

    #[test]
    fn a_file_that_has_a_trailer_after_a_power_cut_has_all_its_bytes() {
        let id = SegmentId(3);
        let spec = SegmentSpec {
            id,
            topic: Default::default(),
            range: Default::default(),
            prior: None,
            attempt: 1,
            replicas: Vec::new(),
            ack_quorum: 1,
            begin_right: BeginRight::Root,
            config: Default::default(),
        };
        let start = Offset(0);
        let decision = Decision {
            end: Offset(0),
            next: SegmentId(4),
        };
        let sealed = SealedSegment {
            spec,
            start,
            decision,
        };
        let mut closed = 0;
        for seed in 0..200 {
            let disk = SimDisk::new(seed);
            let file = disk.create("3.log").unwrap();
            disk.sync_dir().unwrap();
            file.write_all_at(&mut [io::IoSlice::new(&[7; 2000])], 0)
                .unwrap();
            disk.fault_after(seed % 5, [Fault::Crash, Fault::Eio][seed as usize % 2]);
            let outcome = write(
                &*file,
                [7; 8],
                sealed.clone(),
                (&Contents::default(), 2000),
                None,
            );
            let written = disk.contents("3.log");
            disk.power_cut();
            if read_summary(id, &disk.open("3.log").unwrap())
                .unwrap()
                .is_some()
            {
                assert_eq!(disk.contents("3.log"), written, "seed {seed}");
                closed += 1;
            } else {
                assert!(outcome.is_err(), "seed {seed}");
            }
        }
        assert!(closed > 40, "some trailers must survive a failed sync");
    }
}
