//! Gives the verifier arbitrary batches. Consumers must be able to read each that it accepts.
#![no_main]

use seamlog_wire::batch::{self, BATCH_HEADER_LEN, BatchLimits};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let limits = BatchLimits {
        max_uncompressed_bytes: 1 << 20,
        ..BatchLimits::default()
    };
    let _ = batch::verify_with(input, &limits);
    let mut bytes = input.to_vec();
    if bytes.len() >= BATCH_HEADER_LEN {
        // With the right length and checksum, a mutation reaches the records.
        let length = bytes.len() as u32 - 12;
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    }
    if let Ok(stored) = batch::verify_and_mend(bytes.into(), &limits, &mut 0) {
        batch::records(&stored).expect("a native consumer reads it");
        batch::for_kafka(&[stored]).expect("a Kafka consumer gets it");
    }
});
