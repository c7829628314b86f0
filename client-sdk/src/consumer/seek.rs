//! Turns a [`ReadFrom`] into an offset: asks a router for the range's ends, or searches for a
//! timestamp by reading single batches. `range` is always an index in the topic.

use super::ReadFrom;
use super::range::{RangeReader, ReadEvent};
use super::topic::TopicSource;
use crate::client::Offsets;
use client_core::tail::TailFailure;
use seam_group::seek::{Seek, SeekStep};
use seam_wire::batch::{BatchHeader, arrived_by_ms};
use seam_wire::msg::TailFrom;
use seam_wire::{ErrorCode, Offset, WireError};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Returns the offset that `from` stands for at this moment. An explicit offset is returned
/// unchecked. If `source` follows, retries until a router answers.
pub(crate) async fn resolve(
    source: &Arc<TopicSource>,
    range: u32,
    from: ReadFrom,
) -> Result<Offset, WireError> {
    let locator = Locator { source, range };
    Ok(match from {
        ReadFrom::Earliest => locator.ends().await?.earliest,
        ReadFrom::Latest => locator.ends().await?.latest,
        ReadFrom::Offset(offset) => offset,
        ReadFrom::Last(count) => last(locator.ends().await?, count),
        ReadFrom::Timestamp(target_ms) => locator.search(target_ms).await?,
    })
}

/// Returns the offset `count` before the end, but at least the log start.
fn last(ends: Offsets, count: u64) -> Offset {
    Offset(ends.latest.0.saturating_sub(count)).max(ends.earliest)
}

/// The offsets of a batch together with the gap entries before it, and by when it had arrived. Gap
/// entries at the end of the range have the time `i64::MAX`.
type ProbedBatch = (Range<Offset>, i64);

/// Looks offsets up in one range.
struct Locator<'s> {
    source: &'s Arc<TopicSource>,
    range: u32,
}

impl Locator<'_> {
    /// Asks for both ends of the range. A consumer that follows retries until a router answers.
    async fn ends(&self) -> Result<Offsets, WireError> {
        let Locator { source, range } = *self;
        let query = source.query(range, source.request_timeout);
        loop {
            match query.run(&source.connector).await {
                Err(error) if error.retryable && source.follow => {
                    tracing::debug!(topic = %source.topic, range, %error, "no start offset yet");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                answer => return answer.map(|(_, ends)| ends),
            }
        }
    }

    /// Returns the offset of the first batch that may have arrived at `target_ms` or later, or the
    /// end of the range.
    async fn search(&self, target_ms: i64) -> Result<Offset, WireError> {
        use ErrorCode::{OffsetOutOfRange, Trimmed};
        let mut ends = self.ends().await?;
        loop {
            match self.search_in(ends, target_ms).await {
                // If retention has moved the log start meanwhile, search again above it.
                Err(error) if matches!(error.code, OffsetOutOfRange | Trimmed { .. }) => {
                    let old = std::mem::replace(&mut ends, self.ends().await?);
                    if ends.earliest <= old.earliest {
                        return Err(error);
                    }
                }
                found => return found,
            }
        }
    }

    async fn search_in(&self, ends: Offsets, target_ms: i64) -> Result<Offset, WireError> {
        let (offsets, end) = (ends.earliest..ends.latest, ends.latest);
        let mut seek = Seek { target_ms, offsets };
        loop {
            match seek.step() {
                SeekStep::Read(at) => {
                    let (offsets, arrived_ms) = self.probe(at..end).await?;
                    seek.narrow(offsets, arrived_ms);
                }
                SeekStep::Found(at) => return Ok(at),
            }
        }
    }

    /// Reads the first batch of `within`.
    async fn probe(&self, within: Range<Offset>) -> Result<ProbedBatch, WireError> {
        let from = TailFrom::Offset(within.start);
        let mut reader = RangeReader::new(Arc::clone(self.source), self.range, from);
        reader.is_probe = true;
        let mut gap_start = None;
        loop {
            let event = reader.next().await.map_err(|failure| match failure {
                TailFailure::Refused(error) => error,
                other => WireError::refused(ErrorCode::Internal, format!("{other:?}")),
            })?;
            let ended = || WireError::retry(ErrorCode::Internal, "a following tail ended");
            match event.ok_or_else(ended)? {
                ReadEvent::Chunk(chunk) => {
                    let header = BatchHeader::parse(&chunk.batch.bytes)?;
                    let offsets = gap_start.unwrap_or(header.base_offset)..header.next_offset();
                    return Ok((offsets, arrived_by_ms(&chunk.batch.bytes)));
                }
                ReadEvent::Lost { from, next } if next >= within.end => {
                    return Ok((gap_start.unwrap_or(from)..next, i64::MAX));
                }
                ReadEvent::Lost { from, .. } => gap_start = gap_start.or(Some(from)),
                ReadEvent::Opened(_) => {}
                ReadEvent::NoCopy(error) => return Err(error),
                ReadEvent::Trimmed { from, start } => return Err(WireError::trimmed(from, start)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_stops_at_the_log_start() {
        let ends = Offsets {
            earliest: Offset(90),
            latest: Offset(100),
        };
        assert_eq!(
            [0, 3, 10, 11, u64::MAX].map(|count| last(ends, count).0),
            [100, 97, 90, 90, 90]
        );
    }
}
