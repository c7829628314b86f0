//! Correct histories pass the checks, and their figures are right.

mod common;

use common::*;
use loadgen_history::{AppendOutcome, Check, History, Requirements, check};

#[test]
fn a_correct_log_passes_at_every_length() {
    for records in [120, 121, 250, 1_000] {
        let verdict = judge(&good(records));
        assert!(verdict.holds(), "{records}: {verdict:?}");
    }
}

#[test]
fn the_figures_count_appends_reads_and_rolls() {
    let verdict = judge(&good(290));
    let figures = &verdict.figures;
    assert_eq!(
        (figures.sent, figures.acked, figures.failed),
        (290, 260, 10)
    );
    assert_eq!(
        (
            figures.indeterminate,
            figures.indeterminate_written,
            figures.unanswered
        ),
        (20, 10, 0)
    );
    assert_eq!(
        (figures.read, figures.start, figures.end, figures.rolls),
        (270, 0, 270, 6)
    );
    assert_eq!(
        (figures.faults, figures.queries, figures.chains),
        (1, 15, 3)
    );
    let tails: Vec<_> = figures
        .tails
        .iter()
        .map(|t| (t.client, t.delivered, t.crossings, t.reopened))
        .collect();
    assert_eq!(tails, [(1, 270, 6, 0), (2, 270, 6, 1)]);
    assert!(
        figures.silences.ack_us > 0 && figures.silences.ack_us <= 3 * STEP_US,
        "{:?}",
        figures.silences
    );
}

#[test]
fn a_trimmed_log_passes() {
    let mut history = good(400);
    let start = 80;
    history.final_read.from = start;
    history
        .final_read
        .deliveries
        .retain(|delivery| delivery.offset >= start);
    history
        .chains
        .last_mut()
        .expect("a chain")
        .segments
        .retain(|segment| segment.start >= start);
    history
        .queries
        .iter_mut()
        .filter(|query| query.invoke_us > 200 * STEP_US)
        .for_each(|query| query.earliest = start);
    let verdict = judge(&history);
    assert!(verdict.holds(), "{verdict:?}");
}

#[test]
fn chain_snapshots_that_overlap_in_time_may_disagree() {
    let mut history = good(400);
    let at_us = history.chains[2].invoke_us;
    let mut older = chain(40, at_us + 10);
    older.return_us = at_us + 50;
    history.chains.insert(2, older);
    // This snapshot was requested after the previous one arrived, so it must not be older.
    assert_violated(&judge(&history), &[Check::Chain]);
    history.chains[2].invoke_us = history.chains[1].invoke_us;
    let verdict = judge(&history);
    assert!(verdict.holds(), "{verdict:?}");
}

#[test]
fn acks_may_come_in_any_order_of_time() {
    let mut history = good(300);
    // All appends are in flight at once, so real time does not order them.
    all_appends(&mut history).for_each(|append| append.return_us += 1 << 30);
    history
        .tails
        .iter_mut()
        .flat_map(|t| &mut t.readings)
        .flat_map(|r| &mut r.deliveries)
        .for_each(|d| d.at_us += 1);
    let verdict = check(&history, &untimed_limits());
    assert!(verdict.holds(), "{verdict:?}");
}

#[test]
fn a_run_below_a_required_minimum_fails_and_names_it() {
    let history = good(300);
    assert!(check(&history, &Requirements::default()).holds());
    let falls_short = |what: &str, raise: fn(&mut Requirements)| {
        let mut limits = Requirements::default();
        raise(&mut limits);
        let verdict = check(&history, &limits);
        let found: Vec<_> = verdict.vacuous.iter().map(|v| &v.what).collect();
        assert_eq!(found, [what]);
        assert!(!verdict.holds() && verdict.findings.total() == 0);
    };
    falls_short("records acked", |l| l.acks_min = 10_000);
    falls_short("rolls", |l| l.rolls_min = 100);
    falls_short("faults", |l| l.faults_min = 2);
    falls_short("rolls crossed by each tail", |l| l.crossings_min = 100);
    falls_short("offset queries", |l| l.queries_min = 100);
    falls_short("chain snapshots", |l| l.chains_min = 100);
    assert!(!judge(&History::default()).holds());
}

#[test]
fn a_history_round_trips_through_json() {
    let history = good(130);
    let text = serde_json::to_string(&history).expect("plain data");
    assert_eq!(
        serde_json::from_str::<History>(&text).expect("reads what it wrote"),
        history
    );
    let json = serde_json::to_value(judge(&history)).expect("plain data");
    assert_eq!(json["figures"]["rolls"], 3);
}

#[test]
fn an_unanswered_append_violates_only_the_liveness_check() {
    let mut history = good(120);
    history.sessions[0].appends[5].outcome = AppendOutcome::Open;
    let verdict = judge(&history);
    assert_eq!(verdict.findings.count(Check::Gaps), 1, "{verdict:?}");
    assert_eq!(verdict.findings.total(), 1, "{verdict:?}");
}
