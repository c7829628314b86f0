//! With metad's log in etcd, segments roll as usual, and appends continue while metad's leader or
//! etcd is down. A cluster whose etcd is lost or restored can be bootstrapped again.

use crate::oldest_level::{lead_at_first_level, replace_member};
use crate::rig::{Cluster, assert_contains, find};
use metad::{Metad, StartError};
use metad_rig::etcd_server::EtcdServer;
use std::{fs, process::Command};

const RATE_PER_S: u64 = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_its_log_in_etcd_rolls_on() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let mut etcd = EtcdServer::start(disk.path(), Vec::new());
    let cluster = Cluster::up(&format!("--etcd {}", etcd.endpoint()));
    let (topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    let await_more_rolls = async |more| {
        let so_far = topic.await_rolls(0).await.len();
        topic.await_rolls(so_far + more).await;
        load.check();
    };
    await_more_rolls(3).await;

    let status = topic
        .client
        .operator()
        .status()
        .await
        .expect("metad answers");
    cluster.kill(&status.leader);
    load.next_ack().await;
    await_more_rolls(2).await;
    cluster.restart(&status.leader).await;

    // Appends need no metadata: more than a segment is written while etcd is down.
    etcd.kill();
    load.progress(3 * RATE_PER_S).await;
    etcd.resume();
    await_more_rolls(2).await;

    cluster.stop_and_start().await;
    await_more_rolls(2).await;
    load.finish().await;
    topic.assert_continuous().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_refuses_a_restored_etcd_and_is_bootstrapped_again_in_an_empty_one() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let mut etcd = EtcdServer::start(disk.path(), Vec::new());
    let flags = "--metad 1 --segd 3 --router 1 --set segd.limits.meta_backup_ms=100";
    let cluster = Cluster::up(&format!("{flags} --etcd {}", etcd.endpoint()));
    cluster.refuses("metad add metad-2 127.0.0.1:1", &["the log is in etcd"]);
    etcd.back_up(&disk.path().join("backup"));
    cluster.seam("status --wait 60s");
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
    let bootstrap_again = |expected| {
        let mut metad = Command::new(seam_lab::program_dir().expect("a path").join("metad"));
        metad.args([
            "--force-new-cluster",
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
    bootstrap_again("has a leader, so the cluster works");
    cluster.kill("metad-1");
    etcd.restore(&disk.path().join("backup"));
    cluster.restart("metad-1").await;
    find("the remedy in the status", async || {
        String::from_utf8_lossy(&cluster.run("status", "").stdout).find("metad --force-new-cluster")
    })
    .await;
    cluster.kill("metad-1");
    bootstrap_again("etcdctl del --prefix /seamlog/dev-");

    // Another prefix is as empty as a new etcd.
    let settings = fs::read_to_string(&config).expect("readable");
    fs::write(&config, settings.replace("/seamlog/dev-", "/seamlog/new-")).expect("written");
    fs::remove_dir_all(cluster.lab.data_dir("metad-1")).expect("removed");
    bootstrap_again("is bootstrapped again");
    cluster.restart("metad-1").await;
    cluster.seam("status --wait 60s");
    assert_eq!(
        cluster.seam("consume events --from earliest --count 2"),
        "one\ntwo\n"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_in_etcd_decides_whether_a_member_starts_and_its_mark_does_not() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let etcd = EtcdServer::start(disk.path(), Vec::new());
    let cluster = Cluster::up(&format!(
        "--metad 1 --segd 1 --router 1 --etcd {}",
        etcd.endpoint()
    ));
    let mut config = replace_member(&cluster);
    config.listen.set_port(0);
    config.etcd.as_mut().expect("in etcd").prefix = "/first-level".to_owned();
    lead_at_first_level(config.clone()).await.stop().await;
    let why = Metad::start(config).await.err().expect("refused");
    assert!(matches!(why, StartError::LevelTooLow(_)), "{why}");

    let mark = cluster.lab.data_dir("metad-1").join("format");
    fs::write(mark, "format 2 seamlog 0.2.0\n").expect("written");
    cluster.restart("metad-1").await;
    cluster.seam("topic list");
}
