//! A segd node: a map of segments, and the timers, reports, streams and disk queues that they
//! share.
//!
//! The node only routes. It finds the segment that an input concerns and calls that segment with a
//! `Context`, which gives no access to other segments. Two segments on one node exchange the same
//! messages as segments on different nodes, through a loopback queue.

pub(crate) mod context;
mod copies;
pub(crate) mod disk;
mod metadata;
pub(crate) mod reports;
pub(crate) mod room;
mod settings;
mod streams;
pub(crate) mod timers;
mod trace;
pub(crate) mod usage;
mod views;

pub use crate::segment::RestoredReplica;
pub use settings::NodeSettings;

use crate::io::{Effect, Input};
use crate::primary::Primary;
use crate::replica::Replica;
use crate::segment::{Chunk, PeerFrame, PendingAppend, Segment, Writer};
use context::{Context, SharedQueues};
use metadata::Metadata;
use seamlog_wire::gauges::HeadGauge;
use seamlog_wire::identity::Verdict;
use seamlog_wire::msg::Peer;
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{Epoch, Incarnation, Machine, NodeId, RangeId, SegmentId, Tick};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use usage::Usage;

/// Reads for followers wait while this many reads run.
const MAX_READS: usize = 16;

/// The effects that the shell has to carry out, in order.
pub type Outbox = Vec<Effect>;

/// How busy a node is. Heartbeats carry this to metad, for placement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The total append rate of the open segments whose primary is this node.
    pub write_bytes_per_s: u64,
    /// The number of replicas on this node whose end is not decided, candidates included.
    pub open_segments: u32,
}

/// The state machine of one segd process.
pub struct Node {
    id: NodeId,
    incarnation: Incarnation,
    settings: NodeSettings,
    /// The segments of which this node holds a replica or runs the recovery.
    segments: BTreeMap<SegmentId, Segment>,
    /// The keys of `segments` whose primary is this node, each after the segment that it follows.
    primaries: BTreeSet<(Option<SegmentId>, SegmentId)>,
    /// The closed and corrupt copies. A closed one (a sealed segment's finished file) has no entry
    /// in `segments`.
    copies: copies::Copies,
    /// The node's copy of metad's views.
    metadata: Metadata,
    /// metad's decision on which replicas on this disk the node may trust. Until it arrives, the
    /// node only serves sealed segments.
    verdict: Option<Verdict>,
    /// The timers, reports, streams, disk operations and loopback messages of all segments.
    queues: SharedQueues,
    /// Once this is set, the node ignores all inputs.
    journal_failed: bool,
    next_idle_check: Tick,
    /// The time of the current call to `take` or `settle`.
    now: Tick,
}

impl Machine for Node {
    type Input = Input;
    type Effect = Effect;
    type Shared = ();

    /// Applies the input, then fires the timers that are due.
    fn take(&mut self, now: Tick, input: Input, (): &(), out: &mut Outbox) {
        if self.journal_failed {
            return;
        }
        self.now = now;
        self.route(input, out);
        while let Some((id, timer)) = self.queues.timers.pop_due(now) {
            self.visit(id, out, |segment, cx| segment.on_timer(timer, cx));
        }
    }

    /// Delivers loopback messages, and lets each primary that changed commit, roll and replicate.
    fn settle(&mut self, now: Tick, (): &(), out: &mut Outbox) {
        self.now = now;
        loop {
            if let Some(frame) = self.queues.loopback.pop_front() {
                self.route_frame(frame, out);
            } else if let Some(id) = self.queues.unsettled.pop_first() {
                self.visit_writer(id, out, Writer::settle);
            } else if self.queues.disk.reads.len() < MAX_READS
                && self.queues.usage.sent_bytes < self.settings.sent_bytes
                && let Some((id, from, follower)) = self.queues.disk.catch_ups.pop_front()
            {
                self.visit_writer(id, out, |_, cx| {
                    cx.read(from, disk::ReadPurpose::CatchUp(follower))
                });
            } else {
                return;
            }
        }
    }

    fn next_deadline(&self) -> Option<Tick> {
        // A failed node ignores ticks. With a deadline, its shell would spin.
        self.queues.timers.next().filter(|_| !self.journal_failed)
    }
}

impl Node {
    /// Creates the node at the start of a process, from the replicas on its disk. All of them start
    /// as followers: the right to write or recover a segment ends with the process that had it.
    pub fn new(
        id: NodeId,
        incarnation: Incarnation,
        settings: NodeSettings,

        restored: Vec<RestoredReplica>,
    ) -> Self {
        let restore = |replica: RestoredReplica| (replica.spec.id, Segment::restored(replica));
        let mut node = Node {
            id,
            incarnation,
            settings,
            segments: restored.into_iter().map(restore).collect(),
            primaries: BTreeSet::new(),
            copies: Default::default(),
            metadata: Metadata::default(),
            verdict: None,
            queues: SharedQueues::default(),
            journal_failed: false,
            next_idle_check: Tick::default(),
            now: Tick::default(),
        };
        node.queues.usage = node.count_usage();
        node
    }

    fn count_usage(&self) -> Usage {
        let mut sum = Usage::default();
        for segment in self.segments.values() {
            sum.replace(Usage::default(), segment.usage());
        }
        sum
    }

    /// Calls `handler` with segment `id` and its context, and discards the result. An id that is
    /// not in the map gets an empty segment, and a segment that is empty afterwards leaves the map.
    fn visit<T>(
        &mut self,
        id: SegmentId,
        out: &mut Outbox,
        handler: impl FnOnce(&mut Segment, &mut Context<'_>) -> T,
    ) {
        let mut cx = Context {
            segment: id,
            now: self.now,
            me: self.id,
            incarnation: self.incarnation,
            settings: &self.settings,
            metadata: &self.metadata,
            verdict: self.verdict,
            copies: &mut self.copies,
            queues: &mut self.queues,
            out,
        };
        let mut entry = match self.segments.entry(id) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(Segment::default()),
        };
        let segment = entry.get_mut();
        let was_primary = segment.role.writer().map(Writer::prior);
        let usage = segment.usage();
        let state = segment.replica_state();
        handler(segment, &mut cx);
        if segment.replica_state() != state {
            segment.list_copy(&mut cx);
        }
        self.queues.usage.replace(usage, segment.usage());
        match (was_primary, segment.role.writer().map(Writer::prior)) {
            (None, Some(prior)) => _ = self.primaries.insert((prior, id)),
            (Some(prior), None) => _ = self.primaries.remove(&(prior, id)),
            _ => {}
        }
        if segment.is_empty() {
            entry.remove();
        }
    }

    /// Like [`Node::visit`], but does nothing unless this node is the segment's primary.
    fn visit_writer(
        &mut self,
        id: SegmentId,
        out: &mut Outbox,
        handler: impl FnOnce(&mut Writer, &mut Context<'_>),
    ) {
        self.visit(id, out, |segment, cx| {
            segment.role.writer_mut().map(|writer| handler(writer, cx))
        });
    }

    /// Calls `handler` for each segment whose primary is this node.
    fn visit_writers(&mut self, out: &mut Outbox, handler: impl Fn(&mut Writer, &mut Context<'_>)) {
        for (_, id) in self.primaries.clone() {
            self.visit_writer(id, out, &handler);
        }
    }

    fn route(&mut self, input: Input, out: &mut Outbox) {
        match input {
            Input::Meta(update) => self.on_meta(update, out),
            Input::Admitted(verdict) => self.on_admitted(verdict, out),
            // Their senders ask again.
            Input::Peer { .. } if self.verdict.is_none() => {}
            Input::PeerUp(peer) => {
                self.visit_writers(out, |writer, cx| writer.resend_to(peer, cx));
                self.visit_writers(out, |writer, cx| writer.resubscribe_at(peer, cx));
            }
            Input::Peer {
                from,
                segment,
                msg,
                payload,
                trace,
            } => {
                self.metadata.learn_trace(segment, &msg, trace);
                let frame = PeerFrame {
                    from,
                    segment,
                    msg,
                    payload,
                };
                self.route_frame(frame, out);
            }
            Input::StreamOpen { stream, segment } => {
                self.visit(segment, out, |segment, cx| segment.open_stream(stream, cx));
            }
            Input::Append {
                stream,
                seq,
                header,
                batch,
                resumes,
                trace,
            } => {
                let append = PendingAppend {
                    stream,
                    seq,
                    header,
                    batch,
                    resumes,
                    trace,
                };
                // The router resends to the successor what it sent on a stream that was moved.
                if let Some(open) = self.queues.streams.get(&stream).filter(|open| !open.moved) {
                    self.visit_writer(open.segment, out, |writer, cx| writer.on_append(append, cx));
                }
            }
            Input::StreamClosed { stream } => {
                if let Some(open) = self.queues.streams.remove(&stream) {
                    self.queues
                        .streams_by_segment
                        .remove(&(open.segment, stream));
                    self.visit_writer(open.segment, out, |writer, _| writer.forget_stream(stream));
                }
            }
            Input::Persisted { token } => {
                while let Some((id, write)) = self.queues.disk.pop_write_through(token) {
                    self.visit(id, out, |segment, cx| segment.on_persisted(write, cx));
                }
            }
            Input::ReadDone {
                token,
                base,
                next,
                payload,
            } => {
                if let Some((id, purpose)) = self.queues.disk.reads.remove(&token) {
                    let chunk = Chunk::new(base..next, payload);
                    self.visit(id, out, |segment, cx| segment.on_read(purpose, chunk, cx));
                }
            }
            Input::Delivered { segment } => self.visit_writer(segment, out, Writer::on_delivered),
            Input::JournalFailed => {
                self.journal_failed = true;
                self.visit_writers(out, |writer, _| writer.primary.end());
                let streams = self.queues.streams.keys();
                out.extend(streams.map(|&stream| Effect::CloseStream { stream }));
            }
            Input::ReportAnswered { id, done } => {
                if let Some(&segment) = self.queues.reports.traveling.get(&id) {
                    self.visit(segment, out, |_, cx| cx.report_answered(id, done));
                }
            }
            Input::CopyChanged { segment, copy } => {
                self.visit(segment, out, |segment, cx| {
                    segment.on_copy_changed(copy, cx)
                });
            }
            Input::FooterRead {
                segment,
                table,
                bytes,
            } => {
                self.visit(segment, out, |segment, cx| {
                    segment.on_footer(table, bytes, cx)
                });
            }
            Input::WrongDigest { segment, found } => {
                self.copies.wrong.insert(segment, found);
                self.visit(segment, out, Segment::on_view);
            }
            Input::Delete { order, age_us } => self.on_delete_order(&order, age_us, out),
            Input::DiskRoom(room) => self.on_disk_room(room, out),
            Input::CheckIdle => self.check_idle(out),
            Input::Tick => {}
        }
    }

    /// Passes a message to the segment that has to act on it. Four messages of a roll name one of
    /// its two segments in their frame, but are meant for the other.
    fn route_frame(&mut self, frame: PeerFrame, out: &mut Outbox) {
        let addressee = match frame.msg {
            Peer::Pong { nonce } => Some(SegmentId(nonce)),
            Peer::Begun { .. } => self.metadata.prior_id(frame.segment),
            Peer::TableRequest { prior } => Some(prior),
            Peer::SealHeld { seal } => Some(seal.next),
            _ => Some(frame.segment),
        };
        if let Some(id) = addressee {
            self.visit(id, out, |segment, cx| segment.on_frame(frame, cx));
        }
    }

    /// Panics if the node's state breaks an invariant. The simulator calls this after every input.
    pub fn assert_invariants(&self) {
        self.segments.values().for_each(Segment::assert_invariants);
        assert_eq!(self.queues.usage, self.count_usage());
    }

    pub fn load(&self, now: Tick) -> Load {
        Load {
            write_bytes_per_s: self.queues.written.per_s_at(now),
            open_segments: u32::try_from(self.queues.usage.undecided).unwrap_or(u32::MAX),
        }
    }

    /// Returns the work that this node's primaries have done for each range since the last call.
    pub fn take_range_work(&mut self) -> Vec<(RangeId, u64)> {
        self.queues.range_work.take()
    }

    /// Returns the size of each segment that has records, and whose primary is this process.
    pub fn head_sizes(&self) -> Vec<(SegmentId, u64)> {
        let size = |id| Some((id, self.segments.get(&id)?.role.writer()?.marks().bytes()));
        let sizes = self.primaries.iter().filter_map(|(_, id)| size(*id));
        sizes.filter(|(_, bytes)| *bytes > 0).collect()
    }

    /// Returns the segments whose replica may have lost acknowledged records in a crash, and
    /// therefore answers neither writers nor recovery agents. The shell saves this set for the next
    /// start.
    pub fn unknown_tails(&self) -> BTreeSet<SegmentId> {
        let unknown = self.replicas().filter(|replica| !replica.knows_end());
        unknown.map(Replica::id).collect()
    }

    fn replicas(&self) -> impl Iterator<Item = &Replica> {
        let segments = self.segments.values();
        segments.filter_map(|segment| Some(&segment.role.replica()?.state))
    }

    /// Returns how full `segment` is, and its bytes, if this process is its primary.
    pub fn gauge(&self, now: Tick, segment: SegmentId) -> Option<(HeadGauge, u64)> {
        let writer = self.segments.get(&segment)?.role.writer()?;
        Some((writer.marks().gauge(now, segment), writer.marks().bytes()))
    }

    /// Describes the producers of `segment`, if it is open and this process is its primary.
    pub fn producers(&self, segment: SegmentId) -> Option<Vec<ProducerState>> {
        self.segments.get(&segment)?.role.writer()?.producers()
    }

    /// Returns whether this node has a replica of `segment` that has surely heard neither of a
    /// recovery nor of an end.
    pub fn is_unfenced(&self, segment: SegmentId) -> bool {
        self.replica(segment).is_some_and(|it| {
            it.knows_end() && it.epoch() == Epoch::PRIMARY && it.decision().is_none()
        })
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns this node's replica of `segment`, if it has one.
    pub fn replica(&self, segment: SegmentId) -> Option<&Replica> {
        Some(&self.segments.get(&segment)?.role.replica()?.state)
    }

    /// Returns the primary's state if this process is the primary of `segment`. For tests and
    /// simulators.
    pub fn primary(&self, segment: SegmentId) -> Option<&Primary> {
        Some(&self.segments.get(&segment)?.role.writer()?.primary)
    }
}
