//! The saved scenarios in `tests/sim/bugbase`, and the steps from a failing seed to such a file.

#![cfg(feature = "simulated")]

use sim::scenario::Scenario;
use sim::world::plan::{FaultMode, Plan};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn sim(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(args)
        .output()
        .expect("the simulator runs")
}

fn kept() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugbase");
    let files = std::fs::read_dir(dir)
        .expect("the bug base is there")
        .map(|file| file.expect("a file").path());
    let mut files: Vec<PathBuf> = files
        .filter(|file| file.extension().is_some_and(|ext| ext == "json"))
        .collect();
    files.sort();
    assert!(!files.is_empty());
    files
}

#[test]
fn kept_scenarios_break_no_rule() {
    for file in kept() {
        let scenario = Scenario::read(&file).expect("a scenario");
        let violation = scenario.find_violation();
        assert!(violation.is_none(), "{}: {violation:?}", file.display());
    }
}

/// A scenario that passes with its trap no longer reaches the situation that it was saved for.
#[test]
fn kept_scenarios_fail_with_their_trap() {
    let mut ran = 0;
    for file in kept() {
        let scenario = Scenario::read(&file).expect("a scenario");
        let Some(trap) = scenario.trap else { continue };
        let output = sim(&["traps", "--only", &trap, "--seeds", "0"]);
        let printed = String::from_utf8_lossy(&output.stderr);
        let expected = format!("| saved scenario | {} |", scenario.breaks);
        assert!(printed.contains(&expected), "{}: {printed}", file.display());
        ran += 1;
    }
    assert!(ran >= 19);
}

#[test]
fn a_failing_seed_is_found_shrunk_and_replayed_from_its_file() {
    // Nearly every seed catches this trap early, which keeps the shrinking short.
    let trap = "short-quorum";
    let found = sim(&["run", "--seeds", "200", "--jobs", "1", "--trap", trap]);
    assert!(!found.status.success(), "200 seeds with a broken build");
    let printed = String::from_utf8_lossy(&found.stderr);
    let seed = printed
        .lines()
        .find_map(|line| line.strip_prefix("seed ")?.split(':').next())
        .expect("a seed is named");
    let dir = std::env::temp_dir().join(format!("sim-shrink-{}", std::process::id()));
    std::fs::create_dir_all(&dir).expect("a place for the scenario");
    let file = dir.join("small.json");
    let name = file.to_str().expect("a plain name");
    let shrunk = sim(&["shrink", seed, "--trap", trap, "--out", name]);
    assert!(shrunk.status.success(), "{shrunk:?}");
    let small = Scenario::read(&file).expect("the scenario that was kept");
    let whole = Plan::draw(seed.parse().expect("a number"), FaultMode::All);
    let size = |plan: &Plan| (plan.faults.len(), plan.sizes.all(), plan.load.batches);
    let before = size(&whole);
    let after = size(&small.plan);
    assert!(
        after.0 <= before.0 && after.1 <= before.1 && after.2 <= before.2 && after != before,
        "{before:?} {after:?}"
    );
    let again = sim(&["replay", name, "--trap", trap]);
    assert!(
        !again.status.success() && String::from_utf8_lossy(&again.stderr).contains(&small.breaks)
    );
    assert!(
        sim(&["replay", name]).status.success(),
        "without the trap it breaks nothing"
    );
    std::fs::remove_dir_all(dir).expect("it was made here");
}

#[test]
fn added_ranges_and_deleted_records_break_no_rule_under_faults() {
    let plans = (0..).map(|seed| Plan::draw(seed, FaultMode::All));
    let plans = plans.filter(|plan| {
        plan.topic.ranges > 1 && plan.upgrade_at_us.is_none() && plan.episodes.is_empty()
    });
    for mut plan in plans.take(std::env::var_os("SEAM_FULL").map_or(4, |_| 200)) {
        let seed = plan.seed;
        plan.reshape_every_us = Some(100_000);
        if let Err(violation) = sim::campaign::run_plan(plan, sim::world::trace::TraceMode::Off) {
            panic!("seed {seed}: {}", violation.what);
        }
    }
}
