//! The value of a generated record: a header that identifies the record, then filler.
//! To Seamlog the value is opaque.
//!
//! | bytes | field |
//! | --- | --- |
//! | 0..4 | `SLG1` |
//! | 4..8 | CRC-32C of all that follows |
//! | 8..12 | producer, u32 LE |
//! | 12..20 | sequence, u64 LE |
//! | 20..28 | due time on the run's clock, us, u64 LE |
//! | 28.. | filler |

use bytes::{Buf, BufMut, Bytes, BytesMut};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use thiserror::Error;

const MAGIC: [u8; 4] = *b"SLG1";
pub const HEADER_BYTES: usize = 28;
/// The smallest record that can be generated.
pub const RECORD_BYTES_MIN: usize = 32;
/// The number of places in the random pool at which a record's filler can start.
const POOL_BYTES: usize = 1 << 18;

/// The decoded header of a generated record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The producer's number in the run.
    pub producer: u32,
    /// The record's number within its producer, from 0.
    pub seq: u64,
    /// The time at which the record was scheduled to be sent.
    pub due_us: u64,
    /// The checksum, which also serves as the content's hash.
    pub hash: u32,
}

/// Why a value is not an intact generated record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The value starts with `SLG1`, but is shorter than the header. Holds its length.
    #[error("{0} bytes are too few for a generated record")]
    Short(usize),
    /// The value does not start with `SLG1`.
    #[error("this run did not write the record; use a topic that nobody else writes to")]
    Foreign,
    #[error("the content has checksum {found:08x}, but its header states {stated:08x}")]
    Corrupt { stated: u32, found: u32 },
}

/// Makes record values of one size, at the cost of one copy and one checksum each.
#[derive(Clone, Debug)]
pub struct RecordMaker {
    /// Random bytes from which the filler is copied, so that records do not compress.
    pool: Vec<u8>,
    record_bytes: usize,
}

impl RecordMaker {
    /// `record_bytes` is raised to `RECORD_BYTES_MIN`.
    pub fn new(record_bytes: usize) -> Self {
        let record_bytes = record_bytes.max(RECORD_BYTES_MIN);
        let mut pool = vec![0; POOL_BYTES + record_bytes];
        StdRng::seed_from_u64(0x5ea1).fill_bytes(&mut pool);
        RecordMaker { pool, record_bytes }
    }

    /// Returns a record value and its hash.
    pub fn make(&self, producer: u32, seq: u64, due_us: u64) -> (Bytes, u32) {
        // A prime stride gives consecutive records different filler.
        let at = (seq
            .wrapping_mul(104_729)
            .wrapping_add(u64::from(producer) * 7_919)
            % POOL_BYTES as u64) as usize;
        let filler = &self.pool[at..at + self.record_bytes - HEADER_BYTES];
        encode(producer, seq, due_us, filler)
    }
}

/// Returns the value with this header and this filler, and its hash.
pub fn encode(producer: u32, seq: u64, due_us: u64, filler: &[u8]) -> (Bytes, u32) {
    let mut payload = BytesMut::with_capacity(HEADER_BYTES + filler.len());
    payload.put_slice(&MAGIC);
    payload.put_u32_le(0);
    payload.put_u32_le(producer);
    payload.put_u64_le(seq);
    payload.put_u64_le(due_us);
    payload.put_slice(filler);
    let hash = crc32c::crc32c(&payload[8..]);
    payload[4..8].copy_from_slice(&hash.to_le_bytes());
    (payload.freeze(), hash)
}

/// Extends the hash of a value, so that it also covers the record's key.
pub fn hash_with_key(hash: u32, key: Option<&[u8]>) -> u32 {
    key.map_or(hash, |key| crc32c::crc32c_append(hash, key))
}

/// Verifies the checksum of a record value and returns its header.
pub fn decode(payload: &[u8]) -> Result<RecordHeader, RecordError> {
    if !payload.starts_with(&MAGIC) {
        return Err(RecordError::Foreign);
    }
    let Some(mut header) = payload.get(MAGIC.len()..HEADER_BYTES) else {
        return Err(RecordError::Short(payload.len()));
    };
    let stated = header.get_u32_le();
    let found = crc32c::crc32c(&payload[8..]);
    if found != stated {
        return Err(RecordError::Corrupt { stated, found });
    }
    Ok(RecordHeader {
        producer: header.get_u32_le(),
        seq: header.get_u64_le(),
        due_us: header.get_u64_le(),
        hash: stated,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_round_trips() {
        let maker = RecordMaker::new(1024);
        let (payload, hash) = maker.make(3, 1 << 40, 12_345);
        assert_eq!(payload.len(), 1024);
        assert_eq!(
            decode(&payload),
            Ok(RecordHeader {
                producer: 3,
                seq: 1 << 40,
                due_us: 12_345,
                hash
            })
        );
        assert_ne!(hash, maker.make(3, (1 << 40) + 1, 12_345).1);
    }

    #[test]
    fn every_flipped_byte_is_seen() {
        let (payload, _) = RecordMaker::new(64).make(1, 2, 3);
        for at in 0..payload.len() {
            let mut corrupt = payload.to_vec();
            corrupt[at] ^= 0x10;
            assert!(decode(&corrupt).is_err(), "byte {at}");
        }
    }

    #[test]
    fn foreign_and_short_payloads_are_refused() {
        assert_eq!(
            decode(b"hello world, this is not ours"),
            Err(RecordError::Foreign)
        );
        assert_eq!(decode(b"SLG1"), Err(RecordError::Short(4)));
        assert_eq!(decode(b"SLG1aaaabbbb"), Err(RecordError::Short(12)));
        assert_eq!(RecordMaker::new(1).make(0, 0, 0).0.len(), RECORD_BYTES_MIN);
    }
}
