//! Measures how busy the node is, and builds the load reports that its heartbeats carry.

use crate::process::background::Background;
use rustix::time::{ClockId, clock_gettime};
use seamlog_wire::Tick;
use seamlog_wire::load::LoadReport;
use segd_core::node::Node;
use segd_core::pace::JournalUse;
use std::path::Path;
use std::time::Duration;

/// The shortest time that a report covers.
const REPORT_US: u64 = 1_000_000;

/// Keeps the measurements from one report to the next.
#[derive(Default)]
pub struct LoadMeter {
    reported_at: Tick,
    processor: ProcessorUse,
    /// For how long the node has taken no traffic since `reported_at`, because its disk was behind.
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
        self.reported_at = now;
        let JournalUse { bytes, late_us } = pace.take_journal_use();
        let disk_us = late_us + std::mem::take(&mut self.behind_us);
        let busy_us = disk_us.max(self.processor.take_busy_time().as_micros() as u64);
        Some(LoadReport {
            over_ms: over_us / 1000,
            ranges: node.take_range_work(),
            stored_bytes: bytes,
            busy_percent: (busy_us * 100 / over_us).min(100) as u8,
            head_sizes: Vec::new(),
        })
    }
}

/// The readings of the processor's clocks.
#[derive(Default)]
struct ProcessorUse {
    /// For how long each thread of the runtime has had work.
    threads: Vec<Duration>,
    /// The CPU time of the whole process.
    process: Duration,
}

impl ProcessorUse {
    /// Returns for how long the busiest thread of the runtime has had work since the last call. If
    /// the process's cgroup took longer to grant the time that it used, returns that instead: under
    /// such a limit the threads wait for each other, and each looks idle.
    fn take_busy_time(&mut self) -> Duration {
        // These times come from real clocks, which must not reach a simulation.
        if cfg!(feature = "simulated") {
            return Duration::ZERO;
        }
        let metrics = tokio::runtime::Handle::current().metrics();
        let threads = (0..metrics.num_workers()).map(|it| metrics.worker_total_busy_duration(it));
        let now = ProcessorUse {
            threads: threads.collect(),
            process: clock_gettime(ClockId::ProcessCPUTime)
                .try_into()
                .unwrap_or_default(),
        };
        let then = std::mem::replace(self, now);
        let used = self.process.saturating_sub(then.process).as_secs_f64();
        let cores = seamlog_service::cgroup::cpu_limit(Path::new("/"));
        let granted = cores.and_then(|cores| Duration::try_from_secs_f64(used / cores).ok());
        let threads = self.threads.iter().zip(then.threads);
        let times = threads.map(|(now, then)| now.saturating_sub(then));
        times.chain(granted).max().unwrap_or_default()
    }
}
