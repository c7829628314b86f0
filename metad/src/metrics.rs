//! The contents of a member's `/metrics` and `/status` pages.

use crate::engine::Engine;
use crate::log::Log;
use seam_service::metrics::{Gauge, Registry};
use seam_wire::meta::NodeState::{Dead, Draining, Live};
use std::sync::Arc;

seam_service::metric_struct! {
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
        /// Copies that nodes have filled on this member's orders
        pub repair_copies: Counter,
        /// Fills that this member ordered and that failed
        pub repair_failures: Counter,
        /// Heads that this member, as the leader, moved to nodes with less load
        pub load_moves: Counter,
        /// Moves for load that the leader may still make; 0 on other members
        pub balance_credits: Gauge,
        /// Passes of compaction that this member, as the leader, swapped in
        pub compaction_passes: Counter,
        /// Passes of compaction that this member, as the leader, ended without a swap
        pub compaction_failures: Counter,
        /// Ranges that wait for a pass of compaction; 0 on other members
        pub compactions_waiting: Gauge,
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

/// Registers the labelled gauges, and refreshes all gauges of the log and the state at each scrape.
pub fn register(registry: &Registry, engine: Arc<Engine>, log: Log) {
    crate::copy_metrics::register(registry, engine.clone());
    // The gauges are created here because a callback that held its own registry would leak both.
    let by_state = |name, help, state| registry.gauge_with(name, help, &[("state", state)]);
    let candidates = ["made", "used", "reclaimed", "open"]
        .map(|state| by_state("candidates", "Candidates by what became of them", state));
    let nodes = [(Live, "live"), (Draining, "draining"), (Dead, "dead")]
        .map(|(state, label)| (state, by_state("nodes", "Registered nodes by state", label)));
    let (help, peers) = ("Latest round-trip time to another member", log.clone());
    let round_trips = move || {
        let trips = peers.round_trips_us().into_iter();
        Vec::from_iter(trips.map(|(member, us)| (member, us as f64 / 1e6)))
    };
    registry.gauges_by("member_round_trip_seconds", help, "member", round_trips);

    registry.on_scrape(move || {
        let (metrics, status) = (&engine.metrics, engine.log().status());
        let apply_lag = status.last_index.saturating_sub(status.applied_index);
        set(&metrics.raft_term, status.term);
        set(&metrics.apply_lag_entries, apply_lag);
        let (free_bytes, disk) = log.disk().unwrap_or_default();
        set(&metrics.disk_free_bytes, free_bytes);
        set(&metrics.disk_level, disk.level as u8);
        set(&metrics.log_bytes, status.log_bytes);
        set(&metrics.snapshot_bytes, status.snapshot_bytes);
        let has_majority = engine.log().leadership().borrow().has_majority();
        let guard = engine.lock();
        let (meta, counts) = (guard.meta(), guard.meta().counters());
        set(&metrics.leader, has_majority && guard.planner().leads());
        set(&metrics.version, meta.version());
        set(
            &metrics.compactions_waiting,
            guard.planner().compactions_waiting(),
        );
        set(&metrics.balance_credits, guard.planner().balance_credits());
        set(&metrics.rolls, counts.used);
        let values = [counts.made, counts.used, counts.reclaimed, counts.open];
        for (gauge, value) in candidates.iter().zip(values) {
            set(gauge, value);
        }
        for (state, gauge) in &nodes {
            set(gauge, meta.nodes().filter(|n| n.state == *state).count());
        }
    });
}

/// Returns the JSON document served at `/status`. `name` is this member's name. Locks the engine
/// while it hashes the whole state.
pub fn status_json(engine: &Engine, name: &str) -> String {
    let log = engine.log().status();
    let leadership = engine.log().leadership().borrow().clone();
    let meta = engine.state();
    serde_json::json!({
        "name": name,
        "leader": leadership.leader,
        "leads": leadership.has_majority() && *engine.leads.borrow(),
        "term": log.term,
        "last_index": log.last_index,
        "applied_index": log.applied_index,
        "snapshot_index": log.snapshot_index,
        "purged_index": log.purged_index,
        "log_bytes": log.log_bytes,
        "snapshot_bytes": log.snapshot_bytes,
        "failed": log.failed,
        "version": meta.version(),
        "state_hash": format!("{:016x}", meta.hash()),
        "candidates": meta.counters(),
        "watchers": engine.metrics.watchers.get(),
    })
    .to_string()
}
