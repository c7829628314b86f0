//! Tests `sim traps` with a sample of traps that a campaign catches quickly, and `sim model` with
//! the traps of healing.

#![cfg(feature = "simulated")]

use seamlog_wire::traps::Trap;
use std::process::{Command, Output};

fn sim(command_line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(command_line.split(' '))
        .output()
        .expect("the simulator runs")
}

#[test]
fn the_campaign_catches_a_sample_of_the_traps() {
    let sample = "old-inventory-counts,inclusive-end,begin-sent-once,ack-before-sync,\
                  unread-copies-vouch,\
                  early-reclaim,id-reused,table-dropped,off-by-one-start,retried-as-new,\
                  placement-in-apply,trim-before-start,short-quorum,stranger-served,\
                  empty-below-watermark,watermark-ignores-acks,\
                  fetch-skips,commit-confirmed-early,superseded-confirms,\
                  delete-before-backup,one-compactor-decides,tombstone-above-clean";
    let output = sim(&format!(
        "traps --only {sample} --seeds 600 --jobs 1 --campaign-only --json"
    ));
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}");
    let rows: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).expect("a list");
    let names: Vec<&str> = rows.iter().filter_map(|row| row["name"].as_str()).collect();
    assert_eq!(names, sample.split(',').collect::<Vec<_>>());
    for row in rows {
        assert_eq!(row["caught"]["by"], "campaign", "{row}");
        let replay = sim(&format!("replay {}", row["caught"]["seed"]));
        assert!(replay.status.success(), "fails without the trap: {row}");
    }
}

/// The drill has the load and the checks of `loadgen verify --transactions`.
#[test]
fn a_trap_proves_each_check_of_transactions() {
    for (trap, breach) in [
        ("abort-forgotten-early", "AbortedRead"),
        ("add-replaces-ranges", "TornCommit"),
        ("end-answered-early", "Lost"),
        ("transactional-retry-written", "Duplicate"),
    ] {
        // A trap can also break other promises, so the first seed that fails may not do.
        let mut from = 0;
        let seed = loop {
            let flags = "--faults transactions --seeds 100 --jobs 1 --campaign-only --json";
            let output = sim(&format!("traps --only {trap} --from {from} {flags}"));
            let rows: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a list");
            let seed = rows[0]["caught"]["seed"].as_u64().filter(|it| *it < 100);
            let seed = seed.unwrap_or_else(|| panic!("{trap} causes no {breach}"));
            if rows[0]["said"].to_string().contains(breach) {
                break seed;
            }
            from = seed + 1;
        };
        let replay = sim(&format!("replay {seed} --faults transactions"));
        assert!(replay.status.success(), "{seed} fails without {trap}");
    }
}

/// The other two traps of the bucket have saved scenarios.
#[test]
fn the_campaign_catches_the_traps_of_the_bucket() {
    for (trap, rule) in [
        ("gc-before-backup", "B3"),
        ("no-read-back", "B1"),
        ("uploader-checks-itself", "B1"),
        ("stale-reading", "B2"),
        ("free-before-backup", "B2"),
        ("swap-before-upload", "B5"),
        ("merge-erases", "C1"),
        ("merge-ages-by-oldest", "H14"),
        ("merge-ignores-span", "C4"),
    ] {
        let flags = "--seeds 300 --jobs 1 --campaign-only --json";
        let output = sim(&format!("traps --only {trap} {flags}"));
        let rows: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a list");
        assert_eq!(rows[0]["breaks"], rule, "{rows}");
        let seed = &rows[0]["caught"]["seed"];
        let replay = sim(&format!("replay {seed} --faults bucket"));
        assert!(replay.status.success(), "{seed} fails without {trap}");
    }
}

/// The group models catch these traps too, as well as the four other traps of groups.
#[test]
fn the_campaign_catches_traps_of_members() {
    for (trap, rule) in [
        ("revocation-releases", "G1"),
        ("takeover-evicts", "G2"),
        ("lease-from-memory", "G2"),
    ] {
        // An early eviction shows as G1 if the next owner hears of it first.
        let seed = (0..50).find(|seed| {
            let output = sim(&format!("replay {seed} --faults members --trap {trap}"));
            sim::scenario::rule_of(&String::from_utf8_lossy(&output.stderr)) == rule
        });
        let seed = seed.unwrap_or_else(|| panic!("{trap} does not break {rule}"));
        let replay = sim(&format!("replay {seed} --faults members"));
        assert!(replay.status.success(), "{seed} fails without {trap}");
    }
}

#[test]
fn a_trap_that_is_not_caught_fails_the_command() {
    // This trap lies in Raft, which the simulator replaces.
    let output = sim("traps --only blank-member-votes --seeds 1 --campaign-only");
    assert!(!output.status.success());
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("not caught"),
        "{output:?}"
    );
}

#[test]
fn the_small_models_catch_their_traps() {
    for (trap, rule) in model::SMALL.iter().flat_map(|model| model.catches) {
        let output = sim(&format!("model --trap {}", trap.name()));
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success(), "{trap:?}: {printed}");
        assert_eq!(sim::scenario::rule_of(&printed), *rule, "{printed}");
    }
}

#[test]
fn every_name_selects_its_own_trap() {
    for trap in Trap::ALL {
        for name in trap.names() {
            assert_eq!(sim::traps::named(name).ok(), Some(*trap));
        }
    }
    assert!(Trap::ALL.len() >= 51);
}
