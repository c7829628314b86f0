//! Parses arbitrary subjects, and writes arbitrary values into one. No value may add an attribute.
#![no_main]

use seamlog_wire::policy::{by_common_name, parse_subject, write_attribute};

libfuzzer_sys::fuzz_target!(|input: &str| {
    let _ = by_common_name(&format!("User:{input}"));
    let subject = format!("{},O=Shop", write_attribute("2.5.4.3", Some(input), &[]));
    let expected = vec![("CN", input.to_owned()), ("O", "Shop".to_owned())];
    assert_eq!(parse_subject(&subject), Some(expected));
});
