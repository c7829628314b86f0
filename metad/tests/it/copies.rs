//! Tests the exchange of inventories and orders on real sessions.

use crate::cluster::{Cluster, TIMEOUT};
use crate::nodes::{FakeNodes, heartbeat, registration};
use seamlog_grpc::HeartbeatRequest;
use seamlog_transport::Role;
use seamlog_wire::copies::{CopyOrder, CopyState, Digest, Inventory};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::{NodeId, SegmentId};
use std::time::Duration;
use tokio::time::{sleep, timeout};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_cut_off_has_no_spare_deleted() {
    let inventory = Inventory {
        copies: vec![(SegmentId(1), CopyState::Closed(Digest(7)))],
        complete: true,
        ..Inventory::default()
    };
    let mut cluster = Cluster::new();
    cluster.inventory = inventory.encode(Form::Named).into();
    cluster.repair.spare_ms = 0;
    cluster.repair.rebalance_ms = 0;
    // A second attempt on a slow machine would give the first segment another id.
    cluster.ready_timeout_ms = 60_000;
    cluster.start_all().await;
    let nodes = FakeNodes::start(&cluster, 3).await;
    nodes.roll(&nodes.create_topic().await).await;

    // Node 4 is no holder. It lists its spare in every heartbeat, and so keeps getting the order.
    let id = NodeId(4);
    let client = cluster.client("segd-4", Role::Segd);
    let beat = HeartbeatRequest {
        inventory: cluster.inventory.clone(),
        ..heartbeat(id)
    };
    let deletes = |orders: &[u8]| {
        let orders = Vec::<CopyOrder>::decode(orders);
        matches!(orders.as_deref(), Ok([CopyOrder::DeleteSpare { .. }]))
    };
    let ordered = async {
        loop {
            client.register(registration(id)).await.unwrap();
            let mut session = client.open_session(beat.clone()).await.unwrap();
            while let Some(answer) = session.answer().await.ok().filter(|answer| answer.known) {
                if deletes(&answer.orders) {
                    return session;
                }
                sleep(Duration::from_millis(50)).await;
                drop(session.beat(beat.clone()).await);
            }
        }
    };
    let mut session = timeout(TIMEOUT, ordered).await.expect("an order");
    // The next order needs new readings, which take the holders two heartbeats.
    drop(session.beat(beat.clone()).await);
    drop(session.answer().await);
    sleep(Duration::from_millis(500)).await;

    let leader = cluster.leader().await;
    for follower in (0..3).filter(|at| *at != leader) {
        cluster.kill(follower).await;
    }
    drop(session.beat(beat).await);
    assert!(
        !session
            .answer()
            .await
            .is_ok_and(|answer| deletes(&answer.orders))
    );
}
