//! The contents of a member's `/metrics` and `/status` pages, which each scrape reads from the log
//! and the state.

mod bucket;
mod copies;

use crate::engine::Engine;
use crate::log::Log;
use crate::process::metrics::set;
use seamlog_service::metrics::Registry;
use seamlog_wire::meta::NodeState::{Dead, Draining, Live};
use std::sync::Arc;

/// Registers the labelled gauges, and refreshes all gauges of the log and the state at each scrape.
pub fn register(registry: &Registry, engine: Arc<Engine>, log: Log) {
    copies::register(registry, engine.clone());
    // The gauges are created here because a callback that held its own registry would leak both.
    let by_state = |name, help, state| registry.gauge_with(name, help, &[("state", state)]);
    let candidates = ["made", "used", "reclaimed", "open"]
        .map(|state| by_state("candidates", "Candidates by what became of them", state));
    let nodes = [(Live, "live"), (Draining, "draining"), (Dead, "dead")]
        .map(|(state, label)| (state, by_state("nodes", "Registered nodes by state", label)));
    let help = "Latest round-trip time to another member";
    let peers = log.clone();
    let round_trips = move || {
        let trips = peers.round_trips_us().into_iter();
        Vec::from_iter(trips.map(|(member, us)| (member, us as f64 / 1e6)))
    };
    registry.gauges_by("member_round_trip_seconds", help, "member", round_trips);

    registry.on_scrape(move || {
        let metrics = &engine.metrics;
        let status = engine.log().status();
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
        let meta = guard.meta();
        let counts = guard.meta().counters();
        set(&metrics.leader, has_majority && guard.planner().leads());
        set(&metrics.version, meta.version());
        set(
            &metrics.compactions_waiting,
            guard.planner().compactions_waiting(),
        );
        set(&metrics.merges_waiting, guard.planner().merges_waiting());
        let limit = guard.planner().max_segments();
        set(&metrics.segments_known, meta.segment_count());
        set(&metrics.segments_limit, limit);
        let left_s = meta.ms_until_segments(limit).map(|ms| ms as f64 / 1e3);
        (metrics.segments_seconds_left).set(left_s.unwrap_or(f64::INFINITY));
        let uses = guard.planner().storage().uses().values();
        let ratios = uses.map(|it| it.bytes as f64 / it.limit.max(1) as f64);
        metrics.storage_quota_ratio.set(ratios.fold(0.0, f64::max));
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
