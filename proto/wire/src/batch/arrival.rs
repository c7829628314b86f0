//! The time by which a batch had reached its primary. Seeks by time use it, because the timestamps
//! of records are whatever their producers say.
//!
//! The header holds it in whole seconds since 1970, in place of Kafka's leader epoch. It may be too
//! late, which makes a seek start early. It must not be too early, or a seek would skip records.

use super::header::AT_ARRIVAL;
use crate::field::{field, set_field};
use bytes::{Bytes, BytesMut};

/// The stored value if no node knew the time. It lies in the year 2106.
pub(super) const UNKNOWN: u32 = u32::MAX;

/// Covers the difference between clocks that are set well.
const MARGIN_MS: u64 = 100;

/// Records that `batch` arrived at `unix_ms`, or at an unknown time for `None`. Copies the bytes if
/// they are shared. Panics if they are shorter than a header.
pub fn with_arrival(batch: Bytes, unix_ms: Option<u64>) -> Bytes {
    let seconds = unix_ms.map(|ms| ms.saturating_add(MARGIN_MS).div_ceil(1000));
    let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok());
    let mut own = BytesMut::from(batch);
    set_field(
        &mut own,
        AT_ARRIVAL,
        seconds.unwrap_or(UNKNOWN).to_be_bytes(),
    );
    own.freeze()
}

/// Returns a time in Unix milliseconds by which `batch` had arrived: up to 1.1 s after its arrival,
/// or far in the future if that is unknown. Panics if the bytes are shorter than a header.
pub fn arrived_by_ms(batch: &[u8]) -> i64 {
    i64::from(u32::from_be_bytes(field(batch, AT_ARRIVAL))) * 1000
}
