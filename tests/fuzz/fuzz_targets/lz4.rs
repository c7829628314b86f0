//! Gives the lz4 decoder arbitrary bytes.
#![no_main]

mod decompress;

use seamlog_wire::batch::Codec;

libfuzzer_sys::fuzz_target!(|section: &[u8]| decompress::check(Codec::Lz4, section));
