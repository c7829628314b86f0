//! Parses timestamps: RFC 3339 (`2026-11-29T12:00:00Z`) or Unix milliseconds (`1764417600000ms`).
//! The unit is required, because a bare number means an offset.

use jiff::{Timestamp, fmt::temporal::Pieces};

/// Returns the timestamp in Unix milliseconds, or `None` if `text` has neither format.
pub fn parse(text: &str) -> Option<i64> {
    match text.strip_suffix("ms") {
        Some(number) => number.parse().ok(),
        None => rfc3339(text),
    }
}

/// Parses the format of RFC 3339, section 5.6, and the shorter forms of ISO 8601 that have a time
/// and an offset. A leap second counts as the second before it.
fn rfc3339(text: &str) -> Option<i64> {
    let text = cut_to_millis(text);
    // A `jiff::Timestamp` cannot hold 9999-12-31, which scripts write for "never".
    let pieces = Pieces::parse(&text).ok()?;
    let local = pieces.date().to_datetime(pieces.time()?);
    let epoch = pieces
        .to_numeric_offset()?
        .to_datetime(Timestamp::UNIX_EPOCH);
    local.duration_since(epoch).as_millis().try_into().ok()
}

/// Drops the digits beyond milliseconds. RFC 3339 allows any number of them, and jiff only nine.
fn cut_to_millis(text: &str) -> String {
    let Some((whole, rest)) = text.split_once('.') else {
        return text.to_owned();
    };
    let (digits, offset) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    format!("{whole}.{digits:.3}{offset}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_parse_as_the_date_command_parses_them() {
        // Checked with `date -u -d TEXT +%s`.
        for (text, ms) in [
            ("1970-01-01T00:00:00Z", 0),
            ("1969-12-31T23:59:59.5Z", -500),
            ("2000-02-29T12:00:00Z", 951_825_600_000),
            ("2026-11-29T12:00:00Z", 1_795_953_600_000),
            ("2026-11-29t14:00:00.123456+02:00", 1_795_953_600_123),
            ("2026-11-29 07:30:00-04:30", 1_795_953_600_000),
            ("1969-12-31T23:59:59.9999999999z", -1),
            ("9999-12-31T23:59:59Z", 253_402_300_799_000),
            ("2026-11-29T12:00Z", 1_795_953_600_000),
            ("1795953600000ms", 1_795_953_600_000),
        ] {
            assert_eq!(parse(text), Some(ms), "{text}");
        }
    }

    #[test]
    fn a_leap_second_counts_as_the_second_before_it() {
        assert_eq!(parse("2016-12-31T23:59:60Z"), Some(1_483_228_799_000));
    }

    #[test]
    fn malformed_timestamps_are_rejected() {
        for text in [
            "",
            "ms",
            "5000",
            "2026-11-29",
            "2026-11-29T12:00:00",
            "2026-13-01T00:00:00Z",
            "2025-02-29T00:00:00Z",
            "2026-11-29T24:00:00Z",
            "2026-11-29T12:00:00.Z",
            "2026-11-29T12:00:00+2:00",
            "2026/11/29T12:00:00Z",
            "2026-11-29T12:00:00Zulu",
            "2026-11-2ä9T12:00:00Z",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
