//! Parses timestamps: RFC 3339 (`2026-11-29T12:00:00Z`) or Unix milliseconds (`1764417600000ms`).
//! The unit is required, because a bare number means an offset.

/// Returns the timestamp in Unix milliseconds, or `None` if `text` has neither format.
pub fn parse(text: &str) -> Option<i64> {
    match text.strip_suffix("ms") {
        Some(number) => number.parse().ok(),
        None => rfc3339(text),
    }
}

/// Returns the current time in Unix milliseconds.
pub fn now_ms() -> i64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Parses the format of RFC 3339, section 5.6. A leap second counts as the second before it, and
/// digits beyond milliseconds are dropped.
fn rfc3339(text: &str) -> Option<i64> {
    let (date, rest) = text.split_once(['T', 't', ' '])?;
    let (time, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let [hour, minute, second] = numbers(time, ':', [2, 2, 2])?;
    let days = first_day(year, month) + day - 1;
    let valid_date = (1..=12).contains(&month) && day >= 1 && days < first_day(year, month + 1);
    if !valid_date || hour > 23 || minute > 59 || second > 60 || !is_digits(fraction) {
        return None;
    }
    let millis: i64 = format!("{fraction:0<3.3}").parse().ok()?;
    let minutes = (days * 24 + hour) * 60 + minute - zone_minutes(zone)?;
    Some((minutes * 60 + second.min(59)) * 1_000 + millis)
}

/// Returns whether `text` is one or more decimal digits.
pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses `N` numbers between separators, each with exactly its given number of digits.
fn numbers<const N: usize>(text: &str, separator: char, widths: [usize; N]) -> Option<[i64; N]> {
    let parts = || text.split(separator);
    let valid = parts().map(str::len).eq(widths) && parts().all(is_digits);
    let numbers: Vec<i64> = parts().flat_map(str::parse).collect();
    numbers.try_into().ok().filter(|_| valid)
}

/// Parses `Z`, `+02:00` or `-04:30` into minutes ahead of UTC.
fn zone_minutes(text: &str) -> Option<i64> {
    if matches!(text, "Z" | "z") {
        return Some(0);
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let [hours, minutes] = numbers(text.strip_prefix(['+', '-'])?, ':', [2, 2])?;
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

/// Returns the days from 1970-01-01 to the first of the month. Month 13 is the next January.
fn first_day(year: i64, month: i64) -> i64 {
    // Count years from March, so that the leap day comes last.
    let (year, month) = (year - i64::from(month < 3), (month + 9) % 12);
    let before = year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    before + (month * 153 + 2) / 5 - 719_468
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
            ("1795953600000ms", 1_795_953_600_000),
        ] {
            assert_eq!(parse(text), Some(ms), "{text}");
        }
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
