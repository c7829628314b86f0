//! Finds records by their producers' timestamps. There is no time index, so a search bisects the
//! range by the headers of single batches, and then scans a bounded number of bytes (ADR 60).

use super::feeds::{FeedItem, FeedReader, Feeds, Position};
use super::relay::join_feed;
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use crate::tenants::client::Client;
use crate::tenants::meter::Meter;
use crate::tenants::quotas::bytes_worth;
use crate::tenants::unpack::{UnpackError, unpack};
use bytes::Bytes;
use seam_group::seek::{Seek, SeekStep};
use seam_wire::batch::{self, BatchHeader, BatchLimits, arrived_by_ms};
use seam_wire::policy::Operation;
use seam_wire::{ErrorCode, Offset, RangeId, WireError};
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// A scan ends after it has read this much.
const SCAN_BYTES: usize = 16 << 20;

/// A record that a search has found.
#[derive(Clone, Copy, Debug)]
pub struct TimedOffset {
    pub offset: Offset,
    pub timestamp_ms: i64,
}

/// One client's search by time.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    pub feeds: &'a Arc<Feeds>,
    pub client: &'a Client,
}

impl Search<'_> {
    /// Returns the first record whose timestamp is at least `target_ms`, or `None` if there is
    /// none. Among timestamps that are out of order, it may miss one that lies ahead of its
    /// record's arrival, or more than [`SCAN_BYTES`] after the first arrival at `target_ms`.
    ///
    /// # Errors
    /// Fails if the client may not describe the topic, or as a tail does.
    pub async fn first_since(
        self,
        name: RangeName,
        target_ms: i64,
    ) -> Result<Option<TimedOffset>, WireError> {
        let meter = &self.client.fetch_meter();
        drop(meter.turn(0).await);
        let (client, cluster) = (self.client, &self.feeds.cluster);
        let range = client.resolve(&cluster.metadata, Operation::Describe, name)?;
        let _place = client.tail_place()?;
        let mut rest = offsets::readable(cluster, range).await?;
        for by in [Time::ArrivalOrTimestamp, Time::Timestamp] {
            let seek = Seek {
                target_ms,
                offsets: rest.clone(),
            };
            rest.start = bisect(self, meter, range, seek, by).await?;
            let mut scan = Scan::new(self, meter, range, rest.clone());
            while let Some((header, batch)) = scan.next().await? {
                if header.gap.is_none() && header.max_timestamp_ms >= target_ms {
                    // The turn may take long, and the feed would read ahead meanwhile.
                    scan.feed = None;
                    let mut times = decode(self, meter, batch, rest.start).await?;
                    if let Some(found) = times.find(|it| it.timestamp_ms >= target_ms) {
                        return Ok(Some(found));
                    }
                }
                rest.start = header.next_offset();
            }
        }
        Ok(None)
    }

    /// Returns the first record with the largest timestamp in about the newest [`SCAN_BYTES`], or
    /// `None` if the range is empty. Fails as [`Self::first_since`] does.
    pub async fn max_timestamp(self, name: RangeName) -> Result<Option<TimedOffset>, WireError> {
        let meter = &self.client.fetch_meter();
        drop(meter.turn(0).await);
        let (client, cluster) = (self.client, &self.feeds.cluster);
        let range = client.resolve(&cluster.metadata, Operation::Describe, name)?;
        let _place = client.tail_place()?;
        let Range { start, mut end } = offsets::readable(cluster, range).await?;
        let mut best: Option<((i64, Reverse<Offset>), Bytes)> = None;
        let (mut span, mut bytes) = (1u64, 0);
        // Tails read only forwards, so the search goes back in windows that double.
        while start < end && bytes < SCAN_BYTES {
            let from = Offset(end.0.saturating_sub(span)).max(start);
            let mut scan = Scan::new(self, meter, range, from..end);
            end = from;
            while let Some((header, batch)) = scan.next().await? {
                end = end.min(header.base_offset);
                let rank = (header.max_timestamp_ms, Reverse(header.base_offset));
                if header.gap.is_none() && best.as_ref().is_none_or(|(top, _)| rank > *top) {
                    best = Some((rank, batch));
                }
            }
            bytes += scan.bytes;
            span = span.saturating_mul(2);
        }
        let Some((_, batch)) = best else {
            return Ok(None);
        };
        let times = decode(self, meter, batch, start).await?;
        Ok(times.rev().max_by_key(|it| it.timestamp_ms))
    }
}

/// The time of a batch by which a search bisects.
#[derive(Clone, Copy)]
enum Time {
    /// The later of the two. Arrivals are in order, whatever the producers say.
    ArrivalOrTimestamp,
    /// For records that arrived long after their timestamps, as in a copied topic.
    Timestamp,
}

/// Returns the offset at which the time of the batches reaches the target of `seek`.
async fn bisect(
    search: Search<'_>,
    meter: &Meter,
    range: RangeId,
    mut seek: Seek,
    by: Time,
) -> Result<Offset, WireError> {
    loop {
        let at = match seek.step() {
            SeekStep::Read(at) => at,
            SeekStep::Found(at) => return Ok(at),
        };
        let mut scan = Scan::new(search, meter, range, at..seek.offsets.end);
        let (mut read, mut time_ms) = (at..at, i64::MAX);
        // A gap entry has no time, so it counts as a part of the batch after it.
        while let Some((header, batch)) = scan.next().await? {
            read = read.start.min(header.base_offset)..header.next_offset();
            if header.gap.is_none() {
                time_ms = match by {
                    Time::ArrivalOrTimestamp => arrived_by_ms(&batch).max(header.max_timestamp_ms),
                    Time::Timestamp => header.max_timestamp_ms,
                };
                break;
            }
        }
        seek.narrow(read, time_ms);
    }
}

/// Returns the timestamps of the records of `batch` from the offset `from` on.
async fn decode(
    search: Search<'_>,
    meter: &Meter,
    batch: Bytes,
    from: Offset,
) -> Result<impl DoubleEndedIterator<Item = TimedOffset>, WireError> {
    let (_turn, throttle) = (meter.turn(0).await, meter.throttle.clone());
    let (cluster, limits) = (&search.feeds.cluster, BatchLimits::of_stored());
    let threads = &search.client.shares().threads;
    let decoded = unpack(&cluster.process.memory, threads, limits, move |limits| {
        let began = Instant::now();
        let times = batch::timestamps(&batch, limits);
        throttle.charge(bytes_worth(began));
        Ok((BatchHeader::parse(&batch)?.base_offset, times?))
    });
    let (base_offset, times) = decoded.await.map_err(|error| match error {
        UnpackError::Invalid(error) => {
            let detail = format!("a stored batch at or after offset {from} is invalid: {error}");
            WireError::refused(ErrorCode::BadBatch, detail)
        }
        UnpackError::TryLater(error) => error,
    })?;
    let timed = move |(index, timestamp_ms): (usize, i64)| TimedOffset {
        offset: base_offset.plus(index as u64),
        timestamp_ms,
    };
    let all = times.into_iter().enumerate().map(timed);
    Ok(all.filter(move |it| it.offset >= from))
}

/// Reads the batches that hold some committed offsets, up to [`SCAN_BYTES`].
struct Scan<'a> {
    search: Search<'a>,
    /// Each batch counts as a read, so the principal's next search waits.
    meter: &'a Meter,
    position: Position,
    feed: Option<FeedReader>,
    /// The batches that the feed has delivered and the scan has not returned.
    unread: Bytes,
    /// The size of all batches that the scan has returned.
    bytes: usize,
}

impl<'a> Scan<'a> {
    fn new(search: Search<'a>, meter: &'a Meter, range: RangeId, offsets: Range<Offset>) -> Self {
        let (next, until) = (offsets.start, Some(offsets.end));
        Scan {
            search,
            meter,
            position: Position { range, next, until },
            feed: None,
            unread: Bytes::new(),
            bytes: 0,
        }
    }

    async fn next(&mut self) -> Result<Option<(BatchHeader, Bytes)>, WireError> {
        if self.bytes >= SCAN_BYTES {
            return Ok(None);
        }
        let (search, share) = (self.search, &self.search.client.shares().feeds);
        while self.unread.is_empty() {
            // Even an empty slice may keep its message's part.
            self.unread = Bytes::new();
            if self
                .position
                .until
                .is_some_and(|end| self.position.next >= end)
            {
                return Ok(None);
            }
            let join = || join_feed(search.feeds, self.position, share);
            match self.feed.get_or_insert_with(join).next().await {
                Some(FeedItem::Records(records)) => {
                    // A search keeps a batch while it reads on, so it must leave room for feeds.
                    if share.held() > share.room() {
                        return Err(search.client.overloaded());
                    }
                    let held = share.force(records.payload.len());
                    self.unread = held.attach_to(records.payload.clone());
                    self.position.next = records.next;
                }
                Some(FeedItem::End(end)) => return end.map(|_| None),
                None => self.feed = None,
            }
        }
        let header = BatchHeader::parse(&self.unread).expect("the relay has parsed each header");
        self.meter.throttle.charge(header.length.into());
        self.bytes += header.length as usize;
        Ok(Some((header, self.unread.split_to(header.length as usize))))
    }
}
