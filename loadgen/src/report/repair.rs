//! The part of the report that `loadgen repair` adds, with its claims. Field names are JSON keys. A
//! block is a period of load at a fixed rate. A node fills its empty disk from other nodes.

use crate::measure::latency::Summary;
use crate::old_readers::MIB;
use crate::report::background::{FLOOR, P50, P99, P99_AT_FLOOR};
use crate::report::claim::{self, JudgedClaim};
use crate::report::ratio::{Bound, PairedRatio};
use crate::report::{contract::RunReport, text::duration};
use seamlog_wire::units::bytes_rough;
use serde::Serialize;

#[derive(Clone, Debug, Default, Serialize)]
pub struct RepairFigures {
    /// The node that lost its disk.
    pub node: String,
    /// The size of the sealed segments on that disk.
    pub lost_bytes: u64,
    /// The node's ceiling for repairs, or without one the highest rate that it saw.
    pub repair_bytes_per_s: u64,
    /// From the node's start on an empty disk until the cluster was healthy, without load.
    pub repair_us: u64,
    /// The time to read, write and sync the node's segment files on the same file system.
    pub plain_copy_us: u64,
    /// One for every two further losses of the disk. Empty with `--pairs 0`.
    pub pairs: Vec<RepairPair>,
}

/// The append latency of two blocks of the same load, and the speed of two repairs.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct RepairPair {
    pub without_repair: Summary,
    pub with_repair: Summary,
    /// How much the node had filled when the block with a repair ended.
    pub filled_bytes: u64,
    /// Whether the node was still filling when that block ended.
    pub repair_lasted: bool,
    /// The repair without writers, which only a ceiling slows down.
    pub alone: TimedRepair,
    /// The repair beside writers.
    pub under_load: TimedRepair,
}

/// One repair, from the end of the node's start until the cluster was healthy.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct TimedRepair {
    pub took_us: u64,
    pub filled_bytes: u64,
    /// What all `--readers` got meanwhile.
    pub read_mib_per_s: f64,
}

impl TimedRepair {
    /// Returns the rate of the repair and the readers together.
    fn mib_per_s(&self) -> f64 {
        self.filled_bytes as f64 / MIB * 1e6 / self.took_us as f64 + self.read_mib_per_s
    }

    fn describe(&self) -> String {
        let filled = bytes_rough(self.filled_bytes);
        let took = duration(self.took_us);
        format!(
            "{filled} in {took}, readers {:.0} MiB/s",
            self.read_mib_per_s
        )
    }
}

impl RepairFigures {
    /// Claims that the median pair keeps the goals for background work. A claim that would hold is
    /// inconclusive if a repair ended before its block or filled nothing. Returns no claims if
    /// there are no pairs.
    pub fn claims(&self) -> Vec<JudgedClaim> {
        let p50 = |of: &RepairPair| {
            (
                of.with_repair.p50_us as f64,
                of.without_repair.p50_us as f64,
            )
        };
        let p99 = |of: &RepairPair| {
            (
                of.with_repair.p99_us as f64,
                of.without_repair.p99_us as f64,
            )
        };
        let rate = |of: &RepairPair| (of.under_load.mib_per_s(), of.alone.mib_per_s());
        let claims = [
            self.claim("repair_spares_p50", P50, p50),
            self.claim("repair_spares_p99", P99, p99),
            self.claim("repair_bounds_p99", P99_AT_FLOOR, p99),
            self.claim("repair_keeps_half", FLOOR, rate),
        ];
        claims.into_iter().flatten().collect()
    }

    /// Claims that the median of the pairs' ratios keeps `bound`.
    fn claim(
        &self,
        name: &'static str,
        bound: Bound,
        pair: fn(&RepairPair) -> (f64, f64),
    ) -> Option<JudgedClaim> {
        let mut ratio = PairedRatio::new(name, "", bound);
        ratio.pairs.extend(self.pairs.iter().map(pair));
        let is_covered = |pair: &RepairPair| pair.repair_lasted && pair.filled_bytes > 0;
        let blind = "a repair did not run for its whole block: raise --disk-bytes".to_owned();
        let blind = (!self.pairs.iter().all(is_covered)).then_some(blind);
        Some(ratio.claim()?.unless_blind(blind))
    }
}

/// Formats a `repair` report for the terminal. Returns an empty text for any other report.
pub fn render(report: &RunReport) -> String {
    let Some(repair) = &report.repair else {
        return String::new();
    };
    let [lost, pace] = [repair.lost_bytes, repair.repair_bytes_per_s].map(bytes_rough);
    let mut out = format!(
        "{} lost {lost}, and repairs at up to {pace}/s\n",
        repair.node
    );
    out += &format!("  fully replicated after {}\n", duration(repair.repair_us));
    out += &format!(
        "  a plain copy takes     {}\n",
        duration(repair.plain_copy_us)
    );
    let row = |cells: [String; 5]| cells.map(|cell| format!("{cell:>14}")).concat() + "\n";
    if !repair.pairs.is_empty() {
        out += &format!(
            "Appends at {} records/s, without and with a repair\n",
            report.config.rate_per_s
        );
        out += &row([
            "p50 without",
            "p50 with",
            "p99 without",
            "p99 with",
            "filled",
        ]
        .map(String::from));
    }
    for pair in &repair.pairs {
        out += &row([
            duration(pair.without_repair.p50_us),
            duration(pair.with_repair.p50_us),
            duration(pair.without_repair.p99_us),
            duration(pair.with_repair.p99_us),
            bytes_rough(pair.filled_bytes),
        ]);
    }
    for pair in &repair.pairs {
        let alone = pair.alone.describe();
        let loaded = pair.under_load.describe();
        out += &format!("Repair alone: {alone}. Under load: {loaded}\n");
    }
    out + &claim::render(&report.claims)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(latencies_us: [u64; 3], took_us: u64, repair_lasted: bool) -> Vec<&'static str> {
        let timed = |took_us| TimedRepair {
            took_us,
            filled_bytes: 1,
            read_mib_per_s: 0.0,
        };
        let pairs = latencies_us.map(|us| RepairPair {
            without_repair: Summary::exact([100]),
            with_repair: Summary::exact([us]),
            filled_bytes: 1,
            repair_lasted,
            alone: timed(10),
            under_load: timed(took_us),
        });
        let figures = RepairFigures {
            pairs: pairs.into(),
            ..RepairFigures::default()
        };
        figures.claims().iter().map(JudgedClaim::status).collect()
    }

    #[test]
    fn the_median_pair_decides_and_a_short_repair_proves_nothing() {
        assert_eq!(judge([900, 290, 100], 19, true), ["holds"; 4]);
        assert_eq!(
            judge([900, 690, 100], 21, true),
            ["holds", "FAILS", "holds", "FAILS"]
        );
        assert_eq!(
            judge([710; 3], 19, true),
            ["FAILS", "FAILS", "holds", "holds"]
        );
        assert_eq!(judge([100; 3], 10, false), ["inconclusive"; 4]);
    }
}
