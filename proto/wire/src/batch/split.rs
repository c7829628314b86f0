//! Splits a buffer of consecutive batches, using only their headers.

use super::error::BatchError;
use super::header::BatchHeader;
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
