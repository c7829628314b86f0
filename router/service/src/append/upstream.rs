//! Runs an upstream: the append stream from one range of this router to a segment's primary.

use crate::cluster::replica::ReplicaAddress;
use crate::cluster::state::Cluster;
use crate::process::error::unavailable;
use crate::process::traces::record_span;
use router_core::forwarder::{Input, UpstreamId};
use seamlog_transport::stream::{
    FrameSender, StreamError, TrySendError, WriterLimits, spawn_writer_with,
};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromSegd, ToSegd};
use seamlog_wire::{TraceContext, WireError};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// How long a primary that stops reading the stream may take to send the reason.
const REASON_TIMEOUT: Duration = Duration::from_secs(2);
/// An upper bound on the bytes that a frame adds to its batch.
const FRAME_OVERHEAD_BYTES: usize = 256;

/// What an upstream needs of its range.
pub trait UpstreamOwner: Send + Sync + 'static {
    /// Takes an answer or the break of a stream. Answers to clients carry `trace`.
    fn take(self: &Arc<Self>, input: Input, trace: Option<TraceContext>);

    /// Calls `action` on the append stream `up` under the range's lock. Returns `None`, without the
    /// call, if that stream is closed.
    fn with_upstream<T>(
        &self,
        up: UpstreamId,
        action: impl FnOnce(&mut UpstreamSender) -> T,
    ) -> Option<T>;
}

/// The sending end of an upstream. Dropping it closes the stream.
pub struct UpstreamSender {
    /// `None` until the stream is open.
    sender: Option<FrameSender<ToSegd>>,
    /// The frames that wait for the stream to open.
    backlog: Vec<Frame<ToSegd>>,
    /// When `send` was first called, even if the stream was not open yet; `None` before. The span
    /// `router.first_ack` starts then.
    pub first_sent: Option<Instant>,
    /// Breaks the stream after a frame found its queue full.
    overflow: CancellationToken,
    /// Opens the stream and passes its answers to the range.
    _reader: AbortOnDropHandle<()>,
}

impl UpstreamSender {
    /// Spawns the task that opens a stream to `primary`, and returns at once. The task gives
    /// `range` each answer under the id `up`, and `UpstreamBroken` when the stream fails or ends.
    pub fn open(
        cluster: Arc<Cluster>,
        range: Arc<impl UpstreamOwner>,
        up: UpstreamId,
        primary: ReplicaAddress,
    ) -> Self {
        let overflow = CancellationToken::new();
        let overflowed = overflow.clone();
        let reader = seamlog_work::spawn(async move {
            let reading = read_answers(&cluster, &range, up, primary);
            if let Some(Err(error)) = overflowed.run_until_cancelled(reading).await {
                let ReplicaAddress { segment, node, .. } = primary;
                tracing::debug!(%segment, %node, %error, "an append stream broke");
            }
            range.take(Input::UpstreamBroken { up }, None);
        });
        UpstreamSender {
            sender: None,
            backlog: Vec::new(),
            first_sent: None,
            overflow,
            _reader: AbortOnDropHandle::new(reader),
        }
    }

    /// Queues a frame without waiting: the queue holds all that the range may have in flight. If
    /// expired batches have filled it, the stream breaks, because the core expects an answer to
    /// every frame. A broken stream drops the frame, and its reader reports the break.
    pub fn send(&mut self, frame: Frame<ToSegd>) {
        self.first_sent.get_or_insert_with(Instant::now);
        match &self.sender {
            Some(sender) => {
                if let Err(TrySendError::Full(_)) = sender.try_send(frame) {
                    self.sender = None;
                    self.overflow.cancel();
                }
            }
            None => self.backlog.push(frame),
        }
    }

    /// Takes the opened stream and sends the backlog on it.
    fn attach(&mut self, sender: FrameSender<ToSegd>) {
        self.sender = Some(sender);
        for frame in std::mem::take(&mut self.backlog) {
            self.send(frame);
        }
    }
}

async fn read_answers(
    cluster: &Cluster,
    range: &Arc<impl UpstreamOwner>,
    up: UpstreamId,
    primary: ReplicaAddress,
) -> Result<(), WireError> {
    let limits = &cluster.process.limits;
    let segment = primary.segment;
    let opened_at = Instant::now();
    let roll_trace = cluster.metadata.read().roll_trace(segment);
    let (send, mut reader) = cluster.nodes.open(primary.node).await?;
    let frames = limits.range_inflight_batches + 2;
    let bytes = limits.range_bytes(0).max(limits.max_batch_bytes);
    let bytes = u32::try_from(bytes + frames * FRAME_OVERHEAD_BYTES).unwrap_or(u32::MAX);
    let sender = spawn_writer_with(send, WriterLimits { frames, bytes });
    let request = primary.frame(ToSegd::AppendOpen).form(Form::Named);
    sender.send(request).await.map_err(unavailable)?;
    range.with_upstream(up, |upstream| upstream.attach(sender.clone()));
    let mut stopped = std::pin::pin!(async {
        sender.closed().await;
        tokio::time::sleep(REASON_TIMEOUT).await;
    });
    let mut moved = false;
    loop {
        let read = tokio::select! {
            biased;
            read = reader.read::<FromSegd>() => read,
            // After `Moved` the primary stops reading but still sends acks.
            () = &mut stopped, if !moved => {
                cluster.process.metrics.stopped_without_moved.inc();
                return Err(unavailable("the primary stopped the stream without a reason"));
            }
        };
        if let Err(error @ StreamError::Frame(_)) = &read {
            let peer = primary.node.to_string();
            cluster.process.errors.bad_frame(&peer, "segd", error);
        }
        let Some(Frame { msg, trace, .. }) = read.map_err(unavailable)? else {
            return Ok(());
        };
        let arrived = Instant::now();
        let is_move = matches!(msg, FromSegd::Moved { .. });
        let mut ack_trace = None;
        if msg == FromSegd::AppendOpened {
            record_span("router.open_successor", roll_trace, opened_at, segment);
        } else if trace.is_some() && matches!(msg, FromSegd::AppendAck { .. }) {
            let sent = range.with_upstream(up, |upstream| upstream.first_sent);
            let since = sent.flatten().unwrap_or(arrived);
            ack_trace = record_span("router.first_ack", trace, since, segment);
        }
        range.take(Input::FromSegd { up, msg }, ack_trace);
        if is_move {
            moved = true;
            record_span("router.moved", trace, arrived, segment);
        }
    }
}
