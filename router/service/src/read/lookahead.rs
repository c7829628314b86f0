//! Hides aborted and still open transactions from a tail (`read_committed`): the shell around a
//! [`Filter`] (ADR 102).
//!
//! It reads ahead to the transactions' commit or abort markers, and can drop all that it buffers.
//! Otherwise readers that had filled the router's memory would never see their markers. What it
//! could not keep, it reads again from a second feed.

use super::feeds::{FeedItem, FeedReader, Feeds, Position, Records};
use super::relay::join_feed;
use crate::cluster::ends::KnownEnd;
use crate::tenants::pools::Pools;
use seamlog_transport::pool::{Held, Share};
use seamlog_wire::txn::Filter;
use seamlog_wire::{Offset, WireError, batch};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The most bytes that a tail buffers after a batch whose transaction has no marker yet.
const MAX_KEPT_BYTES: usize = 4 << 20;
const MAX_ABORTED: usize = 1024;
/// While it reads ahead, a tail yields an empty message this often. Its client then knows that the
/// router works, and the tail waits for its quota.
const SIGN_OF_LIFE: Duration = Duration::from_millis(250);

/// A reader of a feed, with the offset of its next message.
type Place = Option<(Offset, FeedReader)>;

pub struct Lookahead {
    filter: Filter,
    /// Consecutive messages from the offset `kept_from` on.
    kept: VecDeque<Arc<Records>>,
    kept_from: Offset,
    /// Covers the bytes of `kept` in the pool `reads`.
    kept_held: Held,
    /// Covers the filter's outcomes in the pool `connections`.
    outcomes_held: Held,
    /// The feed that was read last, and another. One is at the tail's offset, and one ahead of it.
    places: [Place; 2],
    end: Arc<KnownEnd>,
    /// The offset at which the tail has last waited.
    blocked_at: Option<Offset>,
    yielded_at: Option<Instant>,
    /// The bytes that were read and that the tail has not yet charged to its quota.
    pub unpaid_bytes: usize,
}

impl Lookahead {
    /// Takes over from a tail at `position`, which has read the message `first` from `feed`.
    pub fn new(
        feeds: &Feeds,
        shares: &Pools<Share>,
        position: Position,
        first: Arc<Records>,
        feed: Option<FeedReader>,
    ) -> Self {
        let mut lookahead = Lookahead {
            filter: Filter::new(position.next, MAX_ABORTED),
            kept: VecDeque::new(),
            kept_from: position.next,
            kept_held: shares.reads.force(0),
            outcomes_held: shares.connections.force(0),
            places: [feed.map(|feed| (first.next, feed)), None],
            end: feeds.cluster.ends.of(position.range),
            blocked_at: None,
            yielded_at: None,
            unpaid_bytes: 0,
        };
        lookahead.end.note_transactions(true);
        lookahead.take(position.next, first, &shares.reads, false);
        lookahead
    }

    /// Drops all records and feeds. The outcomes stay.
    pub fn release(&mut self) {
        self.drop_kept();
        self.places = [None, None];
    }

    /// Returns the next item of a tail at `position`. It may have no records. Cancel safe.
    pub async fn next(
        &mut self,
        feeds: &Arc<Feeds>,
        shares: &Pools<Share>,
        position: Position,
    ) -> FeedItem {
        let Position { range, next, until } = position;
        if self.kept_from != next {
            self.drop_kept();
            self.kept_from = next;
        }
        loop {
            if until.is_some_and(|until| until <= next) {
                return FeedItem::End(Ok(next));
            }
            self.filter.advance(next);
            let is_decided = next < self.filter.decided_end();
            if is_decided && let Some(records) = self.kept.pop_front() {
                match self.pass(&records, position) {
                    Some(passed) => return FeedItem::Records(Arc::new(passed)),
                    None => continue,
                }
            }
            if !is_decided && next < self.filter.scanned() {
                if self.blocked_at.replace(next) != Some(next) {
                    feeds.cluster.open_ranges.note(range, next);
                }
                let is_due = self
                    .yielded_at
                    .is_none_or(|at| at.elapsed() >= SIGN_OF_LIFE);
                if is_due && self.unpaid_bytes > 0 {
                    return FeedItem::Records(Arc::new(self.sign_of_life(next)));
                }
            }
            let from = if is_decided {
                next
            } else {
                self.filter.scanned()
            };
            let wanted = Position {
                range,
                next: from,
                until: None,
            };
            match self.read(feeds, &shares.feeds, wanted).await {
                Ok(records) => self.take(from, records, &shares.reads, is_decided),
                Err(error) => return FeedItem::End(Err(error)),
            }
        }
    }

    fn sign_of_life(&mut self, next: Offset) -> Records {
        self.yielded_at = Some(Instant::now());
        Records {
            next,
            payload: Default::default(),
            has_transactions: true,
            roll_trace: None,
        }
    }

    /// Reads the message at `wanted`. Drops all else that it holds if memory gets short meanwhile.
    async fn read(
        &mut self,
        feeds: &Arc<Feeds>,
        share: &Arc<Share>,
        wanted: Position,
    ) -> Result<Arc<Records>, WireError> {
        let is_there = |place: &Place| place.as_ref().is_some_and(|it| it.0 == wanted.next);
        if !is_there(&self.places[0]) {
            self.places.swap(0, 1);
        }
        loop {
            let holds_more = !self.kept.is_empty() || self.places[1].is_some();
            let place = &mut self.places[0];
            place.take_if(|(at, _)| *at != wanted.next);
            let join = || (wanted.next, join_feed(feeds, wanted, share));
            let (at, reader) = place.get_or_insert_with(join);
            let item = tokio::select! {
                biased;
                item = reader.next() => item,
                _ = feeds.cluster.process.memory.shortage(), if holds_more => {
                    self.drop_kept();
                    self.places[1] = None;
                    continue;
                }
            };
            match item {
                Some(FeedItem::Records(records)) => {
                    *at = records.next;
                    return Ok(records);
                }
                Some(FeedItem::End(Err(error))) => return Err(error),
                // The tail's first feed may end before the marker.
                Some(FeedItem::End(Ok(_))) | None => *place = None,
            }
        }
    }

    /// Scans a message that begins at `from`. Keeps it if it `is_due` now, or if there is room.
    fn take(&mut self, from: Offset, records: Arc<Records>, reads: &Share, is_due: bool) {
        let bytes = records.payload.len();
        self.unpaid_bytes += bytes;
        self.end.raise(records.next);
        let mut headers = batch::headers(&records.payload);
        if !headers.all(|it| {
            self.filter
                .scan(&it.expect("the relay has parsed each header"))
        }) {
            return self.release();
        }
        self.outcomes_held.resize(self.filter.memory_bytes());
        let follows = from == self.kept.back().map_or(self.kept_from, |last| last.next);
        // Half of the principal's room stays free for its readers of other ranges.
        let has_room = self.kept_held.amount() + bytes <= MAX_KEPT_BYTES
            && reads.held() + bytes <= reads.room()
            && !reads.has_waiters();
        if follows && (is_due || has_room || records.next <= self.filter.decided_end()) {
            // One feed is enough as long as the tail keeps all that it has scanned.
            if records.next >= self.filter.scanned() {
                self.places[1] = None;
            }
            self.kept.push_back(records);
            self.kept_held.resize(self.kept_held.amount() + bytes);
        }
    }

    /// Filters the oldest message as far as the outcomes are known, and keeps the rest.
    fn pass(&mut self, records: &Records, position: Position) -> Option<Records> {
        let passed = self
            .filter
            .pass(&records.payload, position.next, position.until);
        let passed = passed.expect("the relay has parsed each header");
        if passed.entries.is_empty() {
            self.release();
            return None;
        }
        let part = |next, payload, roll_trace| Records {
            next,
            payload,
            has_transactions: true,
            roll_trace,
        };
        let freed = records.payload.len() - passed.rest.len();
        self.kept_held.resize(self.kept_held.amount() - freed);
        if !passed.rest.is_empty() {
            let rest = part(records.next, passed.rest, None);
            self.kept.push_front(Arc::new(rest));
        }
        (self.kept_from, self.yielded_at) = (passed.next, Some(Instant::now()));
        Some(part(passed.next, passed.entries, records.roll_trace))
    }

    fn drop_kept(&mut self) {
        self.kept = VecDeque::new();
        self.kept_held.resize(0);
    }
}
