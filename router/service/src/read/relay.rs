//! A *relay* reads a range from segd for one feed, and follows it across rolls. This is the shell
//! around its core, [`TailRelay`]. It reads only as fast as the feed takes records. A slow feed
//! thus stops only its own streams, each with its [`TailWindow`] buffered.
//!
//! A relay in catch-up mode runs in the background runtime. Its task moves when the mode changes.

use super::feeds::{Feed, FeedReader, Feeds, Position, Records, SMALL_BYTES};
use crate::cluster::replica::ReplicaAddress;
use crate::cluster::state::Cluster;
use crate::process::error::unavailable;
use crate::process::traces::record_span;
use router_core::tail::{Effect, Input, TailRelay, TailStream, TailWindow};
use seamlog_transport::pool::{Held, Share};
use seamlog_transport::runner::Runner;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromSegd, TailMode, ToSegd};
use seamlog_wire::{NodeId, Offset, RangeId, TraceContext, WireError, batch};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

/// A client that needs longer to take a message counts as slow.
pub const SLOW_CLIENT: Duration = Duration::from_millis(100);

/// Makes consecutive relays start at different replicas.
static NEXT_ROTATION: AtomicU64 = AtomicU64::new(0);

/// Why a relay has stopped.
enum RelayEnd {
    /// The exclusive end that a bounded tail has reached, or why the relay has failed.
    Ended(Result<Offset, WireError>),
    /// Nobody reads from it any more.
    Deserted,
    /// No reader's principal has free memory for the next message.
    NoRoom { bytes: usize },
    /// The relay must go on in the runtime of its new mode.
    ModeChanged,
}

/// An open stream from segd.
struct Source {
    node: NodeId,
    reader: FrameReader,
    writer: FrameWriter,
    /// The bytes that the node may send beyond those that the relay has read.
    credit: u64,
}

/// A new stream from segd and its first frame, or `None` if it ended without one.
type OpenResult = Result<(Source, Option<Frame<FromSegd>>), WireError>;

/// Joins the feed at `position`, and starts one if there is none. `share` is the part of the memory
/// pool `feeds` that the reader's principal may hold.
pub fn join_feed(feeds: &Arc<Feeds>, position: Position, share: &Arc<Share>) -> FeedReader {
    let (reader, new) = FeedReader::new(feeds, position, share);
    if let Some(feed) = new {
        feed.feeds.cluster.process.metrics.feeds.inc();
        RelayLoop::new(feed, TailMode::Live).spawn(None);
    }
    reader
}

fn runtime_of(cluster: &Cluster, mode: TailMode) -> &Handle {
    match mode {
        TailMode::Live => &cluster.process.runtimes.foreground,
        TailMode::CatchUp => &cluster.process.runtimes.background,
    }
}

/// Delivers the records of one feed, until the core gives up or the router stops.
struct RelayLoop {
    cluster: Arc<Cluster>,
    range: RangeId,
    runner: Runner<TailRelay>,
    feed: Feed,
    /// The open streams from segd: the current one and those of candidates.
    sources: BTreeMap<TailStream, Source>,
    window: TailWindow,
    /// The tasks that each open a stream and read its first frame.
    opening: JoinSet<(TailStream, OpenResult)>,
    /// Cancels the task in `opening` of a stream that the core closes early.
    aborts: BTreeMap<TailStream, AbortHandle>,
    /// The running queries for the high watermark. Each yields an `Input::Committed`.
    queries: JoinSet<Input>,
    /// The trace of a roll, if the last frame held the first records of its new segment.
    roll_trace: Option<TraceContext>,
    /// The stream and the received bytes of the frame that was still arriving at the last alarm.
    partial_frame: Option<(TailStream, usize)>,
}

impl RelayLoop {
    /// Creates a relay at the position of `feed`.
    fn new(feed: Feed, mode: TailMode) -> Box<Self> {
        let cluster = feed.feeds.cluster.clone();
        let Position { range, next, until } = feed.position;
        let rotation = NEXT_ROTATION.fetch_add(1, Ordering::Relaxed);
        let clock = cluster.process.clock;
        let limits = &cluster.process.limits;
        let settings = limits.tail(until.is_some());
        let core = TailRelay::new(range, next, until, rotation, settings).in_mode(mode);
        // The alarm keeps the timer of the runtime that creates it.
        let foreground = cluster.process.runtimes.foreground.clone();
        let _entered = foreground.enter();
        Box::new(RelayLoop {
            range,
            runner: Runner::new(core, clock),
            feed,
            sources: BTreeMap::new(),
            window: TailWindow::new(clock.now(), limits.tail_window_bytes),
            opening: JoinSet::new(),
            aborts: BTreeMap::new(),
            queries: JoinSet::new(),
            roll_trace: None,
            partial_frame: None,
            cluster,
        })
    }

    /// Starts a task in the runtime of the relay's mode. `reserved` covers the first message.
    fn spawn(self: Box<Self>, reserved: Option<Held>) {
        let runtime = runtime_of(&self.cluster, self.runner.machine.mode()).clone();
        runtime.spawn(seamlog_work::task(self.run_feed(reserved)));
    }

    async fn run_feed(mut self: Box<Self>, reserved: Option<Held>) {
        match self.run(reserved).await {
            RelayEnd::ModeChanged => return self.spawn(None),
            RelayEnd::Ended(end) => self.feed.end(end),
            RelayEnd::Deserted => {}
            RelayEnd::NoRoom { bytes } => {
                self.sources.clear();
                self.opening.abort_all();
                let held = tokio::select! {
                    biased;
                    () = self.feed.deserted() => None,
                    held = self.feed.until_room(bytes) => Some(held),
                };
                if held.is_some() {
                    return RelayLoop::new(self.feed, self.runner.machine.mode()).spawn(held);
                }
            }
        }
        self.cluster.process.metrics.feeds.dec();
    }

    /// `held` covers the message that is arriving.
    async fn run(&mut self, mut held: Option<Held>) -> RelayEnd {
        let mode = self.runner.machine.mode();
        // A relay that has got memory once skips the queue for it. Otherwise it would have to close
        // and reopen its stream for each message.
        let mut had_room = held.is_some();
        let mut metadata = self.cluster.metadata.subscribe(self.range);
        self.step(Input::ChainChanged);
        loop {
            while let Some(effect) = self.runner.next_effect() {
                if let Some(result) = self.carry_out(effect).await {
                    return result;
                }
            }
            let core = &self.runner.machine;
            if core.mode() != mode {
                return RelayEnd::ModeChanged;
            }
            let current = self.sources.iter_mut().find(|(id, _)| core.reads(**id));
            let feed = &self.feed;
            let read = async {
                let (stream, Source { reader, .. }) = current?;
                let Ok(Some(header)) = reader.peek(usize::MAX, usize::MAX).await else {
                    return Some((*stream, Ok(None)));
                };
                let bytes = header.body_len();
                if bytes > SMALL_BYTES && held.is_none() {
                    held = if had_room {
                        feed.take_room(|share| share.overdraw(bytes))
                    } else {
                        feed.take_room(|share| share.try_take(bytes))
                    };
                    if held.is_none() {
                        return Some((*stream, Err(bytes)));
                    }
                    had_room = true;
                }
                let frame = reader.read::<FromSegd>().await.unwrap_or(None);
                held = None;
                Some((*stream, Ok(frame)))
            };
            tokio::select! {
                biased;
                Some((stream, frame)) = read => match frame {
                    Ok(frame) => {
                        let bytes = frame.as_ref().map_or(0, |it| it.payload.len());
                        self.renew_credit(stream, bytes).await;
                        self.on_frame(stream, frame);
                    }
                    Err(bytes) => return RelayEnd::NoRoom { bytes },
                },
                Some(task) = self.opening.join_next() => if let Ok((stream, result)) = task {
                    self.on_opened(stream, result);
                },
                Some(Ok(answer)) = self.queries.join_next() => self.step(answer),
                _ = metadata.changed() => self.step(Input::ChainChanged),
                () = self.runner.alarm.rings() => self.on_alarm(),
                () = self.feed.deserted() => return RelayEnd::Deserted,
                () = self.cluster.process.stop.cancelled() => {
                    let error = unavailable("this router is stopping; use another one");
                    return RelayEnd::Ended(Err(error));
                }
            }
        }
    }

    fn step(&mut self, input: Input) {
        let core = &self.runner.machine;
        let range = self.range;
        let segment = core.segment();
        let before = core.counters();
        self.runner.step(input, &self.cluster.metadata.read());
        let core = &self.runner.machine;
        self.cluster
            .process
            .metrics
            .add_relay(&before, &core.counters());
        if core.counters().stuck != before.stuck {
            let next = core.next_offset();
            tracing::warn!(%range, ?segment, %next, "a tail misses committed records; reopening");
        }
    }

    /// Gives the core a tick. A part of a frame ends a silence too: otherwise a frame that needs
    /// longer than `tail_stall_ms` on a slow link would never arrive, from any replica.
    fn on_alarm(&mut self) {
        let core = &self.runner.machine;
        let current = self.sources.iter().find(|(id, _)| core.reads(**id));
        let partial = current.map(|(stream, it)| (*stream, it.reader.buffered_bytes()));
        let earlier = std::mem::replace(&mut self.partial_frame, partial);
        if partial != earlier && partial.is_some_and(|(_, bytes)| bytes > 0) {
            self.step(Input::Resumed);
        }
        self.step(Input::Tick);
    }

    /// Counts a message of `bytes` from `stream`, and lets its node send more if that is due.
    async fn renew_credit(&mut self, stream: TailStream, bytes: usize) {
        if let Some(Source { writer, credit, .. }) = self.sources.get_mut(&stream)
            && let now = self.cluster.process.clock.now()
            && let Some(bytes) = self.window.take(now, credit, bytes as u64)
        {
            // This fails if the node has ended the stream, which the reader then finds.
            let _ = writer
                .write(&Frame::new(ToSegd::TailCredit { bytes }))
                .await;
        }
    }

    /// Gives the core a frame of `stream`, or reports the stream as broken with `None`.
    fn on_frame(&mut self, stream: TailStream, frame: Option<Frame<FromSegd>>) {
        let Some(frame) = frame else {
            return self.step(Input::Broken { stream });
        };
        if let FromSegd::SuggestMode {
            mode: TailMode::CatchUp,
        } = frame.msg
            && let Some(source) = self.sources.get(&stream)
            && !self.cluster.tail_nodes.has_bulk(source.node)
        {
            return;
        }
        if self.runner.machine.mode() == TailMode::CatchUp {
            let metrics = &self.cluster.process.metrics;
            metrics.catch_up_bytes.inc_by(frame.payload.len() as u64);
        }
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
            (Some(_), Ok((source, first))) => {
                self.sources.insert(stream, source);
                self.on_frame(stream, first);
            }
            (Some(_), Err(error)) => {
                tracing::debug!(range = %self.range, %error, "cannot open a tail stream");
                self.on_frame(stream, None);
            }
        }
    }

    /// Carries out one effect. Returns the relay's result if that ends the relay.
    async fn carry_out(&mut self, effect: Effect) -> Option<RelayEnd> {
        let replica = |segment, node| ReplicaAddress {
            range: self.range,
            segment,
            node,
        };
        match effect {
            Effect::Open {
                stream,
                node,
                mode: TailMode::CatchUp,
                ..
            } if !self.cluster.tail_nodes.has_bulk(node) => self.step(Input::NoBulk { stream }),
            Effect::Open {
                stream,
                segment,
                node,
                from,
                mode,
            } => {
                let cluster = self.cluster.clone();
                let credit = self.window.bytes();
                let opened = open(cluster, replica(segment, node), from, mode, credit);
                let opened = async move { (stream, opened.await) };
                let task = self
                    .opening
                    .spawn_on(opened, runtime_of(&self.cluster, mode));
                self.aborts.insert(stream, task);
            }
            Effect::Close { stream } => {
                self.sources.remove(&stream);
                if let Some(task) = self.aborts.remove(&stream) {
                    task.abort();
                }
            }
            Effect::AskEnd { segment, node } => {
                let cluster = self.cluster.clone();
                let replica = replica(segment, node);
                let query = async move {
                    let answer = timeout(
                        cluster.process.limits.query(),
                        replica.committed(&cluster.nodes),
                    )
                    .await;
                    let bounds = answer.ok().and_then(Result::ok);
                    Input::Committed { segment, bounds }
                };
                self.queries
                    .spawn_on(query, &self.cluster.process.runtimes.foreground);
            }
            Effect::Deliver { next, payload } => {
                let since = Instant::now();
                let roll_trace = self.roll_trace.take();
                let records = Records {
                    next,
                    has_transactions: batch::has_transactions(&payload),
                    payload,
                    roll_trace,
                };
                if !self.feed.deliver(records).await {
                    return Some(RelayEnd::Deserted);
                }
                if since.elapsed() > SLOW_CLIENT {
                    self.step(Input::Resumed);
                }
            }
            Effect::Finished { end } => return Some(RelayEnd::Ended(Ok(end))),
            Effect::Failed { error } => return Some(RelayEnd::Ended(Err(error))),
        }
        None
    }
}

/// Opens a tail stream and reads its first frame. `from` is `None` for a candidate.
async fn open(
    cluster: Arc<Cluster>,
    replica: ReplicaAddress,
    from: Option<Offset>,
    mode: TailMode,
    credit: u64,
) -> OpenResult {
    let trace = cluster.metadata.read().roll_trace(replica.segment);
    let since = Instant::now();
    let nodes = &cluster.tail_nodes;
    // Clients wait while a coordinator loads its log, so that is no background work.
    let may_change = !cluster.is_internal(replica.range);
    let request = replica.frame(ToSegd::TailOpen {
        from,
        until: None,
        credit_bytes: Some(credit),
        mode: may_change.then_some(mode),
    });
    let (writer, mut reader) = match mode {
        TailMode::Live => nodes.begin(replica.node, request).await?,
        TailMode::CatchUp => nodes.begin_bulk(replica.node, request).await?,
    };
    let first = reader.read().await.map_err(unavailable)?;
    if from.is_none() && first.is_some() {
        record_span("router.open_tail", trace, since, replica.segment);
    }
    Ok((
        Source {
            node: replica.node,
            reader,
            writer,
            credit,
        },
        first,
    ))
}
