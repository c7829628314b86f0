//! Parses a position in a topic, as `--from` and `--to` take it.

use crate::timestamp::{self, is_digits};
use crate::units;
use anyhow::{Context, Result};
use seamlog::{Offset, ReadFrom};

/// The accepted forms, for help and error texts.
pub const POSITION_HELP: &str = "earliest, latest, an offset (5000), the last records of each \
    range (-10), a time ago (1h), or a timestamp (2026-11-29T12:00:00Z, 1795953600000ms)";

/// Parses one of the forms in [`POSITION_HELP`]. A number with `ms` is always a Unix timestamp.
pub fn parse_position(text: &str) -> Result<ReadFrom> {
    Ok(match text {
        "earliest" => ReadFrom::Earliest,
        "latest" => ReadFrom::Latest,
        _ if is_digits(text) => ReadFrom::Offset(Offset(text.parse()?)),
        _ if text.strip_prefix('-').is_some_and(is_digits) => ReadFrom::Last(text[1..].parse()?),
        _ => {
            let ago = || timestamp::now_ms().checked_sub_unsigned(units::parse_millis(text).ok()?);
            let timestamp = timestamp::parse(text).or_else(ago);
            ReadFrom::Timestamp(timestamp.context(format!("write {POSITION_HELP}"))?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_a_word_an_offset_or_a_time() {
        for (text, position) in [
            ("earliest", ReadFrom::Earliest),
            ("latest", ReadFrom::Latest),
            ("5000", ReadFrom::Offset(Offset(5000))),
            ("-10", ReadFrom::Last(10)),
            ("5000ms", ReadFrom::Timestamp(5_000)),
            ("1970-01-01T00:00:01Z", ReadFrom::Timestamp(1_000)),
        ] {
            assert_eq!(parse_position(text).expect(text), position);
        }
        for text in ["-1h", "", "-", "yesterday", "2026-11-29"] {
            let error = parse_position(text).expect_err(text).to_string();
            assert!(error.contains("earliest, latest, an offset"), "{error}");
        }
        let Ok(ReadFrom::Timestamp(ms)) = parse_position("1h") else {
            panic!("expected a timestamp")
        };
        assert!((3_600_000..3_660_000).contains(&(timestamp::now_ms() - ms)));
    }
}
