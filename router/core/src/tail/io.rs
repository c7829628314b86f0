//! What a [`TailRelay`](super::TailRelay) exchanges with its shell. A relay reads one tail from the
//! nodes, and passes its records on to the client.

use bytes::Bytes;
use seamlog_wire::msg::{FromSegd, TailMode};
use seamlog_wire::{NodeId, Offset, SegmentId, WireError};

/// Identifies a read stream from the router to one replica. A relay never reuses a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TailStream(pub u64);

/// The timeouts of a relay, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelaySettings {
    /// The relay leaves a replica that sends nothing for this long although more is due.
    pub stall_us: u64,
    /// After this much silence on an open segment the relay asks the primary for the high
    /// watermark. The wait doubles each time that nothing is new.
    pub silence_us: u64,
    /// The longest wait between two such questions.
    pub silence_max_us: u64,
    /// The first backoff before a broken stream is opened again. Each failure doubles it. The
    /// stream being read gets one immediate retry before that.
    pub retry_min_us: u64,
    /// The longest such backoff.
    pub retry_max_us: u64,
    /// The tail fails with a retryable error after no replica has served it for this long.
    pub patience_us: u64,
    /// It fails with `NoCopy` after this time, if missing copies may be the cause.
    pub no_copy_us: u64,
    /// A tail that has left catch-up mode stays live for this long, so that it does not flap.
    pub min_live_us: u64,
}

impl Default for RelaySettings {
    fn default() -> Self {
        RelaySettings {
            stall_us: 1_000_000,
            silence_us: 3_000_000,
            silence_max_us: 60_000_000,
            retry_min_us: 10_000,
            retry_max_us: 1_000_000,
            patience_us: 60_000_000,
            no_copy_us: 3_000_000,
            min_live_us: 3_000_000,
        }
    }
}

impl RelaySettings {
    /// Returns the wait after `failures` earlier failures in a row.
    pub(super) fn backoff_us(&self, failures: u32) -> u64 {
        seamlog_wire::backoff(self.retry_min_us, self.retry_max_us, failures)
    }
}

/// An event for the relay.
#[derive(Clone, Debug)]
pub enum Input {
    /// A replica sent a message. `payload` holds the batches of `Records` and is otherwise empty.
    FromSegd {
        stream: TailStream,
        msg: FromSegd,
        payload: Bytes,
    },
    /// A stream failed to open, broke, or ended without `End`.
    Broken { stream: TailStream },
    /// The shell has not opened this stream in catch-up mode, because it has no bulk (TCP)
    /// connection to the node. That is no fault of the node.
    NoBulk { stream: TailStream },
    /// The metadata of this range or of a node changed. This is also a relay's first input.
    ChainChanged,
    /// The timer fired.
    Tick,
    /// The result of [`Effect::AskEnd`].
    Committed {
        segment: SegmentId,
        /// The high watermark, and the segment's final end if decided. `None` if the query failed.
        bounds: Option<(Offset, Option<Offset>)>,
    },
    /// A slow client has taken the last delivery, or more of a large frame has arrived. The relay
    /// restarts its silence timers, because the replica has not stalled.
    Resumed,
}

/// An action for the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Open a read stream to the replica of `segment` on `node`.
    Open {
        stream: TailStream,
        segment: SegmentId,
        node: NodeId,
        /// The first offset to read. `None` reads a candidate from whatever start it will get.
        from: Option<Offset>,
        mode: TailMode,
    },
    /// Close a read stream.
    Close { stream: TailStream },
    /// Send whole batches to the client. `next` is the offset after their last record.
    Deliver { next: Offset, payload: Bytes },
    /// Ask `node` for the segment's high watermark, and report back with [`Input::Committed`].
    AskEnd { segment: SegmentId, node: NodeId },
    /// Tell the client that its bounded tail has all records below `end`. No effect follows.
    Finished { end: Offset },
    /// Tell the client that its tail failed. No effect follows.
    Failed { error: WireError },
}

/// Totals since the relay was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayCounters {
    /// Moves from the end of a segment to its successor.
    pub handovers: u64,
    /// Such moves at which the stream to the successor already existed.
    pub warm_handovers: u64,
    /// Replicas of sealed segments that were left because they sent nothing.
    pub stalls: u64,
    /// Streams of open segments that were left because committed records did not arrive.
    pub stuck: u64,
    /// Streams, of candidates too, that broke, sent an error or a wrong message, or led to a dead
    /// node.
    pub breaks: u64,
    /// Messages discarded because they were malformed or unexpected, or left a gap in the offsets.
    pub order_faults: u64,
    /// Changes between live and catch-up mode, in either direction.
    pub mode_changes: u64,
}
