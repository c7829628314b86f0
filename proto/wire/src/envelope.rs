//! The envelope that wraps each entry of a segment file, on disk and in segd's journal. It records
//! the entry's segment, offset and length, so that a reader detects a stale or misdirected block.
//! The checksum of a batch alone cannot show that.
//!
//! 44 bytes, little-endian, then the body:
//!
//! | at | field | type | meaning |
//! | --- | --- | --- | --- |
//! | 0 | magic | u32 | `0x4547_4553`, "SEGE" on disk |
//! | 4 | version | u8 | 1 |
//! | 5 | kind | u8 | see [`EnvelopeKind`] |
//! | 6 | reserved | u16 | 0 |
//! | 8 | segment | u64 | the segment the entry belongs to |
//! | 16 | base offset | u64 | of the batch; for other kinds as their writer defines it |
//! | 24 | epoch | u64 | a fence's epoch; for a batch, the high watermark at its arrival |
//! | 32 | body length | u32 | bytes, at most [`MAX_ENVELOPE_BODY_BYTES`] |
//! | 36 | body crc | u32 | CRC-32C of the body |
//! | 40 | header crc | u32 | CRC-32C of the 40 bytes before it |

use crate::field::{field, set_field};
use crate::{Epoch, Offset, SegmentId};
use std::ops::Range;
use thiserror::Error;

/// Size of the envelope's header in bytes.
pub const ENVELOPE_HEADER_LEN: usize = 44;
/// The largest body: twice the default batch limit, so that a full producer table fits.
pub const MAX_ENVELOPE_BODY_BYTES: usize = 16 << 20;
/// The first bytes of each envelope.
pub const ENVELOPE_MAGIC: [u8; 4] = *b"SEGE";

const MAGIC: u32 = u32::from_le_bytes(ENVELOPE_MAGIC);
const VERSION: u8 = 1;
const AT_BODY_CRC: usize = 36;
const AT_HEADER_CRC: usize = 40;

/// The type of an envelope's body. The numbers are stored on disk; 7 and 9 are retired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum EnvelopeKind {
    /// One record batch.
    #[default]
    Batch = 1,
    /// The primary's own seal entry.
    Seal = 2,
    /// The segment's spec: the first entry of a replica.
    Header = 3,
    /// The replica's promise to refuse writers below the envelope's epoch.
    Fence = 4,
    /// The segment's decided end and successor.
    Decided = 5,
    /// The segment's start offset, and the producer table at that offset.
    Begun = 6,
    /// A tombstone: the replica was deleted and must never be created again.
    Reclaimed = 8,
    /// What a node notes about its own files, such as the footer of a closed copy.
    Footer = 10,
}

impl EnvelopeKind {
    fn from_u8(kind: u8) -> Option<Self> {
        Some(match kind {
            1 => EnvelopeKind::Batch,
            2 => EnvelopeKind::Seal,
            3 => EnvelopeKind::Header,
            4 => EnvelopeKind::Fence,
            5 => EnvelopeKind::Decided,
            6 => EnvelopeKind::Begun,
            8 => EnvelopeKind::Reclaimed,
            10 => EnvelopeKind::Footer,
            _ => return None,
        })
    }
}

/// The fields of an envelope's header, without the length and the checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Envelope {
    pub segment: SegmentId,
    /// For a batch, the offset of its first record.
    pub base_offset: Offset,
    /// For `Fence`, the promised epoch. For a batch, the field has the segment's high watermark as
    /// the node knew it then, or 0.
    pub epoch: Epoch,
    pub kind: EnvelopeKind,
}

/// Why an envelope cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum EnvelopeError {
    /// The input ends inside the envelope, for example after a torn write.
    #[error("envelope is truncated: {have} of {need} bytes")]
    Truncated { need: usize, have: usize },
    #[error("no envelope starts here: the magic number is {0:#010x}")]
    BadMagic(u32),
    #[error("header checksum is {computed:#010x}, expected {stored:#010x}; use another replica")]
    BadHeaderChecksum { stored: u32, computed: u32 },
    #[error("body checksum is {computed:#010x}, expected {stored:#010x}; use another replica")]
    BadBodyChecksum { stored: u32, computed: u32 },
    #[error("body of {len} bytes is above the limit of {limit}")]
    TooLarge { len: u64, limit: u64 },
    /// The header's checksum is right, so a later release wrote it. The envelope is not corrupt.
    #[error("unknown version {version}, kind {kind} or flags {reserved}; use a newer release")]
    Newer {
        version: u8,
        kind: u8,
        reserved: u16,
    },
    #[error("stale or misdirected block of {found} in {expected}; use another replica")]
    WrongSegment {
        expected: SegmentId,
        found: SegmentId,
    },
}

impl Envelope {
    /// Returns the encoded header to write in front of `body`. Fails if `body` is too large.
    pub fn header_for(&self, body: &[u8]) -> Result<[u8; ENVELOPE_HEADER_LEN], EnvelopeError> {
        let body_len = check_len(body.len() as u64)?;
        let mut header = [0; ENVELOPE_HEADER_LEN];
        set_field(&mut header, 0, MAGIC.to_le_bytes());
        set_field(&mut header, 4, [VERSION, self.kind as u8]);
        set_field(&mut header, 8, self.segment.0.to_le_bytes());
        set_field(&mut header, 16, self.base_offset.0.to_le_bytes());
        set_field(&mut header, 24, self.epoch.0.to_le_bytes());
        set_field(&mut header, 32, body_len.to_le_bytes());
        set_field(&mut header, AT_BODY_CRC, crc32c::crc32c(body).to_le_bytes());
        let crc = crc32c::crc32c(&header[..AT_HEADER_CRC]);
        set_field(&mut header, AT_HEADER_CRC, crc.to_le_bytes());
        Ok(header)
    }
}

/// Decodes the first envelope in `bytes` and verifies both checksums, without allocating. Returns
/// the header's fields, the byte range of the body, and the total length. The caller must check
/// that the envelope belongs to the expected segment.
pub fn decode(bytes: &[u8]) -> Result<(Envelope, Range<usize>, usize), EnvelopeError> {
    let (envelope, total) = decode_header(bytes)?;
    let body = bytes
        .get(ENVELOPE_HEADER_LEN..total)
        .ok_or(EnvelopeError::Truncated {
            need: total,
            have: bytes.len(),
        })?;
    let stored = body_crc(bytes);
    let computed = crc32c::crc32c(body);
    if stored != computed {
        return Err(EnvelopeError::BadBodyChecksum { stored, computed });
    }
    Ok((envelope, ENVELOPE_HEADER_LEN..total, total))
}

/// Returns the checksum that the envelope at the start of `bytes` states for its body. Panics if
/// they are shorter than a header.
pub fn body_crc(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(field(bytes, AT_BODY_CRC))
}

/// Like [`decode`], but neither needs nor verifies the body. Returns the fields and the total
/// length.
#[inline]
pub fn decode_header(bytes: &[u8]) -> Result<(Envelope, usize), EnvelopeError> {
    let have = bytes.len();
    let truncated = |need| EnvelopeError::Truncated { need, have };
    // Check the magic first, so that the zeroed end of a file does not look like a torn entry.
    if bytes.len() < 4 {
        return Err(truncated(ENVELOPE_HEADER_LEN));
    }
    let magic = u32::from_le_bytes(field(bytes, 0));
    if magic != MAGIC {
        return Err(EnvelopeError::BadMagic(magic));
    }
    if bytes.len() < ENVELOPE_HEADER_LEN {
        return Err(truncated(ENVELOPE_HEADER_LEN));
    }
    let stored = u32::from_le_bytes(field(bytes, AT_HEADER_CRC));
    let computed = crc32c::crc32c(&bytes[..AT_HEADER_CRC]);
    if stored != computed {
        return Err(EnvelopeError::BadHeaderChecksum { stored, computed });
    }
    let envelope = read_fields(bytes)?;
    let body_len = check_len(u32::from_le_bytes(field(bytes, 32)).into())?;
    let total = ENVELOPE_HEADER_LEN + body_len as usize;
    Ok((envelope, total))
}

fn read_fields(bytes: &[u8]) -> Result<Envelope, EnvelopeError> {
    let [version, kind_byte] = field(bytes, 4);
    let reserved = u16::from_le_bytes(field(bytes, 6));
    match EnvelopeKind::from_u8(kind_byte) {
        Some(kind) if version == VERSION && reserved == 0 => Ok(Envelope {
            segment: SegmentId(u64::from_le_bytes(field(bytes, 8))),
            base_offset: Offset(u64::from_le_bytes(field(bytes, 16))),
            epoch: Epoch(u64::from_le_bytes(field(bytes, 24))),
            kind,
        }),
        Some(_) | None => Err(EnvelopeError::Newer {
            version,
            kind: kind_byte,
            reserved,
        }),
    }
}

fn check_len(len: u64) -> Result<u32, EnvelopeError> {
    let limit = MAX_ENVELOPE_BODY_BYTES as u64;
    match u32::try_from(len) {
        Ok(fits) if len <= limit => Ok(fits),
        Ok(_) | Err(_) => Err(EnvelopeError::TooLarge { len, limit }),
    }
}
