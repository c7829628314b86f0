//! The task that owns the node's core: it receives events from all other tasks, steps the core and
//! carries out its effects.

use crate::control::metad::MetadLink;
use crate::node::links::PeerLinks;
use crate::node::load::LoadMeter;
use crate::node::traces::NodeTraces;
use crate::process::background::Background;
use crate::process::completions::Completions;
use crate::process::health::NodeHealth;
use crate::process::inbox::{AppendStream, Inbox, NodeEvent, RepairFacts};
use crate::process::metrics::NodeMetrics;
use crate::store::Store;
use bytes::Bytes;
use seamlog_transport::clock::Clock;
use seamlog_transport::runner::Runner;
use seamlog_wire::copies::Repair;
use seamlog_wire::frame::Frame;
use seamlog_wire::meta::{MetaItem, NodeState, SegmentView};
use seamlog_wire::{Offset, SegmentId, Tick};
use segd_core::io::{Effect, Input, StreamId};
use segd_core::node::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The most queued events to handle before the loop awaits again.
const BURST: usize = 256;
/// The longest sleep of an idle loop.
const IDLE_POLL_US: u64 = 500_000;
/// How often the loop checks whether a disk that fell behind has caught up.
const BEHIND_POLL_US: u64 = 5_000;
/// The shortest interval at which the loop publishes its load.
const UPKEEP_US: u64 = 200_000;

/// The core together with everything that carries out its effects.
pub struct NodeLoop {
    /// Holds the core, its pending effects and the alarm for its next deadline.
    pub runner: Runner<Node>,
    pub store: Arc<Store>,
    /// The senders of this loop's own queues, for completions of the work that it starts.
    pub inbox: Inbox,
    /// Receives from [`Inbox::network`].
    pub network: mpsc::Receiver<NodeEvent>,
    /// Receives from [`Inbox::internal`].
    pub internal: mpsc::UnboundedReceiver<NodeEvent>,
    /// The outgoing connections to other nodes.
    pub links: PeerLinks,
    /// Sends the core's reports to metad.
    pub metad: Arc<MetadLink>,
    pub counters: Arc<NodeMetrics>,
    /// Where the loop publishes its load and a disk failure, for heartbeats and `/healthz`.
    pub health: Arc<NodeHealth>,
    /// The open append streams.
    pub streams: BTreeMap<StreamId, AppendStream>,
    /// Reports finished journal writes back to this loop, in the order of their requests.
    pub completions: Arc<Completions>,
    /// Learns from this loop how long appends wait.
    pub background: Background,
    /// Sees every input and effect, and makes tracing spans of them.
    pub traces: NodeTraces,
    pub clock: Clock,
}

impl NodeLoop {
    /// Runs until `stop` is cancelled. Returns the segments whose replica here may lack
    /// acknowledged records, for [`Store::shutdown`].
    pub async fn run(mut self, stop: CancellationToken) -> BTreeSet<SegmentId> {
        let mut upkeep_due = Tick(0);
        let mut was_behind = false;
        let mut meter = LoadMeter::default();
        self.health.writes.get_or_init(|| self.completions.clone());
        loop {
            let now = self.clock.now();
            if now >= upkeep_due {
                upkeep_due = Tick(now.0 + UPKEEP_US);
                *self.health.lagging.lock() = self.runner.machine.lagging_followers();
                *self.health.load.lock() = self.runner.machine.load(now);
                let limit = self.background.limit_bytes_per_s().unwrap_or(0);
                self.counters.background_limit_bytes.set(limit as i64);
                let report = meter.report(now, &mut self.runner.machine, &self.background);
                if let Some(mut report) = report {
                    self.counters.busy_percent.set(report.busy_percent.into());
                    self.counters.stored_bytes.inc_by(report.stored_bytes);
                    if self.health.space.lock().wants_head_sizes {
                        report.head_sizes = self.runner.machine.head_sizes();
                    }
                    *self.health.load_report.lock() = Some(report);
                }
                self.take(NodeEvent::Input(Input::CheckIdle));
                self.settle();
            }
            // While the disk is behind, peers and routers wait. This bounds the node's memory.
            let behind = self.store.is_behind();
            if std::mem::replace(&mut was_behind, behind) != behind {
                let since = behind.then(tokio::time::Instant::now);
                let ended = std::mem::replace(&mut *self.health.behind_since.lock(), since);
                meter.count_behind(ended.map(|since| since.elapsed()).unwrap_or_default());
            }
            let poll_us = if behind { BEHIND_POLL_US } else { IDLE_POLL_US };
            self.runner.alarm.ring_by(Some(Tick(now.0 + poll_us)));
            let event = tokio::select! {
                biased;
                () = stop.cancelled() => return self.runner.machine.unknown_tails(),
                Some(event) = self.internal.recv() => event,
                Some(event) = self.network.recv(), if !behind => event,
                () = self.runner.alarm.rings() => NodeEvent::Input(Input::Tick),
            };
            self.take_burst(event);
        }
    }

    /// Handles `first` and the events queued after it. Consecutive steps of appends share one call
    /// of `settle`, so that one message to each follower covers them all. Any other event gets its
    /// own, because it may depend on the effects before it.
    fn take_burst(&mut self, first: NodeEvent) {
        let mut next = Some(first);
        let mut taken = 0;
        while let Some(event) = next {
            let may_share = event.is_step_of_append();
            self.take(event);
            taken += 1;
            if !may_share {
                self.settle();
            }
            next = (taken < BURST).then(|| self.try_recv()).flatten();
            if may_share && !next.as_ref().is_some_and(NodeEvent::is_step_of_append) {
                self.settle();
            }
        }
    }

    fn settle(&mut self) {
        self.runner.settle(&());
        while let Some(mut effect) = self.runner.next_effect() {
            self.traces.on_effect(&mut effect);
            self.carry_out(effect);
        }
    }

    fn try_recv(&mut self) -> Option<NodeEvent> {
        match self.internal.try_recv() {
            Err(_) if !self.store.is_behind() => self.network.try_recv().ok(),
            internal => internal.ok(),
        }
    }

    fn take(&mut self, event: NodeEvent) {
        let mut input = match event {
            NodeEvent::Input(input) | NodeEvent::Traffic(input, _) => input,
            NodeEvent::StreamOpen(stream, segment, handle) => {
                self.streams.insert(stream, handle);
                Input::StreamOpen { stream, segment }
            }
            NodeEvent::CopyChanged(segment) => {
                // Look now, because the core may have had the copy deleted meanwhile.
                let Some(copy) = self.store.log(segment).and_then(|log| log.copy()) else {
                    return;
                };
                self.counters.corruption_found.inc_by(copy.corrupt.into());
                Input::CopyChanged { segment, copy }
            }
            NodeEvent::Delete(order, sent) => Input::Delete {
                order,
                age_us: sent.age_us(),
            },
            NodeEvent::Flush(_done) => return,
            NodeEvent::Repair(order, reply) => return drop(reply.send(self.repair_facts(&order))),
            NodeEvent::Chain(first, count, reply) => {
                let view = |id| self.runner.machine.view(id);
                let next = |it: &SegmentView| view(it.object.as_ref().and(it.next_in_chain())?);
                let chain = std::iter::successors(view(first), next).take(count);
                return drop(reply.send(chain.collect()));
            }
            NodeEvent::IsUnfenced(segment, reply) => {
                let _ = reply.send(self.runner.machine.is_unfenced(segment));
                return;
            }
            NodeEvent::Producers(segment, reply) => {
                return drop(reply.send(self.runner.machine.producers(segment)));
            }
            NodeEvent::Gauge(segment, reply) => {
                let gauge = self.runner.machine.gauge(self.clock.now(), segment);
                let _ = reply.send(gauge); // This fails only if the node stops.
                return;
            }
            NodeEvent::Link(node, connection) => {
                self.health.reach.set_outgoing(node, connection.is_some());
                self.health
                    .silent_peers
                    .lock()
                    .set_connection(node, connection.clone());
                self.links.set_connection(node, connection.clone());
                if connection.is_none() {
                    return;
                }
                Input::PeerUp(node)
            }
        };
        match &input {
            Input::Meta(update) => {
                if update.reset {
                    self.store.cancel_unlisted_parts(&update.items);
                }
                for item in &update.items {
                    self.dial_if_peer(item);
                    if let MetaItem::Segment(view) = item
                        && !self.may_repair(view)
                    {
                        self.store.cancel_part(view.spec.id);
                    }
                }
            }
            Input::Persisted { token } => self.background.on_persisted(*token),
            Input::StreamClosed { stream } => drop(self.streams.remove(stream)),
            Input::JournalFailed => self.health.disk_failed.store(true, Ordering::Relaxed),
            _ => {}
        }
        self.traces.on_input(&mut input);
        self.runner.take(input, &());
    }

    /// Returns whether this node may still have to build a copy of the segment. A compactor of a
    /// compaction need not be a holder of its outputs.
    fn may_repair(&self, view: &SegmentView) -> bool {
        let is_holder = view.holders.contains(&self.runner.machine.id());
        (is_holder || view.off_chain) && !view.state.is_discarded()
    }

    fn repair_facts(&self, order: &Repair) -> RepairFacts {
        RepairFacts {
            view: self.runner.machine.view(order.segment),
            copy: self.runner.machine.copy_state(order.segment),
            is_disputed: self.runner.machine.disputes(order.segment),
            sources: order
                .sources
                .iter()
                .filter_map(|node| self.links.peer(*node))
                .collect(),
        }
    }

    /// Dials every live node as soon as metad names it, so that no roll waits for a handshake.
    fn dial_if_peer(&mut self, item: &MetaItem) {
        if let MetaItem::Node(peer) = item
            && peer.id != self.runner.machine.id()
            && peer.state != NodeState::Dead
        {
            self.links.dial(peer);
            self.health.silent_peers.lock().watch(peer);
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Persist {
                token,
                segment,
                writes,
                durability,
            } => {
                self.background.on_persist(token, &writes);
                let Self {
                    store, completions, ..
                } = self;
                if let Err(error) = store.persist(token, segment, &writes, durability, completions)
                {
                    tracing::error!(%error, "a journal append failed");
                    self.inbox.push(Input::JournalFailed);
                }
            }
            Effect::Read {
                token,
                segment,
                from,
                max_bytes,
            } => {
                let store = Arc::clone(&self.store);
                let inbox = self.inbox.clone();
                seamlog_work::blocking(move || {
                    let read = store.read(segment, from, max_bytes);
                    let (base, next, payload) = read.unwrap_or_else(|error| {
                        tracing::debug!(%error, "cannot read records for another replica");
                        (from, from, Bytes::new())
                    });
                    inbox.push(Input::ReadDone {
                        token,
                        base,
                        next,
                        payload,
                    });
                });
            }
            Effect::Send {
                to,
                segment,
                msg,
                payload,
                trace,
            } => {
                let frame = Frame::new(msg).segment(segment).payload(payload);
                if !self.links.send(to, frame.trace(trace)) {
                    self.counters.messages_dropped.inc();
                }
            }
            Effect::Reply {
                stream,
                reply,
                trace,
            } => {
                // A router that does not read its replies loses its stream and delays nobody else.
                let frame = Frame::new(reply).trace(trace);
                if let Some(handle) = self.streams.get_mut(&stream)
                    && let form = std::mem::take(&mut handle.form)
                    && handle.replies.try_send(frame.form(form)).is_err()
                {
                    self.close_stream(stream);
                    self.counters.slow_streams.inc();
                }
            }
            Effect::CloseStream { stream } => self.close_stream(stream),
            Effect::Publish {
                segment,
                start,
                committed,
                decision,
                open_from,
                serves,
            } => {
                self.store.publish(segment, |published| {
                    published.start = published.start.or(start);
                    let visible = if serves { committed } else { Offset(0) };
                    let reached = published.committed.max(visible);
                    // Only an accepted loss changes a decision or lowers the high watermark.
                    published.committed = decision.map_or(reached, |decision| decision.end);
                    published.decision = decision.or(published.decision);
                    (published.open_from, published.serves) = (open_from, serves);
                });
            }
            Effect::Moving { segment } => self
                .store
                .publish(segment, |published| published.switching = true),
            Effect::LogStart { range, start } => self.store.raise_log_start(range, start),
            Effect::Forget { segment, log_start } => {
                self.store.forget(segment, log_start);
                self.counters.segments_gone.inc();
                let trimmed = u64::from(log_start.is_some());
                self.counters.segments_trimmed.inc_by(trimmed);
            }
            Effect::Close {
                spec,
                start,
                decision,
                table,
            } => self.store.close(*spec, start, decision, table),
            Effect::ReadFooter { segment } => {
                let store = Arc::clone(&self.store);
                let inbox = self.inbox.clone();
                seamlog_work::blocking(move || inbox.push(store.read_footer(segment)));
            }
            Effect::CopyState { segment, state } => self.health.copies.lock().set(segment, state),
            Effect::Report { id, report, trace } => self.metad.report(id, report, trace),
            Effect::Fresh { segment, trace } => {
                self.store
                    .publish(segment, |published| published.roll_trace = Some(trace));
            }
            Effect::Step(_) => {} // `NodeTraces::on_effect` has recorded it.
            Effect::Count(counter) => self.counters.count(counter),
            Effect::Note { segment, error } => {
                self.counters.notes.inc();
                tracing::warn!(%segment, %error, "refused a message");
            }
        }
    }

    fn close_stream(&mut self, stream: StreamId) {
        if let Some(handle) = self.streams.remove(&stream) {
            handle.closed.cancel();
        }
    }
}
