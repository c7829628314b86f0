//! The part of the report that `loadgen repair` adds, with its claims. Field names are JSON keys. A
//! block is a period of load at a fixed rate. A node fills its empty disk from other nodes.

use crate::measure::latency::Summary;
use crate::report::claim::{self, JudgedClaim};
use crate::report::ratio::{Bound, PairedRatio};
use crate::report::{contract::RunReport, text::duration};
use seam_wire::units::bytes_rough;
use serde::Serialize;

/// The factors by which a repair may slow the writers down.
const P50_RATIO_MAX: f64 = 1.1;
const P99_RATIO_MAX: f64 = 1.5;

#[derive(Clone, Debug, Default, Serialize)]
pub struct RepairFigures {
    /// The node that lost its disk.
    pub node: String,
    /// The size of the sealed segments on that disk.
    pub lost_bytes: u64,
    /// The node's configured limit for repairs, not a measured rate.
    pub repair_bytes_per_s: u64,
    /// From the node's start on an empty disk until the cluster was healthy, without load.
    pub repair_us: u64,
    /// The time to read, write and sync the node's segment files on the same file system.
    pub plain_copy_us: u64,
    /// One for each further loss of the disk, with load. Empty with `--pairs 0`.
    pub pairs: Vec<RepairPair>,
}

/// The append latency of two blocks of the same load.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct RepairPair {
    pub without_repair: Summary,
    pub with_repair: Summary,
    /// How much the node had filled when the block with a repair ended.
    pub filled_bytes: u64,
    /// Whether the node was still filling when that block ended.
    pub repair_lasted: bool,
}

impl RepairFigures {
    /// Claims that a repair raises the writers' p50 and p99 by at most the allowed factors, in the
    /// median pair. A claim that would hold is inconclusive if a repair ended before its block or
    /// filled nothing. Returns no claims if there are no pairs.
    pub fn claims(&self) -> Vec<JudgedClaim> {
        let p50 = self.claim("repair_spares_p50", P50_RATIO_MAX, |of| of.p50_us);
        let p99 = self.claim("repair_spares_p99", P99_RATIO_MAX, |of| of.p99_us);
        p50.into_iter().chain(p99).collect()
    }

    /// Claims that the median of the pairs' ratios is at most `limit`.
    fn claim(&self, name: &'static str, limit: f64, us: fn(Summary) -> u64) -> Option<JudgedClaim> {
        let mut ratio = PairedRatio::new(name, "", Bound::AtMost(limit));
        let pair = |of: &RepairPair| (us(of.with_repair) as f64, us(of.without_repair) as f64);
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
    out + &claim::render(&report.claims)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(latencies_us: [u64; 3], repair_lasted: bool) -> Vec<&'static str> {
        let pairs = latencies_us.map(|us| RepairPair {
            without_repair: Summary::exact([100]),
            with_repair: Summary::exact([us]),
            filled_bytes: 1,
            repair_lasted,
        });
        let figures = RepairFigures {
            pairs: pairs.into(),
            ..RepairFigures::default()
        };
        figures.claims().iter().map(JudgedClaim::status).collect()
    }

    #[test]
    fn the_median_pair_decides_and_a_short_repair_proves_nothing() {
        assert_eq!(judge([900, 105, 100], true), ["holds", "holds"]);
        assert_eq!(judge([900, 120, 100], true), ["FAILS", "holds"]);
        assert_eq!(judge([100; 3], false), ["inconclusive"; 2]);
    }
}
