//! Tests of the `roll` report on simulated data: its JSON, its claims, its table and its page.

use crate::simulated::{Behaviour, judge, report};
use crate::{contract::assert_keeps, failed};
use loadgen::html;
use loadgen::report::{claim::JudgedClaim, contract::RunReport, roll_table};
use std::sync::LazyLock;

const GOOD: Behaviour = Behaviour {
    seed: 7,
    anticipatory_stall_us: 0,
};

/// Returns the report of a good cluster, which is computed only once.
fn good() -> RunReport {
    static REPORT: LazyLock<RunReport> = LazyLock::new(|| report(GOOD));
    REPORT.clone()
}

#[test]
fn json_keeps_the_contract() {
    assert_keeps(include_str!("../contract.json"), &good());
    let json = serde_json::json!(good());
    // The contract spells out the keys of only one mode. The other modes have the same keys.
    let modes = &json["runs"][1]["modes"];
    for mode in ["reactive", "no_rolls"] {
        for key in modes["anticipatory"].as_object().expect("an object").keys() {
            assert!(modes[mode].get(key).is_some(), "{mode}.{key}");
        }
    }
    let back: RunReport = serde_json::from_value(json).expect("reads what it wrote");
    assert_eq!(back.claims, good().claims);
}

#[test]
fn a_good_cluster_passes_every_claim() {
    let report = good();
    assert!(report.all_hold(), "{}", roll_table::render(&report));
    let run = &report.runs[2];
    assert!(run.modes.anticipatory.rolls_measured >= 30);
    assert_eq!(run.modes.no_rolls.rolls, 0);
    let reactive = &run.modes.reactive.silence.append;
    assert!(reactive.p_value.is_some_and(|p| p < 1e-6));
}

#[test]
fn the_same_data_give_the_same_report() {
    let text = |report: &RunReport| serde_json::to_string(report).expect("plain data");
    assert_eq!(text(&report(GOOD)), text(&good()));
}

#[test]
fn a_roll_that_costs_five_milliseconds_is_caught() {
    let report = report(Behaviour {
        seed: 8,
        anticipatory_stall_us: 5_000,
    });
    let failed = failed(&report.claims);
    assert!(
        failed.contains(&"append_roll_not_felt") && failed.contains(&"tail_roll_not_felt"),
        "{failed:?}"
    );
    assert!(html::render(&report).contains("<h1>A roll is felt</h1>"));
    // A stall that the run did detect fails conclusively, even with too few rolls.
    let claims = judge(&report, 1_000).claims();
    let felt = |c: &JudgedClaim| c.name == "append_roll_not_felt" && !c.holds && !c.inconclusive;
    assert!(claims.iter().any(felt));
}

#[test]
fn a_run_that_sees_no_stalls_or_too_few_rolls_is_inconclusive() {
    let open = |found: &RunReport, rolls| -> Vec<(String, Option<u64>)> {
        let claims = judge(found, rolls).claims().into_iter();
        let open = claims.filter(|claim| claim.inconclusive && !claim.holds);
        open.map(|claim| (claim.name, claim.metad_rtt_ms)).collect()
    };
    let good = good();
    assert_eq!(open(&good, 30), []);
    // Too few rolls affect both "not felt" claims at three round trips, and both growth claims.
    assert_eq!(open(&good, 1_000).len(), 3 * 2 + 2);
    // At one round trip even the reactive rolls look like placebo.
    let mut blind = good.clone();
    blind.runs[0].modes.reactive.silence.append.p_value = Some(0.4);
    let at_0 = |name: &str| (name.to_owned(), Some(0));
    let grows = |ms| ("anticipatory_boundary_does_not_grow".to_owned(), Some(ms));
    assert_eq!(
        open(&blind, 30),
        [at_0("append_roll_not_felt"), grows(20), grows(60)]
    );
    blind.claims = judge(&blind, 30).claims();
    assert!(!blind.all_hold());
    let text = roll_table::render(&blind);
    let page = html::render(&blind);
    assert!(
        text.contains("inconclusive  [0 ms] append_roll_not_felt") && text.contains("none fails."),
        "{text}"
    );
    assert!(page.contains("<h1>This run cannot tell whether a roll is felt</h1>"));
}

/// Imitates a busier machine: multiplies all ack silences of one run, at rolls and in placebos.
fn busier(found: &mut RunReport, run: usize, factor: u64) {
    let mode = &mut found.runs[run].modes.anticipatory;
    let at_rolls = mode.per_roll.iter_mut().map(|r| &mut r.append_silence_us);
    let all = at_rolls.chain(&mut mode.placebo_append_us);
    all.for_each(|us| *us *= factor);
    mode.silence.append.boundary.p50_us *= factor;
    mode.silence.append.placebo.p50_us *= factor;
}

/// Judges the report again, and returns the claim `name` at the round trip `ms`.
fn judged(found: &RunReport, name: &str, ms: u64) -> JudgedClaim {
    let mut claims = judge(found, 30).claims().into_iter();
    claims
        .find(|claim| claim.name == name && claim.metad_rtt_ms == Some(ms))
        .expect("it is judged")
}

#[test]
fn the_growth_claim_tells_a_busy_machine_from_a_metadata_round_trip() {
    const GROWS: &str = "anticipatory_boundary_does_not_grow";
    let mut found = good();
    busier(&mut found, 1, 3);
    let busy = judged(&found, GROWS, 20);
    assert!(busy.holds, "{busy:?}");
    // A roll that costs a round trip fails, on the busy machine and on the quiet one.
    for (run, ms) in [(1, 20), (2, 60)] {
        let rolls = &mut found.runs[run].modes.anticipatory.per_roll;
        rolls
            .iter_mut()
            .for_each(|roll| roll.append_silence_us += ms * 1_000);
        let grown = judged(&found, GROWS, ms);
        assert!(!grown.holds && !grown.inconclusive, "{grown:?}");
    }
    // If every append waited for metad, placebo would hide the cost. The claim must not hold then.
    let mut found = good();
    busier(&mut found, 1, 30);
    let everywhere = judged(&found, GROWS, 20);
    assert!(
        !everywhere.holds && everywhere.inconclusive,
        "{everywhere:?}"
    );
}

#[test]
fn a_failure_on_a_busy_machine_is_inconclusive_unless_it_is_large() {
    let mut found = good();
    let silence = &mut found.runs[1].modes.anticipatory.silence.append;
    (silence.p_value, silence.median_diff_us) = (Some(0.01), 900);
    assert!(!judged(&found, "append_roll_not_felt", 20).inconclusive);
    found.environment.generator_late_share = 0.03;
    let small = judged(&found, "append_roll_not_felt", 20);
    assert!(
        small.inconclusive && small.evidence.starts_with("machine busy: 3.0 %"),
        "{small:?}"
    );
    let silence = &mut found.runs[1].modes.anticipatory.silence.append;
    silence.median_diff_us = 20_000;
    let large = judged(&found, "append_roll_not_felt", 20);
    assert!(!large.holds && !large.inconclusive, "{large:?}");
}

#[test]
fn lost_records_and_late_generators_fail() {
    let mut found = good();
    found.runs[0].modes.no_rolls.integrity.lost = 1;
    found.environment.generator_late_share = 0.02;
    let mut judge = judge(&found, 30);
    let claims = judge.claims();
    assert_eq!(failed(&claims), ["generator_on_time", "verified_no_rolls"]);
    judge.allow_late = true;
    assert_eq!(failed(&judge.claims()), ["verified_no_rolls"]);
}

#[test]
fn an_unexplained_or_constant_reactive_stall_fails() {
    let mut found = good();
    found.runs[2].modes.reactive.stall.measured.p50_us =
        found.runs[0].modes.reactive.stall.measured.p50_us;
    let claims = judge(&found, 30).claims();
    let failed = failed(&claims);
    assert_eq!(failed, ["reactive_stall_explained", "reactive_stall_grows"]);
}

#[test]
fn the_page_is_self_contained_and_has_every_picture() {
    let report = good();
    let page = html::render(&report);
    for outside in [
        "http://", "https://", "src=", "@import", "url(", "<script", "<link", "href=",
    ] {
        assert!(
            !page.contains(outside),
            "the page refers to something outside: {outside}"
        );
    }
    assert_eq!(
        page.matches("<svg").count(),
        3 * 3 + 2,
        "three pictures for each round trip, and two for all"
    );
    assert_eq!(page.matches("<svg").count(), page.matches("</svg>").count());
    assert!(
        !page.contains("NaN") && !page.contains("inf"),
        "every position is a number"
    );
    assert!(page.contains("<h1>A roll is not felt</h1>"));
    // Keep the page in the target directory, so that a developer can look at it.
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("sample-report.html");
    std::fs::write(path, page).expect("written");
}

#[test]
fn an_empty_report_still_makes_a_page() {
    let page = html::render(&RunReport::default());
    assert!(page.contains("Nothing was judged") && !page.contains("NaN"));
}

#[test]
fn the_table_and_the_headline_state_the_result() {
    let text = roll_table::render(&good());
    for expected in [
        "Metadata round trip 60 ms",
        "anticipatory rolls",
        "like placebo",
        "felt",
        "claims hold.",
    ] {
        assert!(text.contains(expected), "{expected} in\n{text}");
    }
    assert!(text.lines().all(|l| l.trim_end() == l));
    let headline = roll_table::headline(&good()).expect("there are runs");
    assert!(
        headline.starts_with("At 60 ms to metad, silence at a roll: reactive ")
            && headline.contains("no roll "),
        "{headline}"
    );
    assert_eq!(roll_table::headline(&RunReport::default()), None);
}
