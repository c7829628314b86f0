//! metad's members change under load, and a cluster in etcd is founded again. The test in `docs`
//! types the other disasters from docs/operating/metad-members.md.

use crate::rig::{Cluster, assert_contains, find};
use lab::Progress;
use metad_rig::etcd_server::EtcdServer;
use std::{fs, process::Command};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_and_routers_outlive_all_members_in_their_settings() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    cluster.refuses("metad remove metad-1 --yes", &["only member"]);
    cluster.refuses("metad remove metad-7 --yes", &["not a member"]);
    cluster.refuses("metad add metad-2 nowhere", &["HOST:PORT"]);
    let (topic, load) = cluster.load(200, 1.0).await;
    cluster.seam("dev scale metad=3");
    assert_contains(&cluster.seam("metad list"), &["3 of 3", "1 may be stopped"]);
    let before = topic.await_rolls(0).await.len();
    let before = topic.await_rolls(before + 1).await.len();
    cluster
        .lab
        .remove_member("metad-1", &Progress::silent())
        .await
        .expect("removed");
    topic.await_rolls(before + 4).await;
    load.finish().await;
    topic.assert_continuous().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_founded_again_in_an_empty_etcd() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let etcd = EtcdServer::start(disk.path(), Vec::new());
    let flags = "--metad 1 --segd 3 --router 1 --set segd.limits.meta_backup_ms=100";
    let cluster = Cluster::up(&format!("{flags} --etcd {}", etcd.endpoint()));
    cluster.refuses("metad add metad-2 127.0.0.1:1", &["the log is in etcd"]);
    cluster.seam("topic create events");
    cluster.feed("produce events", "one\ntwo\n");
    cluster.seam("roll events");
    cluster.seam("topic create marker");
    let backup = cluster.lab.data_dir("segd-1").join("metad-backup");
    find("a backup", async || {
        String::from_utf8_lossy(&fs::read(&backup).ok()?).find("marker")
    })
    .await;

    let config = cluster.lab.root().join("conf/metad-1.toml");
    let found_again = |expected| {
        let mut metad = Command::new(lab::program_dir().expect("a path").join("metad"));
        metad.args([
            "--found-again",
            "--from-node",
            &cluster.addr("segd-1"),
            "--config",
        ]);
        let output = metad.arg(&config).output().expect("metad runs");
        assert_contains(
            &String::from_utf8_lossy(&[output.stdout, output.stderr].concat()),
            &[expected],
        );
    };
    found_again("has a leader, so the cluster works");
    cluster.kill("metad-1");
    found_again("etcd has a log");

    // Another prefix is as empty as a new etcd.
    let settings = fs::read_to_string(&config).expect("readable");
    fs::write(&config, settings.replace("/seamlog/dev-", "/seamlog/new-")).expect("written");
    fs::remove_dir_all(cluster.lab.data_dir("metad-1")).expect("removed");
    found_again("is founded again");
    cluster.restart("metad-1").await;
    cluster.seam("status --wait 60s");
    assert_eq!(
        cluster.seam("consume events --from earliest --count 2"),
        "one\ntwo\n"
    );
}
