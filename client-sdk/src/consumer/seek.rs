//! Turns a [`ReadFrom`] into an offset: asks a router for the range's ends, or for a time. `range`
//! is always an index in the topic.

use super::ReadFrom;
use super::topic::TopicSource;
use crate::query::{RangeQuery, is_passing};
use futures::TryFutureExt;
use seamlog_wire::msg::{FromRouter, TimeKind, ToRouter};
use seamlog_wire::{Offset, WireError};
use std::ops::Range;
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
            return Ok(last(ends.earliest..source.end_of(ends), count));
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

/// Returns the offset `count` before the end, but at least the log start.
fn last(log: Range<Offset>, count: u64) -> Offset {
    Offset(log.end.0.saturating_sub(count)).max(log.start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_stops_at_the_log_start() {
        assert_eq!(
            [0, 3, 10, 11, u64::MAX].map(|count| last(Offset(90)..Offset(100), count).0),
            [100, 97, 90, 90, 90]
        );
    }
}
