//! Judges the figures of `loadgen bench`, of one process or of merged shares.

use super::{Backlog, Bench, Loop};
use crate::measure::latency::Summary;
use crate::report::{claim::JudgedClaim, contract::Environment, text::duration};
use crate::workload::Pace;
use seamlog_wire::units::{bytes_rough, count};

/// A thread that has work for more of the time than this makes records wait.
const BUSY_SHARE_MAX: f64 = 0.9;
/// With more steal time than this, a run cannot tell the cluster's stalls from the host's.
const STEAL_SHARE_MAX: f64 = 0.05;
/// At its end, an open loop may be behind by this share of its length, or by one second.
const BEHIND_SHARE_MAX: f64 = 0.02;

pub(super) fn judge(bench: &Bench, machine: &Environment) -> Vec<JudgedClaim> {
    let errors = bench.errors_seen_by_application;
    let mut claims = vec![
        JudgedClaim::verified("verified", bench.integrity, errors),
        has_headroom(bench),
    ];
    let Some(open) = &bench.open else {
        return claims;
    };
    claims.push(JudgedClaim::generator_on_time(machine, bench.allow_late));
    claims.push(match bench.workload.pace {
        Pace::Search { p99_us, .. } => rate_found(bench, p99_us),
        Pace::Skipped | Pace::QuarterOfClosed | Pace::Fixed(_) => rate_sustained(open),
    });
    claims.extend(open.backlog.map(drained));
    let stalls = |bare| no_stalls(open.append.summary(), bare, open.steal_share);
    claims.extend(bench.bare_syncs.map(stalls));
    claims
}

fn limit_of_our_own(busy_share: f64) -> Option<String> {
    (busy_share > BUSY_SHARE_MAX).then(|| "loadgen itself was the bottleneck".to_owned())
}

/// Claims that loadgen had time to spare in both loops, in a drain, and at a search's upper bound.
fn has_headroom(bench: &Bench) -> JudgedClaim {
    let missed = bench.search.iter().filter(|step| !step.kept);
    let bound = missed.min_by_key(|step| step.rate_per_s);
    let drain = bench.open.as_ref().and_then(|open| open.backlog);
    let shares = [
        ("the drain", drain.map(|it| it.busy_share)),
        (
            "the closed loop",
            bench.closed.as_ref().map(|it| it.busy_share),
        ),
        ("the open loop", bench.open.as_ref().map(|it| it.busy_share)),
        ("the lowest missed rate", bound.map(|it| it.busy_share)),
    ];
    let shares = shares
        .into_iter()
        .filter_map(|(name, it)| Some((name, it?)));
    let busiest = shares.max_by(|a, b| a.1.total_cmp(&b.1));
    let (place, share) = busiest.unwrap_or_default();
    let percent = share * 100.0;
    let mut evidence = format!("loadgen's busiest thread worked {percent:.0} % of {place}");
    let limit = limit_of_our_own(share);
    if limit.is_some() && bench.allow_late {
        evidence += " (allowed)";
    } else if limit.is_some() {
        evidence += "; give it more cores, or split the load with --share";
    }
    let holds = limit.is_none() || bench.allow_late;
    JudgedClaim::new("generator_has_headroom", holds, evidence).excused_by(limit)
}

fn rate_sustained(open: &Loop) -> JudgedClaim {
    let behind_s = open.overdue as f64 / open.rate_per_s as f64;
    let limit_s = (open.seconds * BEHIND_SHARE_MAX).max(1.0);
    let acked = format!(
        "{:.0} of {} records/s acked",
        open.records_per_s, open.rate_per_s
    );
    if open.failed > 0 {
        let evidence = format!("{acked}; {} failed", count(open.failed, "append"));
        return JudgedClaim::new("rate_sustained", false, evidence);
    }
    let evidence = format!("{acked}; the load ended {behind_s:.2} s behind (limit {limit_s:.0} s)");
    JudgedClaim::new("rate_sustained", behind_s <= limit_s, evidence)
        .excused_by(limit_of_our_own(open.busy_share))
}

fn rate_found(bench: &Bench, p99_us: u64) -> JudgedClaim {
    let limit = duration(p99_us);
    let found = bench
        .search
        .last()
        .filter(|step| step.confirms && step.kept);
    let evidence = match found {
        Some(step) => format!("{} records/s keep a p99 of {limit}", step.rate_per_s),
        None if bench.errors_seen_by_application > 0 => "errors have ended the search".to_owned(),
        None if bench.interrupted => "an interruption has ended the search".to_owned(),
        None => format!("no rate kept a p99 of {limit} for the full length; raise --max-p99"),
    };
    JudgedClaim::new("rate_found", found.is_some(), evidence)
}

fn drained(backlog: Backlog) -> JudgedClaim {
    let evidence = format!(
        "{} built up in {:.1} s; the readers {} after {:.1} s, at {:.1} MiB/s",
        bytes_rough(backlog.bytes),
        backlog.build_s,
        if backlog.drained {
            "caught up"
        } else {
            "gave up"
        },
        backlog.drain_s,
        backlog.read_mib_per_s
    );
    JudgedClaim::new("backlog_drained", backlog.drained, evidence)
        .excused_by(limit_of_our_own(backlog.busy_share))
}

/// Claims that the p99.9 of `ours` is at most ten times its median, or twice that of `bare`.
fn no_stalls(ours: Summary, bare: Summary, steal_share: Option<f64>) -> JudgedClaim {
    let limit_us = (10 * ours.p50_us).max(2 * bare.p999_us);
    let [found, limit] = [ours.p999_us, limit_us].map(duration);
    let evidence = format!("the p99.9 is {found} (limit {limit})");
    JudgedClaim::new("no_stalls_of_our_own", ours.p999_us <= limit_us, evidence)
        .excused_by(steal_share.filter(|it| *it > STEAL_SHARE_MAX).map(stolen))
}

pub(super) fn stolen(share: f64) -> String {
    format!("its host took {:.1} % of the CPU time", share * 100.0)
}

#[test]
fn only_a_busy_host_excuses_a_stall_and_the_claim_still_does_not_hold() {
    let summary = |p50_us, p999_us| Summary {
        p50_us,
        p999_us,
        ..Summary::default()
    };
    let bare = summary(462, 20_100);
    let status = |p999_us, steal| no_stalls(summary(2_180, p999_us), bare, steal).status();
    assert_eq!(status(57_400, Some(0.08)), "inconclusive");
    assert_eq!(status(57_400, Some(0.02)), "FAILS");
    assert_eq!(status(57_400, None), "FAILS");
    assert_eq!(status(40_200, Some(0.08)), "holds");
}

#[test]
fn a_missed_rate_fails_unless_loadgen_itself_was_the_bottleneck() {
    let status = |overdue, busy_share| {
        let open = Loop {
            rate_per_s: 1_000,
            seconds: 10.0,
            overdue,
            busy_share,
            ..Loop::default()
        };
        let sustained = rate_sustained(&open).status();
        let bench = Bench {
            open: Some(open),
            ..Bench::default()
        };
        [sustained, has_headroom(&bench).status()]
    };
    assert_eq!(status(900, 0.5), ["holds", "holds"]);
    assert_eq!(status(1_100, 0.5), ["FAILS", "holds"]);
    assert_eq!(status(1_100, 0.95), ["inconclusive", "inconclusive"]);
}
