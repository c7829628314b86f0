//! The shell around one [`TailRelay`]: it reads from segd only as fast as the client takes records.
//! A slow client thus stops only its own streams, each with `limits.tail_window_bytes` buffered.

use crate::offsets::ReplicaAddress;
use crate::router::{Router, unavailable};
use crate::topic_metrics::TopicMetrics;
use crate::traces::record_span;
use bytes::Bytes;
use router_core::tail::{Effect, Input, TailRelay, TailStream};
use seam_transport::runner::Runner;
use seam_transport::stream::{FrameReader, FrameWriter};
use seam_transport::telemetry::OpenSpan;
use seam_wire::frame::Frame;
use seam_wire::msg::{FromRouter, FromSegd, ToSegd};
use seam_wire::{Offset, RangeId, TraceContext, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

/// After a write to the client that took longer, the relay restarts its silence timers.
const SLOW_CLIENT: Duration = Duration::from_millis(100);

/// Makes consecutive tails start at different replicas.
static NEXT_ROTATION: AtomicU64 = AtomicU64::new(0);

/// The exclusive end that a bounded tail reached, or `None` if the client left before that.
pub type TailResult = Result<Option<Offset>, WireError>;

/// A new stream from segd and its first frame, or `None` if it ended without one.
type OpenResult = Result<(FrameReader, Option<Frame<FromSegd>>), WireError>;

/// Writes the records from `start` up to but excluding `until`, or for ever with `None`, to
/// `client`. Fails if the core gives up or the router stops. The caller sends the last message.
pub async fn relay(
    router: &Arc<Router>,
    range: RangeId,
    start: Offset,
    until: Option<Offset>,
    client: &mut FrameWriter,
) -> TailResult {
    let rotation = NEXT_ROTATION.fetch_add(1, Ordering::Relaxed);
    let settings = router.limits.tail(until.is_some());
    let core = TailRelay::new(range, start, until, rotation, settings);
    let metrics = router.topics.of(router.metadata.read().topic_name(range));
    let relay = RelayLoop {
        router,
        metrics,
        range,
        runner: Runner::new(core, router.clock),
        client,
        readers: BTreeMap::new(),
        opening: JoinSet::new(),
        aborts: BTreeMap::new(),
        queries: JoinSet::new(),
        roll_trace: None,
        partial_frame: None,
    };
    relay.run().await
}

struct RelayLoop<'a> {
    router: &'a Arc<Router>,
    range: RangeId,
    metrics: Arc<TopicMetrics>,
    runner: Runner<TailRelay>,
    client: &'a mut FrameWriter,
    /// The open streams from segd: the current one and those of candidates.
    readers: BTreeMap<TailStream, FrameReader>,
    /// The tasks that each open a stream and read its first frame.
    opening: JoinSet<(TailStream, OpenResult)>,
    /// Cancels the task in `opening` of a stream that the core closes early.
    aborts: BTreeMap<TailStream, AbortHandle>,
    /// The running queries for the committed end. Each yields an `Input::Committed`.
    queries: JoinSet<Input>,
    /// The trace of a roll, if the last frame held the first records of its new segment.
    roll_trace: Option<TraceContext>,
    /// The stream and the received bytes of the frame that was still arriving at the last alarm.
    partial_frame: Option<(TailStream, usize)>,
}

impl RelayLoop<'_> {
    async fn run(mut self) -> TailResult {
        let mut metadata = self.router.metadata.subscribe(self.range);
        self.step(Input::ChainChanged);
        loop {
            while let Some(effect) = self.runner.next_effect() {
                if let Some(result) = self.carry_out(effect).await {
                    return result;
                }
            }
            let core = &self.runner.machine;
            let current = self.readers.iter_mut().find(|(id, _)| core.reads(**id));
            let read = async {
                let (stream, reader) = current?;
                Some((*stream, reader.read().await.unwrap_or(None)))
            };
            tokio::select! {
                biased;
                Some((stream, frame)) = read => self.on_frame(stream, frame),
                Some(task) = self.opening.join_next() => if let Ok((stream, result)) = task {
                    self.on_opened(stream, result);
                },
                Some(Ok(answer)) = self.queries.join_next() => self.step(answer),
                _ = metadata.changed() => self.step(Input::ChainChanged),
                () = self.runner.alarm.rings() => self.on_alarm(),
                _ = self.client.stopped() => return Ok(None),
                () = self.router.stop.cancelled() => {
                    return Err(unavailable("this router is stopping; use another one"));
                }
            }
        }
    }

    fn step(&mut self, input: Input) {
        let core = &self.runner.machine;
        let (range, segment, before) = (self.range, core.segment(), core.counters());
        self.runner.step(input, &self.router.metadata.read());
        let core = &self.runner.machine;
        self.router.metrics.add_relay(&before, &core.counters());
        if core.counters().stuck != before.stuck {
            let next = core.next_offset();
            tracing::warn!(%range, ?segment, %next, "a tail misses committed records; reopening");
        }
    }

    /// Gives the core a tick. A part of a frame ends a silence too: otherwise a frame that needs
    /// longer than `tail_stall_ms` on a slow link would never arrive, from any replica.
    fn on_alarm(&mut self) {
        let core = &self.runner.machine;
        let current = self.readers.iter().find(|(id, _)| core.reads(**id));
        let partial = current.map(|(stream, reader)| (*stream, reader.buffered_bytes()));
        let earlier = std::mem::replace(&mut self.partial_frame, partial);
        if partial != earlier && partial.is_some_and(|(_, bytes)| bytes > 0) {
            self.step(Input::Resumed);
        }
        self.step(Input::Tick);
    }

    /// Gives the core a frame of `stream`, or reports the stream as broken with `None`.
    fn on_frame(&mut self, stream: TailStream, frame: Option<Frame<FromSegd>>) {
        let Some(frame) = frame else {
            return self.step(Input::Broken { stream });
        };
        self.roll_trace = frame.trace;
        self.partial_frame.take_if(|(of, _)| *of == stream);
        self.step(Input::FromSegd {
            stream,
            msg: frame.msg,
            payload: frame.payload,
        });
    }

    fn on_opened(&mut self, stream: TailStream, result: OpenResult) {
        match (self.aborts.remove(&stream), result) {
            // The core closed the stream after the task had finished.
            (None, _) => {}
            (Some(_), Ok((reader, first))) => {
                self.readers.insert(stream, reader);
                self.on_frame(stream, first);
            }
            (Some(_), Err(error)) => {
                tracing::debug!(range = %self.range, %error, "cannot open a tail stream");
                self.on_frame(stream, None);
            }
        }
    }

    /// Carries out one effect. Returns the tail's result if that ends the tail.
    async fn carry_out(&mut self, effect: Effect) -> Option<TailResult> {
        let replica = |segment, node| ReplicaAddress {
            range: self.range,
            segment,
            node,
        };
        match effect {
            Effect::Open {
                stream,
                segment,
                node,
                from,
            } => {
                let opened = open(self.router.clone(), replica(segment, node), from);
                let task = self.opening.spawn(async move { (stream, opened.await) });
                self.aborts.insert(stream, task);
            }
            Effect::Close { stream } => {
                self.readers.remove(&stream);
                if let Some(task) = self.aborts.remove(&stream) {
                    task.abort();
                }
            }
            Effect::AskEnd { segment, node } => {
                let (router, replica) = (self.router.clone(), replica(segment, node));
                self.queries.spawn(async move {
                    let answer = timeout(router.limits.query(), replica.committed(&router)).await;
                    let bounds = answer.ok().and_then(Result::ok);
                    Input::Committed { segment, bounds }
                });
            }
            Effect::Deliver { next, payload } => {
                if !self.deliver(next, payload).await {
                    return Some(Ok(None));
                }
            }
            Effect::Finished { end } => return Some(Ok(Some(end))),
            Effect::Failed { error } => return Some(Err(error)),
        }
        None
    }

    /// Writes a frame, and returns false if the client has left. If the client is slow while memory
    /// is short, drops the streams from segd with all that they have buffered. The core opens new
    /// ones once the client has taken the frame.
    async fn write(&mut self, frame: &Frame<FromRouter>) -> bool {
        let mut dropped = Vec::new();
        let make_room = async {
            tokio::time::sleep(SLOW_CLIENT).await;
            self.router.memory.shortage().await;
            self.router.metrics.tail_buffers_dropped.inc();
            dropped.extend(std::mem::take(&mut self.readers).into_keys());
            std::future::pending().await
        };
        let written = tokio::select! {
        biased;
        written = self.client.write(frame) => written.is_ok(),
        never = make_room => never,
        };
        for stream in dropped {
            self.step(Input::Broken { stream });
        }
        written
    }

    /// Writes records to the client. Returns false if the client has left.
    async fn deliver(&mut self, next: Offset, payload: Bytes) -> bool {
        self.router.metrics.tail_bytes.inc_by(payload.len() as u64);
        self.metrics.topic_tail_bytes.inc_by(payload.len() as u64);
        let since = Instant::now();
        let begin_span = |trace| OpenSpan::child("router.first_delivery", &trace, since.into_std());
        let span = self.roll_trace.take().and_then(begin_span);
        let frame = Frame::new(FromRouter::Records { next })
            .range(self.range)
            .payload(payload)
            .trace(span.as_ref().map(OpenSpan::context));
        let written = self.write(&frame).await;
        if let Some(span) = span {
            span.end();
        }
        if since.elapsed() > SLOW_CLIENT {
            self.step(Input::Resumed);
        }
        written
    }
}

/// Opens a tail stream and reads its first frame. `from` is `None` for a candidate.
async fn open(router: Arc<Router>, replica: ReplicaAddress, from: Option<Offset>) -> OpenResult {
    let trace = router.metadata.read().roll_trace(replica.segment);
    let since = Instant::now();
    let request = replica.frame(ToSegd::TailOpen { from, until: None });
    let mut reader = router.tail_nodes.request(replica.node, request).await?;
    let first = reader.read().await.map_err(unavailable)?;
    if from.is_none() && first.is_some() {
        record_span("router.open_tail", trace, since, replica.segment);
    }
    Ok((reader, first))
}
