//! Reads and decodes the batches of a search, within its principal's quota and memory.

use crate::read::feeds::{FeedItem, FeedReader, Feeds, Position};
use crate::read::relay::join_feed;
use crate::tenants::client::Client;
use crate::tenants::meter::Meter;
use crate::tenants::quotas::{COLD_READ_BYTES, bytes_worth};
use crate::tenants::unpack::{UnpackError, unpack};
use bytes::Bytes;
use parking_lot::Mutex;
use router_core::seek::{Seek, SeekStep};
use seamlog_wire::batch::{self, BatchHeader, BatchLimits, EntryKind};
use seamlog_wire::{ErrorCode, Offset, RangeId, SegmentId, WireError};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// A record that a search has found.
#[derive(Clone, Copy, Debug)]
pub struct TimedOffset {
    pub offset: Offset,
    pub timestamp_ms: i64,
}

impl TimedOffset {
    /// Orders by timestamp. Of equal ones, the first record ranks highest.
    pub(super) fn rank(&self) -> (i64, Reverse<Offset>) {
        (self.timestamp_ms, Reverse(self.offset))
    }
}

/// Reads committed offsets of one range for one client.
pub struct Scanner<'a> {
    pub feeds: &'a Arc<Feeds>,
    pub client: &'a Client,
    pub range: RangeId,
    /// Each batch counts as a read, so the principal's next search waits.
    pub meter: Meter,
    /// The segments that nodes have read from the bucket for this search.
    pub cold: Mutex<BTreeSet<SegmentId>>,
}

/// Charges the reads from the bucket to the quota only now, so that they do not delay this search.
impl Drop for Scanner<'_> {
    fn drop(&mut self) {
        let segments = self.cold.get_mut().len();
        self.meter.charge(segments * COLD_READ_BYTES);
    }
}

impl Scanner<'_> {
    /// Notes the segment of `offset` if a node must read it from the bucket.
    pub fn note_if_cold(&self, offset: Offset) {
        let chains = self.feeds.cluster.metadata.read();
        if chains.is_cold(self.range, offset) {
            self.cold.lock().extend(chains.locate(self.range, offset));
        }
    }

    /// Returns the first record among `offsets` whose timestamp is at least `target_ms`.
    pub async fn first_since(
        &self,
        offsets: Range<Offset>,
        target_ms: i64,
    ) -> Result<Option<TimedOffset>, WireError> {
        let from = offsets.start;
        let mut scan = Scan::new(self, offsets);
        while let Some((header, batch)) = scan.next_batch().await? {
            if header.max_timestamp_ms >= target_ms {
                // Decoding may wait long for a thread, and the feed would read ahead meanwhile.
                scan.feed = None;
                let mut times = decode(self, batch, from).await?;
                if let Some(found) = times.find(|it| it.timestamp_ms >= target_ms) {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// Returns the first record with the largest timestamp among `offsets`.
    pub async fn largest(&self, offsets: Range<Offset>) -> Result<Option<TimedOffset>, WireError> {
        let from = offsets.start;
        let mut scan = Scan::new(self, offsets);
        let mut cut = None;
        let mut top = None::<(i64, Bytes)>;
        while let Some((header, batch)) = scan.next_batch().await? {
            let time_ms = header.max_timestamp_ms;
            if header.base_offset < from {
                // The header may name the timestamp of a deleted record.
                cut = Some(batch);
            } else if top.as_ref().is_none_or(|it| it.0 < time_ms) {
                top = Some((time_ms, batch));
            }
        }
        drop(scan);
        let mut best = None;
        for batch in [cut, top.map(|(_, batch)| batch)].into_iter().flatten() {
            best = decode(self, batch, from)
                .await?
                .chain(best)
                .max_by_key(TimedOffset::rank);
        }
        Ok(best)
    }

    /// Returns the offset at which the batches' arrival reaches the target of `seek`.
    pub async fn bisect(&self, mut seek: Seek) -> Result<Offset, WireError> {
        loop {
            let at = match seek.step() {
                SeekStep::Read(at) => at,
                SeekStep::Found(at) => return Ok(at),
            };
            let mut scan = Scan::new(self, at..seek.offsets.end);
            let mut read = at..at;
            let mut time_ms = i64::MAX;
            // An entry without records has no time, so it counts as a part of the batch after it.
            while let Some((header, batch)) = scan.next().await? {
                read = read.start.min(header.base_offset)..header.next_offset();
                if has_records(&header) {
                    time_ms = batch::arrived_by_ms(&batch);
                    break;
                }
            }
            seek.narrow(read, time_ms);
        }
    }
}

fn has_records(header: &BatchHeader) -> bool {
    match header.kind {
        EntryKind::Records => true,
        EntryKind::Gap | EntryKind::Empty | EntryKind::Marker(_) => false,
    }
}

/// Returns the timestamps of the records of `batch` from the offset `from` on.
async fn decode(
    search: &Scanner<'_>,
    batch: Bytes,
    from: Offset,
) -> Result<impl Iterator<Item = TimedOffset>, WireError> {
    let _turn = search.meter.turn(0).await;
    let throttle = search.meter.throttle.clone();
    let cluster = &search.feeds.cluster;
    let limits = BatchLimits::of_stored();
    let threads = &search.client.shares().threads;
    let decoded = unpack(&cluster.process.memory, threads, limits, move |limits| {
        let began = Instant::now();
        let times = batch::timestamps(&batch, limits);
        throttle.charge(bytes_worth(began));
        times
    });
    let times = decoded.await.map_err(|error| match error {
        UnpackError::Invalid(error) => {
            let detail = format!("a stored batch at or after offset {from} is invalid: {error}");
            WireError::refused(ErrorCode::BadBatch, detail)
        }
        UnpackError::TryLater(error) => error,
    })?;
    let timed = |(offset, timestamp_ms)| TimedOffset {
        offset,
        timestamp_ms,
    };
    let all = times.into_iter().map(timed);
    Ok(all.filter(move |it| it.offset >= from))
}

/// Reads the batches that hold some committed offsets.
struct Scan<'a> {
    search: &'a Scanner<'a>,
    position: Position,
    feed: Option<FeedReader>,
    /// The batches that the feed has delivered and the scan has not returned.
    unread: Bytes,
}

impl<'a> Scan<'a> {
    fn new(search: &'a Scanner<'a>, offsets: Range<Offset>) -> Self {
        let range = search.range;
        let next = offsets.start;
        let until = Some(offsets.end);
        search.note_if_cold(next);
        Scan {
            search,
            position: Position { range, next, until },
            feed: None,
            unread: Bytes::new(),
        }
    }

    /// Like [`Self::next`], but steps over the entries without records.
    async fn next_batch(&mut self) -> Result<Option<(BatchHeader, Bytes)>, WireError> {
        loop {
            match self.next().await? {
                Some((header, _)) if !has_records(&header) => {}
                next => return Ok(next),
            }
        }
    }

    async fn next(&mut self) -> Result<Option<(BatchHeader, Bytes)>, WireError> {
        let search = self.search;
        let share = &self.search.client.shares().feeds;
        while self.unread.is_empty() {
            // Even an empty slice may keep its whole message counted against the memory pool.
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
        search.meter.throttle.charge(header.length.into());
        Ok(Some((header, self.unread.split_to(header.length as usize))))
    }
}
