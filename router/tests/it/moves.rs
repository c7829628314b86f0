//! Tests producers and tails while the head moves and connections break.

use crate::client::batch;
use crate::world::{World, wait_for};
use std::assert_matches;

const ROLLS: u64 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_and_tails_go_over_many_boundaries() {
    let world = World::start(|_| {}).await;
    let mut tail = world.follower().await;
    let mut producer = world.producer().await;
    let node = &world.node;
    let mut sent = 0;
    let mut start = 0;
    let mut send_twenty = async || {
        for _ in 0..20 {
            producer.append(sent, batch(2, 100, Some(2 * sent))).await;
            sent += 1;
        }
    };
    for head in 1..=ROLLS {
        // The router opens both streams to the candidate before the switch.
        world.prepare(head + 1).await;
        wait_for("an append stream", async || node.was_dialed(head + 1)).await;
        wait_for("a tail", async || node.tails_opened() > head).await;
        send_twenty().await;
        let end = node.switch(head, head + 1);
        send_twenty().await;
        // The router follows the move before metad records it.
        world.await_metric("moved", head).await;
        world.record_roll(head, start..end).await;
        start = end;
    }
    let mut acks = Vec::new();
    for _ in 0..sent {
        acks.push(producer.expect_ack().await);
    }
    acks.sort();
    assert_eq!(acks, Vec::from_iter((0..sent).map(|seq| (seq, 2 * seq))));
    tail.expect_records(0..2 * sent).await;
    for name in ["warm_moves", "tail_handovers", "tail_warm_handovers"] {
        assert_eq!(world.metric(name).await, ROLLS, "{name}");
    }
    for name in [
        "resends",
        "upstream_breaks",
        "tail_stalls",
        "tail_breaks",
        "tail_order_faults",
        "append_failures",
    ] {
        assert_eq!(world.metric(name).await, 0, "{name}");
    }
    let status: serde_json::Value = world.get("/status").await.parse().unwrap();
    assert_eq!(status["ranges"][0]["head"], ROLLS + 1);
    assert_eq!(status["tails"], 1);
    world.server.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_node_costs_producers_nothing() {
    let world = World::start(|_| {}).await;
    world.node.withhold_acks(true);
    let (mut with_id, mut without_id) = (world.producer().await, world.producer().await);
    with_id.append(0, batch(1, 10, Some(0))).await;
    without_id.append(0, batch(1, 10, None)).await;
    wait_for("both appends", async || world.node.end(1) == 2).await;
    world.node.cut();
    world.node.withhold_acks(false);
    assert_matches!(with_id.expect_ack().await, (0, 0 | 1));
    assert_matches!(without_id.expect_ack().await, (0, 0 | 1));
    assert_eq!(world.node.end(1), 2, "a batch was written twice");
    assert!(world.metric("resends").await >= 1);
    assert!(world.metric("upstream_breaks").await >= 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_goes_on_after_its_node_broke() {
    let world = World::start(|_| {}).await;
    let mut tail = world.follower().await;
    let mut producer = world.producer().await;
    for seq in 0..3 {
        producer.commit(seq, batch(1, 10, Some(seq))).await;
        tail.expect_records(seq..seq + 1).await;
        world.node.cut();
    }
    assert!(world.metric("tail_breaks").await >= 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_on_a_stuck_stream_is_served_from_another_and_counted() {
    let world = World::start(|limits| {
        limits.tail_silence_ms = 50;
        limits.tail_stall_ms = 200;
    })
    .await;
    let mut tail = world.follower().await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(2, 100, Some(0))).await;
    tail.expect_records(0..2).await;
    world.node.freeze_tails();
    producer.commit(1, batch(2, 100, Some(2))).await;
    tail.expect_records(2..4).await;
    assert!(world.metric("tail_stuck").await >= 1);
}
