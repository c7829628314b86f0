//! Compares two figures that were measured in turns. Noise hits both halves of a pair alike, so the
//! median of the pairs' ratios decides. Field names are JSON keys.

use crate::report::claim::{self, JudgedClaim};
use crate::report::contract::RunReport;
use serde::Serialize;

/// What the median ratio must be.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

#[derive(Clone, Debug, Serialize)]
pub struct PairedRatio {
    /// The name of the claim.
    pub name: &'static str,
    /// What the two figures are, with their unit.
    pub figures: String,
    pub bound: Bound,
    /// The figure under test and its baseline, for each pair.
    pub pairs: Vec<(f64, f64)>,
}

impl PairedRatio {
    pub fn new(name: &'static str, figures: impl Into<String>, bound: Bound) -> Self {
        PairedRatio {
            name,
            figures: figures.into(),
            bound,
            pairs: Vec::new(),
        }
    }

    /// Claims that the median ratio keeps the bound. Returns `None` if there are no pairs.
    pub fn claim(&self) -> Option<JudgedClaim> {
        let mut ratios = Vec::from_iter(self.pairs.iter().map(|(tested, base)| tested / base));
        ratios.sort_by(f64::total_cmp);
        let median = *ratios.get(ratios.len() / 2)?;
        let (holds, bound) = match self.bound {
            Bound::AtMost(most) => (median <= most, format!("at most {most}")),
            Bound::AtLeast(least) => (median >= least, format!("at least {least}")),
        };
        let evidence = format!("{median:.2} times the baseline ({bound}), of {ratios:.2?}");
        Some(JudgedClaim::new(self.name, holds, evidence))
    }
}

/// Formats the report's pairs and claims for the terminal.
pub fn render(report: &RunReport) -> String {
    let mut out = String::new();
    for ratio in &report.ratios {
        let pair = |(tested, base): &(f64, f64)| format!("{tested:.1} : {base:.1}");
        let pairs = Vec::from_iter(ratio.pairs.iter().map(pair));
        out += &format!("{}\n  {}\n", ratio.figures, pairs.join("   "));
    }
    out + &claim::render(&report.claims)
}
