//! The two entries without records. Both keep the offsets dense (invariant R2).
//!
//! A gap entry stands for offsets whose loss an operator accepted, and tells readers about the
//! loss. An empty entry stands for offsets whose records compaction removed, and readers step over
//! it. A router also sends one in place of an aborted batch.
//!
//! Each has the control bit set and a record count of 0. Its body is its span, a big-endian u64.
//! The router rejects both from clients, like all control batches.

use super::error::BatchError;
use super::header::{BATCH_HEADER_LEN, EMPTY_BITS, GAP_BIT};
use super::stamp::{finish_header, write_producer};
use crate::Offset;
use crate::field::set_field;
use bytes::Bytes;

/// Size of a gap entry or an empty entry in bytes.
pub const GAP_LEN: usize = BATCH_HEADER_LEN + 8;
/// Number of offsets that an accepted loss skips. The lost segment and the few segments begun after
/// it hold far fewer records, so no offset that a client has seen is used again.
pub const LOSS_GAP: u64 = 1 << 40;

/// Builds the gap entry for the offsets `base..base + span`. Fails like `check_span`.
pub fn gap(base: Offset, span: u64) -> Result<Bytes, BatchError> {
    without_records(GAP_BIT, base, span)
}

/// Builds the empty entry for the offsets `base..base + span`. Fails like `check_span`.
pub fn empty(base: Offset, span: u64) -> Result<Bytes, BatchError> {
    without_records(EMPTY_BITS, base, span)
}

fn without_records(attributes: u16, base: Offset, span: u64) -> Result<Bytes, BatchError> {
    check_span(base, span)?;
    let mut entry = vec![0; GAP_LEN];
    set_field(&mut entry, 0, base.0.to_be_bytes());
    set_field(&mut entry, BATCH_HEADER_LEN, span.to_be_bytes());
    write_producer(&mut entry, None)?;
    finish_header(&mut entry, attributes, 0);
    Ok(Bytes::from(entry))
}

/// Fails if `span` is 0 or if `base + span` exceeds `i64::MAX`.
pub(super) fn check_span(base: Offset, span: u64) -> Result<(), BatchError> {
    if span == 0 {
        return Err(BatchError::Gap("it skips no offset"));
    }
    if base.plus(span).0 > i64::MAX as u64 {
        return Err(BatchError::Gap("its offsets are too large"));
    }
    Ok(())
}
