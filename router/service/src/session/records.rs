//! Opens a client's appends and reads, and looks up offsets for it.

use super::handle::Session;
use crate::append::appender::WritableRange;
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use crate::read::bounds::is_still_head;
use crate::read::cursor::{Cursor, News};
use crate::read::tail::Tail;
use crate::read::times::scan::TimedOffset;
use crate::read::times::search::Search;
use crate::tenants::charges::Paid;
use futures::future::BoxFuture;
use seamlog_wire::msg::{TailFrom, TimeKind};
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::{Isolation, ProducerState};
use seamlog_wire::{Offset, RangeId, SegmentId, WireError};
use std::ops::Range;
use std::sync::Arc;

pub struct RangeEnds {
    pub range: RangeId,
    /// The offsets from the log start to the high watermark.
    pub log: Range<Offset>,
    /// Where the reader must stop now: at the last stable offset, or at the high watermark.
    pub limit: Offset,
}

impl Session {
    /// Finds a range to append to. Fails if the client may not write to the topic, or the range is
    /// unknown.
    pub fn writable(&self, name: RangeName) -> Result<WritableRange<'_>, WireError> {
        self.note_use(&name);
        WritableRange::find(&self.ranges, &self.client, name)
    }

    /// Returns whether metad's leader confirms in time that no other segment has replaced `head`.
    pub fn is_still_head(&self, range: RangeId, head: Option<SegmentId>) -> BoxFuture<'_, bool> {
        Box::pin(is_still_head(&self.reads, &self.client, range, head))
    }

    /// Opens a tail. With `follow` it goes on past the current high watermark.
    ///
    /// # Errors
    /// Fails if the client may not read the topic or the range is unknown, with `Overloaded` if
    /// `limits.tails` tails are open, with `Trimmed` or `OffsetOutOfRange` if `from` lies outside
    /// the log, and if the head does not answer.
    pub fn read(
        &self,
        _: Paid,
        name: RangeName,
        from: TailFrom,
        follow: bool,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<Tail<'_>, WireError>> {
        self.note_use(&name);
        Box::pin(Tail::open(
            &self.reads,
            &self.client,
            name,
            from,
            follow,
            isolation,
        ))
    }

    /// Opens a cursor at `from` without waiting for a node. It notifies `news` when it has more
    /// records, has learnt the end or a new log start, or has failed.
    ///
    /// # Errors
    /// Fails if the client may not read the topic, the range is unknown, or the principal has used
    /// up its memory. [`Cursor::progress`] reports the other errors of [`Session::read`].
    pub fn cursor(
        &self,
        name: RangeName,
        from: Offset,
        isolation: Isolation,
        news: Arc<News>,
    ) -> Result<Cursor, WireError> {
        self.note_use(&name);
        Cursor::open(&self.reads, &self.client, name, from, isolation, news)
    }

    /// Returns a range's ends. Fails if the client may not describe the topic, the range is
    /// unknown, or its head does not answer.
    pub fn offsets(
        &self,
        _: Paid,
        name: RangeName,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<RangeEnds, WireError>> {
        Box::pin(async move {
            let range = self.resolve(Operation::Describe, name)?;
            let (log, limit) = offsets::readable_for(&self.cluster, range, isolation).await?;
            Ok(RangeEnds { range, log, limit })
        })
    }

    /// Returns the producers that a range remembers. The client must be allowed to read it.
    pub fn producers(
        &self,
        _: Paid,
        name: RangeName,
    ) -> BoxFuture<'_, Result<Vec<ProducerState>, WireError>> {
        Box::pin(async move {
            let range = self.resolve(Operation::Read, name)?;
            offsets::producers(&self.cluster, range).await
        })
    }

    /// Returns a range's log start, which is 0 before its first segment. Asks no node. Fails if the
    /// client may not describe the topic or the range is unknown.
    pub fn earliest(&self, name: RangeName) -> Result<Offset, WireError> {
        let range = self.resolve(Operation::Describe, name)?;
        let start = self.cluster.metadata.read().earliest(range);
        Ok(start.unwrap_or_default())
    }

    /// Like [`Self::earliest`], for the offset from which the nodes' disks have all records.
    pub fn earliest_local(&self, name: RangeName) -> Result<Offset, WireError> {
        let range = self.resolve(Operation::Describe, name)?;
        let start = self.cluster.metadata.read().earliest_local(range);
        Ok(start.unwrap_or_default())
    }

    /// Like [`Self::earliest`], for the last offset in the bucket. `None` if the bucket has none.
    pub fn last_uploaded(&self, name: RangeName) -> Result<Option<Offset>, WireError> {
        let range = self.resolve(Operation::Describe, name)?;
        Ok(self.cluster.metadata.read().last_uploaded(range))
    }

    /// Searches for the first record whose timestamp is at least `target_ms` (ADR 85).
    pub fn first_since(
        &self,
        _: Paid,
        name: RangeName,
        target_ms: i64,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<Option<TimedOffset>, WireError>> {
        Box::pin(async move {
            let found = self
                .search(name.clone())
                .await?
                .first_since(target_ms)
                .await?;
            self.if_readable(name, found, isolation).await
        })
    }

    /// Searches for the first record with the largest timestamp.
    pub fn max_timestamp(
        &self,
        _: Paid,
        name: RangeName,
        isolation: Isolation,
    ) -> BoxFuture<'_, Result<Option<TimedOffset>, WireError>> {
        Box::pin(async move {
            let found = self.search(name.clone()).await?.largest().await?;
            self.if_readable(name, found, isolation).await
        })
    }

    /// Hides a record after the last stable offset from a reader of committed records, as Kafka
    /// does.
    async fn if_readable(
        &self,
        name: RangeName,
        found: Option<TimedOffset>,
        isolation: Isolation,
    ) -> Result<Option<TimedOffset>, WireError> {
        if found.is_none() || isolation == Isolation::Uncommitted {
            return Ok(found);
        }
        let range = self.resolve(Operation::Describe, name)?;
        let (_, stable) = offsets::ends(&self.cluster, range, isolation).await?;
        Ok(found.filter(|record| record.offset < stable))
    }

    /// Returns where a reader starts who wants all records since `target_ms`. Without such a record
    /// that is the end of what was searched, so the reader misses none that comes meanwhile.
    pub fn offset_since(
        &self,
        _: Paid,
        name: RangeName,
        by: TimeKind,
        target_ms: i64,
    ) -> BoxFuture<'_, Result<Offset, WireError>> {
        Box::pin(async move {
            let search = self.search(name).await?;
            let found = match by {
                TimeKind::Arrival => search.first_arrival(target_ms).await,
                TimeKind::Record => {
                    let found = search.first_since(target_ms).await;
                    found.map(|record| record.map_or(search.log.end, |it| it.offset))
                }
            };
            found.map_err(|error| search.explain(error))
        })
    }

    async fn search(&self, name: RangeName) -> Result<Search<'_>, WireError> {
        Search::begin(&self.reads.feeds, &self.reads.times, &self.client, name).await
    }
}
