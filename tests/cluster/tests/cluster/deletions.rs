//! A node frees a large file in steps. That survives kills, and harms no reader and no backup.

use crate::rig::{Cluster, SMALL, until};
use std::fs::{self, File};
use std::path::PathBuf;

const LINE_BYTES: usize = 512 << 10;
/// The segment needs 24 steps of the trash.
const LINES: usize = 48;

/// Returns the path and the size of each file in the node's trash.
fn trash(cluster: &Cluster, node: &str) -> Vec<(PathBuf, u64)> {
    let entries = fs::read_dir(cluster.lab.data_dir(node).join("segments")).expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .filter(|path| path.extension().is_some_and(|it| it == "trash"))
        .filter_map(|path| Some((path.clone(), fs::metadata(path).ok()?.len())))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kills_during_a_deletion_leave_no_file_and_corruption_nothing() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create kept");
    cluster.feed("produce kept", "stays\n");
    cluster.seam("topic create large");
    let line = "x".repeat(LINE_BYTES) + "\n";
    cluster.feed("produce large", &line.repeat(LINES));
    let id = cluster.json("topic describe large")["ranges"][0]["segments"][0]["id"].take();
    cluster.seam("roll large");
    until("closed copies", || {
        cluster.metric("segd", "copies", "closed") == 3.0
    });
    let file = |node| {
        cluster
            .lab
            .data_dir(node)
            .join(format!("segments/{id}.log"))
    };
    let content = fs::read(file("segd-1")).expect("a copy");
    assert!(content.len() > LINES * LINE_BYTES);
    let reader = File::open(file("segd-1")).expect("a copy");
    let backup = cluster.lab.data_dir("segd-2").join("backup");
    fs::hard_link(file("segd-2"), &backup).expect("linked");
    let backup_content = fs::read(&backup).expect("a backup");

    cluster.seam("topic delete large --yes");
    let waiting_bytes = || cluster.metric("segd-1", "trash_bytes", "") as usize;
    until("the file in the trash", || waiting_bytes() == content.len());
    cluster.kill("segd-1");
    let [(path, _)] = &trash(&cluster, "segd-1")[..] else {
        panic!("the trash must have kept the file for its reader");
    };
    assert!(fs::read(path).expect("readable") == content);
    drop(reader);
    while let [(_, before)] = trash(&cluster, "segd-1")[..] {
        cluster.restart("segd-1").await;
        until("a step", || {
            let left = trash(&cluster, "segd-1");
            left.iter().all(|(_, bytes)| *bytes < before)
        });
        cluster.kill("segd-1");
    }
    cluster.restart("segd-1").await;

    for node in ["segd-1", "segd-2", "segd-3"] {
        until("the file to go", || {
            !file(node).exists() && trash(&cluster, node).is_empty()
        });
    }
    assert!(fs::read(&backup).expect("a backup") == backup_content);
    cluster.seam("status --wait 60s");
    assert_eq!(cluster.seam("consume kept"), "stays\n");
    assert!(!cluster.seam("dev logs segd -n 5000").contains("corrupt"));
}
