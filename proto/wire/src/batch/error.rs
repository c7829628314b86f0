//! The reasons for rejecting a record batch.

use super::compress::Codec;
use crate::error::{ErrorCode, WireError};
use thiserror::Error;

/// The `what` of a [`BatchError::TooLarge`] for `max_uncompressed_bytes`, after decompression.
pub const DECOMPRESSED_BYTES: &str = "bytes of decompressed records";
/// The `what` of a [`BatchError::TooLarge`] for `max_headers`.
pub const FURTHER_HEADERS: &str = "further record headers of the batch";

/// A batch is malformed, exceeds a limit, or cannot be built. None of its records was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    #[error("batch is truncated: {have} of {need} bytes; send whole batches")]
    Truncated { need: usize, have: usize },
    #[error("{extra} bytes follow a batch of {length} bytes; send exactly one batch")]
    TrailingBytes { length: usize, extra: usize },
    #[error("batch length field {0} is below the minimum of 49; the batch is corrupt")]
    Length(i32),
    #[error("magic byte {0} is not 2; only record batch format v2 is supported")]
    Magic(i8),
    #[error("{records} records from offset {base_offset} do not fit into 0..=i64::MAX")]
    Offsets { base_offset: i64, records: u32 },
    #[error("compression codec {0} is unknown; use none or lz4")]
    UnknownCodec(u8),
    #[error("only Kafka clients may write the compression {0}; use none or lz4")]
    NotNative(Codec),
    #[error("unsupported attributes {0:#06x}, such as control or log-append time")]
    Attributes(u16),
    #[error("record count {record_count} must be positive and last delta {last_offset_delta} + 1")]
    Counts {
        record_count: i32,
        last_offset_delta: i32,
    },
    #[error("producer id {id}, epoch {epoch} or base sequence {base_sequence} is out of range")]
    Producer {
        id: i128,
        epoch: i16,
        base_sequence: i32,
    },
    #[error("batch checksum is {computed:#010x}, expected {stored:#010x}; send the batch again")]
    Crc { stored: u32, computed: u32 },
    /// The record at position `index` of the batch, counted from 0, is malformed.
    #[error("record {index}: {fault}")]
    Record { index: u32, fault: &'static str },
    #[error("{extra} bytes follow the last of {records} records; the record count is wrong")]
    TrailingRecordBytes { records: u32, extra: usize },
    #[error("the header's max timestamp is {stored}, but the largest timestamp is {largest}")]
    MaxTimestamp { stored: i64, largest: i64 },
    /// Holds the positions of the first 1,000 records that have no key, counted from 0.
    #[error("a record has no key, and the topic's cleanup setting requires one; set a key")]
    MissingKeys(Vec<u32>),
    /// The compressed bytes are invalid or unsupported, or the encoder failed.
    #[error("{0}")]
    Decompress(String),
    /// `what` names the limited quantity, and with it the unit of `actual` and `limit`.
    #[error("{what}: {actual} is above the limit of {limit}; send less or raise the limit")]
    TooLarge {
        what: &'static str,
        actual: u64,
        limit: u64,
    },
    #[error("a batch needs at least one record")]
    Empty,
    #[error("invalid gap entry: {0}")]
    Gap(&'static str),
}

impl BatchError {
    pub(crate) fn record(index: u32, fault: &'static str) -> Self {
        BatchError::Record { index, fault }
    }

    /// Returns `BatchTooLarge` for an exceeded limit and `BadBatch` for any other error.
    pub fn code(&self) -> ErrorCode {
        if matches!(self, BatchError::TooLarge { .. }) {
            ErrorCode::BatchTooLarge
        } else {
            ErrorCode::BadBatch
        }
    }
}

/// Fails with [`BatchError::TooLarge`] if `actual` exceeds `limit`.
pub(super) fn check_limit(
    what: &'static str,
    actual: usize,
    limit: usize,
) -> Result<(), BatchError> {
    if actual <= limit {
        return Ok(());
    }
    Err(BatchError::TooLarge {
        what,
        actual: actual as u64,
        limit: limit as u64,
    })
}

impl From<BatchError> for WireError {
    fn from(error: BatchError) -> Self {
        WireError::refused(error.code(), error.to_string())
    }
}
