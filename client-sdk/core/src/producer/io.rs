//! The settings, inputs and effects of a [`RangeProducer`](super::RangeProducer).

use crate::accumulate::ClosedBatch;
use crate::error::SendError;
use seamlog_wire::Offset;
use seamlog_wire::error::WireError;

/// Identifies a produce stream. Ids are never reused, so late events of an old stream are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProduceStreamId(pub u64);

/// The window and the timeouts of a range's producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerSettings {
    /// The size of the send window, 1 to 16 batches. It starts at the oldest without an outcome.
    pub max_in_flight: usize,
    /// After a failed batch, send no later one. The log then holds the batches without a hole.
    pub stop_on_failure: bool,
    /// The first backoff before a refused batch is resent or a stream is reopened. It doubles up to
    /// `retry_max_us`. The first reopening after an ack does not wait.
    pub retry_min_us: u64,
    pub retry_max_us: u64,
    /// How long a router may leave all appends unanswered before the producer tries another router.
    /// Doubles with each stall until an append is acknowledged.
    pub stall_us: u64,
    /// How long opening a stream may take before the producer tries another router.
    pub open_us: u64,
    /// How long to retry while routers do not know the topic or range. Their metadata may lag.
    pub unknown_patience_us: u64,
    /// How long to retry while disks are full. metad may be moving the range to other nodes.
    pub disk_full_patience_us: u64,
}

impl ProducerSettings {
    /// Returns `retry_min_us`, doubled `doublings` times and capped at `retry_max_us`.
    pub(super) fn backoff_us(&self, doublings: u32) -> u64 {
        seamlog_wire::backoff(self.retry_min_us, self.retry_max_us, doublings)
    }
}

impl Default for ProducerSettings {
    fn default() -> Self {
        ProducerSettings {
            max_in_flight: 8,
            stop_on_failure: false,
            retry_min_us: 10_000,
            retry_max_us: 1_000_000,
            stall_us: 4_000_000,
            open_us: 10_000_000,
            unknown_patience_us: 2_000_000,
            disk_full_patience_us: 5_000_000,
        }
    }
}

/// An event for the producer. `T` receives a record's outcome.
#[derive(Debug)]
pub enum Input<T> {
    /// Opens a stream before there is a batch to send. Optional, and only as the first input.
    Connect,
    /// A batch to send, in the accumulator's order. The producer must have
    /// [`room`](super::RangeProducer::room) for it.
    Batch(ClosedBatch<T>),
    /// The stream is open and takes appends.
    Opened { stream: ProduceStreamId },
    /// The router ended the stream with an error, or the shell could not open the stream. A final
    /// error fails all batches; otherwise the producer opens another stream.
    Refused {
        stream: ProduceStreamId,
        error: WireError,
    },
    /// The stream or its connection broke. The producer resends the unanswered batches on a new
    /// one.
    Broken {
        stream: ProduceStreamId,
        detail: String,
    },
    /// The append number `seq` is committed, with its first record at `base_offset`.
    Ack {
        stream: ProduceStreamId,
        seq: u64,
        base_offset: Offset,
    },
    /// The append number `seq` failed. The stream stays open, and the producer resends the batch if
    /// that can help.
    Failed {
        stream: ProduceStreamId,
        seq: u64,
        error: WireError,
    },
    /// The client has moved to another router. The producer sends nothing more on `stream`, awaits
    /// its answers, and then closes it and opens the next.
    Leave { stream: ProduceStreamId },
    /// The client's quota has held the open stream back. That time counts against no deadline.
    Throttled { waited_us: u64 },
    /// The timer fired.
    Tick,
}

/// An action for the shell.
#[derive(Debug)]
pub enum Effect<T> {
    /// Open a stream. If `elsewhere` is true, avoid the router of the last stream.
    Open {
        stream: ProduceStreamId,
        elsewhere: bool,
    },
    /// Send the encoded batch `payload`. `seq` counts the appends of the stream from 0.
    Send {
        stream: ProduceStreamId,
        seq: u64,
        payload: bytes::Bytes,
    },
    /// Drop the stream, or cancel its opening.
    Close { stream: ProduceStreamId },
    /// Report a batch's outcome to `waiters`, one for each record, and free `cost` bytes of the
    /// buffer. `Ok` holds the offset of the first record.
    Done {
        waiters: Vec<T>,
        cost: usize,
        result: Result<Offset, SendError>,
    },
}
