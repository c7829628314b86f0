//! Tests that a member refuses a cluster below the oldest level, and no folder of one above it.

use crate::cluster::{Cluster, TIMEOUT, finish_upgrade, list_nodes};
use crate::nodes::registration;
use metad::{Metad, StartError};
use metad_core::{Command, FormatLevel, Meta};
use metad_log::raft::StoppedMember;
use seamlog_grpc::{AdminMessage, Release, admin_client::AdminClient};
use seamlog_transport::Role;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminRequest;
use seamlog_wire::codec::{CLIENT_TOO_OLD, FIRST_LEVEL, OLDEST_LEVEL, UPGRADE_FIRST};
use std::{fs, process};
use tokio::time::{sleep, timeout};

const LOW_MARK: &str = "format 2 seamlog 0.1.0\n";

fn earlier_release(newest_level: u32) -> Release {
    Release {
        oldest_level: FIRST_LEVEL,
        newest_level,
        ..Release::this()
    }
}

/// Gives the first member the state that 0.2.0 leaves if its leader fails between the two commits
/// of `finish-upgrade`.
pub async fn bootstrap_without_acls(cluster: &Cluster) {
    let mut meta = Meta::default();
    let number = OLDEST_LEVEL;
    let release = String::new();
    meta.apply(&Command::BeginTerm { tag: 1 });
    meta.apply(&Command::RaiseLevel(FormatLevel { number, release }));
    let settings = cluster.settings(0);
    let member = StoppedMember::open(settings.log_settings()).await.unwrap();
    member.bootstrap_again(1, &meta.snapshot()).await.unwrap();
    fs::write(settings.data_dir.join("format"), LOW_MARK).unwrap();
}

/// Starts a cluster at the first level. It has one node, which nobody can dial.
async fn at_first_level() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.release = earlier_release(FIRST_LEVEL);
    cluster.start_all().await;
    let mut request = registration(NodeId(1));
    request.addr = "nowhere".to_owned();
    cluster
        .client("segd-1", Role::Segd)
        .register(request)
        .await
        .unwrap();
    cluster
}

async fn stop_all(cluster: &mut Cluster) {
    cluster.fingerprint().await;
    for member in &mut cluster.members {
        member.take().unwrap().stop().await;
    }
}

fn lower_mark(cluster: &Cluster, at: usize) {
    fs::write(cluster.settings(at).data_dir.join("format"), LOW_MARK).unwrap();
}

async fn assert_refuses_to_start(cluster: &Cluster, at: usize) {
    let why = Metad::start(cluster.settings(at)).await.err().unwrap();
    assert!(why.to_string().contains(UPGRADE_FIRST), "{why}");
    let mark = fs::read_to_string(cluster.settings(at).data_dir.join("format"));
    assert_eq!(mark.unwrap(), LOW_MARK);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_low_mark_keeps_a_member_down_only_until_its_cluster_has_risen() {
    let mut cluster = at_first_level().await;
    stop_all(&mut cluster).await;
    let folder = cluster.settings(2).data_dir;
    let backup = folder.with_extension("backup");
    let copied = process::Command::new("cp")
        .arg("-a")
        .args([&folder, &backup])
        .status();
    assert!(copied.unwrap().success());

    cluster.release = earlier_release(OLDEST_LEVEL);
    cluster.start_all().await;
    let _watch = cluster.client("segd-1", Role::Segd).watch(0, "segd-1");
    let admin = cluster.client("admin", Role::Client);
    assert_eq!(finish_upgrade(&admin).await.unwrap(), OLDEST_LEVEL);
    stop_all(&mut cluster).await;

    // Two members have the rise only in their logs, and the third has it nowhere.
    fs::remove_dir_all(&folder).unwrap();
    fs::rename(backup, folder).unwrap();
    (0..3).for_each(|at| lower_mark(&cluster, at));
    assert_refuses_to_start(&cluster, 2).await;
    cluster.release = Release::this();
    cluster.start_all().await;
    assert_eq!(list_nodes(&admin).await.len(), 1);
    cluster.fingerprint().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_at_the_first_level_gets_no_router_and_no_member_of_this_release() {
    let mut cluster = at_first_level().await;
    // Regression: a router that asked a follower first overlooked the leader's refusal.
    let follower = (cluster.leader().await + 1) % 3;
    let mut members = cluster.member_list();
    members.swap(0, follower);
    let tls = cluster.tls("router-1", Role::Router);
    let router = MetaClient::new(&members, &tls, &Default::default(), Default::default()).unwrap();
    let _watch = router.watch(0, "router-1");
    let why = timeout(TIMEOUT, router.release_refused()).await.unwrap();
    assert!(why.contains("finish-upgrade"), "{why}");

    cluster.fingerprint().await;
    cluster.members[follower].take().unwrap().stop().await;
    lower_mark(&cluster, follower);
    assert_refuses_to_start(&cluster, follower).await;

    fs::remove_dir_all(cluster.settings(follower).data_dir).unwrap();
    cluster.release = Release::this();
    cluster.start(follower).await;
    let blank = cluster.members[follower].take().unwrap();
    let outcome = blank.run_until(sleep(TIMEOUT)).await;
    assert!(
        matches!(outcome, Err(StartError::LevelTooLow(FIRST_LEVEL))),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_at_the_first_level_is_not_bootstrapped_again() {
    let mut cluster = at_first_level().await;
    stop_all(&mut cluster).await;
    let file = crate::process::write_config(&cluster, 0);
    let mut command = process::Command::new(env!("CARGO_BIN_EXE_metad"));
    let output = command
        .args(["--force-new-cluster", "--config"])
        .arg(file)
        .output()
        .unwrap();
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && why.contains(UPGRADE_FIRST),
        "{why}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admin_call_of_the_first_release_is_told_to_update() {
    let cluster = Cluster::started().await;
    let mut admin = AdminClient::new(cluster.channel(0, "admin", Role::Client));
    let answer = admin
        .call(AdminMessage::pack(&AdminRequest::ListTopics))
        .await;
    assert_eq!(answer.unwrap_err().message(), CLIENT_TOO_OLD);
}
