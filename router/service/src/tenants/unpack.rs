//! Decompresses a batch off the network threads, within the memory that is free (ADR 77).
//!
//! A few kilobytes can expand to many megabytes sooner than the router could disconnect their
//! sender.

use super::shares::off_thread;
use crate::process::error::unavailable;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_transport::pool::Share;
use seamlog_wire::batch::{BatchError, BatchLimits, DECOMPRESSED_BYTES, FURTHER_HEADERS};
use seamlog_wire::{ErrorCode, WireError};
use std::sync::Arc;

/// A batch may always expand to this size, so that usual batches pass while memory is short.
const MIN_ROOM_BYTES: usize = 4 << 20;
/// The memory that the decoder takes for each header of a record, with the growth of its list.
const HEADER_BYTES: usize = 64;

/// Why a batch was not unpacked.
#[derive(Debug)]
pub enum UnpackError {
    Invalid(BatchError),
    /// The batch may be valid, but the router lacks the memory, or stops.
    TryLater(WireError),
}

impl From<BatchError> for UnpackError {
    fn from(error: BatchError) -> Self {
        UnpackError::Invalid(error)
    }
}

/// Runs `work` on one of the `threads`. It gets `limits`, or lower ones if little memory is free.
pub async fn unpack<T: Send + 'static>(
    memory: &MemoryLimit,
    threads: &Arc<Share>,
    limits: BatchLimits,
    work: impl FnOnce(&BatchLimits) -> Result<T, BatchError> + Send + 'static,
) -> Result<T, UnpackError> {
    let memory = memory.clone();
    let turns = threads.clone();
    let done = off_thread(threads, move || {
        within(
            room_bytes(memory.free_bytes(), turns.pool().used()),
            limits,
            work,
        )
    });
    let stops = || UnpackError::TryLater(unavailable("the router stops"));
    done.await.ok_or_else(stops)?
}

/// Returns the size to which a batch may expand while `running` batches are unpacked, itself
/// included. Each takes less than twice that size, so all together fit into `free_bytes`.
fn room_bytes(free_bytes: usize, running: usize) -> usize {
    let room = free_bytes.checked_shr(running as u32 + 1);
    room.unwrap_or(0).max(MIN_ROOM_BYTES)
}

fn within<T>(
    room_bytes: usize,
    limits: BatchLimits,
    work: impl FnOnce(&BatchLimits) -> Result<T, BatchError>,
) -> Result<T, UnpackError> {
    let lower = BatchLimits {
        max_uncompressed_bytes: limits.max_uncompressed_bytes.min(room_bytes),
        max_headers: limits.max_headers.min(room_bytes / HEADER_BYTES),
        ..limits
    };
    let is_lowered = |what: &str| match what {
        DECOMPRESSED_BYTES => lower.max_uncompressed_bytes < limits.max_uncompressed_bytes,
        FURTHER_HEADERS => lower.max_headers < limits.max_headers,
        _ => false,
    };
    work(&lower).map_err(|error| match error {
        BatchError::TooLarge { what, .. } if is_lowered(what) => {
            let detail = format!(
                "the batch expands to more than the {room_bytes} bytes that the router has room \
                 for now; send smaller batches, or raise the router's limits.memory_bytes"
            );
            UnpackError::TryLater(WireError::retry(ErrorCode::Overloaded, detail))
        }
        error => UnpackError::Invalid(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::batch::{self, BatchBuilder, Compression};
    use std::assert_matches;

    #[test]
    fn only_a_limit_that_the_room_has_lowered_makes_the_client_try_later() {
        let mut builder = BatchBuilder::new(Compression::Lz4, None);
        let pushed = builder.push(1, None, Some(&[0; 10_000]), &[]);
        pushed.expect("it fits");
        let payload = builder.build().expect("it has a record");
        let verify = |room_bytes: usize, max_uncompressed_bytes: usize, max_record_bytes: usize| {
            let limits = BatchLimits {
                max_uncompressed_bytes,
                max_record_bytes,
                ..BatchLimits::default()
            };
            within(room_bytes, limits, |it| batch::verify_with(&payload, it))
        };
        use UnpackError::{Invalid, TryLater};
        assert!(verify(20_000, 30_000, 30_000).is_ok());
        assert_matches!(verify(5_000, 30_000, 30_000), Err(TryLater(_)));
        assert_matches!(verify(20_000, 5_000, 30_000), Err(Invalid(_)));
        assert_matches!(verify(20_000, 30_000, 5_000), Err(Invalid(_)));
    }

    #[test]
    fn batches_that_run_together_fit_into_the_free_memory() {
        let rooms = (1..=6).map(|running| room_bytes(1 << 30, running));
        assert!(2 * rooms.sum::<usize>() < 1 << 30);
        assert_eq!(room_bytes(0, 1), MIN_ROOM_BYTES);
        assert_eq!(room_bytes(1 << 30, 100), MIN_ROOM_BYTES);
    }
}
