//! Parses the header of a batch. A valid header proves nothing about the records after it.

use super::compress::Codec;
use super::error::BatchError;
use super::gap::{GAP_LEN, check_span};
use super::marker;
use crate::field::field;
use crate::txn::Marker;
use crate::{Offset, ProducerId};

/// Size of the batch header in bytes.
pub const BATCH_HEADER_LEN: usize = 61;
/// Byte position after the length field. That field counts the bytes from here on.
pub(super) const LENGTH_END: usize = 12;

// Byte positions of the header's fields.
pub(super) const AT_LENGTH: usize = 8;
pub(super) const AT_ARRIVAL: usize = 12;
pub(super) const AT_MAGIC: usize = 16;
pub(super) const AT_CRC: usize = 17;
pub(super) const AT_ATTRIBUTES: usize = 21;
pub(super) const AT_LAST_OFFSET_DELTA: usize = 23;
pub(super) const AT_BASE_TIMESTAMP: usize = 27;
pub(super) const AT_MAX_TIMESTAMP: usize = 35;
pub(super) const AT_PRODUCER_ID: usize = 43;
pub(super) const AT_PRODUCER_EPOCH: usize = 51;
pub(super) const AT_BASE_SEQUENCE: usize = 53;
pub(super) const AT_RECORD_COUNT: usize = 57;

/// The version of the batch format.
pub(super) const MAGIC: i8 = 2;
/// The attributes of a gap entry: Kafka's bit for a control batch.
pub(super) const GAP_BIT: u16 = 0x20;
/// The attributes of an empty entry: the same bit, and one that Kafka does not use.
pub(super) const EMPTY_BITS: u16 = 0x120;
/// The attribute bit of a batch that belongs to a transaction.
pub(super) const TRANSACTIONAL_BIT: u16 = 0x10;
/// The attributes of a marker: control and transactional.
pub(super) const MARKER_BITS: u16 = 0x30;
/// The attribute bit which says that all records have the batch's max timestamp.
pub(super) const APPEND_TIME_BIT: u16 = 0x08;
const COMPRESSION_BITS: u16 = 0b111;

/// A producer's id, its epoch, and the sequence number of a batch's first record. The id is at most
/// `i64::MAX`, and the other two are not negative.
pub type ProducerStamp = (ProducerId, i16, i32);

/// What an entry of the log is. A range's entries cover all its offsets (invariant R2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A batch. It has a record at its last offset, and lacks others if compaction removed them.
    Records,
    /// A gap entry: an operator has accepted the loss of these offsets.
    Gap,
    /// An empty entry: compaction has removed the records at these offsets.
    Empty,
    /// A marker: a transaction ends here.
    Marker(Marker),
}

/// The parsed header of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    pub kind: EntryKind,
    /// The first offset that the entry covers.
    pub base_offset: Offset,
    /// The number of offsets that the entry covers; at least 1.
    pub span: u64,
    /// Size of the whole batch in bytes, header included.
    pub length: u32,
    /// CRC-32C as stored; [`super::verify_crc`] checks it.
    pub crc: u32,
    pub compression: Codec,
    /// The time from which the records' timestamps count, in milliseconds since the Unix epoch.
    pub base_timestamp_ms: i64,
    pub max_timestamp_ms: i64,
    /// True if `max_timestamp_ms` is the time of the append, and counts for every record.
    pub has_append_time: bool,
    /// True for a batch that counts only if its producer's next marker commits it.
    pub is_transactional: bool,
    /// `None` if the producer is not idempotent, and for any entry that is not a batch.
    pub producer: Option<ProducerStamp>,
    /// From 1 to `span` for a batch, and 0 for any other entry.
    pub record_count: u32,
}

impl BatchHeader {
    /// Parses the header of the first batch in `bytes`. Checks that the whole batch is present and
    /// that the header's fields are consistent. Checks neither the checksum nor the records.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        check_present(bytes, BATCH_HEADER_LEN)?;
        let magic = i8::from_be_bytes(field(bytes, AT_MAGIC));
        if magic != MAGIC {
            return Err(BatchError::Magic(magic));
        }
        let length = parse_length(bytes)?;
        let attributes = attributes(bytes);
        let mut producer = parse_producer(bytes)?;
        let kind = match attributes {
            GAP_BIT => EntryKind::Gap,
            EMPTY_BITS => EntryKind::Empty,
            MARKER_BITS => {
                check_no_records(bytes)?;
                EntryKind::Marker(marker::parse(&bytes[..length as usize], producer.take())?)
            }
            _ => EntryKind::Records,
        };
        let is_transactional = attributes & MARKER_BITS == TRANSACTIONAL_BIT;
        if is_transactional && producer.is_none() {
            return Err(BatchError::Attributes(attributes));
        }
        let base = i64::from_be_bytes(field(bytes, 0));
        let (base_offset, span, record_count) = match kind {
            EntryKind::Records => {
                let (span, record_count) = parse_counts(bytes)?;
                (check_offsets(base, span)?, span.into(), record_count)
            }
            EntryKind::Gap | EntryKind::Empty => {
                let span = parse_span(bytes, length)?;
                let base_offset = check_offsets(base, 0)?;
                check_span(base_offset, span)?;
                (base_offset, span, 0)
            }
            EntryKind::Marker(_) => (check_offsets(base, 1)?, 1, 0),
        };
        Ok(BatchHeader {
            kind,
            base_offset,
            span,
            length,
            crc: u32::from_be_bytes(field(bytes, AT_CRC)),
            compression: parse_attributes(bytes)?,
            base_timestamp_ms: i64::from_be_bytes(field(bytes, AT_BASE_TIMESTAMP)),
            max_timestamp_ms: i64::from_be_bytes(field(bytes, AT_MAX_TIMESTAMP)),
            has_append_time: attributes & APPEND_TIME_BIT != 0,
            is_transactional,
            producer,
            record_count,
        })
    }

    /// Returns the offset after the entry.
    pub fn next_offset(&self) -> Offset {
        self.base_offset.plus(self.span)
    }

    /// Returns the header unchanged, or an error if the entry is not a batch.
    pub fn with_records(self) -> Result<BatchHeader, BatchError> {
        match self.kind {
            EntryKind::Records => Ok(self),
            EntryKind::Gap => Err(BatchError::Attributes(GAP_BIT)),
            EntryKind::Empty => Err(BatchError::Attributes(EMPTY_BITS)),
            EntryKind::Marker(_) => Err(BatchError::Attributes(MARKER_BITS)),
        }
    }

    /// Like [`Self::with_records`], but also fails for a sparse batch, which nobody may append.
    pub fn with_all_records(self) -> Result<BatchHeader, BatchError> {
        if self.with_records()?.is_compacted() {
            return Err(BatchError::Counts {
                record_count: self.record_count as i32,
                last_offset_delta: (self.span - 1) as i32,
            });
        }
        Ok(self)
    }

    /// Returns the marker, if the entry is one.
    pub fn marker(&self) -> Option<Marker> {
        match self.kind {
            EntryKind::Marker(marker) => Some(marker),
            EntryKind::Records | EntryKind::Gap | EntryKind::Empty => None,
        }
    }

    /// Returns whether the entry is an empty one or a sparse batch. Release 0.2 can read neither.
    pub fn is_compacted(&self) -> bool {
        match self.kind {
            EntryKind::Records => self.span != u64::from(self.record_count),
            EntryKind::Gap | EntryKind::Marker(_) => false,
            EntryKind::Empty => true,
        }
    }

    /// The sequence of the last record; `None` without a producer.
    pub fn last_sequence(&self) -> Option<i32> {
        self.producer
            .map(|(_, _, base)| sequence_after(base, self.record_count.saturating_sub(1)))
    }

    /// The sequence the producer's next batch must start at; `None` without a producer.
    pub fn next_sequence(&self) -> Option<i32> {
        self.producer
            .map(|(_, _, base)| sequence_after(base, self.record_count))
    }
}

/// Returns `sequence + records`. Sequences wrap from `i32::MAX` to 0.
pub fn sequence_after(sequence: i32, records: u32) -> i32 {
    let wrapped = (i64::from(sequence) + i64::from(records)) & i64::from(i32::MAX);
    i32::try_from(wrapped).expect("masked to 31 bits")
}

/// Returns true if sequence `a` comes after `b`. Sequences wrap from `i32::MAX` to 0.
pub fn is_sequence_after(a: i32, b: i32) -> bool {
    let ahead = a.wrapping_sub(b) & i32::MAX;
    ahead != 0 && ahead < 1 << 30
}

fn check_present(bytes: &[u8], need: usize) -> Result<(), BatchError> {
    let have = bytes.len();
    if have < need {
        return Err(BatchError::Truncated { need, have });
    }
    Ok(())
}

/// Returns the size of the whole batch in bytes.
fn parse_length(bytes: &[u8]) -> Result<u32, BatchError> {
    let rest = i32::from_be_bytes(field(bytes, AT_LENGTH));
    if rest < (BATCH_HEADER_LEN - LENGTH_END) as i32 {
        return Err(BatchError::Length(rest));
    }
    let whole = rest as u32 + LENGTH_END as u32;
    check_present(bytes, whole as usize)?;
    Ok(whole)
}

pub(super) fn attributes(bytes: &[u8]) -> u16 {
    u16::from_be_bytes(field(bytes, AT_ATTRIBUTES))
}

fn parse_attributes(bytes: &[u8]) -> Result<Codec, BatchError> {
    let attributes = attributes(bytes);
    let codec = u8::try_from(attributes & COMPRESSION_BITS).expect("three bits");
    let compression = Codec::from_number(codec)?;
    if attributes & !(COMPRESSION_BITS | APPEND_TIME_BIT | TRANSACTIONAL_BIT) != 0
        && !matches!(attributes, GAP_BIT | EMPTY_BITS | MARKER_BITS)
    {
        return Err(BatchError::Attributes(attributes));
    }
    Ok(compression)
}

fn check_no_records(bytes: &[u8]) -> Result<(), BatchError> {
    let count = |at| i32::from_be_bytes(field(bytes, at));
    if (count(AT_RECORD_COUNT), count(AT_LAST_OFFSET_DELTA)) != (0, -1) {
        return Err(BatchError::Attributes(attributes(bytes))); // Another kind of control batch.
    }
    Ok(())
}

/// Returns the span of a gap entry or an empty entry.
fn parse_span(bytes: &[u8], length: u32) -> Result<u64, BatchError> {
    check_no_records(bytes)?;
    if length as usize != GAP_LEN {
        return Err(BatchError::Gap("it is not 69 bytes long"));
    }
    Ok(u64::from_be_bytes(field(bytes, BATCH_HEADER_LEN)))
}

/// Returns the span of a batch, and the number of its records.
fn parse_counts(bytes: &[u8]) -> Result<(u32, u32), BatchError> {
    let record_count = i32::from_be_bytes(field(bytes, AT_RECORD_COUNT));
    let last_offset_delta = i32::from_be_bytes(field(bytes, AT_LAST_OFFSET_DELTA));
    if record_count < 1 || record_count - 1 > last_offset_delta {
        return Err(BatchError::Counts {
            record_count,
            last_offset_delta,
        });
    }
    Ok((last_offset_delta as u32 + 1, record_count as u32))
}

/// Returns `base_offset` if both it and `base_offset + records` lie in `0..=i64::MAX`.
pub(super) fn check_offsets(base_offset: i64, records: u32) -> Result<Offset, BatchError> {
    match u64::try_from(base_offset) {
        Ok(base) if base_offset.checked_add(i64::from(records)).is_some() => Ok(Offset(base)),
        Ok(_) | Err(_) => Err(BatchError::Offsets {
            base_offset,
            records,
        }),
    }
}

fn parse_producer(bytes: &[u8]) -> Result<Option<ProducerStamp>, BatchError> {
    let id = i64::from_be_bytes(field(bytes, AT_PRODUCER_ID));
    let epoch = i16::from_be_bytes(field(bytes, AT_PRODUCER_EPOCH));
    let base_sequence = i32::from_be_bytes(field(bytes, AT_BASE_SEQUENCE));
    // Kafka clients without idempotence leave arbitrary values in the other two fields.
    if id == -1 {
        return Ok(None);
    }
    check_producer(id.into(), epoch, base_sequence)?;
    Ok(Some((ProducerId(id as u64), epoch, base_sequence)))
}

/// Checks the bounds of the parts of a [`ProducerStamp`].
pub(super) fn check_producer(id: i128, epoch: i16, base_sequence: i32) -> Result<(), BatchError> {
    if (0..=i64::MAX.into()).contains(&id) && epoch >= 0 && base_sequence >= 0 {
        return Ok(());
    }
    Err(BatchError::Producer {
        id,
        epoch,
        base_sequence,
    })
}
