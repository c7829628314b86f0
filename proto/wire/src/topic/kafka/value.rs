//! Parses and prints the values of Kafka's keys.

use crate::topic::{Cleanup, Timestamps};

/// The type of a value, by Kafka's number for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Boolean = 1,
    Text = 2,
    Int = 3,
    Long = 5,
    Double = 6,
    List = 7,
}

impl ValueType {
    pub(super) fn check(self, value: &str) -> Result<(), String> {
        let is = |word| value.eq_ignore_ascii_case(word);
        let (fits, wanted) = match self {
            Self::Boolean => (is("true") || is("false"), "true or false"),
            Self::Int => (value.parse::<i32>().is_ok(), "a whole number below 2^31"),
            Self::Long => (value.parse::<i64>().is_ok(), "a whole number"),
            Self::Double => (value.parse().is_ok_and(f64::is_finite), "a number"),
            Self::Text | Self::List => return Ok(()),
        };
        fits.then_some(())
            .ok_or_else(|| format!("give {wanted}, not {value:.30}"))
    }
}

pub fn positive<T: TryFrom<u64>>(value: &str) -> Result<T, String> {
    let number = value.parse::<u64>().ok().filter(|number| *number > 0);
    let number = number.ok_or_else(|| format!("give a number above 0, not {value:.30}"))?;
    T::try_from(number).map_err(|_| format!("{number} is too large"))
}

/// Parses a limit. Kafka's 0 keeps nothing and Seamlog's 0 keeps everything, so 0 becomes 1.
pub fn limit(value: &str) -> Result<u64, String> {
    match value.parse::<i64>() {
        Ok(-1 | i64::MAX) => Ok(0),
        Ok(number) if number >= 0 => Ok(number.max(1).unsigned_abs()),
        Ok(_) | Err(_) => Err(format!(
            "give a number, or -1 for no limit, not {value:.30}"
        )),
    }
}

/// Parses a time for which 0 means none.
pub fn time(value: &str) -> Result<u64, String> {
    let number = value.parse::<i64>().ok().and_then(|it| it.try_into().ok());
    number.ok_or_else(|| format!("give a number of 0 or more, not {value:.30}"))
}

/// Parses a ratio, and returns the nearest whole percentage.
pub fn percent(value: &str) -> Result<u8, String> {
    let ratio = value
        .parse::<f64>()
        .ok()
        .filter(|it| (0.0..=1.0).contains(it));
    let ratio = ratio.ok_or_else(|| format!("give a number from 0 to 1, not {value:.30}"))?;
    Ok((ratio * 100.0).round() as u8)
}

/// Splits a list at its commas.
pub fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

pub fn policy(cleanup: Cleanup) -> &'static str {
    match cleanup {
        Cleanup::Delete => "delete",
        Cleanup::Compact => "compact",
        Cleanup::CompactDelete => "compact,delete",
    }
}

pub fn cleanup(policy: &str) -> Result<Cleanup, String> {
    let mut words = Vec::from_iter(words(policy));
    words.sort_unstable();
    words.dedup();
    match words[..] {
        ["delete"] => Ok(Cleanup::Delete),
        ["compact"] => Ok(Cleanup::Compact),
        ["compact", "delete"] => Ok(Cleanup::CompactDelete),
        _ => Err("give delete, compact or both".to_owned()),
    }
}

pub fn timestamp_type(timestamps: Timestamps) -> &'static str {
    match timestamps {
        Timestamps::CreateTime => "CreateTime",
        Timestamps::AppendTime => "LogAppendTime",
    }
}

pub fn timestamps(value: &str) -> Result<Timestamps, String> {
    let mut all = [Timestamps::CreateTime, Timestamps::AppendTime].into_iter();
    let found = all.find(|it| timestamp_type(*it) == value);
    found.ok_or_else(|| "give CreateTime or LogAppendTime".to_owned())
}
