//! Lets all tails that wait for the same record share one read from segd.
//!
//! A *feed* is one such read (its *relay*) with its readers. A new tail joins the feed that stands
//! at its offset, or else starts one. A feed that reaches another's offset hands its readers over
//! and ends, so all tails at the end of a range come to share one feed.
//!
//! A feed goes as fast as its fastest reader. It drops a reader that falls more than
//! `limits.tail_window_bytes` behind, and that reader joins or starts a feed at its own offset.
//!
//! While a large message arrives, it counts against one reader's *share*: the part of the memory
//! pool `feeds` that its principal may hold. If no share has room, the feed waits. It closes its
//! streams meanwhile, because the node would fill their flow-control windows.

use crate::cluster::state::Cluster;
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use seamlog_transport::pool::{Held, Share};
use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::{Offset, RangeId, TraceContext, WireError};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::sync::{Notify, mpsc};

/// A message up to this size needs no room in a pool, so a reader that keeps up does not wait.
pub const SMALL_BYTES: usize = 16 << 10;

/// What a tail or a feed has yet to deliver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub range: RangeId,
    pub next: Offset,
    /// The exclusive end. With `None` the tail follows the range for ever.
    pub until: Option<Offset>,
}

/// Whole batches for the readers of a feed.
pub struct Records {
    /// The offset after the last record.
    pub next: Offset,
    pub payload: Bytes,
    /// True if one of the batches belongs to a transaction.
    pub has_transactions: bool,
    /// The trace of a roll, if these are the first records of its new segment.
    pub roll_trace: Option<TraceContext>,
}

impl Records {
    /// Starts a span in the trace of a roll, if these are the first records of its new segment.
    /// `protocol` is that of the reader.
    pub fn first_delivery_span(&self, protocol: &'static str) -> Option<OpenSpan> {
        let now = || tokio::time::Instant::now().into_std();
        let mut span = OpenSpan::child("router.first_delivery", &self.roll_trace?, now())?;
        span.attribute("network.protocol.name", protocol);
        Some(span)
    }
}

/// What a feed sends to its readers.
#[derive(Clone)]
pub enum FeedItem {
    Records(Arc<Records>),
    /// The exclusive end that a bounded tail has reached, or the reason why the feed failed.
    End(Result<Offset, WireError>),
}

/// The readers of all feeds of a router, by position. A feed has no entry while it sends.
pub struct Feeds {
    pub(super) cluster: Arc<Cluster>,
    audiences: Mutex<BTreeMap<Position, Audience>>,
}

struct Audience {
    readers: Vec<ReaderQueue>,
    /// The feed's [`Feed::demand`].
    demand: Arc<Notify>,
}

/// The feed's end of a reader's queue. Each item comes with its feed's [`Feed::demand`].
struct ReaderQueue {
    items: mpsc::UnboundedSender<(FeedItem, Arc<Notify>)>,
    /// The bytes of records that the reader has not taken yet.
    backlog: Arc<AtomicU64>,
    share: Arc<Share>,
}

impl Feeds {
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Feeds {
            cluster,
            audiences: Mutex::default(),
        }
    }

    /// Gives `readers` to the feed at `position`. If there is none, the feed with this `demand`
    /// takes that place, and the result is true.
    fn seat(&self, position: Position, readers: Vec<ReaderQueue>, demand: &Arc<Notify>) -> bool {
        match self.audiences.lock().entry(position) {
            Entry::Occupied(mut other) => {
                let other = other.get_mut();
                // Readers that come and go on an idle range must not pile up.
                if other.readers.len() == other.readers.capacity() {
                    other.readers.retain(|reader| !reader.items.is_closed());
                }
                other.readers.extend(readers);
                other.demand.notify_one();
                false
            }
            Entry::Vacant(place) => {
                let demand = demand.clone();
                place.insert(Audience { readers, demand });
                true
            }
        }
    }
}

/// A tail's place in a feed. The feed ends when its last reader is dropped.
pub struct FeedReader {
    items: mpsc::UnboundedReceiver<(FeedItem, Arc<Notify>)>,
    backlog: Arc<AtomicU64>,
}

impl FeedReader {
    /// Joins the feed at `position`. If there is none, also returns one that the caller must run.
    pub(super) fn new(
        feeds: &Arc<Feeds>,
        position: Position,
        share: &Arc<Share>,
    ) -> (Self, Option<Feed>) {
        let ((sender, items), backlog) = (mpsc::unbounded_channel(), Arc::<AtomicU64>::default());
        let queue = ReaderQueue {
            items: sender,
            backlog: backlog.clone(),
            share: share.clone(),
        };
        let feed = Feed {
            feeds: feeds.clone(),
            position,
            demand: Arc::default(),
        };
        let is_new = feeds.seat(position, vec![queue], &feed.demand);
        (FeedReader { items, backlog }, is_new.then_some(feed))
    }

    /// Returns the next item, or `None` if the feed has dropped this reader. Cancel safe.
    pub async fn next(&mut self) -> Option<FeedItem> {
        let (item, demand) = self.items.recv().await?;
        if let FeedItem::Records(records) = &item {
            let bytes = records.payload.len() as u64;
            if self.backlog.fetch_sub(bytes, Relaxed) == bytes {
                demand.notify_one();
            }
        }
        Some(item)
    }
}

/// The relay's end of a feed.
pub struct Feed {
    pub feeds: Arc<Feeds>,
    pub position: Position,
    /// Notified when a reader has taken all its records, and when one joins.
    demand: Arc<Notify>,
}

impl Feed {
    /// Calls `take` on each reader's share, and returns the first memory that it gets.
    pub fn take_room(&self, take: impl Fn(&Arc<Share>) -> Option<Held>) -> Option<Held> {
        let feeds = self.feeds.audiences.lock();
        let readers = &feeds.get(&self.position)?.readers;
        readers.iter().find_map(|reader| take(&reader.share))
    }

    /// Takes `bytes` from the first reader that has room, so that no principal waits for another.
    pub async fn until_room(&self, bytes: usize) -> Held {
        let mut asked = Vec::<Arc<Share>>::new();
        let mut takes = FuturesUnordered::new();
        loop {
            let newcomers = self.shares_besides(&asked);
            for share in newcomers {
                asked.push(share.clone());
                takes.push(async move { share.take(bytes).await });
            }
            tokio::select! {
                biased;
                Some(held) = takes.next() => return held,
                () = self.demand.notified() => {}
            }
        }
    }

    /// Returns each share of a reader once, except the `known` ones.
    fn shares_besides(&self, known: &[Arc<Share>]) -> Vec<Arc<Share>> {
        let (feeds, mut found) = (self.feeds.audiences.lock(), Vec::<Arc<Share>>::new());
        let audience = feeds.get(&self.position).into_iter();
        for ReaderQueue { share, .. } in audience.flat_map(|it| &it.readers) {
            if !known.iter().chain(&found).any(|it| Arc::ptr_eq(it, share)) {
                found.push(share.clone());
            }
        }
        found
    }

    /// Sends `records` to the readers, and waits until one wants more. Returns false if the feed
    /// must end, because its readers have left or now belong to another feed.
    pub async fn deliver(&mut self, records: Records) -> bool {
        let next = records.next;
        let bytes = records.payload.len() as u64;
        let readers = self.send_to_all(FeedItem::Records(Arc::new(records)), bytes);
        self.position.next = next;
        let feeds = &self.feeds;
        if readers.is_empty() || !feeds.seat(self.position, readers, &self.demand) {
            return false;
        }
        tokio::select! {
            biased;
            () = self.demand.notified() => true,
            () = self.deserted() => false,
        }
    }

    /// Tells the readers why the feed ends.
    pub fn end(&self, end: Result<Offset, WireError>) {
        self.send_to_all(FeedItem::End(end), 0);
    }

    /// Removes the feed's entry, and returns the readers that were sent `item`.
    fn send_to_all(&self, item: FeedItem, bytes: u64) -> Vec<ReaderQueue> {
        let audience = self.feeds.audiences.lock().remove(&self.position);
        let mut readers = audience.expect("a running feed has an entry").readers;
        readers.retain(|ReaderQueue { items, backlog, .. }| {
            backlog.fetch_add(bytes, Relaxed) <= self.feeds.cluster.process.limits.tail_window_bytes
                && items.send((item.clone(), self.demand.clone())).is_ok()
        });
        readers
    }

    /// Waits until the last reader has left, and removes the feed's entry. Cancel safe.
    pub async fn deserted(&self) {
        while let Some(reader) = self.any_reader() {
            reader.closed().await;
        }
    }

    /// Returns the queue of a reader that has not left. Removes the feed's entry if there is none.
    fn any_reader(&self) -> Option<mpsc::UnboundedSender<(FeedItem, Arc<Notify>)>> {
        let mut feeds = self.feeds.audiences.lock();
        let readers = &mut feeds.get_mut(&self.position)?.readers;
        while readers.pop_if(|last| last.items.is_closed()).is_some() {}
        let reader = readers.last().map(|last| last.items.clone());
        if reader.is_none() {
            feeds.remove(&self.position);
        }
        reader
    }
}
