//! Tests producers that finish, leave, or find their range full.

use crate::client::batch;
use crate::world::{World, wait_for};
use seamlog_wire::msg::FromRouter;
use seamlog_wire::{Certainty, ErrorCode, NodeId};

/// The SDK leaves a router by dropping its stream, which looks like a clean finish. It resends its
/// batches through another router, so this one must not keep them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_left_leaves_no_appends_behind() {
    let world = World::start(|_| {}).await;
    // The head is on an unknown node, so appends wait.
    world.publish_head(1, 0, NodeId(9)).await;
    let mut producer = world.producer().await;
    for seq in 0..3 {
        producer.append(seq, batch(1, 10, Some(seq))).await;
    }
    world.await_metric("inflight_batches", 3).await;
    drop(producer);
    world.await_metric("inflight_batches", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_that_waits_for_room_leaves_with_its_client() {
    let world = World::start(|limits| {
        limits.range_inflight_batches = 1;
        limits.room_wait_ms = 60_000;
    })
    .await;
    world.node.withhold_acks(true);
    let (mut staying, mut leaving) = (world.producer().await, world.producer().await);
    staying.append(0, batch(1, 10, None)).await;
    wait_for("the first append", async || world.node.end(1) == 1).await;
    leaving.append(0, batch(1, 10, Some(0))).await;
    world.await_metric("waits_for_room", 1).await;
    drop(leaving);
    world.await_metric("produce_streams", 1).await;
    world.node.withhold_acks(false);
    assert_eq!(staying.expect_ack().await, (0, 0));
    assert_eq!(staying.commit(1, batch(1, 10, None)).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_range_refuses_and_goes_on() {
    let world = World::start(|limits| {
        limits.range_inflight_batches = 4;
        limits.room_wait_ms = 50;
    })
    .await;
    world.node.withhold_acks(true);
    let mut producer = world.producer().await;
    for seq in 0..5 {
        producer.append(seq, batch(1, 10, Some(seq))).await;
    }
    let error = producer.expect_append_error(4).await;
    assert_eq!(error.code, ErrorCode::Overloaded);
    assert!(error.retryable && error.certainty == Certainty::Definite);
    world.node.withhold_acks(false);
    for _ in 0..4 {
        producer.expect_ack().await;
    }
    assert_eq!(producer.commit(5, batch(1, 10, Some(4))).await, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_finished_producer_gets_its_last_answers() {
    let world = World::start(|_| {}).await;
    world.node.withhold_acks(true);
    let mut producer = world.producer().await;
    producer.append(0, batch(1, 10, None)).await;
    producer.writer.finish().unwrap();
    wait_for("the append", async || world.node.end(1) == 1).await;
    world.node.withhold_acks(false);
    assert_eq!(producer.expect_ack().await, (0, 0));
    assert_eq!(producer.reader.read::<FromRouter>().await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stuck_range_takes_only_half_of_the_memory_for_appends() {
    let world =
        World::start(|limits| (limits.memory_bytes, limits.room_wait_ms) = (64 << 20, 50)).await;
    world.node.withhold_acks(true);
    let mut producer = world.producer().await;
    for seq in 0..10 {
        producer.append(seq, batch(1, 900_000, Some(seq))).await;
    }
    assert_eq!(
        producer.expect_append_error(9).await.code,
        ErrorCode::Overloaded
    );
    world.node.withhold_acks(false);
    for _ in 0..9 {
        producer.expect_ack().await;
    }
    assert_eq!(producer.commit(10, batch(1, 900_000, Some(9))).await, 9);
}

/// A connection allowed 4,096 streams, and so a client could write no more ranges than that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_allows_more_streams_as_its_client_uses_them() {
    let world = World::start(|_| {}).await;
    let mut open = Vec::new();
    for _ in 0..4200 {
        open.push(world.open_produce("t", 0).await);
    }
    world.await_metric("produce_streams", 4200).await;
}
