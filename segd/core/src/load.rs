//! Sums up the work of a node's primaries by range, for its next load report.

use seamlog_wire::RangeId;
use seamlog_wire::load::{BATCH_WORK, MAX_REPORTED_RANGES};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The work since the last report. It counts by range, so that a roll loses none of it.
#[derive(Debug, Default)]
pub(crate) struct RangeWork(BTreeMap<RangeId, u64>);

impl RangeWork {
    /// Counts a new batch of `bytes`.
    pub fn add(&mut self, range: RangeId, bytes: u64) {
        *self.0.entry(range).or_default() += bytes + BATCH_WORK;
    }

    /// Returns the busiest ranges that fit into a report, and starts anew.
    pub fn take(&mut self) -> Vec<(RangeId, u64)> {
        let mut ranges = Vec::from_iter(std::mem::take(&mut self.0));
        if ranges.len() > MAX_REPORTED_RANGES {
            ranges.sort_unstable_by_key(|&(range, work)| (Reverse(work), range));
            ranges.truncate(MAX_REPORTED_RANGES);
        }
        ranges
    }
}

#[cfg(test)]
#[test]
fn a_report_lists_the_busiest_ranges_once() {
    let mut work = RangeWork::default();
    let last = MAX_REPORTED_RANGES as u64;
    (0..=last).for_each(|id| work.add(RangeId(id), id));
    work.add(RangeId(0), 10);
    let report = work.take();
    assert_eq!(report.len(), MAX_REPORTED_RANGES);
    assert!(report.contains(&(RangeId(0), 10 + 2 * BATCH_WORK)));
    assert!(report.iter().all(|(range, _)| *range != RangeId(1)));
    assert_eq!(work.take(), []);
}
