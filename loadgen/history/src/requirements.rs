//! What a run must reach beyond correctness: minimum counts and maximum delays.

use crate::verdict::Figures;
use serde::Serialize;

/// The minimum counts and maximum delays of one run. The default requires nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requirements {
    pub acks_min: u64,
    pub rolls_min: u64,
    pub faults_min: u64,
    /// The number of segment boundaries that each tail must cross. A run without tails has 0.
    pub crossings_min: u64,
    /// The number of offset queries that must be answered.
    pub queries_min: u64,
    /// The number of chain snapshots that the history must have.
    pub chains_min: u64,
    /// How long after its deadline an append may return. There is no bound if this is `None` or the
    /// producer has no deadline.
    pub lateness_us: Option<u64>,
    /// The longest allowed time without an ack, or without a delivery, while a record waits and no
    /// fault is active. `None` means no bound.
    pub silence_us: Option<u64>,
    /// Like `silence_us`, for silences that overlap a fault.
    pub fault_silence_us: Option<u64>,
}

/// A count that stayed below its required minimum, so that the run proves nothing.
#[derive(Clone, Debug, Serialize, thiserror::Error)]
#[error("{found} {what}, {wanted} required")]
pub struct Shortfall {
    /// The thing counted, such as `rolls`.
    pub what: String,
    pub wanted: u64,
    pub found: u64,
}

impl Requirements {
    /// Returns the minimum counts that `figures` misses. Does not look at the delays.
    pub(crate) fn shortfalls(&self, figures: &Figures) -> Vec<Shortfall> {
        let crossings = figures.tails.iter().map(|tail| tail.crossings);
        let crossed = crossings.min().unwrap_or(0);
        let pairs = [
            ("records acked", self.acks_min, figures.acked),
            ("rolls", self.rolls_min, figures.rolls),
            ("faults", self.faults_min, figures.faults),
            ("rolls crossed by each tail", self.crossings_min, crossed),
            ("offset queries", self.queries_min, figures.queries),
            ("chain snapshots", self.chains_min, figures.chains),
        ];
        pairs
            .into_iter()
            .filter(|(_, wanted, found)| found < wanted)
            .map(|(what, wanted, found)| Shortfall {
                what: what.to_owned(),
                wanted,
                found,
            })
            .collect()
    }
}
