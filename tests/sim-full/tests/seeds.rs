//! Runs simulated clusters of the shipped programs, and proves that the checks can fail.

use std::process::{Command, Output};

fn sim_full(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim-full"))
        .args(args)
        .output()
        .expect("the program runs")
}

#[test]
fn a_hundred_clusters_of_the_shipped_programs_hold() {
    let output = sim_full(&["run", "--seeds", "100"]);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

/// Replays plans that once failed. Code changes shift their timing, so each bug also has an exact
/// test beside its code.
#[test]
fn plans_that_broke_a_rule_hold() {
    let kept =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/bugbase")).expect("a directory");
    let kept: Vec<_> = kept.map(|file| file.expect("readable").path()).collect();
    assert!(!kept.is_empty());
    for plan in kept {
        let output = sim_full(&["replay", plan.to_str().expect("a name in UTF-8")]);
        assert!(
            output.status.success(),
            "{}: {}",
            plan.display(),
            String::from_utf8_lossy(&output.stdout)
        );
    }
}

/// Five processes that run side by side print the same result. Seed 3 did not while the
/// simulator drew its TLS keys at random.
#[test]
fn a_seed_is_one_run_to_the_microsecond() {
    for seed in ["3", "11"] {
        let replay = move || String::from_utf8(sim_full(&["replay", seed]).stdout).expect("text");
        let runs = [replay; 5].map(std::thread::spawn);
        let [first, others @ ..] = runs.map(|run| run.join().expect("the replay ends"));
        assert!(first.contains("digest"));
        for other in others {
            assert_eq!(first, other);
        }
    }
}

/// With the bug "acknowledge before the sync" switched on, the seeds that normally pass must fail.
/// About one seed in twenty does, and the campaign stops at the first.
#[test]
fn an_ack_before_the_sync_is_found_by_the_shipped_programs_too() {
    let output = sim_full(&[
        "run",
        "--seeds",
        "200",
        "--stop",
        "--trap",
        "ack-before-sync",
    ]);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        !output.status.success() && said.contains("history_is_correct"),
        "{said}"
    );
}

/// The same plans pass without the bugs, as part of the bug base.
#[test]
fn a_blank_or_forgetful_member_that_votes_is_found() {
    for trap in ["blank-member-votes", "lost-journal-end-unnoticed"] {
        let plan = format!("{}/bugbase/{trap}.json", env!("CARGO_MANIFEST_DIR"));
        let output = sim_full(&["replay", &plan, "--trap", trap]);
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains("H8"), "{said}");
    }
}
