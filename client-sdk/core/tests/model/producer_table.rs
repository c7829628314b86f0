//! A model of segd's producer table, shared by the core's tests and the SDK's router double.

use seam_wire::batch::{BatchHeader, sequence_after};
use seam_wire::table::REMEMBERED_BATCHES;
use seam_wire::{ErrorCode, Offset, ProducerId, WireError};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct ModelTable {
    /// The newest epoch in which each producer has written.
    pub epochs: BTreeMap<ProducerId, i16>,
    /// The written batches by producer id and epoch, oldest first.
    batches: BTreeMap<(ProducerId, i16), Vec<WrittenBatch>>,
}

/// A batch's base sequence, record count and base offset.
type WrittenBatch = (i32, u32, Offset);

impl ModelTable {
    /// Returns the original offset for a retry of one of the last `REMEMBERED_BATCHES` batches.
    /// Records a new batch and returns `end`, the end of the log, where the caller must write it.
    /// Refuses an old epoch, and a sequence that is not the next one; each epoch starts at 0.
    pub fn admit(&mut self, header: &BatchHeader, end: Offset) -> Result<Offset, WireError> {
        let (id, epoch, base) = header.producer.expect("the SDK always sends a producer id");
        if self.epochs.get(&id) > Some(&epoch) {
            return Err(WireError::refused(ErrorCode::ProducerFenced, "old epoch"));
        }
        let batches = self.batches.entry((id, epoch)).or_default();
        for &(sequence, count, offset) in batches.iter().rev().take(REMEMBERED_BATCHES) {
            if (sequence, count) == (base, header.record_count) {
                return Ok(offset);
            }
        }
        let (last, count, _) = batches.last().copied().unwrap_or_default();
        if base != sequence_after(last, count) {
            return Err(WireError::refused(ErrorCode::OutOfSequence, "gap"));
        }
        batches.push((base, header.record_count, end));
        self.epochs.insert(id, epoch);
        Ok(end)
    }
}
