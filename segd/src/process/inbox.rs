//! The node loop's two queues, and the events that other tasks put into them.

use seamlog_transport::quic::Connection;
use seamlog_transport::stream::FrameSender;
use seamlog_wire::copies::{CopyOrder, CopyState, Repair};
use seamlog_wire::gauges::HeadGauge;
use seamlog_wire::message::Form;
use seamlog_wire::meta::{NodeView, SegmentView};
use seamlog_wire::msg::{FromSegd, Peer};
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{NodeId, SegmentId};
use segd_core::io::{Input, StreamId};
use std::time::SystemTime;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// A message from another task to the node loop.
pub enum NodeEvent {
    /// An input for the core.
    Input(Input),
    /// An input from a router or another node, with its payload's share of the queue's memory.
    Traffic(Input, tokio::sync::OwnedSemaphorePermit),
    /// A router opened an append stream to this segment.
    StreamOpen(StreamId, SegmentId, AppendStream),
    /// The outgoing connection to this node was established (`Some`) or lost (`None`).
    Link(NodeId, Option<Connection>),
    /// The store has closed this segment's copy, replaced it or found corruption in it.
    CopyChanged(SegmentId),
    /// metad's leader orders a deletion, in answer to the heartbeat that was sent then.
    Delete(CopyOrder, SentAt),
    /// The loop drops this sender when it has handled all earlier internal events.
    Flush(oneshot::Sender<()>),
    /// A repair asks for its segment and its sources.
    Repair(Box<Repair>, oneshot::Sender<RepairFacts>),
    /// A reader of objects asks for the views of this many segments of a chain, from this one on.
    Chain(SegmentId, usize, oneshot::Sender<Vec<SegmentView>>),
    /// A router asks how full this segment is.
    Gauge(SegmentId, oneshot::Sender<Option<(HeadGauge, u64)>>),
    /// A router asks a follower whether this segment may still be the head.
    IsUnfenced(SegmentId, oneshot::Sender<bool>),
    /// A router asks for the producers of this segment.
    Producers(SegmentId, oneshot::Sender<Option<Vec<ProducerState>>>),
}

impl NodeEvent {
    pub(crate) fn is_step_of_append(&self) -> bool {
        let (NodeEvent::Input(input) | NodeEvent::Traffic(input, _)) = self else {
            return false;
        };
        match input {
            Input::Append { .. } | Input::Persisted { .. } => true,
            Input::Peer { msg, .. } => matches!(msg, Peer::Replicate { .. } | Peer::Stored { .. }),
            _ => false,
        }
    }
}

/// What the node loop knows about a repair at one moment.
pub struct RepairFacts {
    /// metad's latest view of the segment; `None` if the watch has shown none.
    pub view: Option<SegmentView>,
    /// What this node has of the segment.
    pub copy: CopyState,
    /// The view contradicts the node's replica.
    pub is_disputed: bool,
    /// Those of the order's sources that this node has dialed as peers.
    pub sources: Vec<NodeView>,
}

/// When a heartbeat was sent, by two clocks. The monotonic one may stand still while the machine is
/// suspended, and the wall clock may be set back.
#[derive(Clone, Copy, Debug)]
pub struct SentAt(Instant, SystemTime);

impl SentAt {
    pub fn now() -> SentAt {
        SentAt(Instant::now(), SystemTime::now())
    }

    /// Returns the time since then, by the clock that shows more.
    pub fn age_us(self) -> u64 {
        let age = self.0.elapsed().max(self.1.elapsed().unwrap_or_default());
        u64::try_from(age.as_micros()).unwrap_or(u64::MAX)
    }
}

/// The node loop's end of an append stream.
pub struct AppendStream {
    pub replies: FrameSender<FromSegd>,
    /// The form of the next reply: that of the request for the first, and then positional.
    pub form: Form,
    /// The node loop cancels this token to stop the task that reads the stream.
    pub closed: CancellationToken,
}

/// The sending ends of the node loop's two queues.
#[derive(Clone)]
pub struct Inbox {
    /// Traffic from routers and other nodes. Bounded, and not read while the disk is behind.
    pub network: mpsc::Sender<NodeEvent>,
    /// Disk completions, metad's messages and connection changes. Handled first.
    pub internal: mpsc::UnboundedSender<NodeEvent>,
}

impl Inbox {
    /// Waits until the node loop has handled all internal events so far, or has stopped.
    pub async fn flush(&self) {
        let (done, handled) = oneshot::channel();
        let _ = self.internal.send(NodeEvent::Flush(done));
        let _ = handled.await;
    }

    /// Queues an internal input without waiting. Drops it if the node loop has stopped.
    pub fn push(&self, input: Input) {
        let _ = self.internal.send(NodeEvent::Input(input));
    }
}
