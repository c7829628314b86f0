//! Writes and reads the kind of LZ4 frame that Kafka uses.

use super::compress::{Codec, check_size};
use super::error::BatchError;
use crate::field::field;
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use std::io::{BufRead, Write};

fn lz4_error(cause: impl std::fmt::Display) -> BatchError {
    Codec::Lz4.error(cause)
}

/// Appends `records` to `out` as one LZ4 frame. The same input gives the same bytes.
pub(super) fn compress_into(records: &[u8], out: Vec<u8>) -> Result<Vec<u8>, BatchError> {
    let block_size = if records.len() <= 64 << 10 {
        BlockSize::Max64KB
    } else {
        BlockSize::Max256KB
    };
    // Kafka's reader accepts only independent blocks. The frame needs no content checksum, because
    // the batch has one.
    let info = FrameInfo::new()
        .block_size(block_size)
        .block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, out);
    encoder.write_all(records).map_err(lz4_error)?;
    // Without this flush, the header of a short frame would gain the size of the content.
    encoder.flush().map_err(lz4_error)?;
    encoder.finish().map_err(lz4_error)
}

/// Decompresses one frame to at most `max_bytes`. The decoder needs two more buffers of up to 4 MiB
/// each.
pub(super) fn decompress(section: &[u8], max_bytes: usize) -> Result<Vec<u8>, BatchError> {
    let most = check_one_frame(section).map_err(lz4_error)?;
    let mut decoder = FrameDecoder::new(section);
    // Reserve once: growing the buffer would hold two copies for a moment.
    let mut out = Vec::with_capacity(most.min(max_bytes));
    loop {
        let block = decoder.fill_buf().map_err(lz4_error)?;
        if block.is_empty() {
            break;
        }
        let len = block.len();
        check_size(out.len() + len, max_bytes)?;
        out.extend_from_slice(block);
        decoder.consume(len);
    }
    // The decoder also stops at an empty block, before the end of the frame.
    if !decoder.get_ref().is_empty() {
        return Err(lz4_error("an empty block within the frame"));
    }
    Ok(out)
}

/// Returns true if the frame allows blocks above 256 KiB. The decoder clears a buffer of that size,
/// and decompresses a whole block before anybody sees its length.
pub(super) fn has_large_blocks(section: &[u8]) -> bool {
    section
        .get(5)
        .is_some_and(|descriptor| (descriptor >> 4) & 0b111 > 5)
}

/// Checks that `section` is exactly one complete LZ4 frame, because the decoder would accept a
/// frame without its end mark. Returns an upper bound of the decompressed size.
fn check_one_frame(section: &[u8]) -> Result<usize, &'static str> {
    const MAGIC: u32 = 0x184D_2204;
    const TRUNCATED: &str = "the frame is truncated";
    const UNCOMPRESSED_BIT: u32 = 1 << 31;
    /// One compressed byte can lengthen a match by at most 255 bytes.
    const MAX_EXPANSION: usize = 255;
    if section.len() < 7 {
        return Err(TRUNCATED);
    }
    if u32::from_le_bytes(field(section, 0)) != MAGIC {
        return Err("not an LZ4 frame");
    }
    let [flags, descriptor] = field(section, 4);
    let independent = flags & 0x20 != 0;
    let block_sums = flags & 0x10 != 0;
    let content_size = flags & 0x08 != 0;
    let content_sum = flags & 0x04 != 0;
    let dictionary = flags & 0x01 != 0;
    if dictionary {
        return Err("frames with a dictionary are not supported");
    }
    if !independent {
        return Err("linked blocks are not supported; compress with independent blocks");
    }
    let block_size = match descriptor >> 4 & 0b111 {
        4 => 64 << 10,
        5 => 256 << 10,
        6 => 1 << 20,
        7 => 4 << 20,
        _ => return Err("unknown block size"),
    };
    let mut most = 0usize;
    let mut at = 7 + if content_size { 8 } else { 0 };
    loop {
        if section.len() < at + 4 {
            return Err(TRUNCATED);
        }
        let block = u32::from_le_bytes(field(section, at));
        at += 4;
        if block == 0 {
            break;
        }
        let block_len = (block & !UNCOMPRESSED_BIT) as usize;
        most = most.saturating_add(block_len.saturating_mul(MAX_EXPANSION).min(block_size));
        at += block_len + if block_sums { 4 } else { 0 };
    }
    at += if content_sum { 4 } else { 0 };
    match section.len().cmp(&at) {
        std::cmp::Ordering::Less => Err(TRUNCATED),
        std::cmp::Ordering::Equal => Ok(most),
        std::cmp::Ordering::Greater => Err("bytes follow the frame"),
    }
}
