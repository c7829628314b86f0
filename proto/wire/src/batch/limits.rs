//! Limits on the memory and work that an untrusted batch can cause.

/// Default of [`BatchLimits::max_batch_bytes`].
pub const MAX_BATCH_BYTES: usize = 8 << 20;
/// Default of [`BatchLimits::max_uncompressed_bytes`].
pub const MAX_UNCOMPRESSED_BYTES: usize = 64 << 20;
/// Default of [`BatchLimits::max_record_bytes`].
pub const MAX_RECORD_BYTES: usize = 1 << 20;
/// The largest value of a record without key and headers. Its framing takes the other bytes.
pub const MAX_VALUE_BYTES: usize = MAX_RECORD_BYTES - 11;

/// The inclusive limits that a batch is checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// Size of the whole batch as it is sent and stored, after compression.
    pub max_batch_bytes: usize,
    /// Size of all records of the batch after decompression.
    pub max_uncompressed_bytes: usize,
    /// Size of one encoded record, with its key and headers.
    pub max_record_bytes: usize,
    /// Number of records. A record of 7 bytes takes far more memory once it is decoded.
    pub max_records: usize,
    /// Number of record headers, over all records of the batch.
    pub max_headers: usize,
    /// Whether every record must have a key. A builder does not check this.
    pub needs_keys: bool,
}

impl Default for BatchLimits {
    fn default() -> Self {
        BatchLimits {
            max_batch_bytes: MAX_BATCH_BYTES,
            max_uncompressed_bytes: MAX_UNCOMPRESSED_BYTES,
            max_record_bytes: MAX_RECORD_BYTES,
            max_records: 1 << 20,
            max_headers: 1 << 20,
            needs_keys: false,
        }
    }
}

impl BatchLimits {
    /// Returns the default limits, without those on the size of the batch and of a record: stored
    /// batches must stay readable when these are lowered.
    pub fn of_stored() -> Self {
        BatchLimits {
            max_batch_bytes: usize::MAX,
            max_record_bytes: usize::MAX,
            ..BatchLimits::default()
        }
    }
}
