//! Batches round-trip, and their bytes match those of another implementation of the format.
#![allow(clippy::unwrap_used)]

mod common;

use bytes::Bytes;
use common::{BatchSpec, batch_spec, check, hex};
use proptest::prelude::*;
use seamlog_wire::batch::*;
use seamlog_wire::{ErrorCode, Offset, ProducerId, WireError};
use std::assert_matches;

/// Written by kafka-python 2.x (`DefaultRecordBatchBuilder`). Only the leader epoch, which the
/// checksum does not cover, was changed from 0 to -1, as the format asks of a client.
const GOLDEN: &str = "00000000000000000000005dffffffff02b4a162c40000000000020000018bcfe56800
    0000018bcfe568050102030405060708 00097ffffffe0000000324000000066b65790a76616c7565020268
    027810000a0201047632001e000104000104026100046262047979";

/// Written by kafka-python with liblz4: three times the same value, without a producer.
const GOLDEN_LZ4: &str = "0000000000000000000000730000000002e2ea7a290003000000020000018bcfe56800
    0000018bcfe56802ffffffffffffffff ffffffffffff0000000304224d186840fb01000000000000c12b000000
    ff01ce0200000001c0027365616d6c6f67200800856f00ce02000202a9
    00942f0404a9008c506c6f67200000000000";

const PRODUCER: ProducerStamp = (ProducerId(0x0102_0304_0506_0708), 9, i32::MAX - 1);
/// The timestamp of the first record of both golden batches.
const BASE_MS: i64 = 1_700_000_000_000;

#[test]
fn writes_the_bytes_another_implementation_writes() -> Result<(), BatchError> {
    let mut builder = BatchBuilder::new(Compression::None, Some(PRODUCER));
    let headers = [("h", "x"), ("a", ""), ("bb", "yy")];
    let headers = headers.map(|(name, value)| (name.into(), value.into()));
    builder.push(BASE_MS, Some(b"key"), Some(b"value"), &headers[..1])?;
    builder.push(BASE_MS + 5, None, Some(b"v2"), &[])?;
    builder.push(BASE_MS - 1, Some(b""), None, &headers[1..])?;
    assert_eq!(builder.approx_bytes(), hex(GOLDEN).len());
    assert_eq!(builder.build()?, hex(GOLDEN));
    Ok(())
}

#[test]
fn reads_the_bytes_another_implementation_writes() {
    let header = check(&hex(GOLDEN)).unwrap();
    let expected = BatchHeader {
        base_offset: Offset(0),
        length: 105,
        crc: 0xb4a1_62c4,
        compression: Codec::None,
        kind: EntryKind::Records,
        span: 3,
        base_timestamp_ms: 1_700_000_000_000,
        max_timestamp_ms: 1_700_000_000_005,
        has_append_time: false,
        is_transactional: false,
        producer: Some(PRODUCER),
        record_count: 3,
    };
    assert_eq!(header, expected);
    assert_eq!(header.next_offset(), Offset(3));
    assert_eq!(header.last_sequence(), Some(0), "MAX - 1, MAX, 0");
    assert_eq!(header.next_sequence(), Some(1));

    let lz4 = hex(GOLDEN_LZ4);
    assert_eq!(check(&lz4).unwrap().compression, Codec::Lz4);
    let read = records(&lz4).unwrap();
    assert_eq!(read.len(), 3);
    for (i, record) in read.iter().enumerate() {
        assert_eq!(record.offset, Offset(i as u64));
        assert_eq!(record.timestamp_ms, BASE_MS + i as i64);
        assert_eq!(record.value, Some("seamlog ".repeat(20).into()));
        assert_eq!((record.key.clone(), record.headers.len()), (None, 0));
    }
}

#[test]
fn sequences_wrap_to_zero() {
    assert_eq!(sequence_after(0, 0), 0);
    assert_eq!(sequence_after(i32::MAX, 1), 0);
    assert_eq!(sequence_after(i32::MAX - 2, 2), i32::MAX);
    assert_eq!(sequence_after(i32::MAX, i32::MAX as u32), i32::MAX - 1);
}

#[test]
fn stamping_the_offset_keeps_the_checksum_valid() {
    let batch = hex(GOLDEN);
    let shared = batch.clone();
    let at = stamped(batch, Offset(1 << 40)).unwrap();
    assert_eq!(check(&at).unwrap().next_offset(), Offset((1 << 40) + 3));
    assert_eq!(records(&at).unwrap()[2].offset, Offset((1 << 40) + 2));
    assert_eq!(shared, hex(GOLDEN), "shared bytes must be copied");

    // Unshared bytes are stamped in place.
    let address = at.as_ptr();
    assert_eq!(stamped(at, Offset(5)).unwrap().as_ptr(), address);

    let mut own = hex(GOLDEN).to_vec();
    let before = own.clone();
    for too_far in [u64::MAX, i64::MAX as u64 - 2, 1 << 63] {
        let result = stamp_base_offset(&mut own, Offset(too_far));
        assert_matches!(result, Err(BatchError::Offsets { .. }));
    }
    assert_eq!(own, before);
    stamp_base_offset(&mut own, Offset(i64::MAX as u64 - 3)).unwrap();
}

#[test]
fn a_new_producer_makes_a_new_checksum() {
    let mut batch = hex(GOLDEN).to_vec();
    stamp_producer(&mut batch, (ProducerId(7), 1, 0)).unwrap();
    assert_eq!(check(&batch).unwrap().producer, Some((ProducerId(7), 1, 0)));
    let before = batch.clone();
    for (id, epoch, sequence) in [(1 << 63, 0, 0), (1, -1, 0), (1, 0, -1)] {
        let bad = (ProducerId(id), epoch, sequence);
        let result = stamp_producer(&mut batch, bad);
        assert_matches!(result, Err(BatchError::Producer { .. }));
        let mut builder = BatchBuilder::new(Compression::None, Some(bad));
        builder.push(0, None, None, &[]).unwrap();
        assert_matches!(builder.build(), Err(BatchError::Producer { .. }));
    }
    assert_eq!(batch, before);
}

#[test]
fn the_builder_keeps_its_limits_and_stays_usable() {
    assert_eq!(BatchBuilder::default().build(), Err(BatchError::Empty));

    let limits = BatchLimits {
        max_record_bytes: 100,
        max_batch_bytes: 200,
        max_records: 3,
        ..BatchLimits::default()
    };
    let mut builder = BatchBuilder::default().limits(limits);
    builder.push(0, None, Some(&[1; 80]), &[]).unwrap();
    let before = builder.approx_bytes();
    let error = builder.push(0, None, Some(&[1; 94]), &[]).unwrap_err();
    assert_eq!(error.code(), ErrorCode::BatchTooLarge, "record");
    let error = builder.push(0, None, Some(&[1; 70]), &[]).unwrap_err();
    assert_eq!(error.code(), ErrorCode::BatchTooLarge, "batch");
    builder.push(0, None, None, &[]).unwrap();
    builder.push(0, None, None, &[]).unwrap();
    let error = builder.push(0, None, None, &[]).unwrap_err();
    assert_eq!(error.code(), ErrorCode::BatchTooLarge, "count");
    assert_eq!((builder.len(), builder.approx_bytes()), (3, before + 14));
    verify_with(&builder.build().unwrap(), &limits).unwrap();

    let mut far = BatchBuilder::default();
    far.push(i64::MIN, None, None, &[]).unwrap();
    let error = far.push(1, None, None, &[]).unwrap_err();
    assert_matches!(error, BatchError::Record { index: 1, .. });
}

#[test]
fn each_limit_is_inclusive() {
    let batch = hex(GOLDEN);
    let exact = BatchLimits {
        needs_keys: false,
        max_batch_bytes: batch.len(),
        max_uncompressed_bytes: batch.len() - BATCH_HEADER_LEN,
        max_record_bytes: 19,
        max_records: 3,
        max_headers: 3,
    };
    verify_with(&batch, &exact).unwrap();
    let mut lowered = [exact; 5];
    lowered[0].max_batch_bytes -= 1;
    lowered[1].max_uncompressed_bytes -= 1;
    lowered[2].max_record_bytes -= 1;
    lowered[3].max_records -= 1;
    lowered[4].max_headers -= 1;
    for below in lowered {
        let error = WireError::from(verify_with(&batch, &below).unwrap_err());
        assert_eq!(error.code, ErrorCode::BatchTooLarge, "{below:?}");
        assert!(!error.retryable);
    }
}

#[test]
fn uncompressed_records_share_the_batch_and_its_memory() {
    let batch = hex(GOLDEN);
    let range = batch.as_ptr_range();
    for record in records(&batch).unwrap() {
        for part in record.value.iter().filter(|part| !part.is_empty()) {
            assert!(range.contains(&part.as_ptr()));
        }
    }
}

#[test]
fn a_split_ends_at_the_first_fault() {
    let batch = hex(GOLDEN);
    let (need, have) = (105, 70);
    let parts: Vec<_> = split([&batch, &batch, &batch[..have]].concat().into()).collect();
    let truncated = Err(BatchError::Truncated { need, have });
    assert_eq!(parts, [Ok(batch.clone()), Ok(batch), truncated]);
    assert_eq!(split(Bytes::new()).count(), 0);
}

proptest! {
    #[test]
    fn batches_round_trip(spec in batch_spec()) {
        let batch = spec.build();
        assert_eq!(batch, spec.build(), "building is deterministic");
        verify_crc(&batch).unwrap();
        let header = check(&batch).unwrap();
        assert_eq!(header, BatchHeader::parse(&batch).unwrap());
        assert_eq!(header.compression, Codec::from(spec.compression));
        assert_eq!(header.producer, spec.producer);
        assert_eq!(header.record_count as usize, spec.records.len());
        assert_eq!(records(&stamped(batch, spec.base_offset).unwrap()), Ok(spec.expected()));
    }

    #[test]
    fn batches_back_to_back_come_apart(specs in prop::collection::vec(batch_spec(), 0..5)) {
        let batches: Vec<Bytes> = specs.iter().map(BatchSpec::build).collect();
        let joined = Bytes::from(batches.concat());
        let range = joined.as_ptr_range();
        let parsed = batches.iter().map(|batch| Ok(BatchHeader::parse(batch).unwrap()));
        prop_assert!(headers(&joined).eq(parsed));
        let parts: Vec<Bytes> = split(joined).collect::<Result<_, _>>().unwrap();
        prop_assert!(parts.iter().all(|part| range.contains(&part.as_ptr())), "no copy");
        prop_assert_eq!(parts, batches);
    }
}

#[test]
fn a_gap_entry_takes_offsets_and_holds_nothing() {
    let entry = gap(Offset(7), LOSS_GAP).unwrap();
    assert_eq!(entry.len(), GAP_LEN);
    let header = BatchHeader::parse(&entry).unwrap();
    assert_eq!((header.base_offset, header.record_count), (Offset(7), 0));
    assert_eq!((header.kind, header.producer), (EntryKind::Gap, None));
    assert_eq!(header.next_offset(), Offset(7 + LOSS_GAP));
    verify_crc(&entry).unwrap();
    // The functions that expect records reject it, so no client can append one.
    assert_eq!(verify(&entry, 1 << 20), Err(BatchError::Attributes(0x20)));
    assert_eq!(records(&entry), Err(BatchError::Attributes(0x20)));
    for (base, span) in [(0, 0), (1 << 62, 1 << 62)] {
        assert_matches!(gap(Offset(base), span), Err(BatchError::Gap(_)));
    }
    for at in 17..entry.len() {
        let mut corrupt = entry.to_vec();
        corrupt[at] ^= 1;
        assert!(verify_crc(&corrupt).is_err(), "byte {at}");
    }
}

#[test]
fn an_append_time_counts_for_every_record_and_no_client_may_set_one() {
    let stored = with_append_time(hex(GOLDEN_LZ4), 7);
    let times = records(&stored)
        .unwrap()
        .into_iter()
        .map(|it| it.timestamp_ms);
    assert_eq!(Vec::from_iter(times), [7; 3]);
    assert_eq!(verify(&stored, 1 << 20), Err(BatchError::Attributes(8)));
}

#[test]
fn an_empty_entry_takes_offsets_and_reaches_a_kafka_client_at_most_as_a_marker() {
    let hole = |base, span| empty(Offset(base), span).unwrap();
    let header = BatchHeader::parse(&hole(7, 1 << 40)).unwrap();
    assert_eq!((header.kind, header.record_count), (EntryKind::Empty, 0));
    assert_eq!(header.next_offset(), Offset(7 + (1 << 40)));
    assert!(header.is_compacted());
    verify_crc(&hole(7, 1)).unwrap();
    let refused = verify(&hole(7, 1), 1 << 20);
    assert_eq!(refused, Err(BatchError::Attributes(0x120)));

    let at = |base| stamped(hex(GOLDEN), Offset(base)).unwrap();
    let lost = gap(Offset(18), 2).unwrap();
    let entries = [
        hole(0, 5),
        at(5),
        hole(8, 3),
        hole(11, 4),
        at(15),
        lost,
        hole(20, 1),
    ];
    let log = Bytes::from(entries.concat());
    let first = entries[1].clone();
    let second = Bytes::from(entries[4..6].concat());
    assert_eq!(
        without_empty(&log).unwrap(),
        [(first, Offset(8)), (second, Offset(20))]
    );
    assert_eq!(
        for_kafka(&[hole(20, 3)]),
        for_kafka(&[gap(Offset(22), 1).unwrap()])
    );
}

#[test]
fn a_marker_takes_one_offset_and_no_client_may_write_one() {
    use seamlog_wire::txn::{Ending, Marker, Outcome};
    let decided = |outcome| Ending::Decided {
        number: u64::MAX,
        outcome,
    };
    let hanging = Ending::Hanging { last: Offset(4) };
    for (ending, body) in [
        (decided(Outcome::Abort), "00ffffffffffffffff"),
        (decided(Outcome::Commit), "01ffffffffffffffff"),
        (hanging, "020000000000000004"),
    ] {
        let written = Marker {
            producer: PRODUCER.0,
            epoch: 3,
            ending,
        };
        let entry = stamped(marker(&written).unwrap(), Offset(9)).unwrap();
        assert_eq!(entry[BATCH_HEADER_LEN..], hex(body));
        let header = BatchHeader::parse(&entry).unwrap();
        assert_eq!((header.marker(), header.producer), (Some(written), None));
        assert_eq!(header.next_offset(), Offset(10));
        assert!(!has_transactions(&entry) && without_empty(&entry).unwrap().is_empty());
        verify_crc(&entry).unwrap();
        assert_eq!(verify(&entry, 1 << 20), Err(BatchError::Attributes(0x30)));
    }
}

#[test]
fn a_transactional_batch_needs_a_producer_and_can_become_a_plain_one() {
    let plain = hex(GOLDEN);
    let inside = in_transaction(hex(GOLDEN));
    assert!(check(&inside).unwrap().is_transactional);
    assert!(has_transactions(&[&plain[..], &inside].concat()) && !has_transactions(&plain));
    let committed = without_transaction(inside);
    assert_eq!(records(&committed), records(&plain));
    assert_eq!(check(&committed).unwrap().producer, None);
    let nameless = in_transaction(committed);
    assert_eq!(check(&nameless), Err(BatchError::Attributes(0x10)));
}
