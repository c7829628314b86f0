//! Reads the counters of a local cluster, from which `loadgen roll --topics` derives a roll's cost.

use crate::report::roll_cost::Usage;
use anyhow::{Context, Result};
use seam_lab::{Lab, LabRole};
use std::os::unix::fs::MetadataExt;
use std::{fs, path::Path, time::Duration};

const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns what the cluster has used so far. Blocks. Fails if one of its services does not run.
pub fn read(lab: &Lab) -> Result<Usage> {
    let mut usage = Usage::new();
    let topology = lab.topology()?;
    for (name, tier) in [
        ("processor_ms_metad", "metad"),
        ("processor_ms_router", "router"),
        ("processor_ms_segd", "segd"),
    ] {
        usage.insert(name, lab.processor_time(tier)?.as_secs_f64() * 1e3);
    }
    for (name, role, metric) in [
        (
            "metad_commands",
            LabRole::Metad,
            "seam_metad_proposals_total",
        ),
        (
            "journal_syncs_segd",
            LabRole::Segd,
            "segd_journal_sync_seconds_count",
        ),
    ] {
        for service in topology.of(role) {
            let page = service.scrape_metrics(SCRAPE_TIMEOUT)?;
            let value = page.lines().find_map(|line| {
                line.strip_prefix(metric)?
                    .rsplit(' ')
                    .next()?
                    .parse::<f64>()
                    .ok()
            });
            let value = value.with_context(|| format!("{} lacks {metric}", service.name()))?;
            *usage.entry(name).or_default() += value;
        }
    }
    if let Some((writes, flushes)) = device_requests(lab.root()) {
        usage.extend([("device_writes", writes), ("device_flushes", flushes)]);
    }
    Ok(usage)
}

/// Returns the writes and the cache flushes that the block device under `dir` has completed for
/// all programs. Returns `None` if the file system names no such device.
fn device_requests(dir: &Path) -> Option<(f64, f64)> {
    let device = fs::metadata(dir).ok()?.dev();
    let major = rustix::fs::major(device);
    let minor = rustix::fs::minor(device);
    let text = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")).ok()?;
    let field = |index: usize| text.split_whitespace().nth(index)?.parse::<f64>().ok();
    field(4).zip(field(15))
}
