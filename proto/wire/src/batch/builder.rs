//! Builds a batch record by record. Its base offset is 0 until the primary assigns one.

use super::compress::{Codec, Compression};
use super::error::{BatchError, check_limit};
use super::header::{AT_BASE_TIMESTAMP, AT_MAX_TIMESTAMP, BATCH_HEADER_LEN, ProducerStamp};
use super::limits::BatchLimits;
use super::lz4;
use super::{stamp, varint};
use crate::field::set_field;
use bytes::Bytes;

/// Collects records into one batch. The same records give the same bytes.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    compression: Compression,
    producer: Option<ProducerStamp>,
    limits: BatchLimits,
    /// Space for the batch header, followed by the encoded, uncompressed records.
    bytes: Vec<u8>,
    record_count: usize,
    /// Number of record headers, over all records.
    header_count: usize,
    /// Timestamp of the first record.
    base_timestamp_ms: i64,
    /// The largest timestamp so far; `i64::MIN` while there is no record.
    max_timestamp_ms: i64,
}

impl BatchBuilder {
    /// Creates an empty builder with the default limits. Without a `producer`, segd cannot
    /// recognize a retry of the batch.
    pub fn new(compression: Compression, producer: Option<ProducerStamp>) -> Self {
        BatchBuilder {
            compression,
            producer,
            limits: BatchLimits::default(),
            bytes: vec![0; BATCH_HEADER_LEN],
            record_count: 0,
            header_count: 0,
            base_timestamp_ms: 0,
            max_timestamp_ms: i64::MIN,
        }
    }

    /// Replaces the default limits.
    #[must_use]
    pub fn limits(mut self, limits: BatchLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Replaces the producer, for callers that know the sequence only once the batch is full.
    #[must_use]
    pub fn producer(mut self, producer: Option<ProducerStamp>) -> Self {
        self.producer = producer;
        self
    }

    /// Adds a record. Fails and leaves the batch unchanged if the record or the batch would exceed
    /// a limit, or if the distance from the first record's timestamp overflows. With compression,
    /// only `build` checks `max_batch_bytes`.
    pub fn push(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(String, Bytes)],
    ) -> Result<(), BatchError> {
        if self.is_empty() {
            self.base_timestamp_ms = timestamp_ms;
        }
        let Some(delta) = timestamp_ms.checked_sub(self.base_timestamp_ms) else {
            let index = u32::try_from(self.record_count).expect("bounded by the record limit");
            return Err(BatchError::record(index, "timestamp delta overflows"));
        };
        let header_len = |(name, content): &(String, Bytes)| {
            nullable_len(Some(name.as_bytes())) + nullable_len(Some(content))
        };
        let body_len = 1
            + varint::len(delta)
            + varint::len(self.record_count as i64)
            + nullable_len(key)
            + nullable_len(value)
            + varint::len(headers.len() as i64)
            + headers.iter().map(header_len).sum::<usize>();
        let record_len = varint::len(body_len as i64) + body_len;
        self.check_room(record_len, headers.len())?;

        let out = &mut self.bytes;
        out.reserve(record_len);
        varint::put(out, body_len as i64);
        out.push(0);
        varint::put(out, delta);
        varint::put(out, self.record_count as i64);
        put_nullable(out, key);
        put_nullable(out, value);
        varint::put(out, headers.len() as i64);
        for (name, content) in headers {
            put_nullable(out, Some(name.as_bytes()));
            put_nullable(out, Some(content));
        }

        self.max_timestamp_ms = self.max_timestamp_ms.max(timestamp_ms);
        self.record_count += 1;
        self.header_count += headers.len();
        Ok(())
    }

    /// Checks that one more record, of `record_len` bytes and with `headers` headers, fits.
    fn check_room(&self, record_len: usize, headers: usize) -> Result<(), BatchError> {
        let limits = &self.limits;
        let headers = self.header_count + headers;
        let batch_len = self.bytes.len() + record_len;
        let body_len = batch_len - BATCH_HEADER_LEN;
        check_limit("bytes of the record", record_len, limits.max_record_bytes)?;
        check_limit("records of the batch", self.len() + 1, limits.max_records)?;
        check_limit("record headers of the batch", headers, limits.max_headers)?;
        check_limit("bytes of records", body_len, limits.max_uncompressed_bytes)?;
        // Only `build` knows the size of a compressed batch.
        if self.compression == Compression::None {
            check_limit("bytes of the batch", batch_len, limits.max_batch_bytes)?;
        }
        Ok(())
    }

    /// Returns the number of records.
    pub fn len(&self) -> usize {
        self.record_count
    }

    pub fn is_empty(&self) -> bool {
        self.record_count == 0
    }

    /// Returns the size of the batch before compression, header included.
    pub fn approx_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the encoded batch. Fails if it has no record, if a producer field is out of range,
    /// or if it exceeds `max_batch_bytes` after compression.
    pub fn build(self) -> Result<Bytes, BatchError> {
        if self.record_count == 0 {
            return Err(BatchError::Empty);
        }
        let mut batch = match self.compression {
            Compression::None => self.bytes,
            Compression::Lz4 => {
                lz4::compress_into(&self.bytes[BATCH_HEADER_LEN..], vec![0; BATCH_HEADER_LEN])?
            }
        };
        let max_bytes = self.limits.max_batch_bytes.min(i32::MAX as usize);
        check_limit("bytes of the batch", batch.len(), max_bytes)?;
        check_limit("records of the batch", self.record_count, i32::MAX as usize)?;
        let (base_ms, max_ms) = (self.base_timestamp_ms, self.max_timestamp_ms);
        set_field(&mut batch, AT_BASE_TIMESTAMP, base_ms.to_be_bytes());
        set_field(&mut batch, AT_MAX_TIMESTAMP, max_ms.to_be_bytes());
        stamp::write_producer(&mut batch, self.producer)?;
        let attributes = Codec::from(self.compression) as u16;
        stamp::finish_header(&mut batch, attributes, self.record_count as i32);
        Ok(Bytes::from(batch))
    }
}

impl Default for BatchBuilder {
    /// Creates a builder without compression and without a producer.
    fn default() -> Self {
        BatchBuilder::new(Compression::default(), None)
    }
}

fn nullable_len(field: Option<&[u8]>) -> usize {
    field.map_or(varint::len(-1), |bytes| {
        varint::len(bytes.len() as i64) + bytes.len()
    })
}

fn put_nullable(out: &mut Vec<u8>, field: Option<&[u8]>) {
    match field {
        None => varint::put(out, -1),
        Some(bytes) => {
            varint::put(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}
