//! The metrics of copies and repairs. Only the leader knows them; other members show 0.

use super::bucket::BucketMetrics;
use crate::api::admin::views::cluster_health;
use crate::engine::Engine;
use crate::process::metrics::set;
use seamlog_service::metrics::Registry;
use seamlog_wire::health::{ClusterHealth, HealthState};
use std::sync::Arc;

seamlog_service::metric_struct! {
    /// The gauges without labels.
    pub struct CopyMetrics {
        /// 1 on the leader while every segment has all the copies that its topic asks for
        pub copies_healthy: Gauge,
        /// Sealed segments that retention has not deleted
        pub segments_sealed: Gauge,
        /// Sealed segments with records that no live node can read
        pub segments_unreadable: Gauge,
        /// Sealed segments that need another holder while no node can become one
        pub segments_blocked: Gauge,
        /// Segments whose repair fails again and again
        pub segments_failing: Gauge,
        /// Losses of records that `seam status` shows and no operator has acknowledged
        pub losses_unacknowledged: Gauge,
        /// Sealed segments with a copy that is moving to another node
        pub segments_moving: Gauge,
        /// Sealed and open segments whose copies lie in too few zones or hosts
        pub segments_crowded: Gauge,
        /// Size of the copies that are still to be made
        pub repair_bytes_left: Gauge,
        /// Estimated time to make these copies; 0 if there is no estimate
        pub repair_seconds_left: Gauge,
        /// Nodes that have not failed and have not listed their copies to this leader
        pub inventories_unknown: Gauge,
        /// Topics that ask for a single copy
        pub topics_unprotected: Gauge,
    }
}

/// Registers the gauges, and refreshes them at each scrape.
pub fn register(registry: &Registry, engine: Arc<Engine>) {
    let metrics = CopyMetrics::new(registry);
    let bucket = BucketMetrics::new(registry);
    let by_cause = ["missing", "damaged", "away", "disputed", "open"].map(|cause| {
        let help = "Segments with fewer good copies than their topic asks for";
        registry.gauge_with("segments_under_replicated", help, &[("cause", cause)])
    });
    registry.on_scrape(move || {
        let has_majority = engine.log().leadership().borrow().has_majority();
        let guard = Some(engine.lock()).filter(|guard| has_majority && guard.planner().leads());
        let health = guard.map_or_else(ClusterHealth::default, |guard| cluster_health(&guard));
        bucket.show(health.bucket);
        let copies = health.copies;
        set(
            &metrics.copies_healthy,
            copies.state == HealthState::Healthy,
        );
        set(&metrics.segments_sealed, copies.sealed);
        set(&metrics.segments_unreadable, copies.unreadable);
        set(&metrics.segments_blocked, copies.blocked);
        set(&metrics.segments_failing, copies.failing);
        set(&metrics.losses_unacknowledged, health.losses.len());
        set(&metrics.segments_moving, copies.moving);
        set(&metrics.segments_crowded, copies.crowded);
        set(&metrics.repair_bytes_left, copies.bytes_left);
        set(
            &metrics.repair_seconds_left,
            copies.seconds_left.unwrap_or(0),
        );
        set(&metrics.inventories_unknown, health.unknown_nodes.len());
        set(&metrics.topics_unprotected, health.unprotected.len());
        let counts = [
            copies.missing,
            copies.corrupt,
            copies.away,
            copies.disputed,
            copies.open_under_replicated,
        ];
        for (gauge, count) in by_cause.iter().zip(counts) {
            set(gauge, count);
        }
    });
}
