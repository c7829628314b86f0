//! Nodes meet a metad that has lost its history, and come back with a corrupt journal.
//! No record is lost. Where disks do lose some, the cluster says so.

use crate::rig::{Cluster, SMALL, until};
use std::fs;
use std::os::unix::fs::FileExt;
use std::process::Command;

/// Waits until every process that matches `pattern` has logged `words`.
fn await_log(cluster: &Cluster, pattern: &str, words: &str) {
    for process in cluster.lab.select(pattern).expect("processes") {
        until(words, || {
            let lines = process.log().last_lines(500).expect("a log");
            lines.iter().any(|line| line.contains(words))
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_keep_everything_while_metad_is_blank_or_restored_from_a_backup() {
    let cluster = Cluster::up(SMALL);
    let data = cluster.lab.data_dir("metad-1");
    let [backup, newest] = ["backup", "newest"].map(|name| cluster.scratch().join(name));
    cluster.pause("metad");
    let copied = Command::new("cp").arg("-a").args([&data, &backup]).status();
    assert!(copied.expect("cp runs").success());
    cluster.resume("metad");
    cluster.seam("topic create events");
    cluster.feed("produce events", "a\nb\n");

    cluster.kill("metad");
    fs::rename(&data, &newest).expect("moved");
    cluster.restart("metad").await;
    await_log(&cluster, "segd", "belongs to cluster-");
    let restore = async |image| {
        cluster.kill("metad");
        fs::remove_dir_all(&data).expect("removed");
        fs::rename(image, &data).expect("moved");
        cluster.restart("metad").await;
    };
    restore(&backup).await;
    await_log(&cluster, "segd", "restored from a backup");
    cluster
        .await_health("the refusals", |now| {
            now.nodes.iter().all(|node| node.refused)
        })
        .await;
    cluster
        .answers(
            "status --check",
            11,
            &["segd-1 runs, but", "--force-new-cluster"],
        )
        .await;
    restore(&newest).await;
    cluster.await_all_live().await;
    cluster.feed("produce events", "c\n");
    assert_eq!(cluster.seam("consume events --from earliest"), "a\nb\nc\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_journal_is_given_up_once_the_other_nodes_can_do_without_it() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events");
    cluster.feed("produce events", "a\nb\n");
    cluster.kill("segd-2");
    let files = fs::read_dir(cluster.lab.data_dir("segd-2").join("journal")).expect("a journal");
    for path in files
        .flatten()
        .map(|file| file.path())
        .filter(|path| path.extension().is_some())
    {
        let file = fs::File::options().write(true).open(path).expect("a file");
        file.write_all_at(b"rot", 20).expect("written");
    }
    cluster.restart("segd-2").await;
    await_log(&cluster, "segd-2", "giving up the journal");
    cluster.feed("produce events", "c\n");
    assert_eq!(cluster.seam("consume events --from earliest"), "a\nb\nc\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_third_node_raises_the_alarm_after_two_disks_went_back_unseen() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events");
    let producer = cluster
        .client()
        .producer("events")
        .build()
        .await
        .expect("a producer");
    let write =
        async |value: &'static str| crate::rig::send(&producer, seamlog::Record::new(value)).await;
    write("kept").await;
    // Without metad, no heartbeat tells how far the journals get.
    cluster.kill("metad");
    let images = ["segd-1", "segd-2"].map(|node| {
        let paths = [cluster.lab.data_dir(node), cluster.scratch().join(node)];
        cluster.pause(node);
        assert!(
            Command::new("cp")
                .arg("-a")
                .args(&paths)
                .status()
                .expect("cp runs")
                .success()
        );
        cluster.resume(node);
        paths
    });
    write("lost").await;
    write("tells of that ack").await;
    let file = cluster.lab.data_dir("segd-3").join("segments/1.log");
    until("the third replica", || {
        String::from_utf8_lossy(&fs::read(&file).unwrap_or_default()).contains("that ack")
    });
    cluster.kill("segd");
    for [data, image] in images {
        fs::remove_dir_all(&data)
            .and_then(|()| fs::rename(image, data))
            .expect("restored");
    }
    for name in ["metad", "segd-1", "segd-2"] {
        cluster.restart(name).await;
    }
    cluster.feed("produce events", "takes a used offset\n");
    cluster.restart("segd-3").await;
    cluster
        .await_health("the alarm", |now| !now.losses.is_empty())
        .await;
    cluster
        .answers(
            "status --check",
            11,
            &["events range 0: acknowledged records", "1.kept"],
        )
        .await;
    cluster.seam("nodes orphans --acknowledge");
    cluster.audit().await;
    cluster.answers("status --wait 60s", 0, &[]).await;
    assert!(file.with_extension("kept").exists());
}
