//! Gives a client the records of a range in order, from whichever feed has them.

use super::bounds::{TailBounds, explain};
use super::feeds::{FeedItem, FeedReader, Feeds, Position, Records, SMALL_BYTES};
use super::lookahead::Lookahead;
use super::relay::{SLOW_CLIENT, join_feed};
use super::state::Reads;
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use crate::cluster::state::Cluster;
use crate::process::topic_metrics::TopicMetrics;
use crate::tenants::client::Client;
use crate::tenants::grant::Grant;
use crate::tenants::meter::Meter;
use crate::tenants::quotas::{COLD_READ_BYTES, WASTED_READ_BYTES};
use seamlog_transport::pool::{Held, Tally};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::Isolation;
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};
use std::convert::Infallible;
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

/// One client's read of one range. It counts against `limits.tails` until it is dropped.
pub struct Tail<'a> {
    cluster: &'a Cluster,
    feeds: &'a Arc<Feeds>,
    grant: Arc<Grant>,
    meter: Arc<Meter>,
    metrics: Arc<TopicMetrics>,
    position: Position,
    /// `None` while the tail belongs to no feed. It joins one when the client wants more.
    feed: Option<FeedReader>,
    isolation: Isolation,
    /// Replaces `feed` once a `read_committed` tail has met a transaction.
    lookahead: Option<Box<Lookahead>>,
    /// The query for the high watermark, while `position` ends with the sealed segments.
    real_end: Option<AbortOnDropHandle<Result<Offset, WireError>>>,
    /// True once the tail has delivered these sealed segments.
    awaits_real_end: bool,
    /// The memory that the tail has waited for. It covers the next records.
    reserved: Option<Held>,
    /// The meter that pays for the node's read, if the client leaves before its first records.
    payer: Option<&'a Meter>,
    /// True until a tail that starts in the bucket has charged `COLD_READ_BYTES` to its quota.
    owes_cold_read: bool,
    /// The bytes that the tail may still read on that charge.
    prepaid_bytes: usize,
    tally: Tally,
    _place: Held,
}

impl<'a> Tail<'a> {
    pub(crate) async fn open(
        reads: &'a Reads,
        client: &'a Client,
        name: RangeName,
        from: TailFrom,
        follow: bool,
        isolation: Isolation,
    ) -> Result<Self, WireError> {
        let cluster = &reads.cluster;
        let (range, grant) = client.grant(&cluster.metadata, Operation::Read, name)?;
        cluster.process.metrics.tails_opened.inc();
        let place = client.tail_place()?;
        let bounds = TailBounds::find(reads, client, range, from, follow, isolation).await;
        let bounds = bounds.inspect_err(|error| count_failure(cluster, error))?;
        let real_end = bounds.sealed_only.then(|| {
            let cluster = cluster.clone();
            let query =
                async move { Ok(offsets::readable_for(&cluster, range, isolation).await?.1) };
            AbortOnDropHandle::new(tokio::spawn(query))
        });
        let (next, until) = (bounds.start, bounds.until);
        cluster.process.metrics.tails.inc();
        let owes_cold_read = cluster.metadata.read().is_cold(range, next);
        Ok(Tail {
            cluster,
            feeds: &reads.feeds,
            meter: Arc::new(grant.read_meter()),
            grant: Arc::new(grant),
            metrics: cluster
                .process
                .topics
                .of(cluster.metadata.read().topic_name(range)),
            position: Position { range, next, until },
            feed: None,
            isolation,
            lookahead: None,
            real_end,
            awaits_real_end: false,
            reserved: None,
            payer: bounds.may_lag.then(|| client.requests()),
            owes_cold_read,
            prepaid_bytes: 0,
            tally: Tally::default(),
            _place: place,
        })
    }

    pub fn range(&self) -> RangeId {
        self.position.range
    }

    pub fn meter(&self) -> Arc<Meter> {
        self.meter.clone()
    }

    /// Returns the first offset that the tail has yet to deliver.
    pub fn offset(&self) -> Offset {
        self.position.next
    }

    /// Returns whether the next records must come from the bucket, which may take many seconds.
    pub fn is_cold(&self) -> bool {
        let Position { range, next, .. } = self.position;
        self.cluster.metadata.read().is_cold(range, next)
    }

    /// Waits until the client may no longer read the topic. [`Self::next`] notices that only when
    /// records come.
    pub fn until_revoked(&self) -> impl Future<Output = WireError> + use<> {
        let grant = self.grant.clone();
        async move { grant.until_revoked().await }
    }

    /// Waits for the next records or the tail's end. No call may follow the end. A message is empty
    /// if the tail still reads ahead for a transaction's outcome. Cancel safe.
    pub async fn next(&mut self) -> FeedItem {
        if self.owes_cold_read {
            // The tail pays first, or a client that leaves at once would read the bucket for free.
            Box::pin(self.meter.pass(COLD_READ_BYTES)).await;
            (self.owes_cold_read, self.prepaid_bytes) = (false, COLD_READ_BYTES);
        }
        let end = loop {
            if self.awaits_real_end
                && let Err(error) = self.extend_to_real_end().await
            {
                break Err(error);
            }
            match self.read().await {
                Some(FeedItem::Records(records)) if self.needs_lookahead(&records) => {
                    let shares = self.grant.shares();
                    let feed = self.feed.take();
                    let new = Lookahead::new(self.feeds, shares, self.position, records, feed);
                    self.lookahead = Some(Box::new(new));
                    // The last stable offset may lie inside the sealed segments.
                    self.awaits_real_end = self.real_end.is_some();
                }
                Some(FeedItem::Records(records)) => {
                    let Some(records) = self.hold(records).await else {
                        continue;
                    };
                    let read_bytes = match &mut self.lookahead {
                        Some(lookahead) => std::mem::take(&mut lookahead.unpaid_bytes),
                        None => records.payload.len(),
                    };
                    let prepaid = read_bytes.min(self.prepaid_bytes);
                    self.prepaid_bytes -= prepaid;
                    if self.prepaid_bytes == 0 && self.meter.throttle.rate().is_some() {
                        // The wait is boxed, or every tail would have its size.
                        Box::pin(self.wait_for_quota(read_bytes - prepaid)).await;
                    }
                    if let Err(error) = self.grant.check() {
                        return FeedItem::End(Err(error));
                    }
                    (self.position.next, self.payer) = (records.next, None);
                    let bytes = records.payload.len() as u64;
                    self.cluster.process.metrics.tail_bytes.inc_by(bytes);
                    self.metrics.topic_tail_bytes.inc_by(bytes);
                    self.grant.note_carried(bytes);
                    return FeedItem::Records(records);
                }
                Some(FeedItem::End(Ok(sealed_end))) if self.real_end.is_some() => {
                    self.position.next = sealed_end;
                    (self.feed, self.awaits_real_end) = (None, true);
                }
                Some(FeedItem::End(end)) => break end,
                None => self.feed = None,
            }
        };
        self.payer = None;
        FeedItem::End(end.inspect_err(|error| count_failure(self.cluster, error)))
    }

    /// Returns the next item, or `None` if the tail's feed has dropped it. Cancel safe.
    async fn read(&mut self) -> Option<FeedItem> {
        let shares = self.grant.shares();
        if let Some(lookahead) = &mut self.lookahead {
            return Some(Box::pin(lookahead.next(self.feeds, shares, self.position)).await);
        }
        let join = || join_feed(self.feeds, self.position, &shares.feeds);
        self.feed.get_or_insert_with(join).next().await
    }

    fn needs_lookahead(&self, records: &Records) -> bool {
        records.has_transactions
            && self.isolation == Isolation::Committed
            && self.lookahead.is_none()
    }

    /// Counts `records` against the principal until its client has taken them. If the principal is
    /// out of memory, it drops them and the feed, waits for memory, and returns `None`. Cancel
    /// safe.
    async fn hold(&mut self, records: Arc<Records>) -> Option<Arc<Records>> {
        let bytes = records.payload.len();
        let reserved = self.reserved.take();
        let share = &self.grant.shares().reads;
        let held = if bytes <= SMALL_BYTES && !share.is_overdrawn() {
            let Some(held) = self.tally.add(share, bytes) else {
                return Some(records);
            };
            held
        } else if let Some(mut held) = reserved.or_else(|| share.try_take(bytes)) {
            held.resize(bytes);
            held
        } else {
            drop(records);
            self.feed = None;
            self.lookahead.iter_mut().for_each(|it| it.release());
            self.reserved = Some(share.take(bytes).await);
            return None;
        };
        Some(Arc::new(Records {
            next: records.next,
            payload: held.attach_to(records.payload.clone()),
            has_transactions: records.has_transactions,
            roll_trace: records.roll_trace,
        }))
    }

    /// Waits until the principal may read `bytes`. Drops what was read ahead if memory gets short.
    /// A cancelled call drops it too, so the tail then reads the waiting records again.
    async fn wait_for_quota(&mut self, bytes: usize) {
        let mut turn = std::pin::pin!(self.meter.turn(bytes));
        let feed = self.feed.take();
        tokio::select! {
            biased;
            _ = &mut turn => self.feed = feed,
            _ = self.cluster.process.memory.shortage() => {
                self.cluster.process.metrics.tail_buffers_dropped.inc();
                drop(feed);
                self.lookahead.iter_mut().for_each(|it| it.release());
                drop(turn.await);
            }
        }
    }

    /// Moves the tail's end from that of the sealed segments to the high watermark. Cancel safe.
    async fn extend_to_real_end(&mut self) -> Result<(), WireError> {
        let Position { range, next, .. } = self.position;
        let query = self.real_end.as_mut();
        let end = query.expect("only a tail with a query awaits it").await;
        (self.real_end, self.awaits_real_end) = (None, false);
        let end = end.map_err(|error| {
            let detail = format!("the query for the end of {range} failed: {error}");
            WireError::retry(ErrorCode::Internal, detail)
        })?;
        let end = end.map_err(|why| explain(self.cluster, range, TailFrom::Offset(next), why))?;
        self.position.until = Some(end.max(next));
        Ok(())
    }

    /// Frees all that was read ahead for this tail, once the client is slow and memory is short.
    /// The listener polls this while it waits for the client to take records. Never returns.
    pub async fn free_memory_if_slow(&mut self) -> Infallible {
        tokio::time::sleep(SLOW_CLIENT).await;
        self.cluster.process.memory.shortage().await;
        self.cluster.process.metrics.tail_buffers_dropped.inc();
        self.feed = None;
        self.lookahead.iter_mut().for_each(|it| it.release());
        std::future::pending().await
    }
}

impl Drop for Tail<'_> {
    fn drop(&mut self) {
        self.cluster.process.metrics.tails.dec();
        if let Some(payer) = self.payer {
            payer.charge(WASTED_READ_BYTES);
        }
    }
}

fn count_failure(cluster: &Cluster, error: &WireError) {
    if let ErrorCode::Trimmed { .. } = error.code {
        cluster.process.metrics.tails_trimmed.inc();
    } else {
        cluster.process.metrics.tails_failed.inc();
    }
}
