//! A journal's counters, and the snapshot of them that its owner gets.

use std::collections::BTreeMap;
use std::time::Duration;

/// What a journal has done since it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JournalStats {
    /// Entries accepted.
    pub appends: u64,
    /// Appends refused because the queue was full.
    pub overloaded: u64,
    /// Bytes of entries written, without headers and padding.
    pub bytes: u64,
    /// Bytes written to files, headers and padding included.
    pub disk_bytes: u64,
    /// Groups written. A group holds the entries of one write.
    pub groups: u64,
    /// Most entries in one group.
    pub max_group: u64,
    /// Rounds of `fdatasync` done by the writer.
    pub syncs: u64,
    /// Median duration of a sync, rounded up by at most a quarter; zero before the first sync.
    pub sync_p50: Duration,
    /// 99th percentile of the duration of a sync, rounded up likewise.
    pub sync_p99: Duration,
    /// Longest sync.
    pub sync_max: Duration,
    /// Time spent in all syncs together.
    pub sync_total: Duration,
    /// Times the writer found no file ready and had to make one itself: raise `spare_files` if this
    /// grows.
    pub journal_file_waits: u64,
    /// Files made and zero-filled.
    pub files_made: u64,
    /// Released files made ready for reuse.
    pub files_recycled: u64,
    /// Free files whose old entries were overwritten with zeroes.
    pub files_wiped: u64,
    /// Spare files that are ready for the writer now.
    pub files_ready: u64,
    /// Bytes that wait to be written, including 64 bytes of overhead for each entry.
    pub queued_bytes: u64,
    /// Bytes of files that cannot be recycled yet, because their entries are unreleased or
    /// unsynced.
    pub pinned_bytes: u64,
}

/// What an owner needs to release entries in time.
#[derive(Clone, Copy, Debug)]
pub struct JournalUsage {
    /// Bytes of files that cannot be recycled yet.
    pub pinned_bytes: u64,
    /// The size that the files may have together.
    pub limit_bytes: u64,
    /// A free file is ready for the writer.
    pub has_spare: bool,
    /// The writer stands still: it needs a file, and the limit or the disk allows no new one.
    pub waits_for_file: bool,
}

/// The counters that the journal's two threads update.
#[derive(Default)]
pub(crate) struct JournalCounters {
    /// The counts of writes and files. The other fields stay zero here.
    pub stats: JournalStats,
    /// The durations of the writer's syncs.
    pub sync: Histogram,
}

impl JournalCounters {
    /// Returns `stats` with the sync count and durations filled in.
    pub fn snapshot(&self) -> JournalStats {
        JournalStats {
            syncs: self.sync.count(),
            sync_p50: self.sync.quantile(0.5),
            sync_p99: self.sync.quantile(0.99),
            sync_max: self.sync.max,
            sync_total: self.sync.total,
            ..self.stats
        }
    }
}

/// Counts durations in exponential buckets, four for each doubling.
#[derive(Default)]
pub(crate) struct Histogram {
    /// Counts by the bucket's exclusive upper bound in nanoseconds.
    buckets: BTreeMap<u64, u64>,
    /// The longest recorded duration, not rounded.
    max: Duration,
    /// The sum of all recorded durations.
    total: Duration,
}

impl Histogram {
    /// Returns the exclusive upper bound of the bucket of `ns`, at most a quarter above `ns`.
    fn upper_ns(ns: u64) -> u64 {
        let width = 1 << (ns.max(4).ilog2() - 2);
        (ns / width * width).saturating_add(width)
    }

    pub fn record(&mut self, took: Duration) {
        let ns = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        *self.buckets.entry(Self::upper_ns(ns)).or_default() += 1;
        self.max = self.max.max(took);
        self.total += took;
    }

    /// Returns the upper bound in microseconds and the count of each bucket that is not empty.
    pub fn counts_us(&self) -> Vec<(u64, u64)> {
        Vec::from_iter(self.buckets.iter().map(|(ns, count)| (ns / 1_000, *count)))
    }

    fn count(&self) -> u64 {
        self.buckets.values().sum()
    }

    fn quantile(&self, q: f64) -> Duration {
        let rank = (self.count() as f64 * q).ceil() as u64;
        let mut seen = 0;
        let bucket = self.buckets.iter().find(|(_, count)| {
            seen += **count;
            seen >= rank
        });
        Duration::from_nanos(bucket.map_or(0, |(upper_ns, _)| *upper_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_lies_within_a_quarter_below_its_bucket_bound() {
        for ns in [4u64, 5, 7, 8, 1000, 1_234_567, 999_999_999, 60_000_000_000] {
            let upper = Histogram::upper_ns(ns);
            assert!(upper > ns && upper <= ns + ns / 4 + 1, "{ns} -> {upper}");
        }
    }

    #[test]
    fn quantiles_follow_the_counts() {
        let mut histogram = Histogram::default();
        (0..98).for_each(|_| histogram.record(Duration::from_micros(100)));
        (0..2).for_each(|_| histogram.record(Duration::from_millis(10)));
        assert!(histogram.quantile(0.5) < Duration::from_micros(130));
        assert!(histogram.quantile(0.99) >= Duration::from_millis(10));
    }
}
