//! Helpers for the codec tests, above all random batches with the records that they must decode to.
#![allow(clippy::unwrap_used, dead_code)]

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use seamlog_wire::batch::*;
use seamlog_wire::{Offset, ProducerId};

/// The names and values of a record's headers.
pub type Headers = Vec<(String, Bytes)>;
/// A record's timestamp in milliseconds, key, value and headers.
pub type RecordSpec = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Headers);

/// The contents of a batch to build.
#[derive(Clone, Debug)]
pub struct BatchSpec {
    pub compression: Compression,
    pub producer: Option<ProducerStamp>,
    /// The first offset in `expected`. `build` ignores it.
    pub base_offset: Offset,
    pub records: Vec<RecordSpec>,
}

impl BatchSpec {
    /// Encodes the batch with base offset 0.
    pub fn build(&self) -> Bytes {
        let mut builder = BatchBuilder::new(self.compression, self.producer);
        for (timestamp_ms, key, value, headers) in &self.records {
            builder
                .push(*timestamp_ms, key.as_deref(), value.as_deref(), headers)
                .unwrap();
        }
        builder.build().unwrap()
    }

    /// Returns the records that the batch holds once it is stamped with `base_offset`.
    pub fn expected(&self) -> Vec<DecodedRecord> {
        let record =
            |(i, (timestamp_ms, key, value, headers)): (usize, &RecordSpec)| DecodedRecord {
                offset: self.base_offset.plus(i as u64),
                timestamp_ms: *timestamp_ms,
                key: key.clone().map(Bytes::from),
                value: value.clone().map(Bytes::from),
                headers: headers.clone(),
            };
        self.records.iter().enumerate().map(record).collect()
    }
}

/// Draws a key or value. Some are long and repetitive, to exercise long varints and LZ4.
fn content() -> impl Strategy<Value = Option<Vec<u8>>> {
    prop_oneof![
        Just(None),
        vec(any::<u8>(), 0..40).prop_map(Some),
        (any::<u8>(), 0usize..5000).prop_map(|(byte, len)| Some(vec![byte; len])),
    ]
}

fn record_headers() -> impl Strategy<Value = Headers> {
    vec(
        ("[a-zé]{0,5}", vec(any::<u8>(), 0..9).prop_map_into()),
        0..3,
    )
}

/// Draws a valid batch of 1 to 19 records.
pub fn batch_spec() -> impl Strategy<Value = BatchSpec> {
    // Use half of the range in each direction, so that every delta fits an i64.
    let timestamp = prop_oneof![
        1_700_000_000_000i64..1_700_000_100_000,
        i64::MIN / 2..i64::MAX / 2
    ];
    (
        prop_oneof![Just(Compression::None), Just(Compression::Lz4)],
        prop::option::of((0..=i64::MAX as u64, 0..=i16::MAX, 0..=i32::MAX)),
        prop_oneof![0u64..1000, Just(i64::MAX as u64 - 100)],
        vec((timestamp, content(), content(), record_headers()), 1..20),
    )
        .prop_map(|(compression, producer, base_offset, records)| BatchSpec {
            compression,
            producer: producer.map(|(id, epoch, sequence)| (ProducerId(id), epoch, sequence)),
            base_offset: Offset(base_offset),
            records,
        })
}

/// Decodes hex digits, ignoring whitespace.
pub fn hex(text: &str) -> Bytes {
    let digits: String = text.split_whitespace().collect();
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Verifies a batch with the default limits.
pub fn check(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    verify_with(batch, &BatchLimits::default())
}

/// Recomputes the checksum of a modified batch, so that a test reaches the later checks.
pub fn repair_crc(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
}

/// Compresses `plain` in each form of gzip, snappy and zstd that Kafka clients write.
pub fn kafka_sections(plain: &[u8]) -> Vec<(Codec, Vec<u8>)> {
    use std::io::Write;
    let gzip = |part: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(part).unwrap();
        encoder.finish().unwrap()
    };
    let snappy = |part: &[u8]| snap::raw::Encoder::new().compress_vec(part).unwrap();
    let sized = |part: &[u8]| zstd::bulk::compress(part, 1).unwrap();
    let halves: [&[u8]; 2] = plain.split_at(plain.len() / 2).into();

    let mut java = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    for block in halves.map(snappy) {
        java.extend((block.len() as u32).to_be_bytes());
        java.extend(block);
    }
    let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
    encoder.include_contentsize(false).unwrap();
    encoder.write_all(plain).unwrap();
    let streamed = encoder.finish().unwrap();
    let mut huge_window = streamed.clone();
    huge_window[5] = 20 << 3; // The frame asks for 1 GiB.
    vec![
        (Codec::Gzip, gzip(plain)),
        (Codec::Gzip, halves.map(gzip).concat()),
        (Codec::Snappy, snappy(plain)),
        (Codec::Snappy, java),
        (Codec::Zstd, sized(plain)),
        (Codec::Zstd, halves.map(sized).concat()),
        (Codec::Zstd, streamed),
        (Codec::Zstd, huge_window),
    ]
}
