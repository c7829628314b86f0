//! The three searches by time: by a batch's arrival time, by a record's timestamp, and for the
//! largest timestamp.
//!
//! A time index only narrows the offsets down. The search then reads the records there.

use super::index::{Span, TimeIndexes, moved};
use super::scan::{Scanner, TimedOffset};
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use crate::read::feeds::Feeds;
use crate::tenants::client::Client;
use router_core::seek::Seek;
use seamlog_transport::pool::Held;
use seamlog_wire::msg::TimeHint;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

type Found = Result<Option<TimedOffset>, WireError>;

/// One client's search in one range. It counts against `limits.tails`, and fails as a tail does.
pub struct Search<'a> {
    scanner: Scanner<'a>,
    indexes: &'a TimeIndexes,
    /// The log start and the high watermark when the search began.
    pub log: Range<Offset>,
    _place: Held,
}

impl<'a> Search<'a> {
    /// Waits for the client's quota. Fails if it may not describe the topic.
    pub async fn begin(
        feeds: &'a Arc<Feeds>,
        indexes: &'a TimeIndexes,
        client: &'a Client,
        name: RangeName,
    ) -> Result<Self, WireError> {
        let meter = client.fetch_meter();
        meter.pass(0).await;
        let range = client.resolve(&feeds.cluster.metadata, Operation::Describe, name)?;
        Ok(Search {
            _place: client.tail_place()?,
            log: offsets::readable(&feeds.cluster, range).await?,
            scanner: Scanner {
                feeds,
                client,
                range,
                meter,
                cold: Default::default(),
            },
            indexes,
        })
    }

    /// Returns the offset of the first batch that may have arrived since `target_ms`, or the end.
    pub async fn first_arrival(&self, target_ms: i64) -> Result<Offset, WireError> {
        let offsets = self.log.clone();
        self.scanner.bisect(Seek { target_ms, offsets }).await
    }

    /// Returns the first record whose timestamp is at least `target_ms`.
    pub async fn first_since(&self, target_ms: i64) -> Found {
        let (spans, _held) = self.spans().await?;
        for mut span in spans {
            while span.largest_ms >= target_ms
                && !span.offsets.is_empty()
                && let Some(stretch) = self.look_up(&span, target_ms).await?.stretch
            {
                span.offsets.start = stretch.end;
                if let Some(found) = self.scanner.first_since(stretch, target_ms).await? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// Returns the first record with the largest timestamp. It narrows the most promising span down
    /// until none can beat the best record.
    pub async fn largest(&self) -> Found {
        let ranked = |span: Span| ((span.largest_ms, Reverse(span.offsets.start)), span);
        let (spans, _held) = self.spans().await?;
        let mut spans = BTreeMap::from_iter(spans.into_iter().map(ranked));
        let mut best: Option<TimedOffset> = None;
        while let Some((rank, mut span)) = spans.pop_last()
            && best.is_none_or(|best| best.rank() < rank)
        {
            let hint = self.look_up(&span, span.largest_ms).await?;
            let Some(stretch) = hint.stretch else {
                span.largest_ms = hint.largest_ms;
                spans.extend([ranked(span)]);
                continue;
            };
            let found = self.scanner.largest(stretch.clone()).await?;
            best = best.into_iter().chain(found).max_by_key(TimedOffset::rank);
            for offsets in [
                span.offsets.start..stretch.start,
                stretch.end..span.offsets.end,
            ] {
                if !offsets.is_empty() {
                    spans.extend([ranked(Span { offsets, ..span })]);
                }
            }
        }
        Ok(best)
    }

    /// Makes `error` retryable if the log start has moved, which may have caused it.
    pub fn explain(&self, error: WireError) -> WireError {
        let Scanner { feeds, range, .. } = self.scanner;
        if feeds.cluster.metadata.read().earliest(range) > Some(self.log.start)
            || matches!(error.code, ErrorCode::Trimmed { .. })
        {
            return moved(range);
        }
        error
    }

    async fn spans(&self) -> Result<(Vec<Span>, Held), WireError> {
        let spans = self
            .indexes
            .spans(self.scanner.range, self.log.clone())
            .await?;
        let held = self.scanner.client.keep_open(2 * size_of_val(&spans[..]))?;
        Ok((spans, held))
    }

    async fn look_up(&self, span: &Span, target_ms: i64) -> Result<TimeHint, WireError> {
        self.scanner.client.pay_for_call().await;
        self.scanner.note_if_cold(span.offsets.start);
        self.indexes
            .look_up(self.scanner.range, span, target_ms)
            .await
    }
}
