//! Measures how busy the node is, and builds the load reports that its heartbeats carry.

use crate::background::Background;
use seam_wire::Tick;
use seam_wire::load::LoadReport;
use segd_core::node::Node;
use segd_core::pace::JournalUse;
use std::time::Duration;

/// The shortest time that a report covers.
const REPORT_US: u64 = 1_000_000;

/// The readings at the previous report.
#[derive(Default)]
pub struct LoadMeter {
    reported_at: Tick,
    /// For how long each thread of the runtime had had work.
    threads: Vec<Duration>,
    /// For how long the node has taken no traffic since then, because its disk was behind.
    behind_us: u64,
}

impl LoadMeter {
    /// Counts a time in which the node took no traffic because its disk was behind.
    pub fn count_behind(&mut self, time: Duration) {
        self.behind_us += time.as_micros() as u64;
    }

    /// Returns a report on the time since the previous one, if that is a second or more.
    pub fn report(&mut self, now: Tick, node: &mut Node, pace: &Background) -> Option<LoadReport> {
        let over_us = Some(now.since(self.reported_at)).filter(|us| *us >= REPORT_US)?;
        let threads = busy_times();
        let gains = threads.iter().zip(&self.threads);
        let busiest = gains.map(|(now, then)| now.saturating_sub(*then)).max();
        let JournalUse { bytes, late_us } = pace.take_journal_use();
        let busy_us =
            (busiest.unwrap_or_default().as_micros() as u64).max(late_us + self.behind_us);
        *self = LoadMeter {
            reported_at: now,
            threads,
            behind_us: 0,
        };
        Some(LoadReport {
            over_ms: over_us / 1000,
            ranges: node.take_range_work(),
            stored_bytes: bytes,
            busy_percent: (busy_us * 100 / over_us).min(100) as u8,
        })
    }
}

/// Returns for how long each thread of the runtime has had work, including its waits for a core.
fn busy_times() -> Vec<Duration> {
    // These times come from the real clock, which must not reach a simulation.
    if cfg!(feature = "simulated") {
        return Vec::new();
    }
    let metrics = tokio::runtime::Handle::current().metrics();
    Vec::from_iter((0..metrics.num_workers()).map(|it| metrics.worker_total_busy_duration(it)))
}
