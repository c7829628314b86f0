//! The shell around one range's [`RangeForwarder`], with its clients and its upstreams (the append
//! streams to primaries).
//!
//! Any task may step the core. It carries out the effects under the same lock and without waiting,
//! so that they keep the core's order.

use super::recent_acks::RecentAcks;
use super::spans::AppendSpans;
use super::stamped::with_stamp;
use super::times::AppendTimes;
use super::upstream::{UpstreamOwner, UpstreamSender};
use crate::cluster::awaited::Wait;
use crate::cluster::ends::KnownEnd;
use crate::cluster::replica::ReplicaAddress;
use crate::cluster::state::Cluster;
use crate::process::topic_metrics::TopicMetrics;
use parking_lot::Mutex;
use router_core::forwarder::{
    ClientAppend, ClientStream, Effect, Input, RangeForwarder, Sequencing, UpstreamId,
};
use seamlog_transport::clock::unix_ms;
use seamlog_transport::pool::Share;
use seamlog_transport::runner::Runner;
use seamlog_wire::batch::{BatchHeader, has_transactions};
use seamlog_wire::frame::Frame;
use seamlog_wire::gauges::AckSecond;
use seamlog_wire::msg::ToSegd;
use seamlog_wire::roll::RollPause;
use seamlog_wire::topic::Timestamps;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Offset, RangeId, SegmentId, TraceContext, WireError};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

/// An estimate of the memory that an unanswered append takes besides its batch.
const APPEND_BYTES: usize = 256;

/// A range that clients of this router produce to.
pub struct ActiveRange {
    pub id: RangeId,
    pub cluster: Arc<Cluster>,
    pub metrics: Arc<TopicMetrics>,
    end: Arc<KnownEnd>,
    state: Mutex<RangeState>,
    /// Wakes the appends that wait because the range is at its in-flight limit.
    room: Notify,
    /// Ends the range's task.
    closed: CancellationToken,
}

struct RangeState {
    runner: Runner<RangeForwarder>,
    clients: HashMap<ClientStream, ProducingClient>,
    /// The append streams to the primaries of segments.
    upstreams: HashMap<UpstreamId, UpstreamSender>,
    /// When `has_expired` first found neither clients nor unanswered appends. `None` before that,
    /// and again once a client joins.
    idle_since: Option<Instant>,
    /// The trace spans of the unanswered sampled appends.
    spans: AppendSpans,
    acks: RecentAcks,
    times: AppendTimes,
    is_group_log: bool,
    /// Set while a group's log has unanswered appends, so that metad learns of a long wait.
    wait: Option<Wait>,
}

/// The outcome of one append.
pub struct Answer {
    pub range: RangeId,
    /// The number that the listener gave the append.
    pub seq: u64,
    /// The offset of the batch's first record, or why the append failed.
    pub result: Result<Offset, WireError>,
    /// The timestamp of all its records, if the router has set one.
    pub append_time_ms: Option<i64>,
    pub trace: Option<TraceContext>,
}

/// Carries answers to one producing client. The range drops it after the last answer.
pub trait AnswerSink: Send {
    /// Writes or queues `answer`. The range calls this under its lock, so it must neither wait nor
    /// call the range. After an error the client gets no more answers, and the listener must end
    /// its stream.
    fn try_send(&self, answer: Answer) -> Result<(), SinkError>;
}

/// Why a client cannot take an answer.
pub enum SinkError {
    /// The client has left too many answers unread.
    Full,
    /// The client is gone.
    Closed,
}

/// The range's end of one client's produce stream.
struct ProducingClient {
    answers: Box<dyn AnswerSink>,
    /// Counts the client's appends that have no answer yet.
    unanswered: u64,
    /// True once the client has sent its last append. The stream then ends with the last answer.
    finished: bool,
}

/// One range's entry in `/status`.
#[derive(serde::Serialize)]
pub struct RangeStatus {
    pub range: RangeId,
    /// The segment that gets appends, if the range has one.
    pub head: Option<SegmentId>,
    /// The open produce streams.
    pub clients: usize,
    /// The unanswered appends, queued or sent.
    pub inflight_batches: usize,
    pub inflight_bytes: usize,
    /// All append streams to segd nodes.
    pub upstreams: usize,
    /// The append streams to candidates.
    pub warm_streams: usize,
}

impl ActiveRange {
    /// Creates the range and spawns the task that gives it ticks and metadata changes.
    pub fn start(id: RangeId, cluster: Arc<Cluster>) -> Arc<Self> {
        let core = RangeForwarder::new(id, cluster.process.limits.forwarder(), rand::random());
        let state = RangeState {
            runner: Runner::new(core, cluster.process.clock),
            clients: HashMap::new(),
            upstreams: HashMap::new(),
            idle_since: None,
            spans: AppendSpans::default(),
            acks: RecentAcks::default(),
            times: AppendTimes::default(),
            is_group_log: cluster.is_group_log(id),
            wait: None,
        };
        let metrics = cluster
            .process
            .topics
            .of(cluster.metadata.read().topic_name(id));
        let range = Arc::new(ActiveRange {
            id,
            metrics,
            end: cluster.ends.of(id),
            cluster,
            state: Mutex::new(state),
            room: Notify::new(),
            closed: CancellationToken::new(),
        });
        seamlog_work::spawn(range.clone().run());
        range
    }

    async fn run(self: Arc<Self>) {
        let mut metadata = self.cluster.metadata.subscribe(self.id);
        metadata.mark_changed();
        let alarm = self.state.lock().runner.alarm.clone();
        loop {
            tokio::select! {
                biased;
                () = self.closed.cancelled() => return,
                Ok(()) = metadata.changed() => self.step(Input::ChainChanged, None),
                () = alarm.rings() => self.step(Input::Tick, None),
            }
        }
    }

    /// Gives the core one input and carries out its effects. Answers to clients carry `trace`.
    pub fn step(self: &Arc<Self>, input: Input, trace: Option<TraceContext>) {
        self.step_locked(&mut self.state.lock(), input, trace);
    }

    fn step_locked(
        self: &Arc<Self>,
        state: &mut RangeState,
        mut input: Input,
        trace: Option<TraceContext>,
    ) {
        match &mut input {
            Input::Append(append) => {
                state.spans.begin(append);
                let client = state.clients.entry(append.client);
                client.and_modify(|client| client.unanswered += 1);
            }
            Input::ClientGone { client } => {
                state.clients.remove(client);
                state.spans.end_all(*client);
            }
            Input::UpstreamBroken { up } => drop(state.upstreams.remove(up)),
            Input::FromSegd { .. } | Input::ChainChanged | Input::Tick => {}
        }
        let core = &state.runner.machine;
        let inflight = core.inflight_batches();
        let before = core.counters();
        let had_quorum = !core.lacks_quorum();
        let roll = core.roll_under_way();
        state.spans.roll = roll.and_then(|next| self.cluster.metadata.read().trace_into(next));
        state.runner.step(input, &self.cluster.metadata.read());
        while let Some(effect) = state.runner.next_effect() {
            self.carry_out(state, effect, trace);
        }
        let core = &state.runner.machine;
        self.cluster
            .process
            .metrics
            .add_forwarder(&before, &core.counters());
        if core.inflight_batches() < inflight || (had_quorum && core.lacks_quorum()) {
            self.room.notify_waiters();
            state.wait = None;
        }
        if state.is_group_log && state.wait.is_none() && core.inflight_batches() > 0 {
            state.wait = Some(self.cluster.awaited.begin(self.id));
        }
    }

    fn carry_out(
        self: &Arc<Self>,
        state: &mut RangeState,
        effect: Effect,
        trace: Option<TraceContext>,
    ) {
        let range = self.id;
        let mut append_time_ms = None;
        let (client, seq, result) = match effect {
            Effect::OpenUpstream { up, segment, node } => {
                let primary = ReplicaAddress {
                    range,
                    segment,
                    node,
                };
                let upstream =
                    UpstreamSender::open(self.cluster.clone(), self.clone(), up, primary);
                state.upstreams.insert(up, upstream);
                return;
            }
            Effect::Send {
                up,
                segment,
                seq,
                mut payload,
                stamp,
                resumes,
                trace,
            } => {
                if let Some(upstream) = state.upstreams.get_mut(&up) {
                    if let Some(stamp) = stamp {
                        payload = with_stamp(payload, stamp);
                    }
                    if has_transactions(&payload) {
                        self.cluster.open_ranges.note(range, self.end.get());
                    }
                    let msg = match resumes {
                        true => ToSegd::Resume { seq },
                        false => ToSegd::Append { seq },
                    };
                    let frame = Frame::new(msg).range(range);
                    upstream.send(frame.segment(segment).payload(payload).trace(trace));
                }
                return;
            }
            Effect::CloseUpstream { up, .. } => return drop(state.upstreams.remove(&up)),
            Effect::Paused {
                next,
                took_us,
                ended,
            } => {
                self.metrics.topic_roll_pause_seconds.observe_us(took_us);
                let ago_ms = self.cluster.process.clock.now().since(ended) / 1000;
                let pause = RollPause {
                    took_us,
                    ended_unix_ms: unix_ms().saturating_sub(ago_ms),
                };
                return self.cluster.pauses.add([(next, pause)]);
            }
            Effect::AckClient {
                client,
                seq,
                base_offset,
                payload,
                took_us,
            } => {
                let header = BatchHeader::parse(&payload).expect("the batch was verified");
                self.end.note_transactions(header.is_transactional);
                if !traps::active(Trap::WatermarkIgnoresAcks) {
                    self.end.raise(base_offset.plus(header.span));
                }
                append_time_ms = state.times.of_ack(&header, base_offset);
                self.metrics.topic_ack_seconds.observe_us(took_us);
                state.acks.add(unix_ms(), took_us);
                (client, seq, Ok(base_offset))
            }
            Effect::FailClient { client, seq, error } => {
                self.metrics.topic_append_failures.inc();
                if error.is_unknown_producer() {
                    self.cluster.process.metrics.unknown_producers.inc();
                }
                (client, seq, Err(error))
            }
        };
        let trace = trace.or(state.spans.end(client, seq));
        let answer = Answer {
            range,
            seq,
            result,
            append_time_ms,
            trace,
        };
        self.reply(state, client, answer);
    }

    /// Sends an answer. Drops the client after its last answer, or if it cannot take this one.
    fn reply(&self, state: &mut RangeState, id: ClientStream, answer: Answer) {
        let Some(client) = state.clients.get_mut(&id) else {
            return;
        };
        client.unanswered = client.unanswered.saturating_sub(1);
        let sent = client.answers.try_send(answer);
        if let Err(SinkError::Full) = sent {
            self.cluster.process.metrics.slow_clients.inc();
        }
        if sent.is_err() || (client.finished && client.unanswered == 0) {
            state.clients.remove(&id);
        }
    }

    /// Adds a client's produce stream, and resets the range's idle time.
    pub fn join(&self, id: ClientStream, answers: Box<dyn AnswerSink>) {
        let client = ProducingClient {
            answers,
            unanswered: 0,
            finished: false,
        };
        let mut state = self.state.lock();
        state.idle_since = None;
        state.clients.insert(id, client);
    }

    /// Waits for room, and gives `append` to the core, which refuses it if there still is none.
    /// Returns the head at that moment. The batch counts against `writer`.
    ///
    /// A batch that the router numbers waits for its whole timeout, because the next one would
    /// overtake it after a refusal. Any other waits for `limits.room_wait_ms` at most. The wait
    /// postpones the deadline.
    pub async fn admit(
        self: &Arc<Self>,
        mut append: ClientAppend,
        timestamps: Timestamps,
        writer: &Arc<Share>,
    ) -> Option<SegmentId> {
        let process = &self.cluster.process;
        let patience = match append.sequencing {
            Sequencing::ByRouter { .. } => {
                Duration::from_micros(append.deadline.since(append.received))
            }
            Sequencing::Strict | Sequencing::MayResume => {
                Duration::from_millis(process.limits.room_wait_ms)
            }
        };
        let mut give_up_at = None;
        let mut is_late = false;
        loop {
            // One lock covers the check and the step, so that no other task takes the room.
            let freed = {
                let state = &mut *self.state.lock();
                let core = &mut state.runner.machine;
                core.limit_inflight_bytes(process.limits.range_bytes(writer.load()));
                if is_late || !core.needs_room_for(&append) {
                    if give_up_at.is_some() {
                        let waited_us = process.clock.now().since(append.received);
                        append.deadline = append.deadline.after_us(waited_us);
                    }
                    if timestamps == Timestamps::AppendTime {
                        append.payload = state.times.stamp(append.payload, unix_ms());
                    }
                    let held = writer.force(append.payload.len() + APPEND_BYTES);
                    append.payload = held.attach_to(append.payload);
                    self.step_locked(state, Input::Append(append), None);
                    return state.runner.machine.head();
                }
                self.room.notified()
            };
            let until = *give_up_at.get_or_insert_with(|| {
                process.metrics.waits_for_room.inc();
                Instant::now() + patience
            });
            is_late = timeout_at(until, freed).await.is_err();
        }
    }

    /// Notes that a client has sent its last append. Its stream ends with the last answer, or at
    /// once if none is outstanding.
    pub fn finish(&self, id: ClientStream) {
        let clients = &mut self.state.lock().clients;
        match clients.get_mut(&id) {
            Some(client) if client.unanswered > 0 => client.finished = true,
            _ => drop(clients.remove(&id)),
        }
    }

    /// Returns true if the range has been unused for `idle`, or is unused and its topic is deleted.
    /// The idle time starts with the first call that finds the range unused.
    pub fn has_expired(&self, idle: Duration) -> bool {
        let deleted = self.cluster.metadata.read().deleted(self.id);
        let state = &mut *self.state.lock();
        let unused = state.clients.is_empty() && state.runner.machine.inflight_batches() == 0;
        unused && (deleted || state.idle_since.get_or_insert_with(Instant::now).elapsed() >= idle)
    }

    pub fn recent_acks(&self, unix_ms: u64) -> Vec<AckSecond> {
        self.state.lock().acks.until(unix_ms)
    }

    pub fn status(&self) -> RangeStatus {
        let state = self.state.lock();
        let core = &state.runner.machine;
        RangeStatus {
            range: self.id,
            head: core.head(),
            clients: state.clients.len(),
            inflight_batches: core.inflight_batches(),
            inflight_bytes: core.inflight_bytes(),
            upstreams: state.upstreams.len(),
            warm_streams: core.warm_streams(),
        }
    }

    /// Ends the range's task, closes its append streams and forgets its clients, without answering
    /// their outstanding appends.
    pub fn close(&self) {
        self.closed.cancel();
        let mut state = self.state.lock();
        state.upstreams.clear();
        state.clients.clear();
    }
}

impl UpstreamOwner for ActiveRange {
    fn take(self: &Arc<Self>, input: Input, trace: Option<TraceContext>) {
        self.step(input, trace);
    }

    fn with_upstream<T>(
        &self,
        up: UpstreamId,
        action: impl FnOnce(&mut UpstreamSender) -> T,
    ) -> Option<T> {
        self.state.lock().upstreams.get_mut(&up).map(action)
    }
}
