//! Frames round-trip, match their golden bytes, and report each kind of corruption precisely.
#![allow(clippy::unwrap_used)]

mod common;

use bytes::Bytes;
use common::hex;
use proptest::prelude::*;
use seamlog_wire::frame::FrameError::{Message as BadMessage, *};
use seamlog_wire::frame::{Message, *};
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, FromSegd, Peer, TailFrom, ToRouter, ToSegd};
use seamlog_wire::table::{ProducerEntry, RememberedBatch, TableSnapshot};
use seamlog_wire::{
    Epoch, ErrorCode, Offset, ProducerId, RangeId, SegmentId, TraceContext, WireError,
};
use std::assert_matches;

/// Laid out by hand with an independent CRC-32C.
const GOLDEN: &str =
    "534c0201 03000000 03000000 0700000000000000 0800000000000000 0200000000000000 01
    0102030405060708090a0b0c0d0e0f10 2122232425262728 01 000000000000 ce117af2 01ac02 706179";

fn golden() -> Frame<ToRouter> {
    let trace_id = u128::from_le_bytes(std::array::from_fn(|i| i as u8 + 1));
    let span_id = u64::from_le_bytes(std::array::from_fn(|i| i as u8 + 0x21));
    Frame::new(ToRouter::Append { seq: 300 })
        .range(RangeId(7))
        .segment(SegmentId(8))
        .epoch(Epoch(2))
        .trace(TraceContext {
            trace_id,
            span_id,
            flags: 1,
        })
        .payload(Bytes::from_static(b"pay"))
}

#[test]
fn golden_bytes() {
    assert_eq!(golden().encode().unwrap().to_bytes(), hex(GOLDEN));
    assert_eq!(Frame::from_bytes(hex(GOLDEN)), Ok(golden()));
}

/// Joins `header` and `body` into a frame with a valid checksum.
fn with_valid_crc(mut header: [u8; HEADER_LEN], body: &[u8]) -> Bytes {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&header[..68]), body);
    header[68..].copy_from_slice(&crc.to_le_bytes());
    Bytes::from([&header, body].concat())
}

/// Overwrites the golden frame's header at `at`, repairs the checksum and returns the error.
fn corrupt(at: usize, field: &[u8]) -> FrameError {
    let bytes = hex(GOLDEN);
    let mut header: [u8; HEADER_LEN] = bytes[..HEADER_LEN].try_into().unwrap();
    header[at..at + field.len()].copy_from_slice(field);
    Frame::<ToRouter>::from_bytes(with_valid_crc(header, &bytes[HEADER_LEN..])).unwrap_err()
}

#[test]
fn each_bad_header_field_has_its_error() {
    assert_eq!(corrupt(0, &[0, 0]), Magic(0));
    assert_eq!(corrupt(2, &[9]), Version(9));
    assert_eq!(corrupt(3, &[0]), UnknownFamily(0));
    assert_eq!(corrupt(3, &[6]), UnknownFamily(6));
    let expected = Family::ToRouter;
    let found = Family::Peer;
    assert_eq!(corrupt(3, &[5]), WrongFamily { expected, found });
    assert_eq!(corrupt(36, &[5]), Reserved(5));
    assert_eq!(corrupt(36, &[0]), Reserved(0), "a trace without its flag");
    assert_eq!(corrupt(67, &[1]), Reserved(1));
    let above = |at, limit| corrupt(at, &(limit as u32 + 1).to_le_bytes());
    assert!(is_too_large(above(4, MAX_META_BYTES), "message"));
    assert!(is_too_large(above(8, MAX_PAYLOAD_BYTES), "payload"));
    assert_eq!(corrupt(8, &[4]), Length { need: 79, have: 78 });
    // Move one byte from the payload to the message, and then the other way.
    assert!(
        corrupt(4, &[4, 0, 0, 0, 2])
            .to_string()
            .contains("1 bytes follow")
    );
    let too_short = corrupt(4, &[2, 0, 0, 0, 4]);
    assert_matches!(too_short, BadMessage { family, .. } if family == expected);

    let error = WireError::from(FrameError::Version(2));
    assert_eq!((error.code, error.retryable), (ErrorCode::BadFrame, false));
}

fn is_too_large(error: FrameError, part: &str) -> bool {
    matches!(error, TooLarge { what, .. } if what == part)
}

#[test]
fn limits_hold_when_writing() {
    let with_payload = |len| Frame::new(Peer::Open).payload(vec![0; len].into()).encode();
    let at_limit = Frame::<Peer>::from_bytes(with_payload(MAX_PAYLOAD_BYTES).unwrap().to_bytes());
    assert_eq!(at_limit.unwrap().payload.len(), MAX_PAYLOAD_BYTES);
    let above = with_payload(MAX_PAYLOAD_BYTES + 1);
    assert!(is_too_large(above.unwrap_err(), "payload"));
    let topic = "t".repeat(MAX_META_BYTES);
    let range_index = 0;
    let above = Frame::new(ToRouter::ProduceOpen {
        topic,
        topic_id: None,
        range_index,
        transactional_id: None,
    })
    .encode();
    assert!(is_too_large(above.unwrap_err(), "message"));
}

#[test]
fn the_payload_is_never_copied() {
    let frame = golden().payload(Bytes::from(vec![7; 1000]));
    let encoded = frame.encode().unwrap();
    assert_eq!(encoded.payload.as_ptr(), frame.payload.as_ptr());
    let wire = encoded.to_bytes();
    let range = wire.as_ptr_range();
    let read = Frame::<ToRouter>::from_bytes(wire).unwrap();
    assert!(range.contains(&read.payload.as_ptr()));
}

/// The random parts of a test frame: its range, segment and epoch; its trace; its payload; and the
/// position of the bit to flip.
type FrameParts = ([u64; 3], Option<(u128, u64, u8)>, Vec<u8>, usize);

/// Checks that `msg` round-trips, and that a shorter, longer or changed frame is rejected.
fn check<M: Message + PartialEq + std::fmt::Debug>(parts: &FrameParts, msg: M) {
    let ([range, segment, epoch], trace, payload, bit) = parts.clone();
    let frame = Frame::new(msg)
        .form([Form::Positional, Form::Named][range as usize % 2])
        .range(RangeId(range))
        .segment(SegmentId(segment))
        .epoch(Epoch(epoch))
        .trace(trace.map(|(trace_id, span_id, flags)| TraceContext {
            trace_id,
            span_id,
            flags,
        }))
        .payload(payload.into());
    let encoded = frame.encode().unwrap();
    let mut wire = encoded.to_bytes().to_vec();
    let len = encoded.len();
    let header = FrameHeader::parse(wire.first_chunk().unwrap()).unwrap();
    assert_eq!(header.family, M::FAMILY);
    assert_eq!((HEADER_LEN + header.body_len(), wire.len()), (len, len));
    let read = |bytes: &[u8]| Frame::<M>::from_bytes(Bytes::copy_from_slice(bytes));
    assert_eq!(read(&wire), Ok(frame));

    wire.push(0);
    for have in (0..len).chain([len + 1]) {
        let need = if have < HEADER_LEN { HEADER_LEN } else { len };
        assert_eq!(read(&wire[..have]), Err(Length { need, have }));
    }
    wire[bit / 8 % len] ^= 1 << (bit % 8);
    assert!(read(&wire[..len]).is_err());
}

fn table() -> impl Strategy<Value = TableSnapshot> {
    let batch = any::<(i32, i32, u64)>().prop_map(|(base, last, offset)| RememberedBatch {
        base_sequence: base,
        last_sequence: last,
        base_offset: Offset(offset),
    });
    let id = any::<u64>().prop_map(ProducerId);
    let entry = (id, any::<i16>(), prop::collection::vec(batch, 0..5));
    let entry = entry.prop_map(|(id, epoch, batches)| ProducerEntry {
        id,
        epoch,
        batches,
        txn: Default::default(),
        checksums_since_abort: None,
    });
    prop::collection::vec(entry, 0..5).prop_map(|entries| TableSnapshot { entries })
}

proptest! {
    #[test]
    fn client_frames(parts: FrameParts, topic: String, range_index: u32, seq: u64, follow: bool) {
        let from = TailFrom::Offset(Offset(seq));
        let error = WireError::retry(ErrorCode::Overloaded, &topic);
        check(&parts, ToRouter::ProduceOpen {
            topic: topic.clone(), topic_id: None, range_index, transactional_id: None,
        });
        check(&parts, ToRouter::Append { seq });
        let topic_id = Some(seamlog_wire::TopicId(seq));
        let isolation = Default::default();
        check(&parts, ToRouter::TailOpen {
            topic: topic.clone(), topic_id, range_index, from, follow, isolation,
        });
        check(&parts, ToRouter::Offsets { topic, topic_id: None, range_index });
        check(&parts, FromRouter::AppendAck { seq, base_offset: Offset(!seq) });
        check(&parts, FromRouter::AppendError { seq, error });
        check(&parts, FromRouter::Records { next: Offset(seq) });
    }

    #[test]
    fn segd_frames(parts: FrameParts, seq: u64, maybe: Option<u64>, snapshot in table()) {
        let next = SegmentId(seq);
        let end = Offset(!seq);
        let start = maybe.map(Offset);
        check(&parts, ToSegd::AppendOpen);
        check(&parts, ToSegd::Append { seq });
        let tail = ToSegd::TailOpen { from: start, until: None, credit_bytes: None, mode: None };
        check(&parts, tail);
        check(&parts, ToSegd::Committed);
        check(&parts, FromSegd::Moved { next, start: end, accepted_through: maybe, primary: None });
        check(&parts, FromSegd::End { end, next });
        check(&parts, FromSegd::Committed { start, committed: end, end: None, open_from: None });
        check(&parts, Peer::Open);
        check(&parts, Peer::Ping { nonce: seq });
        check(&parts, Peer::Stored { epoch: Epoch(seq), durable_end: end, sealed: true });
        check(&parts, Peer::Table { prior: SegmentId(3), end, snapshot });
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(Frame::<Peer>::from_bytes(Bytes::from(bytes)).is_err());
    }

    /// With a valid header and checksum, random message bytes either decode or are rejected.
    #[test]
    fn arbitrary_messages_do_not_panic(meta in prop::collection::vec(any::<u8>(), 0..100)) {
        let mut header = *Frame::new(Peer::Open).encode().unwrap().head.first_chunk().unwrap();
        header[4..8].copy_from_slice(&(meta.len() as u32).to_le_bytes());
        match Frame::<Peer>::from_bytes(with_valid_crc(header, &meta)) {
            Ok(read) => assert_eq!(Frame::from_bytes(read.encode().unwrap().to_bytes()), Ok(read)),
            Err(error) => assert_matches!(error, BadMessage { .. }),
        }
    }
}

#[test]
fn a_router_refuses_a_large_batch_that_was_corrupt_before_its_frame() {
    use seamlog_wire::batch::{BatchBuilder, Compression};
    let mut builder = BatchBuilder::new(Compression::None, None);
    builder.push(0, None, Some(&[7; 5000]), &[]).unwrap();
    let sound = builder.build().unwrap();
    let receive = |payload: Bytes| {
        let frame = Frame::new(FromSegd::Records { next: Offset(1) }).payload(payload);
        Frame::<FromSegd>::from_bytes(frame.encode_checked_batches().unwrap().to_bytes())
    };
    assert_eq!(receive(sound.clone()).unwrap().payload, sound);
    let mut corrupt = sound.to_vec();
    corrupt[4000] ^= 1;
    assert_matches!(receive(corrupt.into()), Err(Crc { .. }));
}
