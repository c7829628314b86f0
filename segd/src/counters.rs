//! The event counters and stream gauges that a node exports at `/metrics`.

use seam_transport::metrics::Registry;
use segd_core::io;
use std::sync::atomic::AtomicU64;

type Count = prometheus_client::metrics::counter::Counter<u64, AtomicU64>;
type Gauge = prometheus_client::metrics::gauge::Gauge;

macro_rules! counters {
    ($($field:ident: $kind:ident($make:ident, $help:literal),)*) => {
        /// One field for each metric, named like the metric.
        pub struct NodeMetrics { $(#[doc = $help] pub $field: $kind,)* }

        impl NodeMetrics {
            pub fn new(registry: &Registry) -> Self {
                NodeMetrics { $($field: registry.$make(stringify!($field), $help),)* }
            }
        }
    };
}

counters! {
    appends: Count(counter, "Batches received on append streams"),
    append_streams: Gauge(gauge, "Append streams open"),
    tails: Gauge(gauge, "Tail and fetch streams open"),
    tail_bytes: Count(counter, "Bytes sent to tails"),
    tail_errors: Count(counter, "Tails ended with an error"),
    tails_trimmed: Count(counter, "Tails ended because retention deleted their records"),
    segments_trimmed: Count(counter, "Replicas deleted by retention"),
    segments_gone: Count(counter, "Replicas deleted on metad's order, for any reason"),
    bad_frames: Count(counter, "Frames refused: bad length, checksum, version or kind"),
    bad_batches: Count(counter, "Batches refused: they do not parse or their checksum is wrong"),
    not_authorized: Count(counter, "Connections refused because of the certificate's role"),
    slow_streams: Count(counter, "Append streams closed because the router did not read replies"),
    notes: Count(counter, "Messages from other nodes that this node refused"),
    messages_dropped: Count(counter, "Messages to other nodes dropped: no link, or a full queue"),
    switched: Count(counter, "Switches of a head segment to its successor"),
    switched_not_ready: Count(counter, "Segments that hit their hard cap with no successor ready"),
    appends_waited: Count(counter, "Appends held back because no successor was ready"),
    duplicates: Count(counter, "Retries answered from the producer table"),
    out_of_sequence: Count(counter, "Appends refused: not the next sequence"),
    producer_fenced: Count(counter, "Appends refused: a newer epoch of the producer writes"),
    writes_fenced: Count(counter, "Replica writes refused: a higher epoch was promised"),
    gate_opened: Count(counter, "New segments that became free to commit after a roll"),
    gate_elsewhere: Count(counter, "Candidates whose predecessor chose another successor"),
    resends: Count(counter, "Times a primary sent records to a follower again"),
    overloaded: Count(counter, "Appends refused: a queue was full"),
    recovery_started: Count(counter, "Recoveries started as agent"),
    recovery_done: Count(counter, "Recoveries reported as agent"),
}

impl NodeMetrics {
    /// Increments the metric for an event that the core reported.
    pub fn count(&self, counter: io::Counter) {
        let counter = match counter {
            io::Counter::Switched => &self.switched,
            io::Counter::SwitchedNotReady => &self.switched_not_ready,
            io::Counter::AppendsWaited => &self.appends_waited,
            io::Counter::Duplicates => &self.duplicates,
            io::Counter::OutOfSequence => &self.out_of_sequence,
            io::Counter::ProducerFenced => &self.producer_fenced,
            io::Counter::WritesFenced => &self.writes_fenced,
            io::Counter::GateOpened => &self.gate_opened,
            io::Counter::GateElsewhere => &self.gate_elsewhere,
            io::Counter::Resends => &self.resends,
            io::Counter::Overloaded => &self.overloaded,
            io::Counter::RecoveryStarted => &self.recovery_started,
            io::Counter::RecoveryDone => &self.recovery_done,
        };
        counter.inc();
    }
}
