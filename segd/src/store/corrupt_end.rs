//! Finds out where a replica ends although its file is corrupt (invariant H5).
//!
//! A replica writes its batches in order, and none after its seal entry. So corruption before the
//! last of these hides no end. All bytes after it must be accounted for, or they may hide a later
//! batch.

use super::file_reader::FileReader;
use crate::store::entry::Content;
use seamlog_wire::Offset;
use seamlog_wire::envelope::EnvelopeKind;
use seamlog_wire::msg::{ReplicaTail, SealEntry};
use std::collections::BTreeMap;
use std::ops::Range;

/// What the file has from its first corruption on, and what the journal has.
#[derive(Default)]
pub struct CorruptEnd {
    /// The last batch or seal entry: its end offset, the seal entry, and the byte after it.
    last: Option<(Offset, Option<SealEntry>, u64)>,
    /// The byte position after each promise and decision, by the position at which it begins.
    notes: BTreeMap<u64, u64>,
}

impl CorruptEnd {
    /// Reads the rest of the file. An error that is not corruption leaves the end unknown.
    pub fn read(&mut self, mut items: FileReader) {
        while let Some(item) = items.next().transpose() {
            match item {
                Ok((position, item)) => self.note(&item, position..items.position),
                Err(error) if error.is_corruption() => {
                    let header = items.corrupt_header();
                    items.skip_corruption();
                    if let Some(batch) = header.filter(|it| it.kind == EnvelopeKind::Batch) {
                        // A recovery keeps whole batches, so the first record stands for all.
                        let end = Offset(batch.base_offset.0.saturating_add(1));
                        self.last = self.last.max(Some((end, None, items.position)));
                    }
                }
                Err(_) => return,
            }
        }
    }

    /// Notes a sound envelope and its place in the file. The order of the calls does not matter.
    pub fn note(&mut self, item: &Content, bytes: Range<u64>) {
        let found = match item {
            Content::Batch { next, .. } => Some((*next, None, bytes.end)),
            Content::Seal(seal) => Some((seal.end, Some(*seal), bytes.end)),
            Content::Promise(_) | Content::Decided(_) => {
                self.notes.insert(bytes.start, bytes.end);
                None
            }
            Content::Header(_)
            | Content::Start { .. }
            | Content::Reclaimed
            | Content::Footer(_) => None,
        };
        self.last = self.last.max(found);
    }

    /// Returns the end of the replica that begins at `start` and has written `file_bytes`, or
    /// `None` if the corruption may hide it.
    pub fn tail(&self, start: Offset, file_bytes: u64) -> Option<ReplicaTail> {
        let (durable_end, seal, mut position) = self.last?;
        while let Some(next) = self.notes.get(&position) {
            position = *next;
        }
        (position == file_bytes).then_some(ReplicaTail {
            start: Some(start),
            durable_end,
            seal,
        })
    }
}
