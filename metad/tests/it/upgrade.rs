//! Tests the format level. All processes run this build, and only claim to know other levels.

use crate::cluster::{Cluster, TIMEOUT, until};
use crate::nodes::registration;
use metad::Metad;
use seamlog_grpc::Release;
use seamlog_transport::Role;
use seamlog_transport::meta_client::{MetaClient, MetaClientConfig, MetaWatch};
use seamlog_wire::NodeId;
use seamlog_wire::admin::request;
use seamlog_wire::codec::NEWEST_LEVEL;
use tokio::time::timeout;

const NEXT_LEVEL: u32 = NEWEST_LEVEL + 1;

fn next_release() -> Release {
    Release {
        version: "99.0.0".to_owned(),
        newest_level: NEXT_LEVEL,
        ..Release::this()
    }
}

async fn restart(cluster: &mut Cluster, members: &[usize], release: Release) {
    cluster.release = release;
    for &at in members {
        cluster.members[at].take().unwrap().stop().await;
        cluster.start(at).await;
    }
}

async fn watcher(cluster: &Cluster, name: &str, role: Role) -> (MetaClient, MetaWatch) {
    let client = cluster.client(name, role);
    let mut watch = client.watch(0, name);
    timeout(TIMEOUT, watch.next()).await.unwrap();
    (client, watch)
}

/// Asks to finish the upgrade until the outcome, a level or an error, contains `expected`.
async fn finish(cluster: &Cluster, expected: &str) {
    let config = MetaClientConfig {
        settle_ms: 0,
        ..Default::default()
    };
    let tls = cluster.tls("client", Role::Client);
    let admin = MetaClient::new(&cluster.member_list(), &tls, &Default::default(), config).unwrap();
    let ask = async {
        loop {
            match admin.admin(request::FinishUpgrade).await {
                Ok(level) => return assert_eq!(format!("level {level}"), expected),
                Err(why) if why.to_string().contains(expected) => return,
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
            }
        }
    };
    timeout(TIMEOUT, ask).await.expect(expected);
}

async fn assert_refused(cluster: &Cluster, remedy: &str) {
    let node = cluster.client("segd-2", Role::Segd);
    let error = node.register(registration(NodeId(2))).await.unwrap_err();
    assert!(
        error.is_final() && error.to_string().contains(remedy),
        "{error}"
    );
    let router = cluster.client("router-2", Role::Router);
    let _watch = router.watch(0, "router-2");
    let why = timeout(TIMEOUT, router.release_refused()).await.unwrap();
    assert!(why.contains(remedy), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_rises_only_on_request_and_when_all_processes_know_it() {
    let mut cluster = Cluster::new();
    cluster.suspect_ms = 600_000;
    cluster.start_all().await;
    finish(&cluster, &format!("level {NEWEST_LEVEL}")).await;
    cluster.release = Release {
        oldest_level: NEXT_LEVEL,
        ..next_release()
    };
    assert_refused(&cluster, "one release at a time").await;

    restart(&mut cluster, &[0, 1, 2], next_release()).await;
    cluster.leader().await;
    restart(&mut cluster, &[2], Release::this()).await;
    finish(&cluster, "metad-3 runs").await;
    cluster.kill(2).await;
    finish(&cluster, "metad-3 does not answer").await;

    let old_router = watcher(&cluster, "router-1", Role::Router).await;
    cluster.release = next_release();
    cluster.start(2).await;
    let node = cluster.client("segd-1", Role::Segd);
    node.register(registration(NodeId(1))).await.unwrap();
    finish(&cluster, "router-1 runs").await;
    drop(old_router);
    finish(&cluster, "segd-1 does not answer").await;
    let (node, _watch) = watcher(&cluster, "segd-1", Role::Segd).await;
    assert_eq!(*node.format_level().borrow(), NEWEST_LEVEL);

    finish(&cluster, &format!("level {NEXT_LEVEL}")).await;
    until("the node's level", || {
        (*node.format_level().borrow() == NEXT_LEVEL).then_some(())
    })
    .await;
    cluster.release = Release::this();
    assert_refused(&cluster, "start seamlog 99.0.0 or later").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_has_the_newest_level_and_its_folders_refuse_the_release_before() {
    let mut cluster = Cluster::new();
    cluster.release = next_release();
    cluster.start_all().await;
    let mark = format!("format {NEXT_LEVEL}");
    for file in [0, 1, 2].map(|at| cluster.settings(at).data_dir.join("format")) {
        until(&mark, || std::fs::read_to_string(&file).ok()?.find(&mark)).await;
    }
    cluster.members[0].take().unwrap().stop().await;
    let why = Metad::start(cluster.settings(0))
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        why.contains(&mark) && why.contains("nothing was changed"),
        "{why}"
    );
}
