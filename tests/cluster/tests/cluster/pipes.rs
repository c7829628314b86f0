//! `seam` in pipes and scripts: outages, memory, exact copies, and nobody to ask.

use crate::rig::{Cluster, SMALL, assert_contains, short_or_full, until};
use crate::shell::{listen, start_piped};
use serde_json::{Value, json};
use std::{io::Write, time::Duration};

#[test]
fn pipes_and_scripts_lose_nothing() {
    let cluster = Cluster::up(SMALL);
    a_copy_of_a_topic_is_whole(&cluster);
    nothing_is_destroyed_without_yes(&cluster);
    a_peek_commits_nothing_and_a_member_in_a_pipe_names_it(&cluster);
    pipes_survive_an_outage_in_little_memory(&cluster);
}

fn a_copy_of_a_topic_is_whole(cluster: &Cluster) {
    let headers = json!([{"name": "a", "value": ""}, {"name": "a", "value": {"hex": "ff"}}]);
    let records = [
        json!({"timestamp_ms": 1, "key": "k", "value": "two\nlines", "headers": headers}),
        json!({"timestamp_ms": 2, "key": "", "value": null}),
        json!({"timestamp_ms": 3, "range": 2, "value": {"hex": "000aff"}}),
        json!({"timestamp_ms": 4, "range": 0, "value": ""}),
        json!({"timestamp_ms": 5, "value": "\0".repeat((1 << 20) - 16)}),
    ];
    let mut text = String::from_iter(records.iter().map(|record| format!("{record}\n")));
    let [original, copy] = ["original", "copy"].map(|topic| {
        cluster.seam(&format!("topic create {topic} --ranges 3"));
        cluster.feed(&format!("produce {topic} --json"), &text);
        text = cluster.seam(&format!("consume {topic} --json"));
        let mut read: Vec<Value> = text.lines().flat_map(serde_json::from_str).collect();
        read.sort_by_key(|record| record["timestamp_ms"].as_i64());
        read
    });
    assert!(original == copy && copy.len() == records.len());
    for (given, read) in records.iter().zip(&copy) {
        for (field, value) in given.as_object().expect("an object") {
            assert!(read[field] == *value, "{field}");
        }
    }
}

fn nothing_is_destroyed_without_yes(cluster: &Cluster) {
    cluster.seam("consume copy --group readers --json");
    for line in [
        "topic delete copy",
        "topic alter copy --retention-age 1h",
        "topic alter copy --retention-bytes 1",
        "topic alter copy --replicas 1",
        "topic alter copy --expire-after 1h",
        "cluster finish-upgrade",
        "group delete readers",
        "nodes remove segd-1",
        "metad remove metad-1",
    ] {
        cluster.refuses(line, &[&format!("`seam {line} --yes`")]);
    }
    let config = |topic| cluster.json(&format!("topic describe {topic}"))["config"].take();
    assert_eq!(config("copy"), config("original"));
    assert_eq!(cluster.seam("group list"), "readers\n");
    cluster.seam("topic alter copy --retention-age 1h --yes");
    cluster.seam("topic alter copy --retention-age 2h");
}

fn a_peek_commits_nothing_and_a_member_in_a_pipe_names_it(cluster: &Cluster) {
    cluster.seam("topic create bills --ranges 2");
    cluster.feed("produce bills --range 1", "1\n2\n3\n");
    assert_eq!(cluster.seam("consume bills -g job --peek"), "1\n2\n3\n");
    assert!(!cluster.seam("group list").contains("job"));
    let said = cluster.run("consume bills -g job --count 1", "").stderr;
    assert_contains(
        &String::from_utf8_lossy(&said),
        &["job commits", "after the |", "--peek"],
    );
    assert_eq!(cluster.seam("consume bills -g job --peek --range 0"), "");
    assert_eq!(cluster.seam("consume bills -g job --peek"), "2\n3\n");
    assert_eq!(cluster.seam("consume bills -g job"), "2\n3\n");
}

fn pipes_survive_an_outage_in_little_memory(cluster: &Cluster) {
    let start = |topic: &str, wait| {
        cluster.seam(&format!("topic create {topic}"));
        let started = start_piped(cluster, &format!("produce {topic} --wait {wait}"), b"0\n");
        until("the first line", || {
            cluster.seam(&format!("consume {topic}")) == "0\n"
        });
        started
    };
    let (mut patient, mut input) = start("patient", "forever");
    let (mut hasty, mut hasty_input) = start("hasty", "4s");
    let (mut flooded, mut flood) = start("flooded", "forever");
    cluster.pause("router");
    let lines = String::from_iter((1..1_000).map(|number| format!("{number}\n")));
    input.write_all(lines.as_bytes()).expect("written");
    hasty_input.write_all(b"1\n").expect("written");
    let long = "x".repeat(900_000) + "\n";
    std::thread::spawn(move || (0..450).try_for_each(|_| flood.write_all(long.as_bytes())));
    let (mut late, _input) = start_piped(cluster, "consume hasty --wait 5m", b"");
    listen(&mut late)("waiting for a router");
    cluster.refuses(
        "consume hasty",
        &["no router answered within 4 s", "--wait TIME"],
    );
    listen(&mut hasty)("1 record written, 1 failed: line 2");
    assert_eq!(hasty.exit_code(), Some(1));
    listen(&mut patient)("waiting for 999 acks");
    // Keep the router paused, because the client's memory peaks only after many dials have failed.
    std::thread::sleep(Duration::from_secs(short_or_full(12, 70)));

    listen(&mut flooded)("acks");
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", flooded.0.id())).expect("it runs");
    let peak = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:")
        .nth(1);
    assert!(
        peak.and_then(|kb| kb.parse().ok())
            .is_some_and(|kb: u64| kb < 195_000),
        "{peak:?} kB"
    );
    drop((flooded, input));
    cluster.resume("router");
    assert_eq!((patient.exit_code(), late.exit_code()), (Some(0), Some(0)));
    assert_eq!(cluster.seam("consume patient"), format!("0\n{lines}"));
}
