//! The router's metrics.

use parking_lot::Mutex;
use router_core::forwarder::ForwarderCounters;
use router_core::tail::RelayCounters;
use seamlog_service::metrics::{Counter, Registry};
use seamlog_wire::ErrorCode;
use std::collections::BTreeSet;

/// The router logs the first bad frame of at most this many peers. It counts all of them.
const MAX_LOGGED_PEERS: usize = 1024;

seamlog_service::metric_struct! {
    /// The metrics without labels.
    pub struct RouterMetrics {
        /// Open produce streams of clients.
        pub produce_streams: Gauge,
        /// Client connections that carry about 8 KiB a second or more.
        pub busy_connections: Gauge,
        /// Open tails of clients.
        pub tails: Gauge,
        /// Reads from segd nodes that serve these tails. Tails at the same offset share one.
        pub feeds: Gauge,
        /// Ranges that this router forwards appends to.
        pub ranges: Gauge,
        /// Established connections to segd nodes: one per node for appends, and one for tails.
        pub segd_connections: Gauge,
        /// Live nodes and routers that this router has not reached for seconds.
        pub unreached_peers: Gauge,
        /// Nodes that answer on QUIC, but not on their TCP port.
        pub unreached_bulk_ports: Gauge,
        /// Established bulk connections to segd nodes.
        pub bulk_connections: Gauge,
        /// 1 while this router leaves ranges to another, which reaches their nodes or metad.
        pub withdrawn: Gauge,
        /// The version of this router's copy of the metadata.
        pub meta_version: Gauge,
        /// Open append streams to candidates.
        pub warm_streams: Gauge,
        /// Open append streams to segd nodes.
        pub upstreams: Gauge,
        /// Unanswered appends.
        pub inflight_batches: Gauge,
        /// Bytes of unanswered appends.
        pub inflight_bytes: Gauge,
        /// The age of the oldest open or unfinished transaction that this router follows.
        pub oldest_transaction_seconds: Gauge,
        /// How full the memory for the commits of finished transactional ids is.
        pub commit_memory_percent: Gauge,
        /// Connections that have got a session: by a certificate, a password, a token or nothing.
        pub logins: Counter,
        /// Logins that this router has refused.
        pub logins_refused: Counter,
        /// Open connections that have shown a new token or password.
        pub login_renewals: Counter,
        /// Committed transactions whose markers this router has sent.
        pub transactions_committed: Counter,
        /// Aborted transactions whose markers this router has sent.
        pub transactions_aborted: Counter,
        /// Transactions that this router has aborted for their timeout.
        pub transactions_expired: Counter,
        /// Aborts that this router has sent for writes that belonged to no transaction.
        pub hanging_transaction_aborts: Counter,
        /// Bytes of valid batches received from clients.
        pub append_bytes: Counter,
        /// Bytes of batches sent to tails.
        pub tail_bytes: Counter,
        /// Bytes of records that tails in catch-up mode have read from nodes.
        pub catch_up_bytes: Counter,
        /// Tails of known ranges that clients asked for, refused ones included.
        pub tails_opened: Counter,
        /// Questions to the time indexes of nodes
        pub time_lookups: Counter,
        /// Admitted tails that ended with an error other than Trimmed.
        pub tails_failed: Counter,
        /// Tails that ended because retention had deleted their next offset.
        pub tails_trimmed: Counter,
        /// Times that the router, short of memory, dropped what it had read ahead for a slow tail.
        pub tail_buffers_dropped: Counter,
        /// Times that the router, close to its memory limit, closed the connections of a principal.
        pub evictions: Counter,
        /// Members of groups that this router has removed for their session or rebalance timeout.
        pub group_members_removed: Counter,
        /// Connections refused because the peer is not a client.
        pub not_authorized: Counter,
        /// Produce streams closed because the client did not read its answers.
        pub slow_clients: Counter,
        /// Metadata updates ignored because they were out of date.
        pub stale_updates: Counter,
        /// Attempts to connect to a segd node.
        pub segd_dials: Counter,
        /// Failed attempts to connect to a segd node.
        pub segd_dial_failures: Counter,
        /// Appends that waited for room in their range.
        pub waits_for_room: Counter,
        /// Appends and reads that waited for their principal's quota.
        pub waits_for_quota: Counter,
        /// Appends refused because their range had no earlier batch of their producer.
        pub unknown_producers: Counter,
        /// Append streams that segd stopped without giving a reason.
        pub stopped_without_moved: Counter,
        /// Valid appends received from clients.
        appends: Counter,
        /// Appends acknowledged to clients.
        acks: Counter,
        /// Appends answered with an error.
        append_failures: Counter,
        /// Appends refused because their range was full.
        overloaded: Counter,
        /// Appends failed at once because their range lacked its quorum.
        no_quorum: Counter,
        /// Batches resent for a Kafka producer that their range had forgotten.
        resumed_producers: Counter,
        /// Appends that reached their deadline unanswered.
        expired: Counter,
        /// Rolls that a primary announced on an append stream.
        moved: Counter,
        /// Batches that reached the old primary after its switch and went to the new segment.
        moved_batches: Counter,
        /// Rolls at which the append stream to the new segment already existed.
        warm_moves: Counter,
        /// Batches sent again while an earlier copy may be in the log.
        resends: Counter,
        /// Append streams to segd nodes that broke.
        upstream_breaks: Counter,
        /// Append streams opened to candidates, ahead of a switch.
        upstreams_warmed: Counter,
        /// Messages on append streams that violate the protocol.
        anomalies: Counter,
        /// Moves of a tail from one segment to the next.
        tail_handovers: Counter,
        /// Moves of a tail at which the stream to the next segment already existed.
        tail_warm_handovers: Counter,
        /// Replicas of sealed segments that a tail left because they sent nothing.
        tail_stalls: Counter,
        /// Streams of open segments that a tail left because committed records did not arrive.
        tail_stuck: Counter,
        /// Tail streams from segd nodes that broke.
        tail_breaks: Counter,
        /// Messages discarded because they did not continue a tail at its offset.
        tail_order_faults: Counter,
        /// Changes of a tail between live and catch-up mode.
        tail_mode_changes: Counter,
    }
}

impl RouterMetrics {
    /// Adds what a forwarder has counted between two readings of its totals.
    pub fn add_forwarder(&self, before: &ForwarderCounters, now: &ForwarderCounters) {
        add(&self.appends, now.appends - before.appends);
        add(&self.acks, now.acks - before.acks);
        add(&self.append_failures, now.failed - before.failed);
        add(&self.overloaded, now.overloaded - before.overloaded);
        add(&self.no_quorum, now.no_quorum - before.no_quorum);
        add(&self.resumed_producers, now.resumed - before.resumed);
        add(&self.expired, now.expired - before.expired);
        add(&self.moved, now.moved - before.moved);
        add(
            &self.moved_batches,
            now.moved_batches - before.moved_batches,
        );
        add(&self.warm_moves, now.warm_moves - before.warm_moves);
        add(&self.resends, now.resends - before.resends);
        add(&self.upstream_breaks, now.breaks - before.breaks);
        add(&self.upstreams_warmed, now.warmed - before.warmed);
        add(&self.anomalies, now.anomalies - before.anomalies);
    }

    /// Adds what a tail relay has counted between two readings of its totals.
    pub fn add_relay(&self, before: &RelayCounters, now: &RelayCounters) {
        add(&self.tail_handovers, now.handovers - before.handovers);
        add(
            &self.tail_warm_handovers,
            now.warm_handovers - before.warm_handovers,
        );
        add(
            &self.tail_mode_changes,
            now.mode_changes - before.mode_changes,
        );
        add(&self.tail_stalls, now.stalls - before.stalls);
        add(&self.tail_stuck, now.stuck - before.stuck);
        add(&self.tail_breaks, now.breaks - before.breaks);
        add(
            &self.tail_order_faults,
            now.order_faults - before.order_faults,
        );
    }
}

/// Skips the atomic write for the usual amount, zero.
fn add(counter: &Counter, amount: u64) {
    if amount > 0 {
        counter.inc_by(amount);
    }
}

/// The counters of errors, labelled by cause.
pub struct ErrorMetrics {
    /// Holds the counters, each created at its first use.
    pub registry: Registry,
    /// The names of the peers whose first bad frame has been logged; `MAX_LOGGED_PEERS` at most.
    pub logged_peers: Mutex<BTreeSet<String>>,
}

impl ErrorMetrics {
    /// Counts a client's batch that failed verification.
    pub fn bad_batch(&self, code: ErrorCode) {
        let help = "Batches that failed verification";
        self.count("bad_batches", help, &[("reason", code.name())]);
    }

    /// Counts a frame that ended its stream, with `reason` as the label. Logs a peer's first one.
    pub fn bad_frame(&self, peer: &str, reason: &'static str, detail: &dyn std::fmt::Display) {
        let help = "Invalid frames that ended their stream";
        self.count("bad_frames", help, &[("reason", reason)]);
        if self.is_first_of(peer) {
            tracing::warn!(%peer, reason, %detail, "a bad frame ended a stream; logged only once");
        }
    }

    /// Returns true if the log has no line about `peer` yet, and has room for one.
    pub fn is_first_of(&self, peer: &str) -> bool {
        let mut logged = self.logged_peers.lock();
        logged.len() < MAX_LOGGED_PEERS && logged.insert(peer.to_owned())
    }

    /// Counts a client stream that the router refused or ended with an error.
    pub fn stream_error(&self, code: ErrorCode) {
        let help = "Client streams refused or ended with an error";
        self.count("stream_errors", help, &[("code", code.name())]);
    }

    fn count(&self, name: &str, help: &str, labels: &[(&str, &str)]) {
        self.registry.counter_with(name, help, labels).inc();
    }
}
