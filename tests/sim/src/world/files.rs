//! Reads the nodes' segment files behind their backs, so that the oracle need not believe a node.

use super::process::index_of;
use super::servers::node_dir;
use bytes::Bytes;
use seamlog_journal::Disk;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::copies::Digest;
use seamlog_wire::envelope::{self, EnvelopeKind};
use seamlog_wire::meta::SegmentView;
use seamlog_wire::{NodeId, Offset, SegmentId};
use segd::store::{FileKind, file_name, segment_of};
use std::ops::Range;

/// A batch whose checksum is right.
pub struct SoundBatch {
    pub header: BatchHeader,
    /// The whole batch with its header, without the file's envelope around it.
    pub bytes: Bytes,
    /// The byte position of the batch in its file.
    pub position: usize,
}

impl SoundBatch {
    pub fn offsets(&self) -> Range<Offset> {
        self.header.base_offset..self.header.next_offset()
    }
}

/// Returns the offsets of a segment, or `None` unless it is sealed and retained.
pub fn sealed_offsets(view: &SegmentView) -> Option<Range<Offset>> {
    Some(view.state.retained_start()?..view.state.decision()?.end)
}

/// Returns the segments of which the node with index `n` has a file; none if listing fails.
pub fn segments_on(n: u8) -> Vec<SegmentId> {
    let names = node_dir(n, "segments").list().unwrap_or_default();
    names.iter().filter_map(|name| segment_of(name)).collect()
}

/// Returns whether the node's disk has the marker that calls its file of `segment` corrupt.
pub fn is_marked_corrupt(node: NodeId, segment: SegmentId) -> bool {
    let marker = FileKind::Corrupt.name(segment);
    let dir = node_dir(index_of(node), "segments");
    dir.contents(&marker).is_some()
}

/// Returns the batches with a right checksum in the node's file of `segment`, also those after
/// corruption. `None` if it has no such file.
pub fn sound_batches(node: NodeId, segment: SegmentId) -> Option<Vec<SoundBatch>> {
    let file = Bytes::from(node_dir(index_of(node), "segments").contents(&file_name(segment))?);
    Some(batches_in(&file, segment))
}

fn batches_in(file: &Bytes, segment: SegmentId) -> Vec<SoundBatch> {
    let mut batches = Vec::new();
    let mut at = 0;
    while at < file.len() {
        let Ok((envelope, body, length)) = envelope::decode(&file[at..]) else {
            at += 1;
            continue;
        };
        if envelope.kind == EnvelopeKind::Batch && envelope.segment == segment {
            let position = at + body.start;
            let bytes = file.slice(at..).slice(body);
            let header = BatchHeader::parse(&bytes).expect("copies: a stored batch has a header");
            batches.push(SoundBatch {
                header,
                bytes,
                position,
            });
        }
        at += length;
    }
    batches
}

/// Returns the hash of the segment's batches in the node's file. `None` unless the segment is
/// sealed and retained, and the file has all its batches intact.
pub fn digest_on(node: NodeId, view: &SegmentView) -> Option<Digest> {
    let file = node_dir(index_of(node), "segments").contents(&file_name(view.spec.id))?;
    digest_in(&file.into(), view)
}

/// Like [`digest_on`], for the bytes of a file or an object.
pub fn digest_in(file: &Bytes, view: &SegmentView) -> Option<Digest> {
    let mut rest = sealed_offsets(view)?;
    let mut digest = Digest::EMPTY;
    for batch in batches_in(file, view.spec.id) {
        if !rest.is_empty() && batch.offsets().start == rest.start {
            (rest.start, digest) = (batch.offsets().end, digest.with(&batch.header));
        }
    }
    (rest.start == rest.end).then_some(digest)
}
