//! Disk statistics for `/metrics` and `/status`. Both hold the store weakly, so a stopped node
//! releases its directory.

use crate::process::health::NodeHealth;
use crate::store::Store;
use seamlog_service::disk_restart;
use seamlog_service::metrics::{Registry, raise_to};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

seamlog_service::metric_struct! {
    struct DiskMetrics {
        /// Durations of the journal's syncs, rounded up by at most a quarter
        journal_sync_seconds: Histogram,
        /// 99th percentile of the journal's syncs since the start
        journal_sync_p99_seconds: FloatGauge,
        /// Longest sync of the journal since the start
        journal_sync_max_seconds: FloatGauge,
        /// Times the journal had no file ready and made one itself
        journal_file_waits: Counter,
        /// Journal files whose old entries the node has overwritten with zeroes
        journal_files_wiped: Counter,
        /// Bytes that wait for the journal
        journal_queued_bytes: Gauge,
        /// Bytes of journal files that cannot be recycled yet
        journal_pinned_bytes: Gauge,
        /// Bytes that wait for their segment file
        segment_files_queued_bytes: Gauge,
        /// Bytes of deleted files that the node has not freed yet
        trash_bytes: Gauge,
        /// Restarts in a row after failures of the disk
        disk_restarts: Gauge,
    }
}

/// Registers the disk's metrics. Each scrape reads them afresh; once the store is dropped, they
/// keep their last values.
pub fn register(registry: &Registry, store: &Arc<Store>) {
    let store = Arc::downgrade(store);
    let disk = DiskMetrics::new(registry);
    let started = tokio::time::Instant::now();
    registry.on_scrape(move || {
        let Some(store) = store.upgrade() else { return };
        let stats = store.journal().stats();
        let syncs = store.journal().sync_counts_us();
        disk.journal_sync_seconds
            .set(syncs, micros(stats.sync_total));
        disk.journal_sync_p99_seconds
            .set(stats.sync_p99.as_secs_f64());
        disk.journal_sync_max_seconds
            .set(stats.sync_max.as_secs_f64());
        raise_to(&disk.journal_file_waits, stats.journal_file_waits);
        raise_to(&disk.journal_files_wiped, stats.files_wiped);
        disk.journal_queued_bytes
            .set(gauge_value(stats.queued_bytes));
        disk.journal_pinned_bytes
            .set(gauge_value(stats.pinned_bytes));
        disk.segment_files_queued_bytes
            .set(gauge_value(store.unwritten_bytes() as u64));
        disk.trash_bytes.set(gauge_value(store.trash().bytes()));
        disk.disk_restarts
            .set(disk_restart::recent_count(started.elapsed()).into());
    });
}

/// Registers the gauge `copies`, with the label `state`.
pub fn register_copies(registry: &Registry, health: &Arc<NodeHealth>) {
    let gauge = |state| registry.gauge_with("copies", "Segments on this node", &[("state", state)]);
    let [open, closed, corrupt] = ["open", "closed", "damaged"].map(gauge);
    let health = Arc::clone(health);
    registry.on_scrape(move || {
        let counts = health.copies.lock().counts();
        open.set(counts.open);
        closed.set(counts.closed);
        corrupt.set(counts.corrupt);
    });
}

/// Returns a function that renders the JSON document of `/status` for the node `name`: the
/// statistics of the journal and the segment files, or the state `stopping` once the store is
/// dropped.
pub fn json(name: String, store: &Arc<Store>) -> impl Fn() -> String + Send + Sync + 'static {
    let store = Arc::downgrade(store);
    move || {
        let Some(store) = store.upgrade() else {
            return json!({"name": name, "state": "stopping"}).to_string();
        };
        let stats = store.journal().stats();
        let journal = json!({
            "failed": store.journal().failed().is_some(),
            "appends": stats.appends,
            "bytes": stats.bytes,
            "disk_bytes": stats.disk_bytes,
            "groups": stats.groups,
            "max_group": stats.max_group,
            "syncs": stats.syncs,
            "sync_p50_us": micros(stats.sync_p50),
            "sync_p99_us": micros(stats.sync_p99),
            "sync_max_us": micros(stats.sync_max),
            "file_waits": stats.journal_file_waits,
            "files_made": stats.files_made,
            "files_recycled": stats.files_recycled,
            "files_wiped": stats.files_wiped,
            "files_ready": stats.files_ready,
            "queued_bytes": stats.queued_bytes,
            "pinned_bytes": stats.pinned_bytes,
        });
        let files = json!({
            "queued_bytes": store.unwritten_bytes(),
            "trash_bytes": store.trash().bytes(),
        });
        json!({"name": name, "journal": journal, "segment_files": files}).to_string()
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn gauge_value(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
