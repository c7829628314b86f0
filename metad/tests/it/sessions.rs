//! Tests what the leader concludes from nodes' sessions.

use crate::cluster::{Cluster, TIMEOUT, list_nodes, until};
use crate::nodes::{FakeNodes, heartbeat, registration};
use seamlog_grpc as rpc;
use seamlog_wire::NodeId;
use seamlog_wire::admin::NodeStatus::{self, Dead, Live};
use std::time::{Duration, Instant};

/// The time within which the leader reacts to a broken session.
const REACTION_TIME: Duration = Duration::from_secs(3);

/// Breaks the node's session and waits until the nodes have the `wanted` states. The leader ignores
/// a break if it was paused since the session opened, so this function then breaks a new session.
async fn kill_until(nodes: &FakeNodes, id: u32, wanted: &[NodeStatus]) {
    nodes.kill(NodeId(id));
    let started = Instant::now();
    loop {
        let broken = Instant::now();
        while broken.elapsed() < REACTION_TIME {
            if nodes.states().await == wanted {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(started.elapsed() < TIMEOUT, "never {wanted:?}");
        if let Ok(mut session) = nodes.clients[&NodeId(id)]
            .open_session(heartbeat(NodeId(id)))
            .await
        {
            // Any answer shows that the leader knows the session.
            drop(session.answer().await);
        }
    }
}

/// The heartbeat timeout is longer than the test may run, so only the broken session can cause
/// this.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_dead_when_its_session_broke_and_no_other_is_opened() {
    let mut cluster = Cluster::new();
    cluster.suspect_ms = 10 * u64::try_from(TIMEOUT.as_millis()).unwrap();
    cluster.start_all().await;
    let nodes = FakeNodes::start(&cluster, 3).await;
    kill_until(&nodes, 2, &[Live, Dead, Live]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_move_to_the_next_leader_and_nobody_is_suspected() {
    let mut cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 3).await;
    let old = cluster.leader().await;
    cluster.kill(old).await;
    // Check all members, because the leader may change again on a busy machine.
    let has_all_sessions = |at: &usize| cluster.metric(*at, "sessions") == 3;
    until("three sessions", || (0..3).find(has_all_sessions)).await;
    assert_eq!(nodes.states().await, [Live, Live, Live]);
    kill_until(&nodes, 1, &[Dead, Live, Live]).await;
    assert!((0..3).any(|at| cluster.metric(at, "sessions_broken_total") >= 1));
}

/// A node with a failed disk still sends heartbeats and is not dead, so operators need a separate
/// flag.
#[tokio::test(flavor = "multi_thread")]
async fn operators_see_a_failed_disk() {
    let cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 2).await;
    let failed = async || -> Vec<bool> {
        let nodes = list_nodes(&nodes.admin).await;
        nodes.into_iter().map(|node| node.disk_failed).collect()
    };
    assert_eq!(failed().await, [false, false]);
    nodes.kill(NodeId(2));
    let beat = rpc::HeartbeatRequest {
        disk_failed: true,
        ..heartbeat(NodeId(2))
    };
    let reported = async {
        loop {
            let mut session = nodes.clients[&NodeId(2)]
                .open_session(beat.clone())
                .await
                .unwrap();
            // The node had no session for a moment, so it may be marked dead.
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
    tokio::time::timeout(TIMEOUT, reported)
        .await
        .expect("the failed disk is reported");
}

/// This happens when a configuration is copied to another machine.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_process_with_a_running_nodes_id_is_refused() {
    let mut cluster = Cluster::new();
    cluster.suspect_ms = 6000;
    cluster.start_all().await;
    let nodes = FakeNodes::start(&cluster, 2).await;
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
        assert!(started.elapsed() < TIMEOUT, "never final: {refusal}");
    };
    assert!(refusal.to_string().contains("runs already"), "{refusal}");
    assert_eq!(nodes.states().await, [Live, Live]);
}
