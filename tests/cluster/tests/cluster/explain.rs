//! `seam roll explain` shows every phase of rolls and recoveries on one timeline, without a trace
//! collector, and the critical path adds up.

use crate::rig::{Cluster, RECORD_BYTES, array, assert_contains, find, number, send, text, until};
use seamlog::Record;
use serde_json::Value;

const RATE_PER_S: u64 = 400;
const ROLL_PHASES: &str =
    "announce placement commit open ready deliver slack switch seal begin gate record";
const RECOVERY_PHASES: &str = "detect wait appoint deliver fence copy report decide gate";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolls_and_recoveries_are_explained() {
    let cluster = Cluster::up("");
    cluster.seam("topic create empty");
    assert_contains(
        &cluster.seam("roll explain empty"),
        &["no roll is recorded yet"],
    );
    cluster.refuses("roll explain empty --range 1", &["no range 1"]);
    cluster.refuses("roll explain absent", &["absent"]);
    cluster.seam("topic delete empty --yes");

    // Only a later roll can use a measured roll latency. `Begin` carries the measure, so a segment
    // lacks it if metad's seal arrives first.
    let (topic, load) = cluster.load(RATE_PER_S, 3.0).await;
    let is_measured = |roll: &Value| ["floor", "lead"].contains(&text(&roll["announced"]["basis"]));
    let is_enough = |rolls: &Vec<Value>| rolls.len() >= 2 && rolls.iter().any(is_measured);
    let two = async || Some(complete_rolls(&cluster, "bytes")).filter(is_enough);
    let by_size = find("two rolls by size, one with a measured latency", two).await;
    let first = &cluster.explained()[0];
    assert_eq!(first["announced"]["basis"], "unmeasured", "{first:#}");
    for roll in &by_size[..2] {
        check_timeline(roll, ROLL_PHASES);
        let announced = &roll["announced"];
        let hard_cap = 3 * RATE_PER_S * RECORD_BYTES;
        assert_eq!(announced["cause"], "bytes", "{roll:#}");
        assert_eq!(announced["hard"], hard_cap, "{roll:#}");
        // Check the mark, not the fill at the announcement: one batch may cross mark and cap.
        assert!(number(&announced["mark"]) < hard_cap, "{roll:#}");
    }

    // A manual roll is attributed to the operator.
    let manual = || complete_rolls(&cluster, "operator").pop();
    cluster.roll_until(manual).await;
    let shown = cluster.seam("roll explain events --range 0 --last 0");
    assert_contains(&shown, &Vec::from_iter(ROLL_PHASES.split(' ')));
    assert_contains(&shown, &["first_commit", "pause ", "# APPENDS WAIT"]);
    assert_contains(
        &shown,
        &["no roll was measured yet", " waited for a successor"],
    );

    // A recovery has phases of its own.
    let killed = cluster.kill_primary(&topic).await;
    let is_recovery = |roll: &Value| {
        roll["segment"] == killed.id
            && roll["by_recovery"] == true
            && phase(roll, "first_commit").is_some()
            && roll["pause_us"].is_u64()
    };
    let recovery = async || cluster.explained().into_iter().find(is_recovery);
    let roll = &find("a recovery", recovery).await;
    check_timeline(roll, RECOVERY_PHASES);
    // After a stall of its own, metad ignores broken sessions and waits for missing heartbeats.
    let causes = ["session-broken", "suspect", "silent"];
    let cause = text(&roll["recovery"]["cause"]);
    assert!(causes.contains(&cause), "{roll:#}");
    for name in ["detect", "appoint", "fence"] {
        assert!(took_us(roll, name) > 0, "{name}: {roll:#}");
    }
    let shown = cluster.seam("roll explain events --last 0");
    assert_contains(&shown, &["recovered: its primary's node "]);
    load.finish().await;
}

/// A reactive roll takes two round trips to metad, so its pause has a lower bound on any machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_roll_that_writers_felt_is_found_by_its_pause() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1 --metad-rtt 150ms");
    assert_contains(&cluster.seam("roll worst"), &["no append has met a roll"]);
    cluster.seam("topic create felt --segment-records 10 --anticipation off");
    let producer = cluster
        .client()
        .producer("felt")
        .build()
        .await
        .expect("a topic");
    let worst = async || {
        for _ in 0..8 {
            send(&producer, Record::new("a line")).await;
        }
        let rolls = cluster.json("roll worst --count 1");
        array(&rolls)
            .first()
            .filter(|it| number(&it["pause_us"]) > 200_000)
            .cloned()
    };
    let worst = find("a roll with a long pause", worst).await;
    assert!(
        worst["topic"] == "felt" && worst["reason"] == "records",
        "{worst:#}"
    );
    let explained = cluster.json(&format!("roll explain felt --segment {}", worst["segment"]));
    assert_eq!(explained[0]["pause_us"], worst["pause_us"]);
    assert_eq!(
        phase(&explained[0], "open").expect("a phase")["holds_appends"],
        true
    );
    assert_contains(
        &cluster.seam("roll worst"),
        &["seam roll explain felt --segment "],
    );
    cluster.refuses(
        "roll explain felt --segment 999",
        &["no roll out of segment 999"],
    );
    let seconds = cluster.metric("router", "topic_roll_pause_seconds_sum", "felt");
    assert!(seconds > 0.2, "{seconds}");
}

/// Regression: `describe` showed dashes until the first segment was full.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topics_description_shows_the_end_of_its_head_if_a_router_runs() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    cluster.seam("topic create events");
    cluster.feed("produce events", &"a line\n".repeat(777));
    let shows = |text| cluster.seam("topic describe events").contains(text);
    until("the end", || shows("from offset 0 to 777,"));
    cluster.kill("router");
    assert!(shows("from offset 0 to an unknown end"));
}

/// Returns the rolls with this cause for which all measures have arrived. Some never arrive if
/// metad's leader changes.
fn complete_rolls(cluster: &Cluster, switched_by: &str) -> Vec<Value> {
    let mut rolls = cluster.explained();
    rolls.retain(|roll| {
        roll["switched_by"] == switched_by
            && phase(roll, "first_commit").is_some()
            && phase(roll, "first_delivery").is_some()
            && took_us(roll, "record") > 0
    });
    rolls
}

/// Asserts that the space-separated `phases` exist, and that the critical phases follow each other
/// without a gap and add up to the total.
fn check_timeline(roll: &Value, phases: &str) {
    for name in phases.split(' ') {
        let phase = phase(roll, name).unwrap_or_else(|| panic!("no phase {name} in {roll:#}"));
        let end_us = number(&phase["start_us"]) + number(&phase["took_us"]);
        assert_eq!(phase["end_us"], end_us, "{roll:#}");
        assert_ne!(text(&phase["where"]), "", "{roll:#}");
    }
    let all = array(&roll["phases"]);
    let mut at_us = 0;
    for phase in all.iter().filter(|phase| phase["critical"] == true) {
        assert_eq!(phase["start_us"], at_us, "the path has a gap: {roll:#}");
        at_us = number(&phase["end_us"]);
    }
    assert!(at_us > 0 && roll["critical_path_us"] == at_us, "{roll:#}");
}

fn phase<'a>(roll: &'a Value, name: &str) -> Option<&'a Value> {
    let all = array(&roll["phases"]);
    all.iter().find(|phase| phase["phase"] == name)
}

fn took_us(roll: &Value, name: &str) -> u64 {
    phase(roll, name).map_or(0, |phase| number(&phase["took_us"]))
}
