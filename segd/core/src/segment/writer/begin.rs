//! A roll at the new primary: it opens the segment on the replicas, learns the start, and begins.
//!
//! To begin, the segment needs its start offset and the producer table at that offset. Normally
//! `Begin` brings both. If that message is lost, the start comes from the old segment's seal entry
//! or from metad, and the primary asks the old segment's replicas for the table.

use super::Writer;
use crate::io::Effect;
use crate::node::context::Context;
use crate::node::timers::Timer;
use crate::primary::Phase;
use crate::replica::WriteRequest;
use crate::segment::Chunk;
use crate::table::ProducerTable;
use crate::traps::{self, Trap};
use bytes::Bytes;
use seamlog_wire::batch::{self, LOSS_GAP};
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::{BeginRight, SegmentSpec, SegmentState};
use seamlog_wire::msg::{Peer, RollPace, SealEntry};
use seamlog_wire::report::Report;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};

/// After an operator has accepted a loss of records, the producer table may be lost too. The new
/// primary asks this many times and then begins with an empty table, so retries of earlier batches
/// are no longer recognized.
const TABLE_ROUNDS_AFTER_LOSS: u32 = 8;

/// What a candidate has collected in order to begin.
#[derive(Debug, Default)]
pub(super) struct PendingStart {
    /// The start offset, if a seal entry or metad has named it.
    offset: Option<Offset>,
    /// The hash of the producer table at `offset`. Only a seal entry names it; metad does not.
    table_hash: Option<u64>,
    /// The producer table that the old segment sent ahead of the switch. It may be out of date.
    early_table: Option<ProducerTable>,
    /// The sender and the message, if a `Begin` arrived before the segment was ready.
    early_begin: Option<(NodeId, Peer)>,
    /// How many times the primary has asked for the producer table.
    table_rounds: u32,
}

impl Writer {
    /// Sends `Open` to the followers that have not answered it, and schedules a repetition. Does
    /// nothing if all have answered or the primary is closed.
    pub fn ask_followers_to_open(&self, cx: &mut Context<'_>) {
        for &node in &self.spec.replicas[1..] {
            if !self.primary.is_closed() && self.primary.open_on().all(|open| open != node) {
                cx.send(node, Peer::Open);
                cx.set_timer(Timer::Open, cx.settings.ask_retry_us);
            }
        }
    }

    /// Notes that `node` has created its replica; ignores a repetition. If enough replicas exist,
    /// reports `Ready`, begins if the start is known, and starts replicating to `node` if the
    /// segment has begun.
    pub fn on_opened(&mut self, node: NodeId, cx: &mut Context<'_>) {
        if !self.spec.replicas.contains(&node) || !self.primary.opened(node) {
            return;
        }
        cx.span_as_new("successor.open", self.timings.opening_since.take());
        cx.report(Report::Ready {
            segment: cx.segment,
            open_on: self.primary.open_on().collect(),
            incarnation: cx.incarnation,
        });
        if let Some((from, begin)) = self.pending_start.early_begin.take() {
            self.on_begin(from, begin, cx);
        }
        self.try_to_begin(cx);
        self.start_replicating_to(node, cx);
    }

    /// Begins the segment by `msg`, a [`Peer::Begin`] from the old primary or a recovery agent.
    /// Returns `Some` if it answered `Begun`, as it also does for a repetition. Keeps the message
    /// for later while the segment is opening. Ignores a wrong sender, table hash or start.
    pub fn on_begin(&mut self, from: NodeId, msg: Peer, cx: &mut Context<'_>) -> Option<()> {
        if self.primary.phase() == Phase::Opening {
            self.pending_start.early_begin = Some((from, msg));
            return None;
        }
        let Peer::Begin {
            prior,
            begin_right,
            end,
            delta,
            removed,
            table_hash,
            pace,
        } = msg
        else {
            return None;
        };
        if self.primary.start().is_none() {
            // `delta` is relative to the early table, or is the whole table. If the early table was
            // lost, no hash matches, and the repeated `Begin` brings the whole table.
            let early = self.pending_start.early_table.clone();
            let mut bases = early.into_iter().chain([ProducerTable::default()]);
            let table = bases.find_map(|mut table| {
                table.apply_delta(&delta, &removed);
                (table.stable_hash() == table_hash).then_some(table)
            })?;
            self.primary.begin(Some(prior), begin_right, end).ok()?;
            self.start_writing(table, pace, cx);
        }
        // A different start means that metad has overruled the sender.
        (self.start() == end).then(|| cx.send(from, Peer::Begun { start: end }))
    }

    /// Notes that `from` durably holds the seal entry of `prior`, if that is the old segment. An
    /// ack quorum of such votes opens the gate, so that this segment may commit. Also takes the
    /// start from the entry, unless a recovery prepared this segment.
    pub fn on_seal_held(
        &mut self,
        from: NodeId,
        prior: SegmentId,
        seal: SealEntry,
        cx: &mut Context<'_>,
    ) {
        if self.spec.prior == Some(prior) {
            self.primary.vote(from, seal);
            if self.spec.begin_right == BeginRight::Primary {
                self.learn_start(seal.end, Some(seal.table_hash), cx);
            }
            cx.settle_later();
        }
    }

    /// Acts on metad's decision on the old segment, if there is one. If it chose this segment, the
    /// gate opens and the segment tries to begin. Otherwise the primary closes and redirects its
    /// streams.
    pub fn on_prior_sealed(&mut self, cx: &mut Context<'_>) {
        let prior = cx.metadata.prior(cx.segment);
        let Some(decision) = prior.and_then(|prior| prior.state.decision()) else {
            return;
        };
        if prior.is_some_and(|prior| prior.lost()) {
            self.primary.prior_lost(decision);
        } else {
            self.primary.prior_decided(decision);
        }
        if decision.next == cx.segment {
            self.learn_start(decision.end, None, cx);
        }
        if self.primary.is_closed()
            && let Some(redirection) = cx.metadata.redirection(cx.segment)
        {
            cx.move_streams_unanswered(redirection);
        }
        cx.settle_later();
    }

    /// Notes a start that did not come with `Begin`, and tries to begin. Does nothing once begun.
    /// `hash` is the hash of the producer table at `start`, if known.
    pub(super) fn learn_start(&mut self, start: Offset, hash: Option<u64>, cx: &mut Context<'_>) {
        if self.primary.start().is_none() && !traps::active(Trap::BeginSentOnce) {
            self.pending_start.offset = Some(start);
            self.pending_start.table_hash = hash;
            self.try_to_begin(cx);
        }
    }

    /// If the segment is ready and its start is known, begins or asks for the producer table.
    fn try_to_begin(&mut self, cx: &mut Context<'_>) {
        let pending = &mut self.pending_start;
        let (Some(start), Phase::Ready) = (pending.offset, self.primary.phase()) else {
            return;
        };
        let is_final = |table: &mut ProducerTable| pending.table_hash == Some(table.stable_hash());
        if let Some(table) = pending.early_table.take_if(is_final) {
            return self.begin_at(start, table, cx);
        }
        pending.table_rounds += 1;
        let table_lost = pending.table_rounds > TABLE_ROUNDS_AFTER_LOSS
            && losses_before(&self.spec, start, cx) > 0;
        if self.spec.prior.is_none() || start == Offset(0) || table_lost {
            return self.begin_at(start, ProducerTable::default(), cx);
        }
        for source in table_sources(start, cx) {
            for &node in &source.replicas {
                cx.send(node, Peer::TableRequest { prior: source.id });
            }
        }
        cx.set_timer(Timer::Subscribe, cx.settings.begin_retry_us);
    }

    /// Takes the producer table that segment `source` has at offset `end`. Begins if that is the
    /// table at this segment's start. Otherwise keeps the old segment's table as the base for
    /// `Begin`.
    pub fn on_table(
        &mut self,
        source: SegmentId,
        end: Offset,
        snapshot: &TableSnapshot,
        cx: &mut Context<'_>,
    ) {
        let table = ProducerTable::from_snapshot(snapshot);
        let expected_hash = self.pending_start.table_hash;
        if self.pending_start.offset == Some(end)
            && expected_hash.is_none_or(|hash| hash == table.stable_hash())
            && table_sources(end, cx).iter().any(|spec| spec.id == source)
        {
            self.begin_at(end, table, cx);
        } else if self.primary.start().is_none() && self.spec.prior == Some(source) {
            self.pending_start.early_table = Some(table);
        }
    }

    fn begin_at(&mut self, start: Offset, table: ProducerTable, cx: &mut Context<'_>) {
        let spec = &self.spec;
        if self.primary.begin(spec.prior, spec.begin_right, start) == Ok(true) {
            self.start_writing(table, RollPace::default(), cx);
        }
    }

    /// Writes the start to all replicas, then a gap entry if one is due, then the held appends.
    fn start_writing(&mut self, mut table: ProducerTable, pace: RollPace, cx: &mut Context<'_>) {
        if traps::active(Trap::TableDropped) {
            table = ProducerTable::default();
        }
        self.marks.restart(cx.now, pace);
        self.timings.begun = Some(cx.now);
        self.pending_start = PendingStart::default();
        let segment = cx.segment;
        let start = self.start();
        let table = Some(table.snapshot());
        let request = WriteRequest::records(Epoch::PRIMARY, start, start..start);
        self.replica.write(cx.me, request, table, Bytes::new(), cx);
        for node in self.primary.open_on().collect::<Vec<_>>() {
            self.start_replicating_to(node, cx);
        }
        self.write_gap_if_due(cx);
        self.admit_held(cx);
        if !self.primary.gate().is_open() {
            cx.set_timer(Timer::Subscribe, cx.settings.begin_retry_us);
            cx.ensure_timer(Timer::Stall, cx.settings.stall_patience_us);
        }
        cx.settle_later();
        if let Some(trace) = cx.metadata.trace_starting(segment) {
            cx.out.push(Effect::Fresh { segment, trace });
        }
    }

    /// After an accepted loss, skips enough offsets that none that a reader may have seen is used
    /// again (invariant R7). An empty predecessor that followed a loss has no gap entry in the log,
    /// so its gap is added to this one.
    fn write_gap_if_due(&mut self, cx: &mut Context<'_>) {
        let span = losses_before(&self.spec, self.start(), cx) * LOSS_GAP;
        if span > 0 {
            // An earlier lineage may have accepted losses of which this one knows nothing.
            let span = span + self.start().until(Lineage::unused_offset(cx.segment));
            let base = self.primary.assign(span);
            let entry = batch::gap(base, span).expect("offsets suffice for a million losses");
            self.write(Chunk::new(base..base.plus(span), entry), None, cx);
        }
    }

    /// Asks the old segment's replicas to send `SealHeld`, and asks again for a missing producer
    /// table. Repeats until the segment has begun and its gate is open, or the primary closes. Does
    /// nothing without a view of an old segment.
    pub fn subscribe_to_seal(&mut self, cx: &mut Context<'_>) {
        let watcher = cx.segment;
        let begun = self.primary.start().is_some();
        let finished = self.primary.is_closed() || (begun && self.primary.gate().is_open());
        let Some(prior) = cx.metadata.prior(watcher).filter(|_| !finished) else {
            return;
        };
        for &node in &prior.spec.replicas {
            cx.send_about(prior.spec.id, node, Peer::SubscribeSeal { watcher });
        }
        // Before the segment begins, no append waits for the gate.
        let retry_us = cx.settings.ask_retry_us;
        let delay_us = if begun {
            retry_us
        } else {
            cx.unhurried_us(8 * retry_us)
        };
        cx.set_timer(Timer::Subscribe, delay_us);
        self.try_to_begin(cx);
    }

    /// Subscribes again if the gate is closed and `peer`, which has just reconnected, holds a
    /// replica of the old segment.
    pub fn resubscribe_at(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        let prior = cx.metadata.prior(cx.segment);
        let is_voter = prior.is_some_and(|prior| prior.spec.replicas.contains(&peer));
        if is_voter && !self.primary.gate().is_open() {
            self.subscribe_to_seal(cx);
        }
    }
}

/// Counts the accepted losses that a segment with this `spec` and `start` follows, directly or
/// after empty segments.
fn losses_before(spec: &SegmentSpec, start: Offset, cx: &Context<'_>) -> u64 {
    let predecessors = cx.metadata.predecessors(cx.segment);
    let empty = predecessors.take_while(|view| view.state.start() == Some(start));
    let rights = empty
        .map(|view| view.spec.begin_right)
        .chain([spec.begin_right]);
    rights
        .filter(|it| matches!(it, BeginRight::Loss(_)))
        .count() as u64
}

/// Returns the segments that end with the producer table at `offset`: the predecessors, back to and
/// including the first that is not known to be empty.
fn table_sources<'a>(offset: Offset, cx: &Context<'a>) -> Vec<&'a SegmentSpec> {
    let mut sources = Vec::new();
    for view in cx.metadata.predecessors(cx.segment) {
        sources.push(&view.spec);
        if !matches!(view.state, SegmentState::Sealed { start, .. } if start == offset) {
            break;
        }
    }
    sources
}
