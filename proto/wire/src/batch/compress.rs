//! Compresses and decompresses batches. Seamlog reads all of Kafka's codecs with bounded memory.
//! Its producers write LZ4, and compaction gives a batch the compression that it had.

use super::error::{BatchError, DECOMPRESSED_BYTES, check_limit};
use super::lz4;
use crate::choice::{Choice, UnknownWord};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io::{Read, Write};
use strum::{Display, EnumMessage, EnumString, VariantArray, VariantNames};
use zstd::zstd_safe::{self, zstd_sys::ZSTD_ErrorCode};

/// How a producer compresses the records of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Compression {
    /// The records are not compressed.
    #[default]
    None,
    /// The records form one LZ4 frame with independent blocks.
    Lz4,
}

impl Choice for Compression {
    const SETTING: &str = "compression";
}

/// The compression that a batch has. Its number is the low three bits of the batch's attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[strum(serialize_all = "lowercase")]
pub enum Codec {
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl From<Compression> for Codec {
    fn from(compression: Compression) -> Self {
        match compression {
            Compression::None => Codec::None,
            Compression::Lz4 => Codec::Lz4,
        }
    }
}

impl Codec {
    pub(super) fn from_number(number: u8) -> Result<Self, BatchError> {
        match number {
            0 => Ok(Codec::None),
            1 => Ok(Codec::Gzip),
            2 => Ok(Codec::Snappy),
            3 => Ok(Codec::Lz4),
            4 => Ok(Codec::Zstd),
            _ => Err(BatchError::UnknownCodec(number)),
        }
    }

    /// Returns true if native clients may write this codec.
    pub fn is_native(self) -> bool {
        matches!(self, Codec::None | Codec::Lz4)
    }

    /// Returns true if a small `max_bytes` makes [`Self::decompress`] quick for a small `section`.
    pub fn stops_early(self, section: &[u8]) -> bool {
        match self {
            Codec::None | Codec::Snappy | Codec::Zstd => true,
            // Empty blocks make gzip slow, however small its input and its output are.
            Codec::Gzip => false,
            Codec::Lz4 => !lz4::has_large_blocks(section),
        }
    }

    /// Returns the uncompressed records of `section`, the part of a batch after its header.
    ///
    /// # Errors
    /// Fails with `TooLarge` as soon as they exceed `max_bytes`, and with `Decompress` if `section`
    /// is corrupt, truncated or followed by other bytes.
    pub fn decompress(self, section: &[u8], max_bytes: usize) -> Result<Cow<'_, [u8]>, BatchError> {
        let records = match self {
            Codec::None => {
                check_limit("bytes of records", section.len(), max_bytes)?;
                return Ok(Cow::Borrowed(section));
            }
            Codec::Gzip => read_gzip(section, max_bytes),
            Codec::Snappy => read_snappy(section, max_bytes),
            Codec::Lz4 => lz4::decompress(section, max_bytes),
            Codec::Zstd => read_zstd(section, max_bytes),
        };
        records.map(Cow::Owned)
    }

    /// Appends the compressed `records` to `out`. In one release the same input gives the same
    /// bytes.
    pub(super) fn compress(self, records: &[u8], mut out: Vec<u8>) -> Result<Vec<u8>, BatchError> {
        match self {
            Codec::None => out.extend_from_slice(records),
            Codec::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(out, Default::default());
                let written = encoder.write_all(records).and_then(|()| encoder.finish());
                out = written.map_err(|cause| self.error(cause))?;
            }
            Codec::Snappy => {
                let block = snap::raw::Encoder::new().compress_vec(records);
                out.extend(block.map_err(|cause| self.error(cause))?);
            }
            Codec::Lz4 => out = lz4::compress_into(records, out)?,
            Codec::Zstd => {
                let frame = zstd::bulk::compress(records, zstd::DEFAULT_COMPRESSION_LEVEL);
                out.extend(frame.map_err(|cause| self.error(cause))?);
            }
        }
        Ok(out)
    }

    /// Like [`Self::compress`] with zstd at this `level`, but finds repetitions at any distance.
    pub(super) fn compress_strongly(
        records: &[u8],
        level: i32,
        mut out: Vec<u8>,
    ) -> Result<Vec<u8>, BatchError> {
        let frame = zstd::bulk::Compressor::new(level).and_then(|mut encoder| {
            encoder.long_distance_matching(true)?;
            encoder.compress(records)
        });
        out.extend(frame.map_err(|cause| Codec::Zstd.error(cause))?);
        Ok(out)
    }

    pub(super) fn error(self, cause: impl std::fmt::Display) -> BatchError {
        BatchError::Decompress(format!("{self}: {cause}"))
    }
}

pub(super) fn check_size(bytes: usize, max_bytes: usize) -> Result<(), BatchError> {
    check_limit(DECOMPRESSED_BYTES, bytes, max_bytes)
}

/// Reads one or more gzip members.
fn read_gzip(section: &[u8], max_bytes: usize) -> Result<Vec<u8>, BatchError> {
    let mut decoder = flate2::bufread::MultiGzDecoder::new(section);
    let mut out = Vec::new();
    let mut chunk = [0; 16 << 10];
    loop {
        let len = decoder.read(&mut chunk);
        let len = len.map_err(|cause| Codec::Gzip.error(cause))?;
        if len == 0 {
            return Ok(out);
        }
        let size = out.len() + len;
        check_size(size, max_bytes)?;
        if size > out.capacity() {
            // Left to itself, the vector could grow to twice the limit.
            out.reserve_exact(size.next_power_of_two().min(max_bytes) - out.len());
        }
        out.extend_from_slice(&chunk[..len]);
    }
}

fn read_snappy(section: &[u8], max_bytes: usize) -> Result<Vec<u8>, BatchError> {
    /// Three compressed bytes give at most 64.
    const MAX_EXPANSION: usize = 22;
    let invalid = |cause: snap::Error| Codec::Snappy.error(cause);
    let mut size = 0usize;
    for_snappy_blocks(section, |block| {
        let claimed = snap::raw::decompress_len(block).map_err(invalid)?;
        if claimed / MAX_EXPANSION > block.len() {
            return Err(Codec::Snappy.error("a block claims more bytes than it can hold"));
        }
        size = size.saturating_add(claimed);
        check_size(size, max_bytes)
    })?;
    let mut out = vec![0; size];
    let mut filled = 0;
    for_snappy_blocks(section, |block| {
        let written = snap::raw::Decoder::new().decompress(block, &mut out[filled..]);
        filled += written.map_err(invalid)?;
        Ok(())
    })?;
    Ok(out)
}

/// Calls `each` with every raw snappy block. `section` is one such block, or has Java's framing: a
/// magic, two versions of four bytes, and then blocks that each follow their length.
fn for_snappy_blocks(
    section: &[u8],
    mut each: impl FnMut(&[u8]) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    let Some(framed) = section.strip_prefix(b"\x82SNAPPY\0") else {
        return each(section);
    };
    let truncated = || Codec::Snappy.error("the stream is truncated");
    let mut rest = framed.get(8..).ok_or_else(truncated)?;
    while !rest.is_empty() {
        let (len, after) = rest.split_first_chunk::<4>().ok_or_else(truncated)?;
        let len = u32::from_be_bytes(*len) as usize;
        let (block, after) = after.split_at_checked(len).ok_or_else(truncated)?;
        each(block)?;
        rest = after;
    }
    Ok(())
}

/// Reads one or more zstd frames. The output serves as the window, so a frame cannot make the
/// decoder allocate one. If the output proves too small, the decoder starts again with more.
fn read_zstd(section: &[u8], max_bytes: usize) -> Result<Vec<u8>, BatchError> {
    let mut room = match zstd_safe::get_frame_content_size(section) {
        Ok(Some(claimed)) => usize::try_from(claimed).unwrap_or(usize::MAX),
        Ok(None) | Err(_) => section.len().saturating_mul(16).min(max_bytes),
    };
    check_size(room, max_bytes)?;
    loop {
        let mut out: Vec<u8> = Vec::with_capacity(room);
        let Err(code) = zstd_safe::decompress(&mut out, section) else {
            return Ok(out);
        };
        if !zstd_safe::is_error_kind(code, ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall) {
            return Err(Codec::Zstd.error(zstd_safe::get_error_name(code)));
        }
        check_size(room + 1, max_bytes)?;
        room = (room + 1024).saturating_mul(4).min(max_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A compaction fails unless all its nodes write the same bytes, also during a rolling upgrade.
    #[test]
    fn each_codec_writes_the_bytes_of_release_0_3() -> Result<(), BatchError> {
        let text = String::from_iter((0..30_000_u64).map(|n| format!("{} ", n * n % 9_973)));
        for (codec, checksum) in [
            (Codec::Gzip, 0x4b9f_670c),
            (Codec::Snappy, 0xdc8c_480b),
            (Codec::Lz4, 0x2045_3aad),
            (Codec::Zstd, 0x37db_bc1a),
        ] {
            let mut out = Vec::new();
            for len in [3_000, 30_000, 100_000] {
                out = codec.compress(&text.as_bytes()[..len], out)?;
            }
            assert_eq!(crc32c::crc32c(&out), checksum, "{codec}");
        }
        Ok(())
    }
}
