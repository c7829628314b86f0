//! Shows the keys of a stored batch to compaction, and removes records from it.
//!
//! A kept record keeps its offset, timestamp, key, value and headers (invariant C1). Only the
//! encoding of its offset changes, because a thinned batch begins at its first record.

use super::Codec;
use super::error::{BatchError, check_limit};
use super::header::{
    AT_ATTRIBUTES, AT_LAST_OFFSET_DELTA, AT_LENGTH, AT_MAX_TIMESTAMP, AT_RECORD_COUNT,
    BATCH_HEADER_LEN, BatchHeader, LENGTH_END, attributes,
};
use super::limits::{BatchLimits, MAX_BATCH_BYTES};
use super::reader::{RawRecord, unpack, walk};
use super::stamp::{write_crc, write_producer};
use super::varint;
use crate::Offset;
use crate::field::set_field;
use bytes::Bytes;

/// What compaction needs to know about a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKey<'a> {
    pub offset: Offset,
    pub key: Option<&'a [u8]>,
    /// The record has a key and no value.
    pub is_tombstone: bool,
}

impl<'a> RecordKey<'a> {
    fn of(header: &BatchHeader, raw: &RawRecord<'a>) -> Self {
        RecordKey {
            offset: header.base_offset.plus(raw.offset_delta.into()),
            key: raw.key,
            is_tombstone: raw.key.is_some() && raw.value.is_none(),
        }
    }
}

/// A record that stays.
struct Kept<'a> {
    offset_delta: u32,
    timestamp_ms: i64,
    body: &'a [u8],
}

/// Verifies exactly one stored batch, and calls `each` with its records in order.
pub fn keys(batch: &[u8], mut each: impl FnMut(RecordKey<'_>)) -> Result<(), BatchError> {
    let limits = BatchLimits::of_stored();
    let (header, section) = unpack(batch, &limits, &mut 0)?;
    walk(&section, &header, &limits, |raw, _| {
        each(RecordKey::of(&header, &raw))
    })
}

/// Verifies one stored batch, and removes the records for which `keeps` returns false. Returns the
/// batch unchanged if all records stay, and no batch if none does.
///
/// A thinned batch has the old one's compression and arrival time, and no producer unless it is
/// transactional. It becomes several if it would be too large, before or after its compression.
pub fn thin(
    batch: &Bytes,
    mut keeps: impl FnMut(RecordKey<'_>) -> bool,
) -> Result<Vec<Bytes>, BatchError> {
    let limits = BatchLimits::of_stored();
    let (header, section) = unpack(batch, &limits, &mut 0)?;
    let mut kept = Vec::new();
    walk(&section, &header, &limits, |raw, _| {
        if keeps(RecordKey::of(&header, &raw)) {
            kept.push(Kept {
                offset_delta: raw.offset_delta,
                timestamp_ms: raw.timestamp_ms,
                body: raw.body,
            });
        }
    })?;
    if kept.len() == header.record_count as usize {
        return Ok(vec![batch.clone()]);
    }
    build_within(batch, &header, &kept, MAX_BATCH_BYTES.max(batch.len()))
}

/// The levels of zstd for a record that does not fit in its own compression. The last is slow.
const STRONG_LEVELS: [i32; 2] = [3, 19];
const CODEC_BITS: u16 = 0b111;

/// Builds batches of at most `max_bytes` from the records `kept` of `old`.
fn build_within(
    old: &[u8],
    header: &BatchHeader,
    kept: &[Kept<'_>],
    max_bytes: usize,
) -> Result<Vec<Bytes>, BatchError> {
    let (Some(first), Some(last)) = (kept.first(), kept.last()) else {
        return Ok(Vec::new());
    };
    let halve = || {
        let (front, back) = kept.split_at(kept.len() / 2);
        let halves = [front, back].map(|half| build_within(old, header, half, max_bytes));
        Ok(halves.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
    };
    // This bounds the second copy of the unpacked records, which may have 64 MiB.
    if kept.len() > 1 && kept.iter().map(|it| it.body.len()).sum::<usize>() > max_bytes {
        return halve();
    }
    let old_header = old[..BATCH_HEADER_LEN].to_vec();
    let mut batch = header.compression.compress(&encode(kept), old_header)?;
    if kept.len() > 1 && batch.len() > max_bytes {
        drop(batch);
        return halve();
    }
    // The producer has packed this one record better, by a higher level or a longer window.
    for level in STRONG_LEVELS {
        if batch.len() > max_bytes {
            batch.truncate(BATCH_HEADER_LEN);
            batch = Codec::compress_strongly(&encode(kept), level, batch)?;
            let attributes = attributes(old) & !CODEC_BITS | Codec::Zstd as u16;
            set_field(&mut batch, AT_ATTRIBUTES, attributes.to_be_bytes());
        }
    }
    check_limit("bytes of a compacted batch", batch.len(), max_bytes)?;

    let base_offset = header.base_offset.plus(first.offset_delta.into());
    let times = kept.iter().map(|record| record.timestamp_ms);
    let max_timestamp_ms = times.fold(i64::MIN, i64::max);
    let length = (batch.len() - LENGTH_END) as u32;
    let last_delta = last.offset_delta - first.offset_delta;
    set_field(&mut batch, 0, base_offset.0.to_be_bytes());
    set_field(&mut batch, AT_LENGTH, length.to_be_bytes());
    set_field(&mut batch, AT_LAST_OFFSET_DELTA, last_delta.to_be_bytes());
    set_field(&mut batch, AT_MAX_TIMESTAMP, max_timestamp_ms.to_be_bytes());
    set_field(
        &mut batch,
        AT_RECORD_COUNT,
        (kept.len() as u32).to_be_bytes(),
    );
    let producer = header.producer.filter(|_| header.is_transactional);
    write_producer(&mut batch, producer)?;
    write_crc(&mut batch);
    Ok(vec![Bytes::from(batch)])
}

/// Encodes the records with offset deltas that count from the first of them.
fn encode(kept: &[Kept<'_>]) -> Vec<u8> {
    const MAX_LENGTH_BYTES: usize = 5;
    let sizes = kept.iter().map(|it| MAX_LENGTH_BYTES + it.body.len());
    let mut out = Vec::with_capacity(sizes.sum());
    for record in kept {
        let mut rest = &record.body[1..];
        varint::take_i64(&mut rest).expect("the walk has read the timestamp delta");
        let before = &record.body[..record.body.len() - rest.len()];
        varint::take_i32(&mut rest).expect("the walk has read the offset delta");
        let delta = i64::from(record.offset_delta - kept[0].offset_delta);
        let length = before.len() + varint::len(delta) + rest.len();
        varint::put(&mut out, length as i64);
        out.extend_from_slice(before);
        varint::put(&mut out, delta);
        out.extend_from_slice(rest);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{self, BatchBuilder, stamp::finish_header};

    /// Returns a batch at offset 100 with 200 records, whose timestamps fall.
    fn stored(codec: Codec) -> Result<Bytes, BatchError> {
        let mut builder = BatchBuilder::default().producer(Some((crate::ProducerId(7), 1, 2)));
        for n in 0..200_u8 {
            let value = [n; 40];
            let headers = [("h".to_owned(), Bytes::from(vec![n]))];
            let value = (n % 3 > 0).then_some(&value[..]);
            builder.push(9_000 - i64::from(n), Some(&[n]), value, &headers)?;
        }
        let plain = builder.build()?;
        let (header, section) = plain.split_at(BATCH_HEADER_LEN);
        let mut packed = codec.compress(section, header.to_vec())?;
        finish_header(&mut packed, codec as u16, 200);
        batch::stamped(batch::with_arrival(packed.into(), Some(5_000)), Offset(100))
    }

    #[test]
    fn kept_records_stay_as_they_were_in_every_compression() -> Result<(), BatchError> {
        use Codec::*;
        for codec in [None, Gzip, Snappy, Lz4, Zstd] {
            let plain = stored(codec)?;
            for old in [batch::with_append_time(plain.clone(), 77), plain] {
                let keeps = |offset: Offset| offset.0 % 50 == 7;
                let mut expected = batch::records(&old)?;
                expected.retain(|record| keeps(record.offset));
                let new = thin(&old, |record| keeps(record.offset))?.remove(0);
                assert_eq!(batch::records(&new)?, expected, "{codec}");

                let header = BatchHeader::parse(&new)?;
                assert_eq!((header.base_offset, header.span), (Offset(107), 151));
                assert_eq!((header.compression, header.producer), (codec, Option::None));
                assert_eq!(batch::arrived_by_ms(&new), batch::arrived_by_ms(&old));
                assert_eq!(batch::verify(&new, 1 << 20).ok(), Option::None);

                assert_eq!(thin(&new, |_| true)?, std::slice::from_ref(&new));
                assert!(thin(&new, |_| false)?.is_empty());
                let again = thin(&new, |record| record.offset > Offset(107))?;
                assert_eq!(batch::records(&again[0])?, expected[1..]);
            }
        }
        Ok(())
    }

    /// Regression: such a record made each compaction of its range fail.
    #[test]
    fn a_record_that_outgrows_its_batch_in_our_compression_gets_a_stronger_one()
    -> Result<(), BatchError> {
        let mut random = crate::mix::SplitMix64(1);
        let mut part = Vec::from_iter((0..100_000).flat_map(|_| random.next_u64().to_le_bytes()));
        part.resize(2_300_000, 0);
        let mut builder = BatchBuilder::default().limits(BatchLimits::of_stored());
        builder.push(1, Some(b"old"), Some(b"value"), &[])?;
        builder.push(2, Some(b"large"), Some(&part.repeat(12)), &[])?;
        let plain = builder.build()?;
        let (header, section) = plain.split_at(BATCH_HEADER_LEN);
        let mut old = Codec::compress_strongly(section, 3, header.to_vec())?;
        finish_header(&mut old, Codec::Zstd as u16, 2);
        assert!(old.len() < 1 << 20);
        let old = Bytes::from(old);
        let new = thin(&old, |record| record.offset == Offset(1))?;
        assert!(batch::records(&new[0])? == batch::records(&old)?[1..]);
        Ok(())
    }

    #[test]
    fn a_batch_that_would_be_too_large_is_halved() -> Result<(), BatchError> {
        let old = stored(Codec::None)?;
        let header = BatchHeader::parse(&old)?;
        let mut kept = Vec::new();
        let section = &old[BATCH_HEADER_LEN..];
        let limits = BatchLimits::of_stored();
        walk(section, &header, &limits, |raw, _| {
            kept.push(Kept {
                offset_delta: raw.offset_delta,
                timestamp_ms: raw.timestamp_ms,
                body: raw.body,
            })
        })?;
        let mut records = Vec::new();
        for part in build_within(&old, &header, &kept, 1_000)? {
            assert!(part.len() <= 1_000);
            records.extend(batch::records(&part)?);
        }
        assert_eq!(records, batch::records(&old)?);
        assert!(build_within(&old, &header, &kept, 70).is_err());
        Ok(())
    }
}
