//! The metrics of the bucket. Only the leader knows them, and only if the cluster has a bucket.
//! Otherwise they show 0.

use crate::process::metrics::set;
use seamlog_service::metrics::Registry;
use seamlog_wire::bucket::{BucketHealth, BucketNode};

seamlog_service::metric_struct! {
    /// The gauges without labels.
    struct Plain {
        /// The age of the oldest record that a restore from the bucket may lack; +Inf if unbounded
        bucket_restore_loss_seconds: FloatGauge,
        /// Segments whose objects are missing or corrupt
        bucket_bad_objects: Gauge,
        /// Running nodes that have no bucket, or whose work in it keeps failing
        bucket_failing_nodes: Gauge,
        /// 1 while the cluster only reads the bucket
        bucket_read_only: Gauge,
    }
}

seamlog_service::metric_struct! {
    /// The gauges with the label `state`.
    struct ByState {
        /// Sealed segments that are uploaded, also offloaded, or still to be uploaded
        bucket_segments: Gauge,
        /// Size of the sealed segments that are uploaded, also offloaded, or still to be uploaded
        bucket_bytes: Gauge,
    }
}

pub struct BucketMetrics {
    plain: Plain,
    by_state: [ByState; 3],
}

impl BucketMetrics {
    pub fn new(registry: &Registry) -> Self {
        let labelled = |state| ByState::labelled(registry, &[("state", state)]);
        BucketMetrics {
            plain: Plain::new(registry),
            by_state: ["uploaded", "offloaded", "pending"].map(labelled),
        }
    }

    pub fn show(&self, bucket: Option<BucketHealth>) {
        let loss_ms = bucket.as_ref().map_or(Some(0), BucketHealth::loss_ms);
        let plain = &self.plain;
        let bucket = bucket.unwrap_or_default();
        let loss_s = loss_ms.map_or(f64::INFINITY, |ms| ms as f64 / 1e3);
        plain.bucket_restore_loss_seconds.set(loss_s);
        let fails = |node: &&BucketNode| node.url.is_none() || node.failure.is_some();
        let failing = bucket.nodes.iter().filter(fails).count();
        let total = bucket.total;
        set(&plain.bucket_failing_nodes, failing);
        set(&plain.bucket_bad_objects, total.bad.segments);
        set(&plain.bucket_read_only, bucket.read_only.is_some());
        let amounts = [total.uploaded, total.offloaded, total.pending];
        for (gauges, amount) in self.by_state.iter().zip(amounts) {
            set(&gauges.bucket_segments, amount.segments);
            set(&gauges.bucket_bytes, amount.bytes);
        }
    }
}

#[test]
fn a_loss_without_a_bound_is_above_every_threshold() {
    let registry = Registry::new("test");
    let metrics = BucketMetrics::new(&registry);
    let bucket = |complete_until_ms| BucketHealth {
        now_ms: 5_000,
        complete_until_ms,
        ..BucketHealth::default()
    };
    for (bucket, expected) in [
        (Some(bucket(None)), f64::INFINITY),
        (Some(bucket(Some(3_500))), 1.5),
        (None, 0.0),
    ] {
        metrics.show(bucket);
        let text = registry.render();
        let name = "test_bucket_restore_loss_seconds ";
        let shown = text.lines().find_map(|line| line.strip_prefix(name));
        assert_eq!(shown.map(str::parse), Some(Ok(expected)));
    }
}
