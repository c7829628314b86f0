//! The part of the report that `loadgen compare` adds. Field names are JSON keys.

use crate::measure::{latency::Summary, stats};
use crate::report::{claim, contract::RunReport, text::duration};
use serde::Serialize;

#[derive(Clone, Debug, Default, Serialize)]
pub struct SystemFigures {
    pub name: String,
    /// What an ack means on this system, in words.
    pub durability: String,
    /// The throughput of each turn's closed loop.
    pub records_per_s: Vec<u64>,
    /// The latency from due time to ack, over all open loops.
    pub append: Summary,
    /// The latency from due time to delivery, over all open loops.
    pub tail: Summary,
    /// The percentile curve of `append`: (share of records that were slower, latency in us).
    pub append_curve: Vec<(f64, u64)>,
}

impl SystemFigures {
    /// Returns the lowest, the median and the highest throughput of the turns.
    pub fn throughput(&self) -> [u64; 3] {
        let sorted = stats::sorted(self.records_per_s.iter().copied());
        [0.0, 0.5, 1.0].map(|share| stats::nearest_rank(&sorted, share))
    }
}

/// Formats the report for the terminal. Its table is Markdown.
pub fn render(report: &RunReport) -> String {
    let row = |[name, rate, p50, p99, p999, tail, durability]: [&str; 7]| {
        let latencies = [p50, p99, p999, tail].map(|cell| format!("{cell:>8} | "));
        format!(
            "| {name:13} | {rate:>24} | {}{durability} |\n",
            latencies.concat()
        )
    };
    let rate = report.config.rate_per_s;
    let mut out = format!("Throughput in the closed loop, and latency at {rate} records/s\n");
    out += &row([
        "system",
        "records/s",
        "ack p50",
        "p99",
        "p99.9",
        "tail p50",
        "an ack means",
    ]);
    out += &row(["---"; 7]);
    for system in &report.systems {
        let ([low, median, high], ack) = (system.throughput(), system.append);
        let rate = format!("{median} ({low} to {high})");
        let [p50, p99, p999, tail] =
            [ack.p50_us, ack.p99_us, ack.p999_us, system.tail.p50_us].map(duration);
        out += &row([
            &system.name,
            &rate,
            &p50,
            &p99,
            &p999,
            &tail,
            &system.durability,
        ]);
    }
    out + &claim::render(&report.claims)
}
