//! Merges the reports of a load's shares. Counts, rates and histograms add up. Timelines add up
//! second by second, each from its own start, so no clock meets another.

use super::{Bench, Loop};
use crate::report::contract::RunReport;
use thiserror::Error;

/// Why some reports do not make one load.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum MergeError {
    #[error("the input has no report; pass those of `loadgen bench --share … --json FILE`")]
    Empty,
    #[error("a report is of no share; pass only those of `loadgen bench --share`")]
    NoShare,
    #[error("the reports are of different runs or workloads; pass those of one --run")]
    Different,
    #[error("the reports have the shares {found:?}; pass each of the {count} shares once")]
    Incomplete { found: Vec<u32>, count: u32 },
}

/// Returns the report of the whole load. Its environment is that of the first report.
pub fn merge(reports: Vec<RunReport>) -> Result<RunReport, MergeError> {
    let split = |mut report: RunReport| {
        let bench = report.bench.take().filter(|it| !it.shares.is_empty());
        Ok((bench.ok_or(MergeError::NoShare)?, report))
    };
    let mut parts = reports.into_iter().map(split);
    let (mut sum, mut report) = parts.next().ok_or(MergeError::Empty)??;
    let count = sum.shares[0].count;
    for part in parts {
        let (bench, other): (Bench, RunReport) = part?;
        // Machines may keep the same payloads under different paths.
        let identity = |bench: &Bench, report: &RunReport| {
            let mut workload = bench.workload.clone();
            workload.payload = sum.workload.payload.clone();
            let load = (
                workload,
                bench.compression.clone(),
                report.config.record_bytes,
            );
            (bench.run.clone(), bench.shares[0].count, load)
        };
        if identity(&bench, &other) != identity(&sum, &report) {
            return Err(MergeError::Different);
        }
        let late_share = &mut report.environment.generator_late_share;
        *late_share = late_share.max(other.environment.generator_late_share);
        report.config.duration_s = report.config.duration_s.max(other.config.duration_s);
        add(&mut sum, bench);
    }
    sum.shares.sort_by_key(|share| share.index);
    let found = Vec::from_iter(sum.shares.iter().map(|share| share.index));
    if !found.iter().copied().eq(0..count) {
        return Err(MergeError::Incomplete { found, count });
    }
    sum.conclude(&mut report);
    Ok(report)
}

fn add(sum: &mut Bench, part: Bench) {
    sum.shares.extend(part.shares);
    sum.topics.extend(part.topics);
    sum.ranges += part.ranges;
    for (own, theirs) in [(&mut sum.closed, part.closed), (&mut sum.open, part.open)] {
        if let Some((own, theirs)) = own.as_mut().zip(theirs) {
            add_loop(own, &theirs);
        }
    }
    sum.timeline.add(part.timeline);
    sum.marks.add(part.marks);
    sum.allow_late &= part.allow_late;
    sum.integrity = sum.integrity.combine(part.integrity, u64::saturating_add);
    sum.redelivered += part.redelivered;
    sum.errors_seen_by_application += part.errors_seen_by_application;
    sum.errors.extend(part.errors);
}

fn add_loop(sum: &mut Loop, part: &Loop) {
    sum.rate_per_s += part.rate_per_s;
    sum.seconds = sum.seconds.max(part.seconds);
    sum.records_per_s += part.records_per_s;
    sum.mib_per_s += part.mib_per_s;
    sum.overdue += part.overdue;
    sum.unsent += part.unsent;
    sum.append.add(&part.append);
    sum.tail.add(&part.tail);
    sum.busy_share = sum.busy_share.max(part.busy_share);
    sum.lateness.add(&part.lateness);
    sum.timer_delays.add(&part.timer_delays);
    let steal_shares = sum.steal_share.into_iter().chain(part.steal_share);
    sum.steal_share = steal_shares.reduce(f64::max);
    if let Some((own, theirs)) = sum.backlog.as_mut().zip(part.backlog) {
        let read_mib = own.read_mib_per_s * own.drain_s + theirs.read_mib_per_s * theirs.drain_s;
        own.bytes += theirs.bytes;
        own.build_s = own.build_s.max(theirs.build_s);
        own.drain_s = own.drain_s.max(theirs.drain_s);
        own.read_mib_per_s = read_mib / own.drain_s;
        own.busy_share = own.busy_share.max(theirs.busy_share);
        own.drained &= theirs.drained;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::latency::Latencies;
    use crate::workload::share::Share;

    /// Returns a share's report, as it comes back from its file.
    fn share(run: &str, index: u32, records: usize, latency_us: u64) -> RunReport {
        let mut bench = Bench {
            run: Some(run.to_owned()),
            shares: vec![Share { index, count: 2 }],
            open: Some(Loop {
                rate_per_s: records as u64,
                append: Latencies::from_iter(vec![latency_us; records]).take(),
                ..Loop::default()
            }),
            ..Bench::default()
        };
        bench.integrity.records_acked = records as u64;
        bench.integrity.lost = index.into();
        let mut report = RunReport::default();
        bench.conclude(&mut report);
        serde_json::from_str(&serde_json::json!(report).to_string()).expect("a report")
    }

    #[test]
    fn percentiles_come_from_all_records_and_one_bad_share_fails_the_run() {
        let parts = vec![share("a", 0, 995, 1_000), share("a", 1, 5, 900_000)];
        assert!(parts[0].all_hold());
        let report = merge(parts).expect("both shares");
        assert_eq!(report.claims[0].status(), "FAILS");
        assert_eq!(report.config.rate_per_s, 1_000);
        let all = report.bench.expect("a bench").digest.append;
        assert_eq!(
            (all.count, all.p99_us, all.p999_us),
            (1_000, 1_000, 900_000)
        );
    }

    #[test]
    fn it_takes_each_share_of_one_run_once() {
        let error = |parts: &[(&str, u32)]| {
            let reports = parts.iter().map(|(run, index)| share(run, *index, 1, 1));
            merge(reports.collect()).err()
        };
        let incomplete = |found| Some(MergeError::Incomplete { found, count: 2 });
        assert_eq!(error(&[]), Some(MergeError::Empty));
        assert_eq!(error(&[("a", 1)]), incomplete(vec![1]));
        assert_eq!(error(&[("a", 0), ("a", 0)]), incomplete(vec![0, 0]));
        assert_eq!(error(&[("a", 0), ("b", 1)]), Some(MergeError::Different));
    }
}
