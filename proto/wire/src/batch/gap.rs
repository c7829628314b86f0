//! Gap entries: batches without records that stand for offsets whose loss an operator accepted.
//! They keep the offsets dense (invariant R2) and tell readers about the loss.
//!
//! A gap entry has the control bit set and a record count of 0. Its body is the number of skipped
//! offsets, a big-endian u64. Only the primary of the segment after an accepted loss writes one.
//! The router rejects gap entries from clients, like all control batches.

use super::error::BatchError;
use super::header::{BATCH_HEADER_LEN, GAP_BIT};
use super::stamp::{finish_header, write_producer};
use crate::Offset;
use crate::field::set_field;
use bytes::Bytes;

/// Size of a gap entry in bytes.
pub const GAP_LEN: usize = BATCH_HEADER_LEN + 8;
/// Number of offsets that an accepted loss skips. The lost segment and the few segments begun after
/// it hold far fewer records, so no offset that a client has seen is used again.
pub const LOSS_GAP: u64 = 1 << 40;

/// Builds the gap entry for the offsets `base..base + span`. Fails like `check_span`.
pub fn gap(base: Offset, span: u64) -> Result<Bytes, BatchError> {
    check_span(base, span)?;
    let mut entry = vec![0; GAP_LEN];
    set_field(&mut entry, 0, base.0.to_be_bytes());
    set_field(&mut entry, BATCH_HEADER_LEN, span.to_be_bytes());
    write_producer(&mut entry, None)?;
    finish_header(&mut entry, GAP_BIT, 0);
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
