//! The simulated disks: where each process keeps its files, and how long a sync takes.

use super::{sleep_us, with};
use crate::world::process::Proc;
use seamlog_journal::sim::{SimDisk, machine};
use seamlog_transport::memory::CURRENT_HOST;
use std::path::PathBuf;

/// The longest sync. A slower disk counts as failed, which is another fault.
const MAX_SYNC_US: u64 = 1_500_000;

/// Returns the data directory of `who`. It contains the seed, because the path seeds the disk.
pub fn data_dir(who: Proc) -> PathBuf {
    with(|cluster| format!("/{}/{who:?}", cluster.plan.seed).into())
}

/// Calls `visit` for each simulated directory of `who`.
pub fn each_disk(who: Proc, visit: impl FnMut(&SimDisk)) {
    machine::each_below(&data_dir(who), visit);
}

/// Replaces the disk of `who`, which must be down, with an empty one.
pub fn wipe_disk(who: Proc) {
    machine::remove_below(&data_dir(who));
}

/// Makes the syncs of `who` take `factor` times as long as planned.
pub fn set_disk_slowdown(who: Proc, factor: u64) {
    with(|cluster| cluster.host(who).disk_slowdown = factor);
}

/// Makes journal syncs and blocking calls take the time that the plan says.
pub(super) fn install_latency() {
    seamlog_work::simulated::set_delay(|blocks| {
        Some(Box::pin(sleep_us(blocks.then(draw_latency_us)?)))
    });
}

fn draw_latency_us() -> u64 {
    with(|cluster| {
        let plan = &cluster.plan.disk;
        let host = &mut cluster.hosts[CURRENT_HOST.get()];
        let mut us = host.disk_rng.between(plan.sync_min_us, plan.sync_max_us);
        if host.disk_rng.chance(plan.slow_ppm) {
            us += host.disk_rng.between(0, plan.slow_us);
        }
        (us * host.disk_slowdown).min(MAX_SYNC_US)
    })
}
