//! Parses a position in a topic, as `--from` and `--to` take it.

use crate::timestamp;
use crate::units;
use anyhow::{Context, Result, bail};
use seamlog::{Client, Offset, ReadFrom};
use std::time::Duration;

/// The accepted forms, for help and error texts.
pub const POSITION_HELP: &str = "earliest, latest, an offset (5000), the last records of each \
    range (-10), a time ago (1h), or a timestamp (2026-11-29T12:00:00Z, 1795953600000ms). \
    Times go by arrival; record-time:1h goes by the records' own timestamps";

/// How long a command waits for the cluster's time. Reading must work without metad.
const TIME_WAIT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    At(ReadFrom),
    /// This many milliseconds before now.
    Ago(u64),
    /// The same, by the records' own timestamps.
    RecordTimeAgo(u64),
}

impl Position {
    /// Counts a time ago from the cluster's time, so that this machine's clock does not matter.
    /// Uses that clock, and says so, if metad cannot tell the time.
    pub async fn resolve(self, client: &Client) -> ReadFrom {
        let (ago_ms, at): (_, fn(i64) -> ReadFrom) = match self {
            Position::At(from) => return from,
            Position::Ago(ms) => (ms, ReadFrom::ArrivalTime),
            Position::RecordTimeAgo(ms) => (ms, ReadFrom::RecordTime),
        };
        let ask = async { i64::try_from(client.operator().cluster_time().await.ok()??).ok() };
        let told_ms = tokio::time::timeout(TIME_WAIT, ask).await.ok().flatten();
        let now_ms = told_ms.unwrap_or_else(|| {
            eprintln!("seam: using this machine's clock; the cluster's needs metad and 3 nodes");
            seam_ops::sample::now_ms()
        });
        at(now_ms.saturating_sub_unsigned(ago_ms))
    }

    /// Returns the Unix time in milliseconds. Fails unless this is a time of arrival in the past.
    pub async fn past_ms(self, client: &Client) -> Result<i64> {
        match (
            self.resolve(client).await,
            Position::Ago(0).resolve(client).await,
        ) {
            (ReadFrom::ArrivalTime(then), ReadFrom::ArrivalTime(now)) if then <= now => Ok(then),
            _ => bail!("that time is in the future; check its date and its time zone"),
        }
    }
}

/// Parses one of the forms in [`POSITION_HELP`]. A number with `ms` is always a Unix timestamp.
pub fn parse_position(text: &str) -> Result<Position> {
    if let Some(time) = text.strip_prefix("record-time:") {
        let at = timestamp::parse(time).map(|ms| Position::At(ReadFrom::RecordTime(ms)));
        let ago = units::parse_millis(time).ok().map(Position::RecordTimeAgo);
        return at.or(ago).context(format!("write {POSITION_HELP}"));
    }
    Ok(Position::At(match text {
        "earliest" => ReadFrom::Earliest,
        "latest" => ReadFrom::Latest,
        _ if is_digits(text) => ReadFrom::Offset(Offset(text.parse()?)),
        _ if text.strip_prefix('-').is_some_and(is_digits) => ReadFrom::Last(text[1..].parse()?),
        _ => match timestamp::parse(text) {
            Some(unix_ms) => ReadFrom::ArrivalTime(unix_ms),
            None => {
                let ago = units::parse_millis(text).ok().map(Position::Ago);
                return ago.context(format!("write {POSITION_HELP}"));
            }
        },
    }))
}

/// Parses a timestamp or a time ago.
pub fn parse_time(text: &str) -> Result<Position> {
    let is_time = |it: &_| {
        matches!(
            it,
            Position::At(ReadFrom::ArrivalTime(_)) | Position::Ago(_)
        )
    };
    let time = parse_position(text).ok().filter(is_time);
    time.context("write a timestamp (2026-11-29T12:00:00Z), or a time ago (1h)")
}

/// Returns whether `text` is one or more decimal digits.
fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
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
            ("record-time:7ms", ReadFrom::RecordTime(7)),
            ("5000ms", ReadFrom::ArrivalTime(5_000)),
            ("1970-01-01T00:00:01Z", ReadFrom::ArrivalTime(1_000)),
        ] {
            assert_eq!(parse_position(text).expect(text), Position::At(position));
        }
        for text in [
            "-1h",
            "",
            "-",
            "yesterday",
            "record-time:latest",
            "2026-11-29",
        ] {
            let error = parse_position(text).expect_err(text).to_string();
            assert!(error.contains("earliest, latest, an offset"), "{error}");
        }
        assert_eq!(parse_position("1h").ok(), Some(Position::Ago(3_600_000)));
    }
}
