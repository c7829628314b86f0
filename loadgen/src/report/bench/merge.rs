//! Merges the reports of a load's shares. Counts, rates and histograms add up. Timelines add up
//! second by second, each from its own start, so no clock meets another.

use super::{Bench, Loop};
use crate::report::contract::RunReport;
use serde_json::{Map, Value, json};
use thiserror::Error;

/// Why some reports do not make one load.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum MergeError {
    #[error("the input has no report; pass those of `loadgen bench --share … --json FILE`")]
    Empty,
    #[error("a report is of no share; pass only those of `loadgen bench --share`")]
    NoShare,
    #[error("the shares did not run together; pass the reports of one start of one --run")]
    Apart,
    #[error("the shares differ in `{0}`; start all of them with the same flags")]
    Different(String),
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
        if (&bench.run, bench.start_id) != (&sum.run, sum.start_id) {
            return Err(MergeError::Apart);
        }
        let theirs = flags(&bench, &other);
        let differs = |(key, value): &(String, Value)| theirs.get(key) != Some(value);
        if let Some((key, _)) = flags(&sum, &report).into_iter().find(differs) {
            return Err(MergeError::Different(key));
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

/// Returns what all shares of a load must have in common, by its key in the report.
fn flags(bench: &Bench, report: &RunReport) -> Map<String, Value> {
    let mut flags = json!(bench.workload);
    // Machines may keep the same payloads under different paths.
    flags["payload"] = json!(report.config.record_bytes);
    flags["compression"] = json!(bench.compression);
    flags["shares"] = json!(bench.shares[0].count);
    flags.as_object().cloned().unwrap_or_default()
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
    sum.interrupted |= part.interrupted;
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
    sum.failed += part.failed;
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
        assert_eq!(error(&[("a", 0), ("b", 1)]), Some(MergeError::Apart));
    }

    /// Regression: a stale file from an earlier start passed, and no error named the wrong flag.
    #[test]
    fn it_refuses_a_share_of_another_start_or_with_other_flags() {
        let error = |change: fn(&mut Bench)| {
            let mut second = share("a", 1, 1, 1);
            change(second.bench.as_mut().expect("a bench"));
            merge(vec![share("a", 0, 1, 1), second]).err()
        };
        assert_eq!(error(|it| it.start_id = Some(9)), Some(MergeError::Apart));
        let keys = MergeError::Different("keys".to_owned());
        assert_eq!(error(|it| it.workload.keys = 9), Some(keys));
    }
}
