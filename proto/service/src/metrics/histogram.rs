//! A histogram of durations that takes no lock, so that the append path can afford it.

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::{MetricType, TypedMetric};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The inclusive upper bounds of all buckets but the last, which has none.
const BOUNDS_US: [u64; 15] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];
const BUCKETS: usize = BOUNDS_US.len() + 1;

/// Counts durations in buckets from 250 µs to 10 s, and shows them in seconds. Clones share the
/// counts.
#[derive(Clone, Debug, Default)]
pub struct Histogram(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    buckets: [AtomicU64; BUCKETS],
    sum_us: AtomicU64,
}

fn bucket(us: u64) -> usize {
    BOUNDS_US.partition_point(|bound| *bound < us)
}

impl Histogram {
    /// Counts one duration, with two atomic additions.
    pub fn observe_us(&self, us: u64) {
        self.0.buckets[bucket(us)].fetch_add(1, Relaxed);
        self.0.sum_us.fetch_add(us, Relaxed);
    }

    /// Replaces the contents with durations that were counted elsewhere. Each of `counts` is a
    /// duration in microseconds, and how often it occurred.
    pub fn set(&self, counts: impl IntoIterator<Item = (u64, u64)>, sum_us: u64) {
        let mut totals = [0; BUCKETS];
        for (us, count) in counts {
            totals[bucket(us)] += count;
        }
        for (bucket, total) in self.0.buckets.iter().zip(totals) {
            bucket.store(total, Relaxed);
        }
        self.0.sum_us.store(sum_us, Relaxed);
    }
}

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        let seconds = |us: u64| us as f64 / 1e6;
        let bounds = BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
        let counts = self.0.buckets.each_ref().map(|count| count.load(Relaxed));
        let sum = seconds(self.0.sum_us.load(Relaxed));
        let buckets = Vec::from_iter(bounds.zip(counts));
        encoder.encode_histogram::<NoLabelSet>(sum, counts.iter().sum(), &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}
