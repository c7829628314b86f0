//! Envelopes round-trip, match their golden bytes, and report each kind of corruption precisely.
#![allow(clippy::unwrap_used)]

mod common;

use common::hex;
use proptest::prelude::*;
use seamlog_wire::envelope::EnvelopeError::*;
use seamlog_wire::envelope::*;
use seamlog_wire::{Epoch, Offset, SegmentId};
use std::assert_matches;

/// Laid out by hand with an independent CRC-32C.
const GOLDEN: &str = "53454745 01 01 0000 0500000000000000 0600000000000000 0700000000000000
    04000000 50c93f26 abb2431c 626f6479";

fn golden() -> Envelope {
    Envelope {
        segment: SegmentId(5),
        base_offset: Offset(6),
        epoch: Epoch(7),
        kind: EnvelopeKind::Batch,
    }
}

fn encoded(envelope: &Envelope, body: &[u8]) -> Vec<u8> {
    [&envelope.header_for(body).unwrap(), body].concat()
}

#[test]
fn golden_bytes() {
    let bytes = encoded(&golden(), b"body");
    assert_eq!(bytes, hex(GOLDEN));
    assert_eq!(decode(&bytes), Ok((golden(), 44..48, 48)));
}

/// Overwrites the golden envelope at `at`, repairs the header checksum and returns the error.
fn corrupt(at: usize, field: &[u8]) -> EnvelopeError {
    let mut bytes = encoded(&golden(), b"body");
    bytes[at..at + field.len()].copy_from_slice(field);
    let crc = crc32c::crc32c(&bytes[..40]);
    bytes[40..44].copy_from_slice(&crc.to_le_bytes());
    decode(&bytes).unwrap_err()
}

#[test]
fn each_kind_of_corruption_has_its_error() {
    // The zeroed end of a file is not a torn entry, however short it is.
    assert_eq!(decode(&[0; 4096]), Err(BadMagic(0)));
    assert_eq!(decode(&[0; 10]), Err(BadMagic(0)));
    let unknown = |version, kind, reserved| Newer {
        version,
        kind,
        reserved,
    };
    assert_eq!(corrupt(4, &[2]), unknown(2, 1, 0));
    for kind in [0, 7, 9, 11] {
        assert_eq!(corrupt(5, &[kind]), unknown(1, kind, 0));
    }
    assert_eq!(corrupt(6, &[1, 0]), unknown(1, 1, 1));
    assert_eq!(corrupt(32, &[5]), Truncated { need: 49, have: 48 });
    assert_matches!(corrupt(32, &[3]), BadBodyChecksum { .. });
    assert_matches!(corrupt(36, &[0]), BadBodyChecksum { .. });
    let limit = MAX_ENVELOPE_BODY_BYTES as u64;
    let len = limit + 1;
    let too_large = TooLarge { len, limit };
    assert_eq!(corrupt(32, &(len as u32).to_le_bytes()), too_large);
    assert_eq!(golden().header_for(&vec![0; len as usize]), Err(too_large));
}

fn any_kind() -> impl Strategy<Value = EnvelopeKind> {
    use EnvelopeKind::*;
    prop::sample::select(vec![
        Batch, Seal, Header, Fence, Decided, Begun, Reclaimed, Footer,
    ])
}

proptest! {
    #[test]
    fn an_envelope_round_trips_and_any_cut_or_flipped_byte_is_detected(
        ids: [u64; 3], kind in any_kind(), body: Vec<u8>, after: Vec<u8>,
        at: prop::sample::Index, flip in 1u8..,
    ) {
        let segment = SegmentId(ids[0]);
        let base_offset = Offset(ids[1]);
        let epoch = Epoch(ids[2]);
        let envelope = Envelope { segment, base_offset, epoch, kind };
        let mut bytes = encoded(&envelope, &body);
        let total = bytes.len();
        for have in 0..total {
            let need = if have < ENVELOPE_HEADER_LEN { ENVELOPE_HEADER_LEN } else { total };
            assert_eq!(decode(&bytes[..have]), Err(Truncated { need, have }));
        }
        bytes.extend_from_slice(&after);
        let (read, range, length) = decode(&bytes).unwrap();
        assert_eq!((read, &bytes[range], length), (envelope, &body[..], total));

        let at = at.index(total);
        bytes[at] ^= flip;
        let error = decode(&bytes).unwrap_err();
        match at {
            0..4 => assert_matches!(error, BadMagic(_)),
            4..ENVELOPE_HEADER_LEN => assert_matches!(error, BadHeaderChecksum { .. }),
            _ => assert_matches!(error, BadBodyChecksum { .. }),
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(decode(&bytes).is_err());
    }
}
