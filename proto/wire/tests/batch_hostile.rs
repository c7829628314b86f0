//! Corrupt, truncated and inconsistent batches cause a precise error and never a panic.
#![allow(clippy::unwrap_used)]

mod common;

use bytes::Bytes;
use common::{batch_spec, check, kafka_sections, repair_crc};
use proptest::prelude::*;
use seamlog_wire::batch::BatchError::{Record as BadRecord, *};
use seamlog_wire::batch::*;
use seamlog_wire::{ErrorCode, Offset, ProducerId};
use std::assert_matches;

/// Returns the error of `batch`, which verifying and reading must agree on.
fn error_of(batch: Vec<u8>) -> BatchError {
    let error = check(&batch).unwrap_err();
    assert_eq!(records(&batch.into()).unwrap_err(), error);
    error
}

/// Returns a valid batch of three records of equal length.
fn three(compression: Compression) -> Vec<u8> {
    let mut builder = BatchBuilder::new(compression, Some((ProducerId(1), 0, 0)));
    for i in 0..3 {
        let headers = [("h".into(), "x".into())];
        let pushed = builder.push(1000 + i, Some(b"k"), Some(b"vvvv"), &headers);
        pushed.unwrap();
    }
    builder.build().unwrap().to_vec()
}

/// Returns the batch of three records with `field` written at `at`, and a valid checksum.
fn tampered(at: usize, field: &[u8]) -> Vec<u8> {
    let mut batch = three(Compression::None);
    batch[at..at + field.len()].copy_from_slice(field);
    repair_crc(&mut batch);
    batch
}

/// Wraps `section` in a valid header that claims `count` records, compressed with `codec`.
fn around(section: &[u8], count: i32, codec: u16) -> Vec<u8> {
    let mut batch = three(Compression::None)[..BATCH_HEADER_LEN].to_vec();
    batch.extend_from_slice(section);
    let rest = i32::try_from(batch.len() - 12).unwrap();
    batch[8..12].copy_from_slice(&rest.to_be_bytes());
    batch[21..23].copy_from_slice(&codec.to_be_bytes());
    batch[23..27].copy_from_slice(&(count - 1).to_be_bytes());
    batch[57..61].copy_from_slice(&count.to_be_bytes());
    repair_crc(&mut batch);
    batch
}

#[test]
fn wrong_counts_are_rejected() {
    // The header contradicts itself.
    let extremes = (i32::MIN, i32::MAX);
    for (record_count, last_offset_delta) in [(3, 1), (3, 3), (0, -1), (-1, -2), (1, 2), extremes] {
        let mut batch = tampered(57, &record_count.to_be_bytes());
        batch[23..27].copy_from_slice(&last_offset_delta.to_be_bytes());
        let expected = Counts {
            record_count,
            last_offset_delta,
        };
        repair_crc(&mut batch);
        assert_eq!(verify(&batch, 1 << 20), Err(expected));
        // The header of a sparse batch parses, but these records do not fit it.
        assert!(records(&batch.into()).is_err());
    }
    // A valid header contradicts the records.
    let section = &three(Compression::None)[BATCH_HEADER_LEN..];
    verify_crc(&around(section, 2, 0)).unwrap();
    let claim = |count| error_of(around(section, count, 0));
    assert_matches!(claim(2), TrailingRecordBytes { records: 2, .. });
    assert_matches!(claim(4), BadRecord { index: 3, .. });
    assert_matches!(claim(1 << 20), BadRecord { index: 3, .. });
    assert_eq!(claim(i32::MAX).code(), ErrorCode::BatchTooLarge);
}

/// Returns the error of a batch with `field` written at `at`.
fn corrupt<const N: usize>(at: usize, field: [u8; N]) -> BatchError {
    error_of(tampered(at, &field))
}

#[test]
fn offsets_that_skip_or_repeat_are_rejected() {
    let valid = three(Compression::None);
    let record_len = (valid.len() - BATCH_HEADER_LEN) / 3;
    // The offset delta follows the length, the attributes and the timestamp delta.
    let at = BATCH_HEADER_LEN + record_len + 3;
    assert_eq!(valid[at], 2, "zigzag 1");
    for other in [0, 4, 1] {
        assert_matches!(corrupt(at, [other]), BadRecord { index: 1, .. });
    }
}

#[test]
fn each_bad_header_field_has_its_error() {
    assert_eq!(corrupt(16, [1]), Magic(1));
    assert_eq!(corrupt(8, 48i32.to_be_bytes()), Length(48));
    assert_eq!(corrupt(8, (-1i32).to_be_bytes()), Length(-1));
    let too_long = corrupt(8, i32::MAX.to_be_bytes());
    assert_matches!(too_long, Truncated { .. });
    for codec in 5..8 {
        assert_eq!(corrupt(22, [codec]), UnknownCodec(codec));
    }
    for attributes in (5..16).map(|bit| 1u16 << bit).chain([0x30]) {
        assert_eq!(
            corrupt(21, attributes.to_be_bytes()),
            Attributes(attributes)
        );
    }
    for base_offset in [-1, i64::MIN, i64::MAX, i64::MAX - 2] {
        let expected = Offsets {
            base_offset,
            records: 3,
        };
        assert_eq!(corrupt(0, base_offset.to_be_bytes()), expected);
    }
    let highest = check(&tampered(0, &(i64::MAX - 3).to_be_bytes())).unwrap();
    assert_eq!(highest.next_offset(), Offset(i64::MAX as u64));
    for id in [i64::MIN, -2] {
        assert_matches!(corrupt(43, id.to_be_bytes()), Producer { .. });
    }
    assert!(matches!(corrupt(51, [0x80]), Producer { .. }), "epoch");
    assert!(matches!(corrupt(53, [0x80]), Producer { .. }), "sequence");
    assert_eq!(check(&tampered(43, &[0xff; 8])).unwrap().producer, None);
    let (stored, largest) = (2000, 1002);
    let expected = MaxTimestamp { stored, largest };
    assert_eq!(corrupt(35, stored.to_be_bytes()), expected);
    let overflow = corrupt(27, i64::MAX.to_be_bytes());
    assert_matches!(overflow, BadRecord { index: 1, .. });
}

#[test]
fn headers_of_records_are_checked() {
    let valid = three(Compression::None);
    let end = BATCH_HEADER_LEN + (valid.len() - BATCH_HEADER_LEN) / 3;
    // The first record ends with: header count 1, key length, 'h', value length, 'x'.
    assert_eq!(valid[end - 5..end], [2, 2, b'h', 2, b'x']);
    let refused = |at, byte| matches!(corrupt(at, [byte]), BadRecord { index: 0, .. });
    assert!(refused(end - 5, 1), "count -1");
    assert!(refused(end - 5, 4), "count 2");
    assert!(refused(end - 5, 0), "count 0");
    assert!(refused(end - 4, 1), "null key");
    assert!(refused(end - 3, 0xff), "not UTF-8");
    assert!(refused(end - 2, 4), "value past the record");
    assert!(refused(end - 2, 3), "value length -2");
    assert!(refused(end - 2, 1), "null value, but a byte left over");
}

#[test]
fn a_batch_has_nothing_after_it() {
    let mut batch = three(Compression::None);
    let length = batch.len();
    batch.push(0);
    assert_eq!(error_of(batch.clone()), TrailingBytes { length, extra: 1 });
    verify_crc(&batch).unwrap();
}

#[test]
fn only_one_complete_lz4_frame_of_the_supported_kind_is_accepted() {
    let batch = three(Compression::Lz4);
    let frame = &batch[BATCH_HEADER_LEN..];
    let refused = |frame: &[u8]| {
        let error = error_of(around(frame, 3, 3));
        assert!(matches!(error, BatchError::Decompress(_)), "{error:?}");
        error.to_string()
    };
    for cut in 0..frame.len() {
        refused(&frame[..cut]);
    }
    assert!(refused(&[frame, &[0]].concat()).contains("follow the frame"));
    assert!(refused(&[frame, frame].concat()).contains("follow the frame"));
    let with = |at: usize, byte: u8| {
        let mut changed = frame.to_vec();
        changed[at] = byte;
        changed
    };
    assert!(refused(&with(0, 5)).contains("not an LZ4 frame"));
    assert!(refused(&with(4, frame[4] & !0x20)).contains("linked"));
    assert!(refused(&with(4, frame[4] | 0x01)).contains("dictionary"));
    refused(&with(6, !frame[6]));
    // An empty block stops the decoder before the end of the frame.
    refused(&[&frame[..7], &[1, 0, 0, 0, 0], &frame[7..]].concat());
}

#[test]
fn every_form_that_kafka_clients_write_is_read_within_its_limit() {
    let plain = Bytes::from(three(Compression::None));
    let section = &plain[BATCH_HEADER_LEN..];
    for (codec, packed) in kafka_sections(section) {
        let wrap = |packed: &[u8]| around(packed, 3, codec as u16);
        let batch = Bytes::from(wrap(&packed));
        assert_eq!(records(&batch), records(&plain), "{codec}");
        assert_eq!(verify(&batch, section.len()).unwrap().compression, codec);
        let error = verify(&batch, section.len() - 1).unwrap_err();
        assert_eq!(error.code(), ErrorCode::BatchTooLarge, "{codec}");
        for cut in 0..packed.len() {
            assert_eq!(error_of(wrap(&packed[..cut])).code(), ErrorCode::BadBatch);
        }
        let error = error_of(wrap(&[&packed[..], &[7]].concat()));
        assert!(matches!(error, Decompress(_)), "{codec}: {error}");
    }
}

#[test]
fn mending_corrects_the_max_timestamp_and_excuses_nothing_else() {
    let mut limits = BatchLimits::default();
    let mut unset = tampered(35, &[0xff; 8]);
    let mended = verify_and_mend(unset.clone().into(), &limits, &mut 0).unwrap();
    assert_eq!(mended, three(Compression::None));
    unset[35] = 0;
    let corrupt = verify_and_mend(unset.into(), &limits, &mut 0);
    assert_matches!(corrupt, Err(Crc { .. }));

    let mut builder = BatchBuilder::default();
    for key in [None, Some(&b""[..]), None] {
        builder.push(1, key, None, &[]).unwrap();
    }
    // The header of `around` has the max timestamp of other records.
    let keyless = around(&builder.build().unwrap()[BATCH_HEADER_LEN..], 3, 0);
    limits.needs_keys = true;
    let refused = verify_and_mend(keyless.into(), &limits, &mut 0);
    assert_eq!(refused, Err(MissingKeys(vec![0, 2])));
}

proptest! {
    #[test]
    fn a_flipped_byte_is_detected_unless_it_lies_outside_the_checksum(
        spec in batch_spec(), at in any::<prop::sample::Index>(), flip in 1u8..,
    ) {
        let mut batch = spec.build().to_vec();
        let before = check(&batch).unwrap();
        let at = at.index(batch.len());
        batch[at] ^= flip;
        match check(&batch) {
            Err(_) => prop_assert!(!(12..16).contains(&at), "the leader epoch must be ignored"),
            Ok(after) => {
                prop_assert!(at < 8 || (12..16).contains(&at), "byte {} went unseen", at);
                prop_assert_eq!(BatchHeader { base_offset: before.base_offset, ..after }, before);
            }
        }
    }

    #[test]
    fn a_batch_cut_anywhere_is_truncated(spec in batch_spec()) {
        let batch = spec.build();
        for cut in 0..batch.len() {
            let expected = if cut < BATCH_HEADER_LEN { BATCH_HEADER_LEN } else { batch.len() };
            let error = BatchError::Truncated { need: expected, have: cut };
            prop_assert_eq!(check(&batch[..cut]), Err(error.clone()));
            prop_assert_eq!(verify_crc(&batch[..cut]), Err(error));
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = check(&bytes);
        let bytes = Bytes::from(bytes);
        let _ = records(&bytes);
        prop_assert!(split(bytes.clone()).count() <= 1 + bytes.len() / BATCH_HEADER_LEN);
        prop_assert_eq!(headers(&bytes).count(), split(bytes).count());
    }

    /// With a valid checksum and random records, verifying and reading agree.
    #[test]
    fn arbitrary_records_do_not_panic(
        section in prop::collection::vec(any::<u8>(), 0..200), count in 1i32..5, codec in 0u16..5,
    ) {
        let batch = around(&section, count, codec);
        let verified = check(&batch);
        let read = records(&Bytes::from(batch));
        prop_assert_eq!(verified.map(|h| h.record_count as usize), read.map(|r| r.len()));
    }

    /// The same with only a few changed bytes, which reaches deeper into the decoder.
    #[test]
    fn nearly_valid_records_do_not_panic(
        spec in batch_spec(),
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let mut batch = spec.build().to_vec();
        for (at, byte) in changes {
            let at = BATCH_HEADER_LEN + at.index(batch.len() - BATCH_HEADER_LEN);
            batch[at] = byte;
        }
        repair_crc(&mut batch);
        let verified = check(&batch);
        let read = records(&Bytes::from(batch));
        prop_assert_eq!(verified.map(|h| h.record_count as usize), read.map(|r| r.len()));
    }
}
