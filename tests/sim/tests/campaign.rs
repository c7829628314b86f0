//! Short campaigns, and the seeds that once found a bug.

#![cfg(feature = "simulated")]

use sim::campaign::{self, Campaign, Summary};
use sim::world::plan::{FaultMode, Plan};
use sim::world::trace::TraceMode;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Runs `seeds`, and then further ones until every required situation has occurred.
fn check(mut seeds: std::ops::Range<u64>, mode: FaultMode) {
    let mut summary = Summary::default();
    while let missing @ [_, ..] = &summary.missing_coverage(mode)[..] {
        assert!(summary.seeds < 2_000, "the campaign never saw: {missing:?}");
        summary.add(Campaign::new(seeds.clone(), mode).run(|_, _| ()));
        assert!(summary.violations.is_empty(), "{:#?}", summary.violations);
        seeds = seeds.end..seeds.end + 50;
    }
}

#[test]
fn without_faults_nothing_breaks() {
    check(1_000_000..1_000_100, FaultMode::None);
}

#[test]
fn with_all_faults_nothing_breaks() {
    check(2_000_000..2_000_500, FaultMode::All);
}

#[test]
fn transactions_stay_atomic_under_faults() {
    check(3_000_000..3_000_025, FaultMode::Transactions);
}

#[test]
fn with_a_failing_bucket_nothing_breaks() {
    check(4_000_000..4_000_050, FaultMode::Bucket);
}

#[test]
fn members_of_both_kinds_share_their_ranges_under_faults() {
    check(5_000_000..5_000_050, FaultMode::Members);
}

/// Each line of the file has a fault mode, a seed and a description of the bug.
#[test]
fn seeds_that_once_failed_now_pass() {
    let mut ran = 0;
    for line in include_str!("../bugbase/seeds.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let mut words = line.split_whitespace();
        let (Some(mode), Some(seed)) = (words.next(), words.next()) else {
            continue;
        };
        let mode = clap::ValueEnum::from_str(mode, false).expect("a fault mode");
        let seed: u64 = seed.parse().expect("a seed is a number");
        let plan = match mode {
            FaultMode::None | FaultMode::All => Plan::draw_without_kafka(seed, mode),
            FaultMode::Kafka => Plan::draw_uncompacted(seed, mode),
            FaultMode::Transactions => Plan::draw_without_bucket(seed, mode),
            FaultMode::Bucket | FaultMode::Members => Plan::draw(seed, mode),
        };
        campaign::run_plan(plan, TraceMode::Off)
            .unwrap_or_else(|violation| panic!("{line}: {}", violation.what));
        ran += 1;
    }
    assert!(ran > 0);
}

/// `sim sum` relies on this: a report holds only the first seed and the number of seeds.
#[test]
fn a_campaign_stopped_by_its_deadline_skips_no_seed() {
    let mut time = Duration::from_millis(300);
    let (summary, ran) = loop {
        let mut campaign = Campaign::new(5_000..1_005_000, FaultMode::None);
        campaign.deadline = Some(Instant::now() + time);
        let ran = Mutex::new(BTreeSet::new());
        let summary = campaign.run(|seed, _| {
            ran.lock().expect("the lock is not poisoned").insert(seed);
        });
        // On a busy machine the deadline can pass before a thread starts.
        if summary.seeds > 0 || time > Duration::from_secs(20) {
            break (summary, ran.into_inner().expect("the lock is not poisoned"));
        }
        time *= 2;
    };
    assert!(summary.seeds > 0 && summary.seeds < 1_000_000);
    assert!(ran.into_iter().eq(5_000..5_000 + summary.seeds));
}
