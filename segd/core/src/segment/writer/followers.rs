//! Replication from the primary to its followers.
//!
//! Each follower is sent the start, the batches and the seal entry in order, limited by a window of
//! unconfirmed bytes. Recent batches come from memory, older ones from disk. If a follower makes no
//! progress, the primary probes it, and resends what the follower reports as missing.

use super::Writer;
use crate::io::Counter;
use crate::node::context::Context;
use crate::node::timers::Timer;
use crate::primary::Primary;
use crate::segment::Chunk;
use bytes::BytesMut;
use seamlog_wire::msg::{Peer, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Epoch, NodeId, Offset, TraceContext};
use std::collections::{BTreeMap, VecDeque};

/// How many times the interval between probes doubles for a follower that makes no progress.
const MAX_BACKOFF: u32 = 3;

/// The primary's replication state for all its followers.
#[derive(Debug)]
pub(super) struct Followers {
    progress: BTreeMap<NodeId, FollowerProgress>,
    pub cache: BatchCache,
    /// The high watermark at the previous check for lag. Each follower should have reached it.
    due: Offset,
}

impl Followers {
    pub fn new(nodes: &[NodeId]) -> Self {
        let progress = nodes.iter().map(|&node| (node, Default::default()));
        Followers {
            progress: progress.collect(),
            cache: BatchCache::default(),
            due: Offset(0),
        }
    }

    /// Returns the unconfirmed bytes of all followers that make progress. The probes to a dead node
    /// must not shrink the windows of the others.
    pub fn sent_bytes(&self) -> usize {
        let answering = self
            .progress
            .values()
            .filter(|it| it.backoff == 0 && it.next_to_send.is_some());
        answering.map(|it| it.in_flight_bytes).sum()
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.progress.keys().copied()
    }
}

/// What the primary has sent to one follower.
#[derive(Debug, Default)]
struct FollowerProgress {
    /// The next offset to send. `None` until the segment has begun and the follower has opened it,
    /// and after the follower answered `Fenced`.
    next_to_send: Option<Offset>,
    /// The seal entry was sent since the last rewind.
    seal_sent: bool,
    /// The follower has confirmed a write, so it has the start and the producer table there.
    /// Cleared if it asks for a resend from the start.
    has_start: bool,
    /// The end offset and payload size of each unconfirmed message, oldest first.
    in_flight: VecDeque<(Offset, usize)>,
    /// The total payload size of `in_flight`.
    in_flight_bytes: usize,
    /// A disk read for this follower is running.
    reading: bool,
    /// The follower's durable end, and whether it held the seal entry, at the last progress check
    /// or else at the first send. `None` until something is sent, also after a reconnect.
    last_checked: Option<(Offset, bool)>,
    /// The offset from which the follower last asked for a resend. The primary ignores the same
    /// request until its next probe or a reconnect.
    resent_from: Option<Offset>,
    /// The number of checks in a row that found no progress, at most [`MAX_BACKOFF`]. Each doubles
    /// the interval between probes. Above 0, the window shrinks to one chunk.
    backoff: u32,
}

/// The segment's latest batches, kept in memory until all followers have them or the cache is full.
#[derive(Debug, Default)]
pub(super) struct BatchCache {
    /// One batch in each chunk, in offset order and without holes.
    batches: VecDeque<Chunk>,
    /// The total size of `batches`.
    pub bytes: usize,
    /// The traces of sampled, uncommitted appends, by the end offset of their batch.
    traces: BTreeMap<Offset, TraceContext>,
}

impl BatchCache {
    /// Adds the segment's next batch, and evicts nothing. `trace` is set for a sampled append.
    pub fn push(&mut self, batch: Chunk, trace: Option<TraceContext>) {
        self.traces.extend(trace.map(|trace| (batch.next, trace)));
        self.bytes += batch.payload.len();
        self.batches.push_back(batch);
    }

    /// Forgets the traces of the batches that end at or below `committed`.
    pub fn drop_traces_through(&mut self, committed: Offset) {
        if !self.traces.is_empty() {
            self.traces = self.traces.split_off(&committed.plus(1));
        }
    }

    /// Drops the batches below `end`, and then the oldest until at most `max_bytes` remain.
    fn evict(&mut self, end: Offset, max_bytes: usize) {
        while let Some(oldest) = self.batches.front()
            && (oldest.next <= end || self.bytes > max_bytes)
        {
            self.bytes -= oldest.payload.len();
            self.batches.pop_front();
        }
    }

    /// Returns the batch that starts at `from`, joined with as many following batches as fit into
    /// `max_bytes`. `None` if that batch is not cached.
    fn read(&self, from: Offset, max_bytes: usize) -> Option<Chunk> {
        let first = self.batches.binary_search_by_key(&from, |b| b.base).ok()?;
        let mut last = first;
        let mut bytes = self.batches[first].payload.len();
        while let Some(batch) = self.batches.get(last + 1)
            && bytes + batch.payload.len() <= max_bytes
        {
            bytes += batch.payload.len();
            last += 1;
        }
        if last == first {
            return Some(self.batches[first].clone());
        }
        let mut payload = BytesMut::with_capacity(bytes);
        for batch in self.batches.range(first..=last) {
            payload.extend_from_slice(&batch.payload);
        }
        Some(Chunk::new(from..self.batches[last].next, payload.freeze()))
    }
}

impl Writer {
    /// Returns a replicator for each follower, or none if the segment has not begun.
    fn replicators(&mut self) -> impl Iterator<Item = Replicator<'_>> {
        let Followers {
            progress, cache, ..
        } = &mut self.followers;
        progress.iter_mut().filter_map(|(&node, follower)| {
            Some(Replicator {
                node,
                follower,
                start: self.primary.start()?,
                start_table: &self.replica.start_table,
                primary: &self.primary,
                cache,
            })
        })
    }

    /// Returns `None` if `node` is not a follower or the segment has not begun.
    pub fn replicator(&mut self, node: NodeId) -> Option<Replicator<'_>> {
        self.replicators().find(|each| each.node == node)
    }

    /// Sends each follower what it lacks, as far as its window allows.
    pub(super) fn replicate(&mut self, cx: &mut Context<'_>) {
        self.replicators().for_each(|mut each| each.send_more(cx));
    }

    /// Starts sending to a follower that has opened the segment, if the segment has begun.
    pub(super) fn start_replicating_to(&mut self, node: NodeId, cx: &mut Context<'_>) {
        if let Some(mut to) = self.replicator(node) {
            to.follower.next_to_send.get_or_insert(to.start);
            to.send_more(cx);
        }
    }

    /// Resends everything unconfirmed to `peer` after a reconnect, and resets its backoff. Sends
    /// nothing unless it is a follower that has opened the segment and is not fenced.
    pub fn resend_to(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        if let Some(mut to) = self.replicator(peer) {
            (to.follower.backoff, to.follower.resent_from) = (0, None);
            to.resend_unconfirmed(cx);
        }
    }

    /// Notes that the replica on `node`, possibly the local one, has stored all records below
    /// `end`, and the seal entry if `sealed`. Then shrinks the cache, sends that replica more, and
    /// schedules a check for commits.
    pub fn on_stored(&mut self, node: NodeId, end: Offset, sealed: bool, cx: &mut Context<'_>) {
        self.primary.stored(node, end, sealed);
        let stored_by = |node| self.primary.quorum().held_by(node).unwrap_or_default();
        let slowest = self.followers.nodes().map(stored_by).min();
        let unneeded = slowest.unwrap_or(self.primary.assigned());
        let cache = &mut self.followers.cache;
        cache.evict(unneeded, cx.recent_limit());
        if let Some(mut replicator) = self.replicator(node) {
            replicator.on_confirmed(end, cx);
        }
        cx.settle_later();
    }

    /// Notes the followers that lack what was committed at the previous check, so that metad does
    /// not count their replicas. Schedules another check if one lacks records committed since.
    pub(super) fn check_for_lag(&mut self, cx: &mut Context<'_>) {
        let Some((start, committed)) = self.primary.start().zip(self.primary.committed()) else {
            return;
        };
        let due = std::mem::replace(&mut self.followers.due, committed);
        for node in self.followers.nodes() {
            let held = self
                .primary
                .quorum()
                .held_by(node)
                .unwrap_or(start)
                .max(start);
            if held < due {
                cx.copies.lagging.insert((cx.segment, node), due);
            }
            if held.max(due) < committed {
                cx.set_timer(Timer::Stall, cx.settings.stall_patience_us);
            }
        }
    }

    /// Checks the progress of the follower on `node`. Frees the cache if that node is silent and
    /// dead, or an idle segment would keep it for as long as the node is away.
    pub fn check_follower(&mut self, node: NodeId, cx: &mut Context<'_>) -> Option<()> {
        let mut replicator = self.replicator(node)?;
        replicator.check_progress(cx);
        if replicator.follower.backoff == MAX_BACKOFF && cx.metadata.dead.contains(&node) {
            self.drop_cached_batches();
        }
        Some(())
    }

    /// Empties the batch cache. Followers that are behind are then served from disk.
    pub fn drop_cached_batches(&mut self) {
        self.followers.cache.evict(self.primary.assigned(), 0);
    }
}

/// Sends to one follower. It changes that follower's progress and only reads the rest.
pub(crate) struct Replicator<'a> {
    /// The follower's node.
    node: NodeId,
    follower: &'a mut FollowerProgress,
    /// The segment's first offset.
    start: Offset,
    /// The producer table at `start`.
    start_table: &'a TableSnapshot,
    primary: &'a Primary,
    cache: &'a BatchCache,
}

impl Replicator<'_> {
    /// Sends until the follower has been sent everything, its window is full, or a read is needed.
    fn send_more(&mut self, cx: &mut Context<'_>) {
        let chunk_bytes = cx.settings.chunk_bytes as usize;
        // A silent follower gets one chunk, or each resend would read a window from disk.
        let window_bytes = match self.follower.backoff {
            0 => cx.window_limit(),
            _ => chunk_bytes,
        };
        while let Some(from) = self.follower.next_to_send
            && !self.follower.reading
            && !self.primary.is_closed()
        {
            let records_left = from < self.primary.assigned();
            let start_sent = self.follower.has_start || self.follower.last_checked.is_some();
            if start_sent && !records_left {
                if self.primary.seal().is_some() && !self.follower.seal_sent {
                    self.send(Chunk::empty_at(from), self.primary.seal(), cx);
                }
                return;
            }
            if self.follower.in_flight_bytes >= window_bytes {
                return;
            }
            match self.cache.read(from, chunk_bytes) {
                Some(chunk) => self.send_records(chunk, cx),
                None if records_left => {
                    self.follower.reading = true;
                    cx.read_for_follower(from, self.node);
                }
                // The segment is empty, but the follower needs its start.
                None => self.send_records(Chunk::empty_at(from), cx),
            }
        }
    }

    /// Sends `chunk` and counts it as in flight. The segment's last chunk carries the seal entry.
    fn send_records(&mut self, chunk: Chunk, cx: &mut Context<'_>) {
        let follower = &mut *self.follower;
        let bytes = chunk.payload.len();
        follower.next_to_send = Some(chunk.next);
        follower.in_flight.push_back((chunk.next, bytes));
        follower.in_flight_bytes += bytes;
        follower.last_checked.get_or_insert((chunk.base, false));
        let seal = self.primary.seal().filter(|seal| seal.end == chunk.next);
        self.send(chunk, seal, cx);
    }

    fn send(&mut self, chunk: Chunk, seal: Option<SealEntry>, cx: &mut Context<'_>) {
        self.follower.seal_sent = seal.is_some();
        let (base, next) = (chunk.base, chunk.next);
        let msg = Peer::Replicate {
            epoch: Epoch::PRIMARY,
            start: self.start,
            base,
            next,
            committed: self.primary.committed().unwrap_or(self.start),
            seal,
            table: (!self.follower.has_start).then(|| self.start_table.clone()),
        };
        let batch_ends = base.plus(1)..=next.max(base.plus(1));
        let trace = self.cache.traces.range(batch_ends).next().map(|(_, t)| *t);
        cx.send_frame(cx.segment, self.node, msg, chunk.payload, trace);
        cx.ensure_timer(Timer::Resend(self.node), cx.settings.resend_us);
    }

    /// Sends batches that were read from disk, if they are still the next to send. An empty chunk
    /// means that the read failed; the resend timer then tries again.
    pub fn on_read(&mut self, chunk: Chunk, cx: &mut Context<'_>) {
        self.follower.reading = false;
        if chunk.is_empty() {
            return cx.ensure_timer(Timer::Resend(self.node), cx.settings.resend_us);
        }
        if self.follower.next_to_send == Some(chunk.base) {
            self.send_records(chunk, cx);
        }
        self.send_more(cx);
    }

    fn on_confirmed(&mut self, end: Offset, cx: &mut Context<'_>) {
        let follower = &mut *self.follower;
        follower.has_start = true;
        while let Some((_, bytes)) = follower.in_flight.front().filter(|(next, _)| *next <= end) {
            follower.in_flight_bytes -= bytes;
            follower.in_flight.pop_front();
        }
        if std::mem::take(&mut follower.backoff) > 0 {
            cx.set_timer(Timer::Resend(self.node), cx.settings.resend_us);
        }
        self.send_more(cx);
    }

    /// Handles the follower's request to send again, starting at `from`. The follower repeats that
    /// request for each message after a lost one, so the primary resends only for the first.
    pub fn on_resend(&mut self, from: Offset, cx: &mut Context<'_>) {
        if self.follower.resent_from.replace(from) != Some(from) {
            self.follower.has_start &= from > self.start;
            self.rewind(from.max(self.start), cx);
        }
    }

    fn resend_unconfirmed(&mut self, cx: &mut Context<'_>) {
        if self.follower.next_to_send.is_some() {
            self.follower.last_checked = None;
            let confirmed = self.primary.quorum().held_by(self.node);
            self.rewind(confirmed.unwrap_or(self.start), cx);
        }
    }

    /// Treats all messages in flight as lost, and sends again from offset `to`.
    fn rewind(&mut self, to: Offset, cx: &mut Context<'_>) {
        self.follower.next_to_send = Some(to);
        self.follower.seal_sent = false;
        self.follower.in_flight.clear();
        self.follower.in_flight_bytes = 0;
        cx.count(Counter::Resends);
        self.send_more(cx);
    }

    /// Sends an empty message after those in flight. A follower that has lost one of them answers
    /// `Resend`. A second copy of the records would slow a busy follower down further (ADR 105).
    fn probe(&mut self, cx: &mut Context<'_>) {
        self.follower.resent_from = None;
        match self.follower.in_flight.back() {
            Some(&(end, _)) => {
                let seal = self.primary.seal().filter(|seal| seal.end == end);
                self.send(Chunk::empty_at(end), seal, cx);
            }
            // A read has failed, or only the seal entry or a confirmation is missing.
            None => self.resend_unconfirmed(cx),
        }
    }

    /// Probes the follower if it is behind and has confirmed nothing new since the last check.
    /// Schedules the next check, with backoff, as long as the follower is behind. Does nothing if
    /// the follower is fenced or the primary closed.
    fn check_progress(&mut self, cx: &mut Context<'_>) {
        let end = self.primary.quorum().held_by(self.node).unwrap_or_default();
        let sealed = self.primary.quorum().seal_held_by(self.node);
        let lacks_seal = self.primary.seal().is_some() && !sealed;
        let behind = !self.follower.has_start || end < self.primary.assigned() || lacks_seal;
        if !behind || self.primary.is_closed() || self.follower.next_to_send.is_none() {
            return;
        }
        if self.follower.last_checked == Some((end, sealed)) {
            // A dead node gets no probe, unless a commit needs that node.
            let is_futile = self.follower.backoff == MAX_BACKOFF
                && cx.metadata.dead.contains(&self.node)
                && self.primary.committed() == Some(self.primary.assigned())
                && !lacks_seal;
            self.follower.backoff = (self.follower.backoff + 1).min(MAX_BACKOFF);
            if !is_futile {
                self.probe(cx);
            }
        } else {
            self.follower.backoff = 0;
        }
        self.follower.last_checked = Some((end, sealed));
        let delay_us = cx.settings.resend_us << self.follower.backoff;
        cx.set_timer(Timer::Resend(self.node), delay_us);
    }

    /// Stops sending, because a recovery agent has fenced the follower.
    pub fn stop(&mut self) {
        self.follower.next_to_send = None;
    }
}
