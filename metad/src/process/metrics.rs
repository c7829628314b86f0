//! A member's metrics without labels, and the helpers that set gauges.

use seamlog_service::metrics::Gauge;

seamlog_service::metric_struct! {
    /// The member's metrics without labels.
    pub struct MetadMetrics {
        /// Commands that this member proposed
        pub proposals: Counter,
        /// Proposals that the log refused, or whose outcome is unknown
        pub proposals_lost: Counter,
        /// Commands applied since this member started
        pub applied: Counter,
        /// Requests refused as invalid or unauthorized
        pub bad_requests: Counter,
        /// Copies that nodes have repaired on this member's orders
        pub repair_copies: Counter,
        /// Repairs that this member ordered and that failed
        pub repair_failures: Counter,
        /// Heads that this member, as the leader, moved to nodes with less load
        pub load_moves: Counter,
        /// Moves for load that the leader may still make; 0 on other members
        pub balance_credits: Gauge,
        /// Compactions that this member, as the leader, swapped in
        pub compactions: Counter,
        /// Compactions and merges that this member, as the leader, ended without a swap
        pub compaction_failures: Counter,
        /// Ranges that wait for a compaction; 0 on other members
        pub compactions_waiting: Gauge,
        /// Merges of small segments that this member, as the leader, swapped in
        pub merges: Counter,
        /// Ranges that wait for a merge; 0 on other members
        pub merges_waiting: Gauge,
        /// Segments in any state, all of which every process keeps in memory
        pub segments_known: Gauge,
        /// The number of segments for which the processes have memory
        pub segments_limit: Gauge,
        /// Estimated time until the segments reach their limit; +Inf unless they keep growing
        pub segments_seconds_left: FloatGauge,
        /// The largest share of its quota of stored bytes that a principal uses; 0 on other members
        pub storage_quota_ratio: FloatGauge,
        /// Open watch streams
        pub watchers: Gauge,
        /// Watch streams closed because the watcher fell too far behind
        pub watchers_dropped: Counter,
        /// Times that the whole state was sent to a watcher
        pub watch_snapshots: Counter,
        /// Open sessions of nodes
        pub sessions: Gauge,
        /// Sessions of nodes that broke while this member was the leader
        pub sessions_broken: Counter,
        /// Current term of the metadata log
        pub raft_term: Gauge,
        /// 1 while this member leads a majority, otherwise 0
        pub leader: Gauge,
        /// Log entries that are stored but not yet applied
        pub apply_lag_entries: Gauge,
        /// Size of the log entries that this member keeps
        pub log_bytes: Gauge,
        /// Size of the newest snapshot
        pub snapshot_bytes: Gauge,
        /// Free space on the disk of the embedded log; 0 with etcd
        pub disk_free_bytes: Gauge,
        /// 2 while that disk is full and the member lives on its reserve, otherwise 0
        pub disk_level: Gauge,
        /// Commands applied since the cluster was created
        pub version: Gauge,
        /// Segments that ever became a head, including the first of each range
        pub rolls: Gauge,
    }
}

/// Adds 1 to a gauge until it is dropped.
pub struct GaugeGuard(Gauge);

impl GaugeGuard {
    pub fn new(gauge: &Gauge) -> Self {
        gauge.inc();
        GaugeGuard(gauge.clone())
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Sets a gauge, to its maximum if `value` does not fit.
pub fn set(gauge: &Gauge, value: impl TryInto<i64>) {
    gauge.set(value.try_into().unwrap_or(i64::MAX));
}
