//! Converts times into the integers that the cores and the record format use.

use std::time::{Duration, UNIX_EPOCH};

/// Returns the whole microseconds of `duration`, at most `u64::MAX`.
pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// Returns the system time in milliseconds since the Unix epoch, or 0 if it lies before that.
pub(crate) fn timestamp_ms() -> i64 {
    let since = UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
