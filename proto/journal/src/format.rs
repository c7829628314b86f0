//! The journal's format on disk.
//!
//! A journal is a directory of equally sized files `NNNNNNNN.journal`. Files are never renamed; a
//! file's header says whether it is live (holds entries) or free. Integers are little-endian, and
//! checksums are CRC32C.
//!
//! ```text
//! block 0      file header (64 bytes; the rest of the block is zero)
//!   0 magic u32 | 4 crc u32 of bytes 8..64 | 8 kind u32 (1 free, 2 live) | 12 version u32
//!   16 generation u64 | 24 file_bytes u64 | 32 first_lsn u64 | 40 floor u64
//!   48 synced_through u64 | 56 zero u64
//! blocks 1..   groups, each starting on a block of 4096 bytes and padded with zeroes to the next
//!   0 magic u32 | 4 crc u32 of bytes 8..64 | 8 generation u64 | 16 position u64 | 24 first_lsn u64
//!   32 synced_through u64 | 40 count u32 | 44 body_bytes u32 | 48 body_crc u32 | 52 zero [12]
//!   body: count lengths u32, then the bytes of the entries, back to back
//! ```
//!
//! - A *group* holds the entries of one write. Each group starts a new block, so a synced block is
//!   never rewritten, and a write into a recycled file never has to read a page first.
//! - A *generation* identifies one use of a file. A group is valid only in the generation and at
//!   the position that it names, so stale bytes never pass for entries. The upper 32 bits count the
//!   opens of the journal. Each open syncs its count into a free file's header before it writes
//!   entries, so no generation is used twice, even if a power cut loses all later headers.
//! - `synced_through` is the last entry that was synced when the header was written. A bad entry at
//!   or below the highest such value is corruption; a bad entry above it is a torn tail. A clean
//!   shutdown appends an empty group, whose header covers the last real group.
//! - `floor` says that all lower entries were released. Released files are marked free and synced
//!   oldest first, so the live files always hold consecutive entries.
//! - The file header lies in one sector, which disks write atomically. It is written last when a
//!   file is created. A zero header therefore means an unfinished file, and any other invalid
//!   header means corruption. If a live file was emptied or zeroed, the open misses entries that
//!   the file `end.journal` records as synced.

use crate::Lsn;
use bytes::{Buf, BufMut};

/// The alignment of groups, and the space reserved for the file header.
pub const BLOCK_BYTES: u64 = 4096;
/// Size of a file header and of a group header in bytes.
pub const HEADER_BYTES: usize = 64;
/// The unit that disks write atomically.
pub const SECTOR_BYTES: usize = 512;

const FILE_MAGIC: u32 = u32::from_le_bytes(*b"sjf1");
const GROUP_MAGIC: u32 = u32::from_le_bytes(*b"sjg1");
const VERSION: u32 = 1;
const KIND_FREE: u32 = 1;
const KIND_LIVE: u32 = 2;

/// How often the journal has been opened. It forms the upper 32 bits of each generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenCount(u32);

impl OpenCount {
    /// Returns the count for this open: one above the highest count in `generations`, or 1 if there
    /// are none.
    pub fn after(generations: impl Iterator<Item = u64>) -> OpenCount {
        OpenCount(generations.max().map_or(0, |last| (last >> 32) as u32) + 1)
    }

    /// Returns the generation for free files of this open. Live files count up from the next value.
    pub fn base_generation(self) -> u64 {
        u64::from(self.0) << 32
    }
}

/// The header in block 0 of a journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileHeader {
    /// True if the file holds entries, false if it is free for reuse.
    pub live: bool,
    /// Identifies this use of a live file. In a free file it only preserves the count of opens.
    pub generation: u64,
    /// The length of the file.
    pub file_bytes: u64,
    /// The first entry of a live file; 0 in a free file.
    pub first_lsn: Lsn,
    /// All entries below this one had been released when the header was written.
    pub floor: Lsn,
    /// The last entry that was synced when the header was written; 0 if none was, and in a newly
    /// created file.
    pub synced_through: Lsn,
}

/// The result of decoding a file's first sector.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FirstSector {
    /// All zeroes: the creation of the file did not finish.
    Blank,
    Header(FileHeader),
    /// A header with a right checksum and this later version.
    Newer(u32),
    /// Neither zero nor a valid header: corruption.
    Unreadable,
}

/// The header of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupHeader {
    /// The generation of the file when the group was written.
    pub generation: u64,
    /// The byte position of this header in the file.
    pub position: u64,
    /// The number of the group's first entry; in an empty group, that of the next entry.
    pub first_lsn: Lsn,
    /// The last entry that was synced when the group was written.
    pub synced_through: Lsn,
    /// The number of entries; 0 in the group that a clean shutdown appends.
    pub count: u32,
    /// The size of the length table and the entries, without header and padding.
    pub body_bytes: u32,
    pub body_crc: u32,
}

/// Bytes a group of `count` entries with `payload` bytes takes in a file, padding included.
pub(crate) fn group_bytes(count: u64, payload: u64) -> u64 {
    (HEADER_BYTES as u64 + 4 * count + payload).next_multiple_of(BLOCK_BYTES)
}

/// Builds a header: `magic`, the checksum, and the fields that `put_fields` writes.
fn encode_header(magic: u32, put_fields: impl FnOnce(&mut [u8])) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    let (mut prefix, fields) = header.split_at_mut(8);
    put_fields(fields);
    prefix.put_u32_le(magic);
    prefix.put_u32_le(crc32c::crc32c(fields));
    header
}

/// Returns the fields of the header that starts `bytes`, if its magic and checksum are right.
fn checked_fields(bytes: &[u8], magic: u32) -> Option<&[u8]> {
    let (mut prefix, fields) = bytes.get(..HEADER_BYTES)?.split_at(8);
    let is_valid = prefix.get_u32_le() == magic && prefix.get_u32_le() == crc32c::crc32c(fields);
    is_valid.then_some(fields)
}

impl FileHeader {
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        encode_header(FILE_MAGIC, |mut fields| {
            fields.put_u32_le(if self.live { KIND_LIVE } else { KIND_FREE });
            fields.put_u32_le(VERSION);
            fields.put_u64_le(self.generation);
            fields.put_u64_le(self.file_bytes);
            fields.put_u64_le(self.first_lsn.0);
            fields.put_u64_le(self.floor.0);
            fields.put_u64_le(self.synced_through.0);
        })
    }

    /// Reads the first sector of a file.
    pub fn decode(sector: &[u8; SECTOR_BYTES]) -> FirstSector {
        if sector.iter().all(|byte| *byte == 0) {
            return FirstSector::Blank;
        }
        let Some(mut fields) = checked_fields(sector, FILE_MAGIC) else {
            return FirstSector::Unreadable;
        };
        let kind = fields.get_u32_le();
        let version = fields.get_u32_le();
        if version > VERSION {
            return FirstSector::Newer(version);
        }
        if version != VERSION || !(KIND_FREE..=KIND_LIVE).contains(&kind) {
            return FirstSector::Unreadable;
        }
        FirstSector::Header(FileHeader {
            live: kind == KIND_LIVE,
            generation: fields.get_u64_le(),
            file_bytes: fields.get_u64_le(),
            first_lsn: Lsn(fields.get_u64_le()),
            floor: Lsn(fields.get_u64_le()),
            synced_through: Lsn(fields.get_u64_le()),
        })
    }
}

impl GroupHeader {
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        encode_header(GROUP_MAGIC, |mut fields| {
            fields.put_u64_le(self.generation);
            fields.put_u64_le(self.position);
            fields.put_u64_le(self.first_lsn.0);
            fields.put_u64_le(self.synced_through.0);
            fields.put_u32_le(self.count);
            fields.put_u32_le(self.body_bytes);
            fields.put_u32_le(self.body_crc);
        })
    }

    /// Returns the header at the start of `block`, if it is valid and names this generation and
    /// position.
    pub fn decode(block: &[u8], generation: u64, position: u64) -> Option<GroupHeader> {
        let mut fields = checked_fields(block, GROUP_MAGIC)?;
        let header = GroupHeader {
            generation: fields.get_u64_le(),
            position: fields.get_u64_le(),
            first_lsn: Lsn(fields.get_u64_le()),
            synced_through: Lsn(fields.get_u64_le()),
            count: fields.get_u32_le(),
            body_bytes: fields.get_u32_le(),
            body_crc: fields.get_u32_le(),
        };
        (header.generation == generation && header.position == position).then_some(header)
    }

    /// Bytes of the group in the file, padding included.
    pub fn padded_bytes(&self) -> u64 {
        (HEADER_BYTES as u64 + u64::from(self.body_bytes)).next_multiple_of(BLOCK_BYTES)
    }

    /// Returns the number after the group's last entry.
    pub fn end_lsn(&self) -> Lsn {
        Lsn(self.first_lsn.0 + u64::from(self.count))
    }

    /// Splits `body` into its entries. Returns `None` if the body does not match this header.
    pub fn split<'a>(&self, body: &'a [u8]) -> Option<Vec<&'a [u8]>> {
        if body.len() != self.body_bytes as usize || crc32c::crc32c(body) != self.body_crc {
            return None;
        }
        let count = self.count as usize;
        let (mut lengths, mut rest) = body.split_at_checked(count.checked_mul(4)?)?;
        let entries = (0..count).map(|_| rest.split_off(..lengths.get_u32_le() as usize));
        entries.collect::<Option<_>>().filter(|_| rest.is_empty())
    }
}
