//! Answers a router's look-ups in the time index of a segment (ADR 85).

use crate::serve::context::StreamContext;
use crate::serve::errors::{cannot_get, cannot_read, unknown};
use crate::serve::tails::check_serves;
use crate::store::{CopyCheck, SegmentLog};
use seamlog_wire::msg::TimeHint;
use seamlog_wire::{ErrorCode, Offset, SegmentId, WireError};
use segd_core::pace::Lane;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// How long a look-up waits for an index. A router gives up on a node that is silent much longer.
const BUILD_WAIT: Duration = Duration::from_millis(300);

/// Returns `None` while the node builds or fetches the index. Fails if neither its copy nor the
/// segment's object can answer for all of `offsets`.
pub async fn find(
    segment: SegmentId,
    offsets: Range<Offset>,
    target_ms: i64,
    shared: &StreamContext,
) -> Result<Option<TimeHint>, WireError> {
    let error = match find_in_log(segment, offsets.clone(), target_ms, shared).await {
        Ok(hint) => return Ok(hint),
        Err(error) => error,
    };
    let mut reader = shared.object_reader(segment).await.ok_or(error)?;
    let bucket = Arc::clone(reader.bucket());
    let deadline = Instant::now() + BUILD_WAIT;
    let found = timeout_at(deadline, async {
        let _turn = bucket.read_turn().await;
        Box::pin(reader.find_time(&offsets, target_ms)).await
    });
    let hint = found.await.unwrap_or(Ok(None)).map_err(cannot_get)?;
    // The router would ask again at once, so the node waits before it answers `None`.
    if hint.is_none() {
        sleep_until(deadline).await;
    }
    Ok(hint)
}

async fn find_in_log(
    segment: SegmentId,
    offsets: Range<Offset>,
    target_ms: i64,
    shared: &StreamContext,
) -> Result<Option<TimeHint>, WireError> {
    let log = shared.store.log(segment).ok_or_else(|| unknown(segment))?;
    let published = *log.subscribe().borrow();
    check_serves(segment, Some(offsets.start), &published)?;
    if published.committed < offsets.end {
        return Err(unavailable(format!(
            "{segment} is not committed up to {} here",
            offsets.end
        )));
    }
    if log.lacks_time_index() {
        let Ok(built) = timeout(BUILD_WAIT, build_index(&log, shared)).await else {
            return Ok(None);
        };
        built.map_err(unavailable)?;
    }
    let found = seamlog_work::blocking(move || log.find_time(&offsets, target_ms));
    let found = found.await.map_err(unavailable)?;
    found
        .map(Some)
        .map_err(|error| cannot_read(segment, &error))
}

/// Reads the whole copy as background work. Once that has begun, it goes on without the caller.
async fn build_index(log: &Arc<SegmentLog>, shared: &StreamContext) -> anyhow::Result<()> {
    let turn = Arc::clone(&shared.indexing).lock_owned().await;
    if !log.lacks_time_index() {
        return Ok(());
    }
    shared.counters.time_index_builds.inc();
    let check = CopyCheck::new(Arc::clone(log));
    let background = shared.background.clone();
    let build = tokio::spawn(async move {
        let _turn = turn;
        check.run(Lane::Scans, u64::MAX, &background).await
    });
    build.await?
}

fn unavailable(why: impl Display) -> WireError {
    WireError::retry(ErrorCode::Unavailable, why.to_string())
}
