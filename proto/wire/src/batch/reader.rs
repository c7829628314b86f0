//! Verifies and decodes the records of a batch. Each limit is checked before memory is allocated.

use super::error::{BatchError, FURTHER_HEADERS, check_limit};
use super::header::{APPEND_TIME_BIT, AT_ATTRIBUTES, BATCH_HEADER_LEN, BatchHeader};
use super::limits::BatchLimits;
use super::stamp::with_max_timestamp;
use super::varint::{take_i32, take_i64};
use crate::Offset;
use bytes::Bytes;
use std::borrow::Cow;
use std::ops::Range;

/// The most records that [`BatchError::MissingKeys`] names.
const MAX_NAMED_RECORDS: usize = 1_000;

/// A record as a consumer sees it. Key, value and header contents share the batch's memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedRecord {
    pub offset: Offset,
    /// The producer's timestamp or the time of the append, in milliseconds since 1970.
    pub timestamp_ms: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// The names and values, in the producer's order; a null value is read as empty.
    pub headers: Vec<(String, Bytes)>,
}

/// Checks the header and the checksum of the entry at the front of `batch`. Ignores any bytes after
/// it.
pub fn verify_crc(batch: &[u8]) -> Result<(), BatchError> {
    let header = BatchHeader::parse(batch)?;
    check_crc(&header, batch)
}

/// Like [`verify_with`], with the default limits except for the decompressed size in bytes.
pub fn verify(batch: &[u8], max_uncompressed: usize) -> Result<BatchHeader, BatchError> {
    let limits = BatchLimits {
        max_uncompressed_bytes: max_uncompressed,
        ..BatchLimits::default()
    };
    verify_with(batch, &limits)
}

/// Checks that `batch` is exactly one valid batch within `limits`: its header, its checksum and
/// every record. Rejects what no client may write: another entry, a sparse batch, an append time.
pub fn verify_with(batch: &[u8], limits: &BatchLimits) -> Result<BatchHeader, BatchError> {
    verify_measured(batch, limits, &mut 0)
}

/// Like [`verify_with`], and sets `unpacked_bytes` to the size of the decompressed records, also
/// of invalid ones. If decompression fails, it sets the limit, which the decoder may have reached.
pub fn verify_measured(
    batch: &[u8],
    limits: &BatchLimits,
    unpacked_bytes: &mut usize,
) -> Result<BatchHeader, BatchError> {
    let (header, section) = unpack(batch, limits, unpacked_bytes)?;
    header.with_all_records()?;
    if header.has_append_time {
        return Err(BatchError::Attributes(APPEND_TIME_BIT));
    }
    walk(&section, &header, limits, |_, _| ())?;
    Ok(header)
}

/// Like [`verify_measured`], but corrects a wrong max timestamp, which some Kafka clients leave
/// unset. Returns the batch to store.
pub fn verify_and_mend(
    batch: Bytes,
    limits: &BatchLimits,
    unpacked_bytes: &mut usize,
) -> Result<Bytes, BatchError> {
    match verify_measured(&batch, limits, unpacked_bytes) {
        Ok(_) => Ok(batch),
        Err(BatchError::MaxTimestamp { largest, .. }) => Ok(with_max_timestamp(batch, largest)),
        Err(error) => Err(error),
    }
}

/// Verifies and decodes exactly one batch within [`BatchLimits::of_stored`], and rejects any other
/// entry.
pub fn records(batch: &Bytes) -> Result<Vec<DecodedRecord>, BatchError> {
    let limits = BatchLimits::of_stored();
    let (header, section) = unpack(batch, &limits, &mut 0)?;
    let section = match section {
        Cow::Borrowed(plain) => batch.slice_ref(plain),
        Cow::Owned(mut opened) => {
            // The records keep this buffer alive, so release its spare capacity.
            opened.shrink_to_fit();
            Bytes::from(opened)
        }
    };
    // A record takes at least 7 bytes. That bounds the allocation if the count is wrong.
    let mut out = Vec::with_capacity((header.record_count as usize).min(section.len() / 7));
    walk(&section, &header, &limits, |raw, headers| {
        out.push(DecodedRecord {
            offset: header.base_offset.plus(u64::from(raw.offset_delta)),
            timestamp_ms: raw.timestamp_ms,
            key: raw.key.map(|key| section.slice_ref(key)),
            value: raw.value.map(|value| section.slice_ref(value)),
            headers: headers
                .iter()
                .map(|(name, content)| ((*name).to_owned(), section.slice_ref(content)))
                .collect(),
        });
    })?;
    Ok(out)
}

/// Verifies exactly one batch within `limits`, and returns the offset and the timestamp of each
/// record, in order. It takes far less memory than [`records`].
pub fn timestamps(batch: &[u8], limits: &BatchLimits) -> Result<Vec<(Offset, i64)>, BatchError> {
    let (header, section) = unpack(batch, limits, &mut 0)?;
    let mut out = Vec::new();
    walk(&section, &header, limits, |raw, _| {
        out.push((
            header.base_offset.plus(raw.offset_delta.into()),
            raw.timestamp_ms,
        ))
    })?;
    Ok(out)
}

fn check_crc(header: &BatchHeader, batch: &[u8]) -> Result<(), BatchError> {
    let computed = crc32c::crc32c(&batch[AT_ATTRIBUTES..header.length as usize]);
    let stored = header.crc;
    if computed != stored {
        return Err(BatchError::Crc { stored, computed });
    }
    Ok(())
}

/// Checks everything but the records. Returns the header and the decompressed record bytes.
pub(super) fn unpack<'b>(
    batch: &'b [u8],
    limits: &BatchLimits,
    unpacked_bytes: &mut usize,
) -> Result<(BatchHeader, Cow<'b, [u8]>), BatchError> {
    check_limit("bytes of the batch", batch.len(), limits.max_batch_bytes)?;
    let header = BatchHeader::parse(batch)?.with_records()?;
    let length = header.length as usize;
    let extra = batch.len() - length;
    if extra > 0 {
        return Err(BatchError::TrailingBytes { length, extra });
    }
    check_crc(&header, batch)?;
    let count = header.record_count as usize;
    check_limit("records of the batch", count, limits.max_records)?;
    let section = &batch[BATCH_HEADER_LEN..];
    *unpacked_bytes = limits.max_uncompressed_bytes;
    let section = header
        .compression
        .decompress(section, limits.max_uncompressed_bytes)?;
    *unpacked_bytes = section.len();
    Ok((header, section))
}

/// A decoded record that borrows from the batch.
pub(super) struct RawRecord<'s> {
    /// The record's offset minus the batch's base offset.
    pub offset_delta: u32,
    pub timestamp_ms: i64,
    pub key: Option<&'s [u8]>,
    pub value: Option<&'s [u8]>,
    /// The encoded record without its length.
    pub body: &'s [u8],
}

/// The names and values of one record's headers.
pub(super) type RawHeaders<'s> = Vec<(&'s str, &'s [u8])>;

/// Decodes the uncompressed `section` and calls `each` with every record and its headers.
pub(super) fn walk<'s>(
    mut section: &'s [u8],
    header: &BatchHeader,
    limits: &BatchLimits,
    mut each: impl FnMut(RawRecord<'s>, &RawHeaders<'s>),
) -> Result<(), BatchError> {
    let mut record_headers = Vec::new();
    let mut headers_left = limits.max_headers;
    let mut largest = i64::MIN;
    let mut keyless = Vec::new();
    // The offsets of a batch rise and end at its last one, so the skipped ones only add up.
    let mut skipped = 0;
    let all_skipped = header.span as u32 - header.record_count;
    for index in 0..header.record_count {
        let before = section.len();
        let missing = BatchError::record(index, "is missing or truncated");
        let body = take_nullable(&mut section).flatten().ok_or(missing)?;
        let record_len = before - section.len();
        check_limit("bytes of the record", record_len, limits.max_record_bytes)?;
        record_headers.clear();
        if index + 1 == header.record_count {
            skipped = all_skipped;
        }
        let deltas = index + skipped..index + all_skipped + 1;
        let raw = read_record(
            body,
            index,
            deltas,
            header,
            headers_left,
            &mut record_headers,
        )?;
        skipped = raw.offset_delta - index;
        headers_left -= record_headers.len();
        largest = largest.max(raw.timestamp_ms);
        if limits.needs_keys && raw.key.is_none() && keyless.len() < MAX_NAMED_RECORDS {
            keyless.push(index);
        }
        each(raw, &record_headers);
    }
    if !section.is_empty() {
        return Err(BatchError::TrailingRecordBytes {
            records: header.record_count,
            extra: section.len(),
        });
    }
    if !keyless.is_empty() {
        return Err(BatchError::MissingKeys(keyless));
    }
    // This check must come last: `verify_and_mend` accepts a batch that fails it.
    let stored = header.max_timestamp_ms;
    if largest != stored {
        return Err(BatchError::MaxTimestamp { stored, largest });
    }
    Ok(())
}

/// Decodes one record, whose offset delta must be one of `deltas`. Appends its headers, at most
/// `headers_left`, to `headers`.
fn read_record<'s>(
    body: &'s [u8],
    index: u32,
    deltas: Range<u32>,
    header: &BatchHeader,
    headers_left: usize,
    headers: &mut RawHeaders<'s>,
) -> Result<RawRecord<'s>, BatchError> {
    let fault = |what| BatchError::record(index, what);
    let input = &mut &body[..];
    // Skip the record's attributes, which Kafka does not use.
    input.split_off_first().ok_or(fault("has no attributes"))?;
    let delta_ms = take_i64(input).ok_or(fault("timestamp delta is not a valid varint"))?;
    let timestamp_ms = if header.has_append_time {
        Some(header.max_timestamp_ms)
    } else {
        header.base_timestamp_ms.checked_add(delta_ms)
    };
    let timestamp_ms = timestamp_ms.ok_or(fault("timestamp overflows"))?;
    let offset_delta = take_i32(input).ok_or(fault("offset delta is not a valid varint"))?;
    let offset_delta = u32::try_from(offset_delta)
        .ok()
        .filter(|it| deltas.contains(it));
    let offset_delta =
        offset_delta.ok_or(fault("offset delta differs from the record's position"))?;
    let key = take_nullable(input).ok_or(fault("key is truncated"))?;
    let value = take_nullable(input).ok_or(fault("value is truncated"))?;
    let count = take_i32(input).and_then(|count| usize::try_from(count).ok());
    let count = count.ok_or(fault("header count is invalid"))?;
    check_limit(FURTHER_HEADERS, count, headers_left)?;
    for _ in 0..count {
        let name = take_nullable(input)
            .flatten()
            .ok_or(fault("header key is missing or truncated"))?;
        let name = std::str::from_utf8(name).map_err(|_| fault("header key is not UTF-8"))?;
        let content = take_nullable(input).ok_or(fault("header value is truncated"))?;
        headers.push((name, content.unwrap_or_default()));
    }
    if !input.is_empty() {
        return Err(fault("is longer than its fields"));
    }
    Ok(RawRecord {
        offset_delta,
        timestamp_ms,
        key,
        value,
        body,
    })
}

/// Consumes a length-prefixed byte string. Returns `Some(None)` for the length -1 (null), and
/// `None` if the input is malformed.
fn take_nullable<'s>(input: &mut &'s [u8]) -> Option<Option<&'s [u8]>> {
    let len = take_i32(input)?;
    if len == -1 {
        return Some(None);
    }
    input.split_off(..usize::try_from(len).ok()?).map(Some)
}
