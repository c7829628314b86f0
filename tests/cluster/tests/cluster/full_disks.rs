//! Every disk of a cluster fills up. The test mounts disks that can fail, so it needs root.

use crate::rig::{Cluster, assert_contains, eventually, until};
use seam_lab::DiskFault;
use seamlog::Record;
use seamlog::unstable::TopicConfig;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_free_byte_a_cluster_says_so_restarts_deletes_and_then_goes_on() {
    let cluster = Cluster::up("--disks --metad 1 --segd 3 --router 1");
    let fill = |pattern| {
        cluster
            .lab
            .break_disk(pattern, DiskFault::Full { free_bytes: 0 })
            .expect("a disk")
    };
    let big = cluster.create("big", TopicConfig::default()).await;
    let keep = cluster.create("keep", TopicConfig::default()).await;
    big.write([Record::new(vec![7; 500_000])]).await;
    keep.write([Record::new("1")]).await;
    let file = format!("segments/{}.log", big.head().await.id);

    let primary = crate::rig::primary(&keep.head().await);
    fill(&primary);
    until("the warning", || {
        cluster.seam("status").contains("disk full")
    });
    cluster.feed("produce keep", "2\n");

    for pattern in ["segd", "metad"] {
        fill(pattern);
        cluster.restart(pattern).await;
    }
    until("all four to be named", || {
        cluster.seam("status").matches("(disk full)").count() == 4
    });
    let refused = String::from_utf8(cluster.run("produce keep", "lost\n").stderr).expect("text");
    assert_contains(&refused, &["disk full on segd-"]);
    assert!(!refused.contains("big"), "{refused}");
    assert_contains(&cluster.seam("status"), &["largest topics: big"]);
    cluster.refuses("topic create new", &["disk full on metad-1"]);
    assert!(!cluster.seam("status").contains("accept-loss"));

    let file = cluster.lab.stored_dir(&primary).expect("a disk").join(file);
    assert!(file.exists());
    cluster.seam("topic delete big --yes");
    until("the deletion", || !file.exists());
    cluster.lab.heal().expect("disks");
    cluster.feed("produce keep", "3\n");
    assert_eq!(cluster.seam("consume keep --from earliest"), "1\n2\n3\n");
    eventually("health", async || cluster.json("status")["healthy"] == true).await;
}

/// Regression: each range kept its head and its newest sealed segment on the nodes for an hour.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_drain_into_a_working_bucket() {
    let cluster = Cluster::up("--disks --bucket --metad 1 --segd 3 --router 1");
    cluster.seam("topic create events --segment-bytes 4MiB");
    let records = format!("{}\n", "x".repeat(999)).repeat(500);
    cluster.feed("produce events", &records);
    let head = &cluster.json("topic describe events")["ranges"][0]["segments"][0]["id"];
    let file_on = |node| {
        let folder = cluster.lab.stored_dir(node).expect("a disk");
        folder.join(format!("segments/{head}.log"))
    };
    let files = ["segd-1", "segd-2", "segd-3"].map(file_on);
    until("the files", || files.iter().all(|it| it.exists()));

    let free_bytes = 8 << 20;
    let filled = cluster
        .lab
        .break_disk("segd", DiskFault::Full { free_bytes });
    filled.expect("disks");
    until("the files to go", || files.iter().all(|it| !it.exists()));
    assert!(cluster.seam("consume events --from earliest") == records);
}
