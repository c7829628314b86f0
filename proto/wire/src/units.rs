//! Parses and formats sizes and durations as people write them: `64MiB`, `10m`.
//!
//! Numbers are whole. A size without a unit counts bytes; a duration other than 0 needs a unit.

use std::time::Duration;

/// Why a text is not a valid size or duration. Each variant holds the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    #[error("{0:?} is not a size: write 1048576, 64KiB, 64MiB, 1GiB (or kB, MB, GB)")]
    Bytes(String),
    #[error("{0:?} is not a time: write 20ms, 30s, 10m, 2h, 1d, or 0 for none")]
    Time(String),
    #[error("{0:?} does not fit in 64 bits: write a smaller one")]
    TooLarge(String),
}

/// Each unit with its number of bytes. Output uses only the first four.
const BYTE_UNITS: [(&str, u64); 10] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("kB", 1_000),
    ("B", 1),
    ("", 1),
];

/// Each unit with its number of milliseconds.
const TIME_UNITS: [(&str, u64); 5] = [
    ("ms", 1),
    ("s", 1_000),
    ("m", 60_000),
    ("h", 3_600_000),
    ("d", 86_400_000),
];

/// Parses a size such as `64MiB` into bytes. Ignores the case of the unit.
pub fn parse_bytes(text: &str) -> Result<u64, UnitError> {
    let invalid = || UnitError::Bytes(text.to_owned());
    let (number, unit) = split(text).ok_or_else(invalid)?;
    let mut units = BYTE_UNITS.iter();
    let found = units.find(|(name, _)| name.eq_ignore_ascii_case(unit));
    scaled(text, number, found.ok_or_else(invalid)?.1)
}

/// Parses a duration such as `10m` into milliseconds.
pub fn parse_millis(text: &str) -> Result<u64, UnitError> {
    let invalid = || UnitError::Time(text.to_owned());
    let (number, unit) = split(text).ok_or_else(invalid)?;
    if unit.is_empty() && number.parse() == Ok(0) {
        return Ok(0);
    }
    let found = TIME_UNITS.iter().find(|(name, _)| *name == unit);
    scaled(text, number, found.ok_or_else(invalid)?.1)
}

/// The time that a topic's settings call [`FOREVER`]. It is the largest of Kafka's numbers.
pub const FOREVER_MS: u64 = i64::MAX as u64;
pub const FOREVER: &str = "forever";

/// Like [`parse_millis`], but returns a [`Duration`].
pub fn parse_duration(text: &str) -> Result<Duration, UnitError> {
    parse_millis(text).map(Duration::from_millis)
}

/// Formats a size exactly, as `64MiB`, so that [`parse_bytes`] returns the same number.
pub fn bytes(bytes: u64) -> String {
    exact(bytes, BYTE_UNITS.into_iter().take(4)).unwrap_or_else(|| format!("{bytes}B"))
}

/// Formats milliseconds exactly, as `10m`, so that [`parse_millis`] returns the same number.
pub fn millis(ms: u64) -> String {
    exact(ms, TIME_UNITS.into_iter().rev()).unwrap_or_else(|| "0".to_owned())
}

/// Formats a nonzero `value` in the first of `units` that divides it.
fn exact(value: u64, mut units: impl Iterator<Item = (&'static str, u64)>) -> Option<String> {
    let (name, factor) = units.find(|(_, factor)| value != 0 && value.is_multiple_of(*factor))?;
    Some(format!("{}{name}", value / factor))
}

/// Formats a size for reading, rounded down to one decimal: `1.4 MiB`.
pub fn bytes_rough(bytes: u64) -> String {
    let unit = BYTE_UNITS[..4].iter().find(|(_, factor)| bytes >= *factor);
    let (name, factor) = unit.unwrap_or(&("B", 1));
    let tenths = u128::from(bytes) * 10 / u128::from(*factor);
    format!("{} {name}", tenths as f64 / 10.0)
}

/// Formats a duration for reading, with at most three digits: `40 ms`, `3 min`.
pub fn span(time: Duration) -> String {
    let ms = time.as_secs_f64() * 1e3;
    let seconds = time.as_secs();
    match seconds {
        0 if ms < 10.0 => format!("{ms:.1} ms"),
        0 => format!("{ms:.0} ms"),
        1..=119 => format!("{seconds} s"),
        120..=7_199 => format!("{} min", seconds / 60),
        7_200..=172_799 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Formats `number` with the noun `one` in singular or plural: `1 record`, `2 processes`.
pub fn count(number: u64, one: &str) -> String {
    let ending = match one {
        _ if number == 1 => "",
        _ if one.ends_with('s') => "es",
        _ => "s",
    };
    format!("{number} {one}{ending}")
}

/// Splits `text` into its leading digits and its unit. Returns `None` without digits.
fn split(text: &str) -> Option<(&str, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    (digits > 0).then(|| (&text[..digits], text[digits..].trim_start()))
}

fn scaled(text: &str, number: &str, factor: u64) -> Result<u64, UnitError> {
    let number = number.parse::<u64>().ok();
    let product = number.and_then(|number| number.checked_mul(factor));
    product.ok_or_else(|| UnitError::TooLarge(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_parse_with_every_unit() {
        let expected = [
            ("0", 0),
            ("16384", 16_384),
            ("1B", 1),
            ("64KiB", 65_536),
            ("64 MiB", 64 << 20),
            ("64mib", 64 << 20),
            ("2GiB", 2 << 30),
            ("1TiB", 1 << 40),
            ("3kB", 3_000),
            ("3MB", 3_000_000),
            ("3GB", 3_000_000_000),
        ];
        for (text, bytes) in expected {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn durations_parse_with_every_unit_and_require_one() {
        let expected = [
            ("0", 0),
            ("20ms", 20),
            ("30s", 30_000),
            ("10m", 600_000),
            ("2h", 7_200_000),
            ("1d", 86_400_000),
        ];
        for (text, ms) in expected {
            assert_eq!(parse_millis(text), Ok(ms), "{text}");
        }
        assert_eq!(parse_millis("20"), Err(UnitError::Time("20".into())));
        assert_eq!(parse_duration("20ms"), Ok(Duration::from_millis(20)));
    }

    #[test]
    fn errors_show_a_valid_example() {
        for text in ["", "MiB", "64Mibs", "-1", "1.5GiB", "0x10"] {
            let error = parse_bytes(text).expect_err(text);
            assert!(error.to_string().contains("64MiB"), "{error}");
        }
        for text in ["", "ms", "10 parsecs", "-1s"] {
            let error = parse_millis(text).expect_err(text);
            assert!(error.to_string().contains("10m"), "{error}");
        }
        let (size, time) = ("99999999999TiB", "99999999999999999999ms");
        assert_eq!(parse_bytes(size), Err(UnitError::TooLarge(size.into())));
        assert_eq!(parse_millis(time), Err(UnitError::TooLarge(time.into())));
    }

    #[test]
    fn exact_formats_round_trip() {
        for value in [0, 1, 999, 1024, 3 << 20, (1 << 30) + 1, 1 << 40, u64::MAX] {
            assert_eq!(parse_bytes(&bytes(value)), Ok(value), "{}", bytes(value));
            assert_eq!(parse_millis(&millis(value)), Ok(value), "{}", millis(value));
        }
        assert_eq!(bytes(64 << 20), "64MiB");
        assert_eq!(millis(600_000), "10m");
    }

    #[test]
    fn rough_formats_are_short() {
        let sizes = [12, 256 << 10, 1_500_000, 1 << 40].map(bytes_rough);
        assert_eq!(sizes, ["12 B", "256 KiB", "1.4 MiB", "1 TiB"]);
        let times = [0, 40, 62_069, 180_000, 86_400_000].map(|ms| span(Duration::from_millis(ms)));
        assert_eq!(times, ["0.0 ms", "40 ms", "62 s", "3 min", "24 h"]);
        let counts = [count(1, "record"), count(0, "record"), count(2, "process")];
        assert_eq!(counts, ["1 record", "0 records", "2 processes"]);
    }
}
