//! Catch-up reads and repairs use the nodes' TCP ports, and QUIC where those are closed.

use crate::rig::{Background, Cluster, SMALL, array, until};
use std::fs;
use std::net::TcpListener;

const LINE_BYTES: usize = 60_000;
const LINES: usize = 128;

/// Starts three nodes with small caches, and fills a sealed and an open segment of the topic `old`.
fn cluster_with_old_records() -> (Cluster, String) {
    let limits = "--set segd.limits.cache_bytes=256KiB --set segd.limits.folder_check_ms=200";
    let cluster = Cluster::up(&format!("{SMALL} {limits}"));
    cluster.seam("topic create old");
    let line = |number| format!("{number:>LINE_BYTES$}\n");
    let halves = [0..LINES, LINES..2 * LINES].map(|half| String::from_iter(half.map(line)));
    cluster.feed("produce old", &halves[0]);
    cluster.seam("roll old");
    cluster.feed("produce old", &halves[1]);
    (cluster, halves.concat())
}

/// Deletes the closed copy of `segd-1`, and waits until a repair has brought it back.
fn repair_a_copy(cluster: &Cluster) {
    until("closed copies", || {
        cluster.metric("segd", "copies", "closed") >= 3.0
    });
    let id = cluster.json("topic describe old")["ranges"][0]["segments"][0]["id"].take();
    let file = cluster
        .lab
        .data_dir("segd-1")
        .join(format!("segments/{id}.log"));
    fs::remove_file(&file).expect("a copy");
    until("the repair", || file.exists());
    assert!(cluster.metric("segd", "repair_served_bytes", "") >= (LINES * LINE_BYTES) as f64);
}

fn finding_codes(cluster: &Cluster) -> String {
    let status = cluster.json("status");
    String::from_iter(
        array(&status["findings"])
            .iter()
            .map(|it| it["code"].to_string()),
    )
}

#[test]
fn a_reader_catches_up_by_tcp_and_then_follows_by_quic() {
    let (cluster, mut expected) = cluster_with_old_records();
    until("the bulk connections", || {
        cluster.metric("router", "bulk_connections", "") == 3.0
    });
    let seen = cluster.scratch().join("seen");
    let mut follow = cluster.command("consume old --follow");
    let _reader = Background::start(follow.stdout(fs::File::create(&seen).expect("created")));
    let has_all = |expected: &str| fs::read(&seen).is_ok_and(|all| all.len() >= expected.len());
    until("the old records", || has_all(&expected));
    let changes = || cluster.metric("router", "tail_mode_changes", "");
    until("the return to QUIC", || changes() == 2.0);
    let by_tcp = || cluster.metric("router", "catch_up_bytes", "") as usize;
    let before = by_tcp();
    assert!(before > expected.len() / 4, "{before}");

    for live in ["before a roll\n", "after a roll\n"] {
        cluster.feed("produce old", live);
        expected += live;
        until("a live record", || has_all(&expected));
        cluster.seam("roll old");
    }
    assert!(fs::read_to_string(&seen).expect("text") == expected);
    assert_eq!((changes(), by_tcp()), (2.0, before));

    repair_a_copy(&cluster);
    assert_eq!(cluster.metric("segd", "repair_fallbacks", ""), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_tcp_ports_all_works_and_the_status_says_so() {
    let (cluster, expected) = cluster_with_old_records();
    let mut squatters = Vec::new();
    let mut nodes = Vec::new();
    for node in cluster.lab.select("segd").expect("a cluster") {
        cluster.kill(&node.name);
        squatters.push(TcpListener::bind(cluster.addr(&node.name)).expect("a free port"));
        // `seam dev` starts no process whose port is taken.
        let settings = format!("--config {}", cluster.lab.config_file(&node.name).display());
        nodes.push(Background::start(&mut cluster.program("segd", &settings)));
        cluster.await_all_live().await;
    }
    until("the finding", || {
        finding_codes(&cluster).contains("bulk-unreachable")
    });
    until("all three ports", || {
        cluster.metric("router", "unreached_bulk_ports", "") == 3.0
    });
    cluster.seam("status --wait 60s");
    assert!(cluster.seam("consume old") == expected);
    assert_eq!(cluster.metric("router", "tail_mode_changes", ""), 0.0);
    repair_a_copy(&cluster);
    assert!(cluster.metric("segd", "repair_fallbacks", "") > 0.0);

    drop(squatters);
    until("the ports", || {
        cluster.metric("router", "bulk_connections", "") == 3.0
    });
    until("the finding to go", || {
        !finding_codes(&cluster).contains("bulk-unreachable")
    });
    assert!(cluster.seam("consume old") == expected);
    assert!(cluster.metric("router", "catch_up_bytes", "") > 0.0);
}
