//! Measures what a roll costs, by running the same load with and without rolls at fixed delays.
//!
//! If the successor is ready, a roll may add one round trip between router and segd to the worst
//! latency, plus one disk sync when a record queues behind a journal entry of the roll.

use crate::campaign::{self, Violation};
use crate::world::plan::{FaultMode, Plan};
use crate::world::stats::Stats;
use crate::world::trace::TraceMode;
use seamlog_wire::topic::{Anticipation, Placement};

/// One-way network delays on one machine, in a rack, in a region and between regions.
pub const HOPS_US: [u64; 4] = [100, 700, 3_000, 20_000];
/// The fixed duration of a disk sync.
pub const SYNC_US: u64 = 100;

/// Returns the highest latency among (completion time, latency) pairs. Records sent before the
/// first completion do not count, because they waited for streams to open.
pub fn worst(latencies: &[(u64, u64)]) -> Option<u64> {
    let warm = latencies.iter().map(|(at, _)| *at).min()?;
    latencies
        .iter()
        .filter(|(at, took)| at - took > warm)
        .map(|(_, took)| *took)
        .max()
}

/// The highest latencies of one run, from sending a record to its ack and to its delivery.
#[derive(Clone, Copy, Debug)]
pub struct WorstLatencies {
    pub ack_us: u64,
    pub delivery_us: u64,
    pub stats: Stats,
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct RunSetup {
    /// The number of records per segment. 0 means that the run has no rolls.
    pub records: u64,
    /// The one-way network delay between any two processes.
    pub hop_us: u64,
    pub placement: Placement,
    pub anticipation: Anticipation,
}

/// Runs one producer and one consumer without faults, and returns their highest latencies.
pub fn measure(seed: u64, setting: RunSetup) -> Result<WorstLatencies, Violation> {
    let outcome = campaign::run_plan(plan(seed, setting), TraceMode::Off)?;
    Ok(WorstLatencies {
        ack_us: worst(&outcome.ack_latencies).expect("records were acked"),
        delivery_us: worst(&outcome.delivery_latencies).expect("records were delivered"),
        stats: outcome.stats,
    })
}

/// Returns the plan that [`measure`] runs.
pub fn plan(seed: u64, setting: RunSetup) -> Plan {
    let hop_us = setting.hop_us;
    let mut plan = Plan::draw_without_kafka(seed, FaultMode::None);
    plan.sizes.routers = 1;
    plan.sizes.producers = 1;
    plan.sizes.consumers = 1;
    plan.topic.ranges = 1;
    plan.topic.replicas = 3;
    plan.topic.ack_quorum = 2;
    plan.topic.placement = setting.placement;
    plan.topic.anticipation = setting.anticipation;
    plan.topic.segment_records = setting.records;
    plan.topic.max_age_ms = 0;
    plan.topic.retention_bytes = 0;
    plan.topic.retention_ms = 0;
    plan.load.batches = 600;
    plan.load.probe_batches = 0;
    // The interval is no multiple of another delay, so batches meet the switch in every phase. It
    // is also long enough that the producer's window never fills.
    plan.load.gap_us = 997 + hop_us * 10 / seamlog::MAX_IN_FLIGHT as u64 + seed * 37 % 200;
    plan.load.max_records = 1;
    plan.load.in_flight = seamlog::MAX_IN_FLIGHT;
    plan.load.deadline_us = 30_000_000;
    plan.load.rolls_by_hand = 0;
    plan.load.tail_step_us = 0;
    plan.candidates = 4;
    plan.heal_at_us = 1_000_000;
    plan.net.base_min_us = hop_us;
    plan.net.base_max_us = hop_us;
    plan.net.jitter_us = 0;
    plan.disk.sync_min_us = SYNC_US;
    plan.disk.sync_max_us = SYNC_US;
    plan.metad.commit_min_us = 2_000;
    plan.metad.commit_max_us = 4_000;
    plan.metad.follower_lag_us = 500;
    plan
}
