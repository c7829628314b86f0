//! Splits a buffer of consecutive batches, using only their headers.

use super::error::BatchError;
use super::header::{
    AT_LENGTH, BATCH_HEADER_LEN, BatchHeader, EntryKind, LENGTH_END, MARKER_BITS,
    TRANSACTIONAL_BIT, attributes,
};
use crate::Offset;
use crate::field::field;
use bytes::Bytes;

/// Iterates over the batches in `bytes` without copying, and ends after the first error. Checks
/// neither checksums nor records.
pub fn split(mut bytes: Bytes) -> impl Iterator<Item = Result<Bytes, BatchError>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        match BatchHeader::parse(&bytes) {
            Ok(header) => Some(Ok(bytes.split_to(header.length as usize))),
            Err(error) => {
                bytes.clear();
                Some(Err(error))
            }
        }
    })
}

/// Like [`split`], but yields the header of each batch.
pub fn headers(bytes: &Bytes) -> impl Iterator<Item = Result<BatchHeader, BatchError>> + use<> {
    split(bytes.clone()).map(|batch| BatchHeader::parse(&batch?))
}

/// Returns whether any of these valid entries is a transactional batch. It parses no header.
pub fn has_transactions(mut entries: &[u8]) -> bool {
    while entries.len() >= BATCH_HEADER_LEN {
        if attributes(entries) & MARKER_BITS == TRANSACTIONAL_BIT {
            return true;
        }
        let rest = u32::from_be_bytes(field(entries, AT_LENGTH)) as usize;
        entries = entries.get(LENGTH_END + rest..).unwrap_or_default();
    }
    false
}

/// Divides `bytes` at its empty entries and markers, and leaves those out. Returns each run of
/// other entries with the offset after it, without copying.
pub fn without_empty(bytes: &Bytes) -> Result<Vec<(Bytes, Offset)>, BatchError> {
    let mut runs = Vec::new();
    let mut run = 0..0;
    let mut run_end = Offset(0);
    while run.end < bytes.len() {
        let header = BatchHeader::parse(&bytes[run.end..])?;
        let after = run.end + header.length as usize;
        match header.kind {
            EntryKind::Records | EntryKind::Gap => {
                (run.end, run_end) = (after, header.next_offset())
            }
            EntryKind::Empty | EntryKind::Marker(_) => {
                let before = std::mem::replace(&mut run, after..after);
                runs.extend((!before.is_empty()).then(|| (bytes.slice(before), run_end)));
            }
        }
    }
    runs.extend((!run.is_empty()).then(|| (bytes.slice(run), run_end)));
    Ok(runs)
}
