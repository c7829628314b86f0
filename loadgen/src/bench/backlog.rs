//! Pauses the readers until a backlog has built up, and times how they drain it under load.

use super::{Settings, busy::BusySince, shared::Shared};
use crate::{progress, report::bench::Backlog};
use seamlog_wire::units::bytes_rough;

/// Readers have caught up when they lack at most the records of this time.
const CAUGHT_UP_S: f64 = 0.1;
/// A shorter drain is one burst, which says nothing about loadgen's limit.
const JUDGED_DRAIN_S: f64 = 1.0;

/// Returns when the backlog is drained, or has stopped growing or shrinking.
pub async fn build_and_drain(shared: &Shared, settings: &Settings, rate_per_s: u64) -> Backlog {
    let workload = &settings.own;
    let record_bytes = settings.record_bytes();
    let wanted = workload.backlog_bytes.div_ceil(record_bytes);
    let backlog = || shared.meter.lock().backlog();
    let seconds_since = |us: u64| (shared.clock.now_us() - us).max(1) as f64 / 1e6;

    let size = bytes_rough(workload.backlog_bytes);
    progress::say(&format!("the readers pause until they lack {size}"));
    let paused_us = shared.clock.now_us();
    shared.reading.send_replace(false);
    let is_built = shared.count_down(|| wanted.saturating_sub(backlog())).await;
    let build_s = seconds_since(paused_us);

    progress::say("the readers resume");
    let bytes = backlog() * record_bytes;
    let read_before = shared.meter.lock().read;
    let resumed_us = shared.clock.now_us();
    let busy = BusySince::now();
    shared.reading.send_replace(true);
    let usual = rate_per_s as f64 * CAUGHT_UP_S * f64::from(workload.readers());
    let allowed = usual.max(wanted as f64 * (1.0 - workload.drain_ratio)) as u64;
    let is_drained = shared
        .count_down(|| backlog().saturating_sub(allowed))
        .await;
    let drain_s = seconds_since(resumed_us);
    let read_bytes = (shared.meter.lock().read - read_before) * record_bytes;
    progress::say(if is_drained {
        "the readers have caught up"
    } else {
        "the readers do not catch up"
    });
    Backlog {
        bytes,
        build_s,
        drain_s,
        read_mib_per_s: read_bytes as f64 / f64::from(1 << 20) / drain_s,
        busy_share: if drain_s < JUDGED_DRAIN_S {
            0.0
        } else {
            busy.share(0)
        },
        drained: is_built && is_drained,
    }
}
