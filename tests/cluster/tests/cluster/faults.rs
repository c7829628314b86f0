//! Runs `loadgen verify` with each fault that needs only processes. Its report must show ten checks
//! without a violation, and that the cluster survived every fault.

use crate::rig::{Cluster, TIMEOUT, array, number, short_or_full};
use serde_json::Value;

/// Runs `loadgen verify` with the comma-separated `faults` and further `flags`. Asserts that it
/// passes, injects each fault and leaves no topic. Returns the `verify` part of its report.
pub fn verify(cluster: &Cluster, faults: &str, flags: &str) -> Value {
    // The benchmark `takeover` has the goal for this time.
    let takeover_s = TIMEOUT.as_secs();
    let line = format!("verify --fault {faults} --duration-s 4 --takeover-s {takeover_s} {flags}");
    let report = cluster.loadgen(&line)["verify"].take();
    let topics = cluster.json("topic list").to_string();
    assert!(!topics.contains("loadgen-"), "topics are left: {topics}");
    for key in ["lost", "duplicated", "gaps"] {
        assert_eq!(report[key], 0, "{key}");
    }
    assert_eq!(array(&report["checks"]).len(), 10, "{report}");
    for fault in faults.split(',') {
        assert!(!victim_counts(&report, fault).is_empty(), "no {fault}");
    }
    report
}

/// Returns the number of victims in each injection of `fault`.
fn victim_counts(report: &Value, fault: &str) -> Vec<usize> {
    let rows = array(&report["faults"]).iter();
    let rows = rows.filter(|row| row["fault"] == fault);
    rows.map(|row| array(&row["victims"]).len()).collect()
}

/// Asserts that a report from [`verify`] shows at least one recovery.
pub fn assert_recovered(report: &Value) {
    assert!(number(&report["rolls_by_recovery"]) >= 1, "{report}");
}

/// Injects `faults` into a new cluster once, or `full_rounds` times with `SEAM_FULL`.
fn verify_rounds(faults: &str, full_rounds: u32) -> Value {
    let flags = format!("--rate 300 --rounds {}", short_or_full(1, full_rounds));
    verify(&Cluster::up(""), faults, &flags)
}

#[test]
fn transactions_stay_atomic_while_processes_die() {
    let rounds = short_or_full(1, 3);
    let flags = format!("--transactions --rate 100 --pause-s 3 --rounds {rounds}");
    let faults = "kill-primary,kill-follower,kill-ready-successor,kill-begun-successor,kill-agent,\
        kill-metad-leader,kill-router,kill-all,pause-primary,kill-host,pause-host,rotate-certs";
    verify(&Cluster::up(""), faults, &flags);
}

#[test]
fn a_changing_group_and_clients_that_log_in_miss_nothing_while_processes_die() {
    let faults = "kill-primary,kill-router,kill-all,pause-host,rotate-certs";
    let flags = "--groups --logins --rate 100 --pause 5s";
    verify(&Cluster::up(""), faults, flags);
}

#[test]
fn killed_replicas_of_the_head_lose_nothing() {
    let report = verify_rounds("kill-primary,kill-follower", 30);
    let next_ack = &report["recovery"]["next_ack"];
    assert!(number(&next_ack["count"]) >= 1 && number(&next_ack["p50_us"]) > 0);
    assert_recovered(&report);
}

#[test]
fn killed_successors_and_agents_lose_nothing() {
    let report = verify_rounds("kill-ready-successor,kill-begun-successor,kill-agent", 10);
    // The victims are the primary and the recovery agent.
    let victims = victim_counts(&report, "kill-agent");
    assert!(victims.iter().all(|count| *count == 2), "{report}");
}

#[test]
fn a_killed_metad_leader_and_killed_routers_cost_no_append() {
    let report = verify_rounds("kill-metad-leader,kill-router", 10);
    let crash = &report["metad_crash"];
    assert_eq!(crash["appends_waited_for_roll"], 0, "{crash}");
    assert_eq!(victim_counts(&report, "kill-router")[0], 2);
}

#[test]
fn everything_killed_at_once_comes_back_with_every_acked_record() {
    verify_rounds("kill-all", 10);
}

#[test]
fn a_zombie_that_comes_back_and_new_certificates_for_everybody_cost_nothing() {
    let flags = format!("--rate 300 --pause-s {}", short_or_full(6, 30));
    let report = verify(&Cluster::up(""), "pause-primary,rotate-certs", &flags);
    assert_recovered(&report);
}

#[test]
fn a_leader_a_primary_and_a_router_that_fail_together_lose_nothing() {
    let flags = format!("--rate 300 --pause-s 2 --rounds {}", short_or_full(1, 10));
    let report = verify(&Cluster::up("--segd 3"), "kill-host,pause-host", &flags);
    assert_eq!(victim_counts(&report, "kill-host")[0], 3);
    assert_recovered(&report);
}
