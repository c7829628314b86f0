//! Latency distributions: HDR histograms for many records, exact order statistics for few values.

use crate::measure::{distribution::Distribution, stats};
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The histogram's upper bound. Slower records count as this value, except for the maximum.
const HIGHEST_US: u64 = 86_400_000_000;
const SIGNIFICANT_DIGITS: u8 = 3;

/// The size, three percentiles and the maximum of a distribution. All are 0 if it is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub count: u64,
    pub p50_us: u64,
    pub p99_us: u64,
    pub p999_us: u64,
    pub max_us: u64,
}

impl Summary {
    /// Summarizes without a histogram, whose rounding would show when there are few values.
    pub fn exact(values_us: impl IntoIterator<Item = u64>) -> Self {
        let sorted = stats::sorted(values_us);
        Summary {
            count: sorted.len() as u64,
            p50_us: stats::nearest_rank(&sorted, 0.5),
            p99_us: stats::nearest_rank(&sorted, 0.99),
            p999_us: stats::nearest_rank(&sorted, 0.999),
            max_us: sorted.last().copied().unwrap_or(0),
        }
    }
}

/// A histogram of latencies from 1 us to a day, with three significant digits.
#[derive(Clone, Debug)]
pub struct Latencies {
    histogram: Histogram<u64>,
    /// The exact largest value.
    max_us: u64,
}

impl Default for Latencies {
    fn default() -> Self {
        let histogram = Histogram::new_with_bounds(1, HIGHEST_US, SIGNIFICANT_DIGITS)
            .expect("1 us to a day with three digits are valid bounds");
        Latencies {
            histogram,
            max_us: 0,
        }
    }
}

impl FromIterator<u64> for Latencies {
    fn from_iter<T: IntoIterator<Item = u64>>(values_us: T) -> Self {
        let mut latencies = Latencies::default();
        values_us.into_iter().for_each(|us| latencies.record(us));
        latencies
    }
}

impl From<&Distribution> for Latencies {
    fn from(distribution: &Distribution) -> Self {
        let mut latencies = Latencies::default();
        for (us, count) in &distribution.buckets {
            latencies.histogram.saturating_record_n(*us, *count);
        }
        latencies.max_us = distribution.max_us;
        latencies
    }
}

impl Latencies {
    pub fn record(&mut self, latency_us: u64) {
        self.max_us = latency_us.max(self.max_us);
        self.histogram.saturating_record(latency_us.max(1));
    }

    /// Returns the buckets, and empties the histogram.
    pub fn take(&mut self) -> Distribution {
        let buckets = self.histogram.iter_recorded();
        let buckets = buckets.map(|it| (it.value_iterated_to(), it.count_at_value()));
        let distribution = Distribution {
            buckets: buckets.collect(),
            max_us: std::mem::take(&mut self.max_us),
        };
        self.histogram.reset();
        distribution
    }

    /// Returns the latency that a share `q` (0 to 1) of the records did not exceed.
    fn quantile_us(&self, q: f64) -> u64 {
        self.histogram.value_at_quantile(q).min(self.max_us)
    }

    pub fn summary(&self) -> Summary {
        Summary {
            count: self.histogram.len(),
            p50_us: self.quantile_us(0.5),
            p99_us: self.quantile_us(0.99),
            p999_us: self.quantile_us(0.999),
            max_us: self.max_us,
        }
    }

    /// Returns the percentile curve as pairs of (share of records that were slower, latency in us).
    /// The shares fall from 1 to that of a single record, with ten points in each decade.
    pub fn curve(&self) -> Vec<(f64, u64)> {
        let total = self.histogram.len();
        let beyond = (0..).map(|step| 10f64.powf(-f64::from(step) / 10.0));
        let resolved = beyond.take_while(|rest| rest * total as f64 >= 0.999);
        resolved
            .map(|rest| (rest, self.quantile_us(1.0 - rest)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_of_a_ramp() {
        let summary = Latencies::from_iter(1..=100_000).summary();
        assert_eq!(summary.count, 100_000);
        for (got, want) in [
            (summary.p50_us, 50_000.0),
            (summary.p99_us, 99_000.0),
            (summary.p999_us, 99_900.0),
        ] {
            assert!(
                (got as f64 / want - 1.0).abs() < 0.001,
                "{got} is three digits of {want}"
            );
        }
        assert_eq!(summary.max_us, 100_000);
    }

    #[test]
    fn out_of_range_values_are_kept_not_dropped() {
        let summary = Latencies::from_iter([0, 2 * HIGHEST_US]).summary();
        assert_eq!((summary.count, summary.max_us), (2, 2 * HIGHEST_US));
    }

    #[test]
    fn curve_ends_at_one_record() {
        let curve = Latencies::from_iter(1..=1_000).curve();
        assert_eq!(curve.first().map(|p| p.0), Some(1.0));
        assert!((curve.last().expect("not empty").0 - 0.001).abs() < 1e-9);
        assert!(curve.is_sorted_by_key(|p| p.1));
    }

    #[test]
    fn nothing_measured_is_all_zero() {
        assert_eq!(Latencies::from_iter([]).summary(), Summary::default());
        assert_eq!(Summary::exact([]), Summary::default());
    }
}
