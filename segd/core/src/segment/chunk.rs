//! Consecutive batches in one buffer: the unit of replication messages and disk reads.

use bytes::Bytes;
use seamlog_wire::{Offset, batch};
use std::ops::Range;

/// Whole batches, back to back, that hold the offsets `base..next`. It may be empty.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub base: Offset,
    pub next: Offset,
    pub payload: Bytes,
}

impl Chunk {
    pub fn new(offsets: Range<Offset>, payload: Bytes) -> Self {
        Chunk {
            base: offsets.start,
            next: offsets.end,
            payload,
        }
    }

    pub fn empty_at(offset: Offset) -> Self {
        Chunk::new(offset..offset, Bytes::new())
    }

    pub fn is_empty(&self) -> bool {
        self.next <= self.base
    }

    /// Returns true if the batch headers in the payload parse and cover exactly `base..next`.
    pub fn is_consistent(&self) -> bool {
        let end = batch::headers(&self.payload).try_fold(self.base, |expected, header| {
            let header = header.ok()?;
            (header.base_offset == expected).then(|| header.next_offset())
        });
        end == Some(self.next)
    }

    /// Removes and returns the leading batches that lie wholly below `end`.
    pub fn split_to(&mut self, end: Offset) -> Chunk {
        let base = self.base;
        let mut bytes = 0;
        let headers = batch::headers(&self.payload).flatten();
        for header in headers.take_while(|header| header.next_offset() <= end) {
            bytes += header.length as usize;
            self.base = header.next_offset();
        }
        Chunk::new(base..self.base, self.payload.split_to(bytes))
    }
}
