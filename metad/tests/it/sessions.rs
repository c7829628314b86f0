//! Sessions: what metad learns of a node that dies, and what it does not believe.

use crate::cluster::{Cluster, PATIENCE, until};
use crate::nodes::{Nodes, heartbeat, registration};
use seam_grpc as rpc;
use seam_transport::Role;
use seam_wire::NodeId;
use std::time::{Duration, Instant};

/// By then a broken session has told what it can.
const BREAK_SHOWS: Duration = Duration::from_secs(3);

async fn states(cluster: &Cluster) -> Vec<String> {
    let admin = cluster.client("client", Role::Client);
    let nodes = admin
        .admin::<Vec<seam_wire::admin::NodeInfo>>(seam_wire::admin::AdminRequest::ListNodes)
        .await
        .unwrap();
    nodes.into_iter().map(|node| node.state).collect()
}

/// A node dies: its session breaks. If metad was paused since that was opened, the break proves
/// nothing to it; then the node opens another and loses that too.
async fn die(cluster: &Cluster, nodes: &Nodes, id: u32, wanted: &[&str]) {
    nodes.kill(NodeId(id));
    let started = Instant::now();
    loop {
        let broken = Instant::now();
        while broken.elapsed() < BREAK_SHOWS {
            if states(cluster).await == wanted {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(started.elapsed() < PATIENCE, "never {wanted:?}");
        if let Ok(mut session) = nodes.clients[&NodeId(id)]
            .open_session(heartbeat(NodeId(id)))
            .await
        {
            // What it answers is of no interest: with the answer, metad knows the session.
            drop(session.answer().await);
        }
    }
}

/// Silence alone would take longer than this test may.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_dead_when_its_session_broke_and_no_other_is_opened() {
    let mut cluster = Cluster::new();
    cluster.suspect_ms = 10 * u64::try_from(PATIENCE.as_millis()).unwrap();
    cluster.start_all().await;
    let nodes = Nodes::start(&cluster, 3).await;
    die(&cluster, &nodes, 2, &["live", "dead", "live"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_move_to_the_next_leader_and_nobody_is_suspected() {
    let mut cluster = Cluster::started().await;
    let nodes = Nodes::start(&cluster, 3).await;
    let old = cluster.leader().await;
    cluster.kill(old).await;
    // On whoever leads: that may change again on a busy machine.
    let shown = || {
        cluster
            .members
            .iter()
            .flatten()
            .map(|member| member.registry().render())
            .collect::<Vec<_>>()
    };
    let standing = || {
        shown()
            .iter()
            .any(|text| text.lines().any(|line| line == "seam_metad_sessions 3"))
            .then_some(())
    };
    until("three sessions", standing).await;
    assert_eq!(states(&cluster).await, ["live"; 3]);
    die(&cluster, &nodes, 1, &["dead", "live", "live"]).await;
    let texts = shown().join("\n");
    let broken = texts
        .lines()
        .filter_map(|line| line.strip_prefix("seam_metad_sessions_broken_total "));
    assert!(
        broken
            .map(|count| count.parse::<u64>().unwrap())
            .sum::<u64>()
            >= 1,
        "{texts}"
    );
}

/// Its process lives and its session stands, so it is no dead node: what an operator needs to know
/// is told beside that.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_disk_is_told_to_operators() {
    let cluster = Cluster::started().await;
    let nodes = Nodes::start(&cluster, 2).await;
    let admin = cluster.client("client", Role::Client);
    let failed = async || -> Vec<bool> {
        let nodes = admin
            .admin::<Vec<seam_wire::admin::NodeInfo>>(seam_wire::admin::AdminRequest::ListNodes)
            .await
            .unwrap();
        nodes.into_iter().map(|node| node.disk_failed).collect()
    };
    assert_eq!(failed().await, [false, false]);
    nodes.kill(NodeId(2));
    let beat = rpc::HeartbeatRequest {
        disk_failed: true,
        ..heartbeat(NodeId(2))
    };
    let told = async {
        loop {
            let mut session = nodes.clients[&NodeId(2)].open_session(beat).await.unwrap();
            // Until then its session was gone, and it may count as dead.
            if !session.answer().await.unwrap().known {
                nodes.clients[&NodeId(2)]
                    .register(registration(NodeId(2)))
                    .await
                    .unwrap();
            }
            if failed().await == [false, true] {
                return;
            }
        }
    };
    tokio::time::timeout(PATIENCE, told)
        .await
        .expect("the failed disk is told");
}

/// As when a configuration is copied to another machine.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_process_with_the_id_of_one_that_lives_is_refused_and_the_first_goes_on() {
    let mut cluster = Cluster::new();
    cluster.suspect_ms = 6000;
    cluster.start_all().await;
    let nodes = Nodes::start(&cluster, 2).await;
    let copy = rpc::RegisterRequest {
        incarnation: 2,
        ..registration(NodeId(1))
    };
    let started = Instant::now();
    let refusal = loop {
        let refusal = nodes.clients[&NodeId(1)]
            .register(copy.clone())
            .await
            .unwrap_err();
        if refusal.is_final() {
            break refusal;
        }
        assert!(started.elapsed() < PATIENCE, "never for good: {refusal}");
    };
    assert!(refusal.to_string().contains("runs already"), "{refusal}");
    assert_eq!(states(&cluster).await, ["live"; 2]);
}
