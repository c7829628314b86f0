//! Turns a [`ReadFrom`] into an offset: asks a router for the range's ends, or for a time. `range`
//! is always an index in the topic.

use super::topic::TopicSource;
use super::{ReadFrom, last};
use crate::query::{RangeQuery, is_passing};
use futures::TryFutureExt;
use seamlog_wire::msg::{FromRouter, TimeKind, ToRouter};
use seamlog_wire::{Offset, WireError};
use std::sync::Arc;
use std::time::Duration;

/// Returns the offset that `from` stands for at this moment. An explicit offset is returned
/// unchecked. If `source.follow` is set, retries until a router answers.
pub(crate) async fn resolve(
    source: &Arc<TopicSource>,
    range: u32,
    from: ReadFrom,
) -> Result<Offset, WireError> {
    repeat(source, range, || ask(source, range, from)).await
}

/// Like [`resolve`] with `Last(count)`, but counts back from the offset `end`.
pub(super) async fn last_before(
    source: &TopicSource,
    range: u32,
    count: u64,
    end: Offset,
) -> Result<Offset, WireError> {
    let query = source.query(range, source.request_timeout);
    let find = || async {
        let (_, ends) = query.run(&source.connector).await?;
        last::find(source, range, ends.earliest..end, count).await
    };
    repeat(source, range, find).await
}

/// Returns the range's high watermark, even if a transaction is open. Retries as [`resolve`] does.
pub(crate) async fn high_watermark(source: &TopicSource, range: u32) -> Result<Offset, WireError> {
    let query = source.query(range, source.request_timeout);
    let ask = || query.run(&source.connector).map_ok(|(_, ends)| ends.latest);
    repeat(source, range, ask).await
}

async fn repeat<F: Future<Output = Result<Offset, WireError>>>(
    source: &TopicSource,
    range: u32,
    ask: impl Fn() -> F,
) -> Result<Offset, WireError> {
    loop {
        match ask().await {
            Err(error) if source.follow && is_passing(&error) => {
                tracing::debug!(topic = %source.topic, range, %error, "no start offset yet");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            answer => return answer,
        }
    }
}

async fn ask(source: &TopicSource, range: u32, from: ReadFrom) -> Result<Offset, WireError> {
    let query = source.query(range, source.request_timeout);
    let ends = query.run(&source.connector);
    let (by, target_ms) = match from {
        ReadFrom::Earliest => return Ok(ends.await?.1.earliest),
        ReadFrom::Latest => return Ok(source.end_of(ends.await?.1)),
        ReadFrom::Offset(offset) => return Ok(offset),
        ReadFrom::Last(count) => {
            let (_, ends) = ends.await?;
            return last::find(source, range, ends.earliest..source.end_of(ends), count).await;
        }
        ReadFrom::ArrivalTime(target_ms) => (TimeKind::Arrival, target_ms),
        ReadFrom::RecordTime(target_ms) => (TimeKind::Record, target_ms),
    };
    let request = ToRouter::FindTime {
        topic: source.topic.to_string(),
        topic_id: Some(source.found.id),
        range_index: range,
        by,
        target_ms,
    };
    let mut search = RangeQuery::of(request, source.request_timeout);
    // A search reads old records, and another router would begin again.
    search.attempt_timeout = source.request_timeout;
    let parse = |answer: &FromRouter| match *answer {
        FromRouter::TimeFound { offset } => Some(offset),
        _ => None,
    };
    search.ask(&source.connector, parse).await
}
