//! Gives the guard arbitrary bytes, and the decoder what the guard lets through. A count that the
//! guard has missed shows as an allocation above the fuzzer's limit.
#![no_main]

use router_kafka_core::guard::Guarded;

libfuzzer_sys::fuzz_target!(|frame: &[u8]| {
    let _ = Guarded::check(frame.to_vec().into()).and_then(Guarded::decode);
});
