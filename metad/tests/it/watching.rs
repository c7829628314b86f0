//! Tests that watch streams deliver every version in order, also when members fail or the watcher
//! lags.

use crate::cluster::{Cluster, TIMEOUT, until};
use crate::nodes::{FakeNodes, registration};
use seamlog_grpc as rpc;
use seamlog_transport::Role;
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::meta_client::{MetaClient, MetaClientConfig};
use seamlog_wire::NodeId;
use seamlog_wire::admin::request::ListTopics;
use seamlog_wire::identity::{ClusterId, HistoryPoint};
use seamlog_wire::meta::MetaUpdate;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_outlives_every_member_and_misses_no_version() {
    let mut cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 5).await;
    let mut head = nodes.create_topic().await;
    for at in 0..3 {
        head = nodes.roll(&head).await;
        cluster.kill(at).await;
        head = nodes.roll(&head).await;
        cluster.start(at).await;
    }
    cluster.leader().await;
    let (version, _) = cluster.fingerprint().await;
    let versions = until("the watcher is up to date", || {
        let versions = nodes.watched.lock().versions.clone();
        (versions.last()?.0 >= version).then_some(versions)
    })
    .await;
    // One snapshot comes first, and then each version exactly once.
    let first = versions[0].0;
    let expected = (first..).map(|version| (version, version == first));
    assert_eq!(versions, Vec::from_iter(expected.take(versions.len())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_leaves_a_frozen_member_for_another() {
    let cluster = Cluster::started().await;
    // A listener that accepts and never answers stands in for a frozen member, first in the list.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut members = cluster.member_list();
    members[0].addr = silent.local_addr().unwrap().to_string();
    let held = tokio::spawn(async move {
        let mut connections = Vec::new();
        loop {
            connections.push(silent.accept().await.unwrap());
        }
    });
    let config = MetaClientConfig {
        attempt_timeout_ms: 300,
        stall_ms: 300,
        first_update_ms: 300,
        ..MetaClientConfig::default()
    };
    let tls = cluster.tls("segd-1", Role::Segd);
    let client = MetaClient::new(&members, &tls, &GrpcConfig::default(), config).unwrap();
    let registered = client.register(registration(NodeId(1)));
    let mut watch = client.watch(0, "segd-1");
    let (registered, first) = tokio::join!(registered, tokio::time::timeout(TIMEOUT, watch.next()));
    // If the frozen member is the leader, the registration fails, but any other member serves the
    // watch.
    if cluster.leader().await != 0 {
        registered.unwrap();
    }
    assert!(
        first.unwrap().unwrap().reset,
        "a watch begins with the whole state"
    );
    held.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_too_far_behind_gets_the_whole_state() {
    let mut cluster = Cluster::new();
    cluster.limits.watch_updates = 4;
    cluster.start_all().await;
    let _nodes = FakeNodes::start(&cluster, 8).await;
    let client = cluster.client("router-1", Role::Router);
    let mut watch = client.watch(1, "router-1");
    let update = tokio::time::timeout(TIMEOUT, watch.next())
        .await
        .unwrap()
        .unwrap();
    assert!(
        update.reset && update.version >= 8 && update.items.len() >= 8,
        "{update:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_watch_sends_keep_alives() {
    let cluster = Cluster::started().await;
    let at = cluster.leader().await;
    let name = format!("metad-{}", at + 1);
    let channel = cluster.channel(at, "router-1", Role::Router);
    let mut client = rpc::metadata_client::MetadataClient::new(channel);
    let request = rpc::WatchRequest {
        after_version: 0,
        who: "idle".to_owned(),
        release: Some(rpc::Release::this()),
    };
    let answer = client.watch(request).await.unwrap();
    assert_eq!(answer.metadata().get("seam-leader").unwrap(), &name);
    let mut stream = answer.into_inner();
    let mut seen = Vec::new();
    for _ in 0..4 {
        let message = tokio::time::timeout(Duration::from_secs(30), stream.message())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        seen.push(MetaUpdate::decode(&message.update).unwrap());
    }
    assert!(seen[0].reset);
    assert!(
        seen[1..]
            .iter()
            .all(|update| update.items.is_empty() && update.version == seen[0].version),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_from_another_history_gets_no_session_and_no_watch() {
    let cluster = Cluster::started().await;
    let at = cluster.leader().await;
    let ours = cluster.members[at]
        .as_ref()
        .unwrap()
        .state()
        .history_point()
        .unwrap();
    for theirs in [
        HistoryPoint {
            cluster: ClusterId(!ours.cluster.0),
            ..ours
        },
        HistoryPoint {
            term_tag: !ours.term_tag,
            ..ours
        },
    ] {
        let client = cluster.client("segd-1", Role::Segd);
        client.note_seen(theirs);
        let refusal = client.open_session(Default::default()).await.err().unwrap();
        assert!(refusal.to_string().contains("--force-new-cluster") && !refusal.is_final());
        let mut watch = client.watch(0, "segd-1");
        let update = tokio::time::timeout(Duration::from_millis(500), watch.next()).await;
        assert!(update.is_err(), "{update:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_routers_and_members_of_another_cluster_are_refused() {
    let cluster = Cluster::started().await;
    let at = cluster.leader().await;
    cluster.fingerprint().await;
    let client = cluster.client("admin", Role::Client);
    client.admin(ListTopics).await.unwrap();
    let ours = client.cluster().id().unwrap();
    let stranger = |name: &str, role| {
        let client = cluster.client(name, role);
        client.cluster().learn(Some(ClusterId(!ours.0))).unwrap();
        client
    };
    let admin = stranger("admin", Role::Client);
    let router = stranger("router-1", Role::Router);
    let mut member = rpc::raft_client::RaftClient::new(cluster.channel(at, "metad-9", Role::Metad));
    let greeting = admin.cluster().request(rpc::RaftMessage::default());
    for why in [
        admin.admin(ListTopics).await.unwrap_err().to_string(),
        admin
            .status(Default::default())
            .await
            .unwrap_err()
            .to_string(),
        router
            .unreachable(&[NodeId(1)], &[])
            .await
            .unwrap_err()
            .to_string(),
        member.greet(greeting).await.unwrap_err().to_string(),
    ] {
        assert!(why.contains(&ours.to_string()), "{why}");
    }
}
