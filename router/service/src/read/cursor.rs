//! A *cursor* is a tail for a client that pulls: it stays open between the client's requests, and
//! a task reads ahead for the next one (ADR 60). An idle cursor has no timer and asks no node.

use super::feeds::FeedItem;
use super::state::Reads;
use super::tail::Tail;
use crate::cluster::ends::KnownEnd;
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use crate::cluster::state::Cluster;
use crate::tenants::client::Client;
use crate::tenants::grant::Grant;
use crate::tenants::quotas::REQUEST_BYTES;
use bytes::Bytes;
use parking_lot::Mutex;
use router_kafka_core::fetch::Progress;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_transport::pool::Held;
use seamlog_wire::batch::{self, BatchHeader, without_empty};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::Isolation;
use seamlog_wire::{Offset, RangeId, WireError};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// The shortest pause between two queries for the high watermark while records arrive.
const END_PAUSE: Duration = Duration::from_millis(100);
/// The pause between these queries while a cursor waits for its client.
const WAITING_END_PAUSE: Duration = Duration::from_secs(1);
/// An estimate of the memory of a cursor without records.
const CURSOR_BYTES: usize = 8 << 10;

/// Tells a client's task that one of its cursors has changed.
#[derive(Default)]
pub struct News {
    count: AtomicU64,
    notify: Notify,
}

impl News {
    /// Waits for a change since the last call. Cancel safe.
    pub async fn notified(&self) {
        self.notify.notified().await;
    }
}

/// One client's place in one range. It counts against `limits.tails` until it is dropped.
///
/// It repeats a few fields of `shared`, so that an idle client's fetch touches little memory.
pub struct Cursor {
    range: RangeId,
    next: Offset,
    limit_bytes: usize,
    /// The last progress if it had no records, and the count of `news` before it was read.
    idle: Mutex<Option<(u64, Progress)>>,
    end: Arc<KnownEnd>,
    news: Arc<News>,
    shared: Arc<Shared>,
    _held: Held,
    _task: AbortOnDropHandle<()>,
}

impl Cursor {
    pub(crate) fn open(
        reads: &Arc<Reads>,
        client: &Client,
        name: RangeName,
        from: Offset,
        isolation: Isolation,
        news: Arc<News>,
    ) -> Result<Cursor, WireError> {
        let (range, grant) =
            client.grant(&reads.cluster.metadata, Operation::Read, name.clone())?;
        let _held = client.keep_open(CURSOR_BYTES)?;
        client.requests().charge(REQUEST_BYTES);
        let buffer = Buffer {
            next: from,
            read_end: from,
            ..Buffer::default()
        };
        let shared = Arc::new(Shared {
            cluster: reads.cluster.clone(),
            range,
            grant,
            isolation,
            end: reads.cluster.ends.of(range),
            buffer: Mutex::new(buffer),
            room: Notify::new(),
            news,
        });
        let task = seamlog_work::spawn(shared.clone().run(
            reads.clone(),
            client.clone(),
            name,
            from,
        ));
        Ok(Cursor {
            range,
            next: from,
            limit_bytes: 0,
            idle: Mutex::default(),
            end: shared.end.clone(),
            news: shared.news.clone(),
            shared,
            _held,
            _task: AbortOnDropHandle::new(task),
        })
    }

    pub fn range(&self) -> RangeId {
        self.range
    }

    /// Returns the first offset that the client has not taken.
    pub fn offset(&self) -> Offset {
        self.next
    }

    /// Lets the cursor read until it holds `bytes`. It always reads one message from its feed.
    pub fn read_ahead(&mut self, bytes: usize) {
        if std::mem::replace(&mut self.limit_bytes, bytes) != bytes {
            self.shared.buffer.lock().limit_bytes = bytes;
            self.shared.room.notify_one();
        }
    }

    /// Returns what the cursor has now. Fails as soon as the topic or the cursor's offset is
    /// deleted, or the client may no longer read. Any other error of its tail comes after the
    /// records that it has read.
    pub fn progress(&self) -> Result<Progress, WireError> {
        let count = self.news.count.load(SeqCst);
        let mut idle = self.idle.lock();
        if let Some((seen, progress)) = *idle
            && seen == count
            && let (end, stable) = self.end.both()
            && (progress.end >= Some(end) && progress.stable >= stable)
        {
            return Ok(progress);
        }
        let progress = self.read_progress()?;
        *idle = (progress.bytes == 0).then_some((count, progress));
        Ok(progress)
    }

    fn read_progress(&self) -> Result<Progress, WireError> {
        self.shared.grant.check()?;
        let start = self.shared.log_start()?;
        let mut buffer = self.shared.buffer.lock();
        let (end, stable) = self.shared.end.both();
        let end = end.max(start);
        let mut stable = stable.max(start);
        let limit = match self.shared.isolation {
            Isolation::Committed => {
                stable = stable.max(buffer.read_end.min(end));
                stable
            }
            Isolation::Uncommitted => end,
        };
        buffer.cover_last_offsets(limit);
        if let Some(error) = buffer.error.as_ref().filter(|_| buffer.bytes == 0) {
            return Err(error.clone());
        }
        Ok(Progress {
            start,
            end: buffer.knows_end.then_some(end),
            stable,
            skips: buffer.skips,
            bytes: buffer.bytes,
            is_full: buffer.is_full(&self.shared.cluster.process.memory),
        })
    }

    /// Takes as many whole batches as fit into `max_bytes`, as runs of batches. With `at_least_one`
    /// it takes the first batch whatever its size. That batch may start below the cursor's offset.
    pub fn take(&mut self, max_bytes: usize, at_least_one: bool) -> Vec<Bytes> {
        let mut buffer = self.shared.buffer.lock();
        let runs = buffer.take(max_bytes, at_least_one);
        self.next = buffer.next;
        if !runs.is_empty() {
            self.shared.room.notify_one();
        }
        runs
    }
}

/// What the task has read and the client has not taken.
#[derive(Default)]
struct Buffer {
    /// The first offset that the client has not taken.
    next: Offset,
    /// The offset after all that the task has read.
    read_end: Offset,
    /// See [`Progress::skips`].
    skips: u64,
    /// Runs of whole batches, each with the offset after its last record.
    runs: VecDeque<(Bytes, Offset)>,
    /// The size of `runs`.
    bytes: usize,
    limit_bytes: usize,
    /// True once the head has told its end since the cursor was opened.
    knows_end: bool,
    /// Why the task has ended.
    error: Option<WireError>,
}

impl Buffer {
    /// While memory is short, a cursor holds only one message, as a native tail does.
    fn is_full(&self, memory: &MemoryLimit) -> bool {
        self.bytes > 0 && (self.bytes >= self.limit_bytes || memory.is_short())
    }

    /// Adds the entries below `next`, without empty ones and markers. Some Kafka clients stick at a
    /// batch without records, and all move on with the batch after it.
    fn push(&mut self, entries: &Bytes, next: Offset) {
        let runs = without_empty(entries).expect("the relay has parsed each header");
        self.skips += u64::from(runs.is_empty());
        for run in runs {
            self.bytes += run.0.len();
            self.runs.push_back(run);
        }
        self.read_end = next;
    }

    /// Adds an empty entry if the client can read up to `limit`, and no batch ends there. The
    /// client gets it as a marker, so that its position reaches the end.
    fn cover_last_offsets(&mut self, limit: Offset) {
        let covered = self.runs.back().map_or(self.next, |(_, end)| *end);
        if self.knows_end && limit <= self.read_end && covered < self.read_end {
            let entry = batch::empty(covered, covered.until(self.read_end));
            let entry = entry.expect("other entries have had these offsets");
            self.bytes += entry.len();
            self.runs.push_back((entry, self.read_end));
        }
    }

    fn take(&mut self, max_bytes: usize, at_least_one: bool) -> Vec<Bytes> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        while let Some((run, run_end)) = self.runs.front_mut() {
            let (length, next) = if bytes + run.len() <= max_bytes {
                (run.len(), *run_end)
            } else {
                let first = BatchHeader::parse(run).expect("the relay has parsed each header");
                (first.length as usize, first.next_offset())
            };
            if bytes + length > max_bytes && (bytes > 0 || !at_least_one) {
                break;
            }
            taken.push(run.split_to(length));
            if run.is_empty() {
                self.runs.pop_front();
            }
            bytes += length;
            self.next = next;
        }
        self.bytes -= bytes;
        taken
    }
}

/// What a cursor shares with its task.
struct Shared {
    cluster: Arc<Cluster>,
    range: RangeId,
    grant: Grant,
    isolation: Isolation,
    end: Arc<KnownEnd>,
    buffer: Mutex<Buffer>,
    /// Notified when the buffer may no longer be full.
    room: Notify,
    news: Arc<News>,
}

impl Shared {
    async fn run(
        self: Arc<Self>,
        reads: Arc<Reads>,
        client: Client,
        name: RangeName,
        from: Offset,
    ) {
        let error = tokio::select! {
            biased;
            error = self.grant.until_revoked() => error,
            error = self.until_deleted() => error,
            never = self.learn_end() => match never {},
            error = self.fill(&reads, &client, name, from) => error,
        };
        self.publish(|buffer| buffer.error = Some(error));
    }

    fn publish(&self, change: impl FnOnce(&mut Buffer)) {
        change(&mut self.buffer.lock());
        self.news.count.fetch_add(1, SeqCst);
        self.news.notify.notify_one();
    }

    fn is_full(&self) -> bool {
        self.buffer.lock().is_full(&self.cluster.process.memory)
    }

    /// Returns the log start. Fails if the topic or the cursor's offset is deleted.
    fn log_start(&self) -> Result<Offset, WireError> {
        let next = self.buffer.lock().next;
        let chains = self.cluster.metadata.read();
        if chains.deleted(self.range) {
            return Err(chains.topic_deleted(self.range));
        }
        let start = chains.earliest(self.range).unwrap_or_default();
        if next < start {
            return Err(WireError::trimmed(next, start));
        }
        Ok(start)
    }

    /// Waits until [`Self::log_start`] fails. A tail notices that only when its stream breaks.
    async fn until_deleted(&self) -> WireError {
        let mut changes = self.cluster.metadata.subscribe(self.range);
        let mut known = None;
        loop {
            match self.log_start() {
                Ok(start) if known.replace(start) != Some(start) => self.publish(|_| {}),
                Ok(_) => {}
                Err(error) => return error,
            }
            let changed = changes.changed().await;
            changed.expect("the cache keeps a sender that has receivers");
        }
    }

    /// Moves records from a tail into the buffer until the tail fails.
    async fn fill(
        &self,
        reads: &Reads,
        client: &Client,
        name: RangeName,
        from: Offset,
    ) -> WireError {
        let from = TailFrom::Offset(from);
        // The box frees the large state of the first query, which each idle cursor would keep.
        let opening = Tail::open(reads, client, name, from, true, self.isolation);
        let mut tail = match Box::pin(opening).await {
            Ok(tail) => tail,
            Err(error) => return error,
        };
        loop {
            let records = match tail.next().await {
                FeedItem::Records(records) => records,
                FeedItem::End(end) => return end.expect_err("a tail that follows has no end"),
            };
            self.end.note_transactions(records.has_transactions);
            self.end.raise(records.next);
            let delivery = records.first_delivery_span("kafka");
            self.publish(move |buffer| buffer.push(&records.payload, records.next));
            drop(delivery);
            self.refresh_end();
            tokio::select! {
                biased;
                () = self.until_room() => {}
                never = tail.free_memory_if_slow() => match never {},
            }
        }
    }

    /// Waits until the buffer has room. Keeps the end fresh, so that a slow client sees its lag.
    async fn until_room(&self) {
        while self.is_full() {
            let room = tokio::time::timeout(WAITING_END_PAUSE, self.room.notified());
            if room.await.is_err() {
                self.refresh_end();
            }
        }
    }

    /// Asks the head until it tells the end. A new cursor does not rely on an earlier answer,
    /// because its client expects all that was acknowledged before it came. Never returns.
    async fn learn_end(&self) -> Infallible {
        let ask = || Box::pin(offsets::ends(&self.cluster, self.range, self.isolation));
        while ask().await.is_err() {
            sleep(END_PAUSE).await;
        }
        self.publish(|buffer| buffer.knows_end = true);
        std::future::pending().await
    }

    /// Asks the head for the end in a task, unless a cursor of this range has just done so. If the
    /// head does not answer, the known end stays until the next question.
    fn refresh_end(&self) {
        let Some(turn) = self.end.turn_to_ask() else {
            return;
        };
        let cluster = self.cluster.clone();
        let range = self.range;
        seamlog_work::spawn(async move {
            let _ = offsets::latest(&cluster, range).await;
            sleep(END_PAUSE).await;
            drop(turn);
        });
    }
}
