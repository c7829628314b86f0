//! A latency histogram in the form that a report stores. Reports merge by adding these, because
//! nobody can compute a percentile of the whole from the percentiles of its parts.

use super::latency::{Latencies, Summary};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The buckets of a histogram that hold a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Stored", from = "Stored")]
pub struct Distribution {
    /// The number of records for each latency in microseconds.
    pub(super) buckets: BTreeMap<u64, u64>,
    pub(super) max_us: u64,
}

/// Gives scripts the percentiles beside the buckets.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    summary: Summary,
    buckets: Vec<(u64, u64)>,
}

impl From<Distribution> for Stored {
    fn from(distribution: Distribution) -> Self {
        Stored {
            summary: distribution.summary(),
            buckets: Vec::from_iter(distribution.buckets),
        }
    }
}

impl From<Stored> for Distribution {
    fn from(stored: Stored) -> Self {
        Distribution {
            buckets: BTreeMap::from_iter(stored.buckets),
            max_us: stored.summary.max_us,
        }
    }
}

impl Distribution {
    pub fn add(&mut self, other: &Distribution) {
        for (us, count) in &other.buckets {
            *self.buckets.entry(*us).or_default() += count;
        }
        self.max_us = self.max_us.max(other.max_us);
    }

    /// Rounds the latencies to two digits, which leaves at most 90 buckets in a decade.
    #[must_use]
    pub fn coarse(mut self) -> Self {
        for (us, count) in std::mem::take(&mut self.buckets) {
            let unit = 10_u64.pow(us.max(10).ilog10() - 1);
            let rounded_us = (us + unit / 2) / unit * unit;
            *self.buckets.entry(rounded_us).or_default() += count;
        }
        self
    }

    pub fn count(&self) -> u64 {
        self.buckets.values().sum()
    }

    pub fn summary(&self) -> Summary {
        Latencies::from(self).summary()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_parts_add_up_to_the_percentiles_of_the_whole() {
        let mut sum = Distribution::default();
        for part in [1..=99_500, 99_501..=100_000] {
            let json = serde_json::to_string(&Latencies::from_iter(part).take()).expect("JSON");
            sum.add(&serde_json::from_str(&json).expect("a distribution"));
        }
        assert_eq!(sum.summary(), Latencies::from_iter(1..=100_000).summary());
        let coarse = sum.coarse();
        assert!(coarse.buckets.len() < 400);
        assert_eq!(coarse.summary().p99_us / 1_000, 99);
    }
}
