//! What a [`RangeForwarder`](super::RangeForwarder) exchanges with its shell.

use bytes::Bytes;
use seamlog_wire::batch::ProducerStamp;
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{NodeId, Offset, ProducerId, SegmentId, Tick, TraceContext, WireError};

/// Identifies one client's produce stream. The shell assigns the numbers and never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientStream(pub u64);

/// Identifies an upstream: an append stream from this router to a segment's primary. The forwarder
/// never reuses a number, so it recognizes late messages from closed streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UpstreamId(pub u64);

/// The producer fields of a batch header. segd uses them to recognize a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProducerSeq {
    pub id: ProducerId,
    /// The producer raises its epoch when it restarts its sequence numbers.
    pub epoch: i16,
    /// The producer's sequence number of the batch's first record.
    pub base_sequence: i32,
}

/// What the forwarder does about a batch's sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sequencing {
    /// The forwarder changes nothing, and the primary checks the sequence.
    Strict,
    /// The producer has no earlier batch outstanding. If the range has forgotten the producer, its
    /// sequence may continue at this batch.
    MayResume,
    /// The batch has no producer id, and the forwarder numbers its `records`.
    ByRouter { records: u32 },
}

/// The limits and timeouts of one forwarder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwarderSettings {
    /// The most unanswered batches, of all clients together. At least 1.
    pub max_inflight_batches: usize,
    /// The most bytes of unanswered batches. An idle forwarder admits one batch of any size.
    pub max_inflight_bytes: usize,
    /// The first wait before a broken upstream is opened again. Each failure doubles the wait.
    pub reopen_min_us: u64,
    /// The longest such wait.
    pub reopen_max_us: u64,
    /// How long a sealed or refusing segment's primary may take to send its outstanding answers
    /// before its stream counts as broken.
    pub moved_patience_us: u64,
}

impl Default for ForwarderSettings {
    fn default() -> Self {
        ForwarderSettings {
            max_inflight_batches: 16_384,
            max_inflight_bytes: 64 << 20,
            reopen_min_us: 10_000,
            reopen_max_us: 1_000_000,
            moved_patience_us: 2_000_000,
        }
    }
}

/// One batch from a client, which the shell has verified.
#[derive(Clone, Debug)]
pub struct ClientAppend {
    pub client: ClientStream,
    /// The position of the append on the client's stream, from 0.
    pub seq: u64,
    /// `None` if the batch has no producer id.
    pub producer: Option<ProducerSeq>,
    pub sequencing: Sequencing,
    /// The encoded batch.
    pub payload: Bytes,
    /// When the router received the batch.
    pub received: Tick,
    /// The forwarder fails the append if it is still unanswered at this time.
    pub deadline: Tick,
    /// The trace to pass on to segd, if the client sampled this append.
    pub trace: Option<TraceContext>,
}

/// An event for the forwarder.
#[derive(Clone, Debug)]
pub enum Input {
    /// A client sent a batch. The appends of one client stream arrive in order.
    Append(ClientAppend),
    /// A client's stream ended. The forwarder drops its queued batches and resends none.
    ClientGone { client: ClientStream },
    /// An upstream failed to open, broke or ended.
    UpstreamBroken { up: UpstreamId },
    /// A primary sent a message on an upstream.
    FromSegd { up: UpstreamId, msg: FromSegd },
    /// The metadata of this range or of a node changed.
    ChainChanged,
    /// The timer fired.
    Tick,
}

/// An action for the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Open an append stream to `node`, the primary of the head or of a ready candidate. The shell
    /// queues any `Send` until the stream is open.
    OpenUpstream {
        up: UpstreamId,
        segment: SegmentId,
        node: NodeId,
    },
    /// Send a batch to a primary. `seq` counts from 0 on each upstream.
    Send {
        up: UpstreamId,
        segment: SegmentId,
        seq: u64,
        payload: Bytes,
        /// The shell writes this stamp into the batch.
        stamp: Option<ProducerStamp>,
        /// The shell sends `Resume` in place of `Append`.
        resumes: bool,
        trace: Option<TraceContext>,
    },
    /// Tell a client that its append `seq` is committed, with its first record at `base_offset`.
    AckClient {
        client: ClientStream,
        seq: u64,
        base_offset: Offset,
        /// The encoded batch.
        payload: Bytes,
        /// The time since the router received the batch.
        took_us: u64,
    },
    /// Tell a client that its append `seq` failed.
    FailClient {
        client: ClientStream,
        seq: u64,
        error: WireError,
    },
    /// Close an upstream. The forwarder has answered or requeued all its batches.
    CloseUpstream { up: UpstreamId, segment: SegmentId },
    /// Report the [pause](seamlog_wire::roll::RollPause) of the roll or recovery into `next`.
    Paused {
        next: SegmentId,
        took_us: u64,
        /// When the append that took this long got its answer.
        ended: Tick,
    },
}

/// Totals since the forwarder was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ForwarderCounters {
    /// Appends received from clients, refused ones included.
    pub appends: u64,
    /// Appends acknowledged to clients.
    pub acks: u64,
    /// Appends answered with any error.
    pub failed: u64,
    /// Appends refused as `Overloaded`.
    pub overloaded: u64,
    /// Appends failed because the range lacked its quorum.
    pub no_quorum: u64,
    /// Batches resent for a Kafka producer that the range had forgotten.
    pub resumed: u64,
    /// Appends that reached their deadline unanswered.
    pub expired: u64,
    /// Upstreams on which `Moved` arrived: usually one for each roll.
    pub moved: u64,
    /// Batches that `Moved` handed back because the old primary had not accepted them.
    pub moved_batches: u64,
    /// Batches sent again while an earlier copy may be in the log.
    pub resends: u64,
    /// Upstreams that broke, even idle ones, and those given up with unanswered batches.
    pub breaks: u64,
    /// Upstreams opened to candidates, ahead of a switch.
    pub warmed: u64,
    /// Rolls at which the upstream to the new segment already existed.
    pub warm_moves: u64,
    /// Messages from segd that violate the protocol, and loops of `Moved` messages.
    pub anomalies: u64,
}
