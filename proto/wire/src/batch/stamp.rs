//! Writes header fields into an encoded batch.

use super::error::BatchError;
use super::header::*;
use crate::Offset;
use crate::field::set_field;
use bytes::{Bytes, BytesMut};

/// Sets the base offset of the first batch in `batch`. The checksum does not cover this field.
/// Fails without writing if the header is invalid or an offset would exceed `i64::MAX`.
pub fn stamp_base_offset(batch: &mut [u8], base_offset: Offset) -> Result<(), BatchError> {
    let parsed = BatchHeader::parse(batch)?;
    let base = i64::try_from(base_offset.0).unwrap_or(i64::MAX);
    check_offsets(base, u32::try_from(parsed.span).unwrap_or(u32::MAX))?;
    batch[..8].copy_from_slice(&base.to_be_bytes());
    Ok(())
}

/// Like [`stamp_base_offset`], but copies the bytes first if they are shared.
pub fn stamped(batch: Bytes, base_offset: Offset) -> Result<Bytes, BatchError> {
    let mut own = BytesMut::from(batch);
    stamp_base_offset(&mut own, base_offset)?;
    Ok(own.freeze())
}

/// Replaces the producer of the first batch in `batch` and recomputes the checksum. A producer does
/// this to resend batches in a new epoch. Fails without writing if the header is invalid or a
/// producer field is out of range.
pub fn stamp_producer(batch: &mut [u8], producer: ProducerStamp) -> Result<(), BatchError> {
    let parsed = BatchHeader::parse(batch)?;
    write_producer(batch, Some(producer))?;
    write_crc(&mut batch[..parsed.length as usize]);
    Ok(())
}

/// Sets the max timestamp of exactly one batch, and its checksum. Copies bytes that are shared.
pub(super) fn with_max_timestamp(batch: Bytes, unix_ms: i64) -> Bytes {
    let mut own = BytesMut::from(batch);
    set_field(&mut own, AT_MAX_TIMESTAMP, unix_ms.to_be_bytes());
    write_crc(&mut own);
    own.freeze()
}

/// Gives all records of exactly one batch the timestamp `unix_ms`, as Kafka's `LogAppendTime` does:
/// only the header changes. Copies bytes that are shared.
pub fn with_append_time(batch: Bytes, unix_ms: i64) -> Bytes {
    let marked = attributes(&batch) | APPEND_TIME_BIT;
    let mut own = BytesMut::from(batch);
    set_field(&mut own, AT_ATTRIBUTES, marked.to_be_bytes());
    with_max_timestamp(own.freeze(), unix_ms)
}

/// Sets the transactional flag of `batch`, which must be a single batch with a producer id.
pub fn in_transaction(batch: Bytes) -> Bytes {
    let marked = attributes(&batch) | TRANSACTIONAL_BIT;
    let mut own = BytesMut::from(batch);
    set_field(&mut own, AT_ATTRIBUTES, marked.to_be_bytes());
    write_crc(&mut own);
    own.freeze()
}

/// Makes exactly one committed batch a plain one without a producer, so that it needs no marker.
pub fn without_transaction(batch: Bytes) -> Bytes {
    let plain = attributes(&batch) & !TRANSACTIONAL_BIT;
    let mut own = BytesMut::from(batch);
    set_field(&mut own, AT_ATTRIBUTES, plain.to_be_bytes());
    own[AT_PRODUCER_ID..AT_RECORD_COUNT].fill(0xff);
    write_crc(&mut own);
    own.freeze()
}

/// Writes the producer fields, all -1 for `None`. Does not update the checksum. Fails without
/// writing if a field is out of range.
pub(super) fn write_producer(
    batch: &mut [u8],
    producer: Option<ProducerStamp>,
) -> Result<(), BatchError> {
    let Some((id, epoch, base_sequence)) = producer else {
        batch[AT_PRODUCER_ID..AT_RECORD_COUNT].fill(0xff);
        return Ok(());
    };
    check_producer(id.0.into(), epoch, base_sequence)?;
    set_field(batch, AT_PRODUCER_ID, id.0.to_be_bytes());
    set_field(batch, AT_PRODUCER_EPOCH, epoch.to_be_bytes());
    set_field(batch, AT_BASE_SEQUENCE, base_sequence.to_be_bytes());
    Ok(())
}

/// Completes a new batch: writes its length, constant fields, attributes, counts and checksum.
pub(super) fn finish_header(batch: &mut [u8], attributes: u16, records: i32) {
    let length = i32::try_from(batch.len() - LENGTH_END).expect("callers bound the size");
    set_field(batch, AT_LENGTH, length.to_be_bytes());
    set_field(batch, AT_ARRIVAL, super::arrival::UNKNOWN.to_be_bytes());
    set_field(batch, AT_MAGIC, MAGIC.to_be_bytes());
    set_field(batch, AT_ATTRIBUTES, attributes.to_be_bytes());
    set_field(batch, AT_LAST_OFFSET_DELTA, (records - 1).to_be_bytes());
    set_field(batch, AT_RECORD_COUNT, records.to_be_bytes());
    write_crc(batch);
}

/// Computes and writes the checksum of exactly one batch.
pub(super) fn write_crc(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[AT_ATTRIBUTES..]);
    set_field(batch, AT_CRC, crc.to_be_bytes());
}
