//! A compact map from segments to what one node has of them: about 12 bytes for each copy.

use seamlog_wire::SegmentId;
use seamlog_wire::copies::{CopyState, Digest};
use std::collections::BTreeMap;

/// A [`CopyState`] other than `Absent`, without padding.
#[derive(Clone, Copy, Debug)]
enum Packed {
    Open,
    /// A finished copy, with its digest in little-endian order.
    Closed([u8; 8]),
    Corrupt,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CopyMap {
    /// The key is a segment id without its lowest byte. Each block is sorted by that byte.
    blocks: BTreeMap<u64, Vec<(u8, Packed)>>,
    /// The number of entries in all blocks.
    len: usize,
}

impl CopyMap {
    /// Returns the number of copies that are not `Absent`.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Iterates over the segments that are not `Absent`, in id order.
    pub fn ids(&self) -> impl Iterator<Item = SegmentId> {
        self.blocks.iter().flat_map(|(high, block)| {
            block
                .iter()
                .map(move |(low, _)| SegmentId(high << 8 | u64::from(*low)))
        })
    }

    /// Returns `Absent` for a segment without an entry.
    pub fn get(&self, id: SegmentId) -> CopyState {
        let block = self.blocks.get(&(id.0 >> 8)).map_or(&[][..], Vec::as_slice);
        let index = block.binary_search_by_key(&(id.0 as u8), |(low, _)| *low);
        match index.map(|index| block[index].1) {
            Ok(Packed::Open) => CopyState::Open,
            Ok(Packed::Closed(digest)) => CopyState::Closed(Digest(u64::from_le_bytes(digest))),
            Ok(Packed::Corrupt) => CopyState::Corrupt,
            Err(_) => CopyState::Absent,
        }
    }

    /// Replaces the segment's entry. `Absent` removes it.
    pub fn set(&mut self, id: SegmentId, state: CopyState) {
        let packed = match state {
            CopyState::Open => Some(Packed::Open),
            CopyState::Closed(digest) => Some(Packed::Closed(digest.0.to_le_bytes())),
            CopyState::Corrupt => Some(Packed::Corrupt),
            CopyState::Absent => None,
        };
        let high = id.0 >> 8;
        let low = id.0 as u8;
        let block = self.blocks.entry(high).or_default();
        self.len -= block.len();
        match (block.binary_search_by_key(&low, |(low, _)| *low), packed) {
            (Ok(index), Some(packed)) => block[index].1 = packed,
            (Ok(index), None) => _ = block.remove(index),
            (Err(index), Some(packed)) => block.insert(index, (low, packed)),
            (Err(_), None) => {}
        }
        self.len += block.len();
        if block.is_empty() {
            self.blocks.remove(&high);
        }
    }
}
