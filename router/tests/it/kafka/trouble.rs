//! Tests that producers notice as little as possible of trouble between the router and the nodes.

use super::produce::{only, request};
use crate::client::batch;
use crate::world::{World, wait_for};
use kafka_protocol::messages::ProduceRequest;
use seamlog_wire::batch::stamp_producer;
use seamlog_wire::meta::{MetaItem, NodeState, NodeView};
use seamlog_wire::producer_id::router_stamp;
use seamlog_wire::{Certainty, Incarnation, NodeId};

const VERSION: i16 = 9;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_without_idempotence_outlast_a_full_range_and_a_broken_link() {
    let world = World::start(|limits| {
        (limits.range_inflight_batches, limits.room_wait_ms) = (4, 0);
    })
    .await;
    let mut native = world.producer().await;
    let mut client = world.kafka().await;
    world.node.withhold_acks(true);
    native.append(0, batch(1, 9, None)).await;
    wait_for("the native batch", async || world.node.end(1) == 1).await;
    for acks in [-1, 0, 1, 0, -1] {
        client
            .send(VERSION, &request(acks, batch(2, 9, None)))
            .await;
    }
    wait_for("a full range", async || world.node.end(1) == 7).await;
    world.await_metric("waits_for_room", 1).await;
    world.node.cut();
    wait_for("the resends", async || world.metric("resends").await >= 4).await;
    world.node.withhold_acks(false);
    assert_eq!(native.expect_ack().await, (0, 0));
    for offset in [1, 5, 9] {
        let answer = only(client.receive::<ProduceRequest>(VERSION).await);
        assert_eq!((answer.error_code, answer.base_offset), (0, offset));
    }
    assert_eq!(world.node.end(1), 11);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_producer_goes_on() {
    let world = World::start(|_| {}).await;
    world.node.forget_producers();
    let mut client = world.kafka().await;
    for (sequence, error) in [(7, 19), (7, 0), (8, 0)] {
        let produce = request(-1, batch(1, 9, Some(sequence)));
        assert_eq!(only(client.call(VERSION, &produce).await).error_code, error);
    }
    assert_eq!(world.metric("resumed_producers").await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_range_without_its_quorum_refuses_the_batches_of_both_protocols() {
    let world = World::start(|_| {}).await;
    let dead = NodeView {
        id: NodeId(9),
        name: "segd-9".to_owned(),
        addr: "127.0.0.1:9".to_owned(),
        zone: "d".to_owned(),
        incarnation: Incarnation(1),
        state: NodeState::Dead,
    };
    world.publish(MetaItem::Node(dead)).await;
    world.publish_head(1, 0, NodeId(9)).await;
    let mut native = world.producer().await;
    let mut client = world.kafka().await;
    // The first batch may wait until the router has pinged the node.
    native.append(0, batch(1, 9, Some(0))).await;
    let error = native.expect_append_error(0).await;
    assert!(error.retryable && error.detail.contains("segd-9 (dead)"));
    native.append(1, batch(1, 9, Some(0))).await;
    assert_eq!(
        native.expect_append_error(1).await.certainty,
        Certainty::Definite
    );
    for acks in [-1, 1] {
        let answer = client
            .call(VERSION, &request(acks, batch(1, 9, None)))
            .await;
        assert_eq!(only(answer).error_code, 6, "the partition has no leader");
    }
    client.send(VERSION, &request(0, batch(1, 9, None))).await;
    client.expect_closed().await;
    assert_eq!(world.metric("no_quorum").await, 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_client_writes_under_the_stamp_of_a_router() {
    let world = World::start(|_| {}).await;
    let mut forged = batch(1, 9, None).to_vec();
    stamp_producer(&mut forged, router_stamp(1, 0)).unwrap();
    let answer = world
        .kafka()
        .await
        .call(VERSION, &request(-1, forged.into()))
        .await;
    assert_eq!(only(answer).error_code, 47);
}
