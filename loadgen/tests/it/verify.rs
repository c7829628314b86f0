//! Runs `verify` against the synthetic target, in real time.

use crate::synthetic::{Defect, Synthetic};
use crate::{contract::assert_keeps, failed, parse};
use loadgen::commands::verify::VerifyArgs;
use loadgen::report::contract::{Environment, RunReport};
use loadgen::report::verify_table;
use loadgen::verify::{self, VerifySettings};
use loadgen_history::{AppendOutcome, History};
use std::time::Duration;

fn settings() -> VerifySettings {
    let args: VerifyArgs = parse(
        "--segment-bytes 40000 --record-bytes 256 --rate 1000 --producers 2 --impatient 0 \
         --duration 1500ms --patience 3s --min-acks 200 --min-rolls 1",
    );
    let mut settings = args.settings();
    settings.required.queries_min = 2;
    settings
}

async fn run(target: Synthetic, settings: &VerifySettings) -> RunReport {
    let report = verify::run(&target, settings, None, Environment::default()).await;
    report.expect("runs")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_correct_log_passes_and_its_history_is_saved() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let mut settings = settings();
    settings.history = Some(file.path().to_owned());
    let report = run(Synthetic::default(), &settings).await;
    assert_keeps(include_str!("../contract_verify.json"), &report);
    let text = verify_table::render(&report);
    assert!(report.all_hold(), "{text}");
    assert!(text.contains("holds  history_is_correct"), "{text}");
    assert!(text.contains("a producer's order is kept"), "{text}");
    let found = report.verify.expect("a verification");
    assert!(found.records_acked >= 200 && found.rolls >= 1, "{text}");
    assert_eq!(found.records_acked, found.records_read);

    let saved = std::fs::read(file).expect("saved");
    let saved: History = serde_json::from_slice(&saved).expect("a history");
    assert!(loadgen_history::check(&saved, &settings.required).holds());
    assert_eq!(saved.final_read.deliveries.len() as u64, found.records_read);
}

/// Regression test: a tail reopened after two seconds even if it had not received a record yet.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_tail_catches_up_before_it_reopens() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let mut settings = settings();
    settings.history = Some(file.path().to_owned());
    settings.duration = Duration::from_secs(5);
    settings.patience = Duration::from_secs(60);
    let mut target = Synthetic::default();
    target.first_fetch = Duration::from_millis(2500);
    assert!(run(target, &settings).await.all_hold());

    let saved = std::fs::read(file).expect("saved");
    let saved: History = serde_json::from_slice(&saved).expect("a history");
    let readings = &saved.tails[1].readings;
    let mut behind = readings.iter().filter(|it| {
        let mut appends = saved.sessions.iter().flat_map(|it| &it.appends);
        appends.any(|append| {
            matches!(append.outcome, AppendOutcome::Acked { offset } if offset >= it.from)
                && append.return_us < it.opened_us
        })
    });
    assert!(readings.len() > 1, "the tail never reopened");
    assert!(behind.all(|it| !it.deliveries.is_empty()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_defect_of_the_log_is_found_by_its_check() {
    for (defect, expected) in [
        (Defect::Lose, vec!["present", "contiguous"]),
        (Defect::Duplicate, vec!["contiguous"]),
        (Defect::Swap, vec!["contiguous"]),
        (Defect::Corrupt, vec!["content", "present", "known"]),
    ] {
        let report = run(Synthetic::with(defect, 150), &settings()).await;
        assert_eq!(failed(&report.claims), ["history_is_correct"], "{defect:?}");
        let found = report.verify.expect("a verification");
        let violated = found.checks.iter().filter(|row| row.violations > 0);
        let violated: Vec<_> = violated.map(|row| &row.name).collect();
        assert_eq!(violated, expected, "{defect:?}: {found:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_append_is_an_error_but_not_a_violation() {
    let report = run(Synthetic::with(Defect::Refuse, 150), &settings()).await;
    let found = report.verify.expect("a verification");
    assert_eq!(failed(&report.claims), ["no_errors"], "{found:?}");
    assert_eq!(found.figures.failed, 1);
    assert_eq!(found.errors_seen_by_application, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_in_which_too_little_happened_fails() {
    let mut settings = settings();
    settings.required.rolls_min = 10_000;
    let report = run(Synthetic::default(), &settings).await;
    assert_eq!(failed(&report.claims), ["enough_happened"]);
    assert!(verify_table::render(&report).contains("proves nothing"));
    let found = report.verify.expect("a verification");
    assert_eq!(found.vacuous[0].what, "rolls");
}
