//! Gives the parsers of PLAIN, OAUTHBEARER and SCRAM arbitrary messages. A line break ends SCRAM's
//! first one.
#![no_main]

use router_kafka_core::sasl::{Bearer, ClientFinal, ClientFirst, Plain};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _ = Plain::parse(input);
    let _ = Bearer::parse(input);
    let mut messages = input.splitn(2, |byte| *byte == b'\n');
    let first = ClientFirst::parse(messages.next().unwrap_or_default());
    let last = ClientFinal::parse(messages.next().unwrap_or_default());
    if let (Ok(first), Ok(last)) = (first, last) {
        let _ = first.challenge(b"salt", 4096, 0).transcript(&last);
    }
});
