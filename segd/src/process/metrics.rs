//! The event counters and stream gauges that a node exports at `/metrics`.

use segd_core::io;

seamlog_service::metric_struct! {
    /// One field for each metric, named like the metric.
    pub struct NodeMetrics {
        /// Batches received on append streams
        pub appends: Counter,
        /// Append streams open
        pub append_streams: Gauge,
        /// Tail and fetch streams open
        pub tails: Gauge,
        /// Bytes sent to tails
        pub tail_bytes: Counter,
        /// Messages read again, because the node dropped them while their reader paused
        pub tail_rereads: Counter,
        /// Pauses of readers of old records, in favour of appends
        pub old_read_pauses: Counter,
        /// Bytes a second that appends leave to background work; 0 for no limit
        pub background_limit_bytes: Gauge,
        /// Share of the last second in which the node's threads or disk were busy
        pub busy_percent: Gauge,
        /// Bytes of records journaled, as a primary or as a follower
        pub stored_bytes: Counter,
        /// Requests of repairs that used QUIC, because their source's TCP port was unreachable
        pub repair_fallbacks: Counter,
        /// Tails ended with an error
        pub tail_errors: Counter,
        /// Tails ended because retention deleted their records
        pub tails_trimmed: Counter,
        /// Copies of earlier releases that the node read in full for a search by time
        pub time_index_builds: Counter,
        /// Replicas deleted by retention
        pub segments_trimmed: Counter,
        /// Replicas deleted on metad's order, for any reason
        pub segments_gone: Counter,
        /// Copies in which this process found corruption after its start
        pub corruption_found: Counter,
        /// Frames refused: bad length, checksum, version or kind
        pub bad_frames: Counter,
        /// Batches refused: they do not parse or their checksum is wrong
        pub bad_batches: Counter,
        /// Connections refused because of the certificate's role
        pub not_authorized: Counter,
        /// Append streams closed because the router did not read replies
        pub slow_streams: Counter,
        /// Messages from other nodes that this node refused
        pub notes: Counter,
        /// Messages to other nodes dropped: no link, or a full queue
        pub messages_dropped: Counter,
        /// Switches of a head segment to its successor
        pub switched: Counter,
        /// Segments that hit their hard cap with no successor ready
        pub switched_not_ready: Counter,
        /// Appends held back because no successor was ready
        pub appends_waited: Counter,
        /// Retries answered from the producer table
        pub duplicates: Counter,
        /// Appends refused: not the next sequence
        pub out_of_sequence: Counter,
        /// Appends refused: a newer epoch of the producer writes
        pub producer_fenced: Counter,
        /// Replica writes refused: a higher epoch was promised
        pub writes_fenced: Counter,
        /// New segments that became free to commit after a roll
        pub gate_opened: Counter,
        /// Times a primary sent records to a follower again
        pub resends: Counter,
        /// Appends refused: a queue was full
        pub overloaded: Counter,
        /// Appends refused: too few of the replicas have room
        pub appends_disk_full: Counter,
        /// Bytes that repairs wrote to this node's copies
        pub repair_bytes: Counter,
        /// Bytes sent to the repairs of other nodes
        pub repair_served_bytes: Counter,
        /// Copies that repairs completed
        pub repairs: Counter,
        /// Repairs that ended without a copy
        pub repairs_failed: Counter,
        /// Partial copies discarded: their batches were not the committed ones
        pub repair_mismatches: Counter,
        /// Repairs that built the producer table anew, because no source had one
        pub repair_tables_rebuilt: Counter,
        /// Bytes that compactions read from their inputs
        pub compaction_read_bytes: Counter,
        /// Bytes in the outputs of compaction that this node built
        pub compaction_written_bytes: Counter,
        /// Compactions whose outputs this node could not build
        pub compactions_failed: Counter,
        /// Recoveries started as agent
        pub recovery_started: Counter,
        /// Recoveries reported as agent
        pub recovery_done: Counter,
    }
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
            io::Counter::Resends => &self.resends,
            io::Counter::Overloaded => &self.overloaded,
            io::Counter::DiskFull => &self.appends_disk_full,
            io::Counter::RecoveryStarted => &self.recovery_started,
            io::Counter::RecoveryDone => &self.recovery_done,
        };
        counter.inc();
    }
}
