//! Derives the CRC-32C of bytes that contain batches from the checksums that those batches state,
//! without a pass over their records (ADR 96).
//!
//! The result equals the computed checksum exactly if each batch's own checksum is right. A reader
//! that computes it over the bytes therefore checks the batches too.

use super::header::{AT_ATTRIBUTES, AT_PRODUCER_ID, BatchHeader};

/// The smallest batch whose checksum is derived. Reading a smaller one costs less.
const DERIVED_BYTES: u32 = 4 << 10;
/// The polynomial of CRC-32C. Here and below, the highest bit stands for x⁰.
const POLYNOMIAL: u32 = 0x82F6_3B78;
const ONE: u32 = 1 << 31;
/// `SHIFTS[place][digit]` is x to the power of the bits in `digit × 256^place` bytes.
static SHIFTS: [[u32; 256]; 4] = shifts();

/// Returns the CRC-32C of the bytes whose checksum is `crc`, followed by `batches`. It trusts the
/// checksums of large batches. It reads small ones, and any bytes that are not a batch.
pub fn append_stated_crc(mut crc: u32, batches: &[u8]) -> u32 {
    let (mut done, mut at) = (0, 0);
    while let Ok(header) = BatchHeader::parse(&batches[at..]) {
        let end = at + header.length as usize;
        if header.length >= DERIVED_BYTES {
            crc = crc32c::crc32c_append(crc, &batches[done..at + AT_ATTRIBUTES]);
            crc = shift(crc, header.length - AT_ATTRIBUTES as u32) ^ header.crc;
            done = end;
        }
        at = end;
    }
    crc32c::crc32c_append(crc, &batches[done..])
}

/// Returns true if `computed`, the CRC-32C of exactly one batch, proves the batch's own checksum
/// right. Returns false for a small batch, which the caller must check itself.
pub fn is_crc_proven(batch: &[u8], computed: u32) -> bool {
    let is_derived = |it: BatchHeader| it.length >= DERIVED_BYTES;
    BatchHeader::parse(batch).is_ok_and(is_derived) && append_stated_crc(0, batch) == computed
}

/// Returns a checksum that is equal for all attempts of one batch. It leaves an append time out,
/// because a router stamps each attempt anew.
pub fn retry_checksum(header: &BatchHeader) -> u32 {
    if !header.has_append_time {
        return header.crc;
    }
    let time = crc32c::crc32c(&header.max_timestamp_ms.to_be_bytes());
    header.crc ^ shift(time, header.length - AT_PRODUCER_ID as u32)
}

/// Returns what `crc` adds to the checksum of a message that goes on for `bytes` more.
fn shift(crc: u32, bytes: u32) -> u32 {
    let digits = SHIFTS.iter().zip(bytes.to_le_bytes());
    let factors = digits.filter(|(_, digit)| *digit != 0);
    factors.fold(crc, |crc, (row, digit)| {
        multiply(crc, row[usize::from(digit)])
    })
}

/// Multiplies two polynomials modulo [`POLYNOMIAL`].
const fn multiply(mut a: u32, mut b: u32) -> u32 {
    let mut product = 0;
    while a != 0 {
        product ^= b * (a >> 31);
        b = (b >> 1) ^ (POLYNOMIAL * (b & 1));
        a <<= 1;
    }
    product
}

const fn shifts() -> [[u32; 256]; 4] {
    let mut table = [[ONE; 256]; 4];
    let mut step = ONE >> 8;
    let mut place = 0;
    while place < 4 {
        let mut digit = 1;
        while digit < 256 {
            table[place][digit] = multiply(table[place][digit - 1], step);
            digit += 1;
        }
        step = multiply(table[place][255], step);
        place += 1;
    }
    table
}

#[cfg(test)]
mod tests {
    use super::super::header::BATCH_HEADER_LEN;
    use super::super::stamp::{finish_header, with_append_time, write_producer};
    use super::*;
    use crc32c::{crc32c, crc32c_append};

    /// Returns a batch of this size with a valid header and checksum.
    fn batch(bytes: usize) -> Vec<u8> {
        let mut batch = vec![0; BATCH_HEADER_LEN];
        batch.extend((BATCH_HEADER_LEN..bytes).map(|at| (at % 251) as u8));
        write_producer(&mut batch, None).expect("no producer is valid");
        finish_header(&mut batch, 0, 1);
        batch
    }

    #[test]
    fn the_stated_checksum_of_sound_batches_is_the_computed_one() {
        let sizes = [70, 4095, 4096, 65_557, 99, 300_000, (16 << 20) + 777, 80];
        let mut run = sizes.map(batch).concat();
        assert_eq!(append_stated_crc(7, &run), crc32c_append(7, &run));
        run.extend(b"no batch");
        assert_eq!(append_stated_crc(7, &run), crc32c_append(7, &run));
    }

    #[test]
    fn attempts_with_different_append_times_have_one_checksum() {
        let of = |batch: Vec<u8>, unix_ms| {
            let stamped = with_append_time(batch.into(), unix_ms);
            retry_checksum(&BatchHeader::parse(&stamped).expect("it is valid"))
        };
        let mut other = batch(300);
        other[299] ^= 1;
        assert_eq!(of(batch(300), 1), of(batch(300), 1 << 40));
        assert_ne!(of(batch(300), 1), of(other, 1));
    }

    #[test]
    fn a_flipped_bit_under_a_batchs_checksum_proves_nothing() {
        let sound = batch(5000);
        assert!(is_crc_proven(&sound, crc32c(&sound)));
        for at in 16..sound.len() {
            let mut flipped = sound.clone();
            flipped[at] ^= 1 << (at % 8);
            assert!(!is_crc_proven(&flipped, crc32c(&flipped)), "byte {at}");
        }
        let mut small = batch(100);
        small[90] ^= 1;
        assert!(!is_crc_proven(&small, crc32c(&small)));
    }
}
