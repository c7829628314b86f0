//! Watches the free space on the node's disk, and tells the core, metad's leader and `/metrics`
//! (ADR 30).

use crate::process::config::SegdLimits;
use crate::process::health::NodeHealth;
use crate::process::inbox::Inbox;
use crate::store::Store;
use seamlog_service::metrics::Registry;
use seamlog_transport::clock::Clock;
use seamlog_wire::space::{SpaceGauge, SpaceLevel, SpaceReport};
use seamlog_wire::{NodeId, TopicId};
use segd_core::io::{DiskRoom, Input};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The forecast of a full disk uses the average rate of this time.
const TREND_MS: u64 = 15 * 60_000;
/// The node forgets the leader's list of full disks after this many heartbeat intervals without an
/// answer. Otherwise appends would wait for metad after space was freed.
const LIST_HEARTBEATS: u32 = 25;
/// A low disk is read so many times in each heartbeat interval. The node must refuse appends before
/// the last byte goes, because it cannot close a segment without room, and the bucket takes no open
/// one.
const READINGS_WHILE_LOW: u32 = 10;
/// How often the node counts its topics' bytes while its disk needs attention.
const COUNT_EVERY: Duration = Duration::from_secs(5);

seamlog_service::metric_struct! {
    struct SpaceMetrics {
        /// Free space on the disk of the segment files
        disk_free_bytes: Gauge,
        /// Size of the disk of the segment files
        disk_total_bytes: Gauge,
        /// 0 with enough room, 1 if the disk is low, 2 if it is full and takes no appends
        disk_level: Gauge,
        /// Time until the disk is full at the present rate; -1 if it is not filling
        disk_full_in_seconds: Gauge,
        /// Size that the journal's files may have together
        journal_limit_bytes: Gauge,
    }
}

/// Reads the free space every `heartbeat_ms`, and at once when a write finds none. Never returns.
pub async fn watch(
    store: Arc<Store>,
    health: Arc<NodeHealth>,
    inbox: Inbox,
    limits: SegdLimits,
    registry: Registry,
) {
    let metrics = SpaceMetrics::new(&registry);
    let clock = Clock::new();
    let period = Duration::from_millis(limits.heartbeat_ms.max(10));
    let mut gauge = SpaceGauge::new(limits.disk_low_bytes, limits.disk_full_bytes, TREND_MS);
    let mut out_of_space = store.out_of_space();
    let mut report = SpaceReport::default();
    let mut told = DiskRoom::default();
    let mut count_at = Instant::now();
    loop {
        let is_out = *out_of_space.borrow_and_update();
        let level_before = report.disk.level;
        let journal = store.journal().usage();
        // Keep the last measurement if the disk gives none. A broken disk fails the journal.
        if let Some(Ok((free, total))) = ask(&store, Store::disk_bytes).await {
            // A quota or a lack of inodes stops writes although bytes are free.
            report.disk = gauge.read(clock.now(), if is_out { 0 } else { free }, total);
            let is_low = report.disk.level != SpaceLevel::Ok;
            store.trash().set_disk_is_low(is_low);
            let value = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
            metrics.disk_free_bytes.set(value(free));
            metrics.disk_total_bytes.set(value(total));
            metrics.disk_level.set(report.disk.level as i64);
            metrics
                .disk_full_in_seconds
                .set(report.disk.full_in_s.map_or(-1, value));
            metrics.journal_limit_bytes.set(value(journal.limit_bytes));
        }
        let listed = health.space.lock().full_disks.clone();
        let listed = listed.filter(|(_, at)| at.elapsed() < period * LIST_HEARTBEATS);
        let listed = listed.into_iter().flat_map(|(disks, _)| disks);
        let full_topics = health.space.lock().full_topic_ids.clone();
        let room = DiskRoom {
            full_topics: full_topics.into_iter().map(TopicId).collect(),
            is_full: report.disk.level == SpaceLevel::Full,
            is_exhausted: is_out && !journal.has_spare,
            full_nodes: listed.map(|disk| NodeId(disk.node_id)).collect(),
        };
        if room != told {
            told = room.clone();
            inbox.push(Input::DiskRoom(room));
        }
        if report.disk.level != level_before {
            log_level(report.disk.level);
            count_at = Instant::now();
        }
        if !report.disk.needs_attention() {
            report.largest = Default::default();
        } else if Instant::now() >= count_at
            && let Some(sizes) = ask(&store, Store::topic_bytes).await
        {
            report.largest = std::array::from_fn(|rank| sizes.get(rank).copied());
            count_at = Instant::now() + COUNT_EVERY;
        }
        health.space.lock().report = report;
        let pause = match report.disk.level {
            SpaceLevel::Low => period / READINGS_WHILE_LOW,
            SpaceLevel::Ok | SpaceLevel::Full => period,
        };
        let _ = timeout(pause, out_of_space.changed()).await;
    }
}

/// Runs a blocking `question`. Returns `None` if the runtime shuts down.
async fn ask<T: Send + 'static>(store: &Arc<Store>, question: fn(&Store) -> T) -> Option<T> {
    let store = Arc::clone(store);
    seamlog_work::blocking(move || question(&store)).await.ok()
}

fn log_level(level: SpaceLevel) {
    match level {
        SpaceLevel::Ok => tracing::info!("the disk has room again"),
        SpaceLevel::Low => tracing::warn!("the disk has little room; see `seam status`"),
        SpaceLevel::Full => tracing::warn!("disk full: no appends until space is freed"),
    }
}
