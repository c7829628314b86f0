//! Tests that readers who stop reading cost other clients nothing.

use crate::client::{TestStream, batch};
use crate::world::{World, wait_for};
use seamlog_transport::quic::QuicConfig;
use seamlog_wire::ErrorCode;
use seamlog_wire::msg::{FromRouter, TailFrom};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_reader_stops_only_its_own_stream() {
    let world = World::start(|_| {}).await;
    let (mut slow, mut quick) = (world.follower().await, world.follower().await);
    let mut producer = world.producer().await;
    // The range gets more than a stream's window holds.
    for seq in 0..48 {
        producer.commit(seq, batch(1, 500_000, None)).await;
    }
    quick.expect_records(0..48).await;
    assert!(world.metric("tail_bytes").await < 2 * 48 * 500_000);
    slow.expect_records(0..48).await;
    assert_eq!(world.metric("tail_stalls").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_readers_at_the_end_share_one_feed_and_a_slow_one_comes_back_to_it() {
    let world = World::start(|_| {}).await;
    let narrow = QuicConfig::default().with_independent_streams(64 << 10);
    let connection = world.dial("caller", &narrow).await;
    let slow = TestStream::tail(&connection, TailFrom::Earliest, true).await;
    let mut slow = slow.expect_start(0).await;
    let mut producer = world.producer().await;
    let mut readers = Vec::new();
    for seq in 0..20 {
        // Each reader starts at the beginning, behind the others.
        let tail = TestStream::tail(&connection, TailFrom::Earliest, true).await;
        readers.push(tail.expect_start(0).await);
        readers[seq as usize].expect_records(0..seq).await;
        producer.commit(seq, batch(1, 200_000, None)).await;
        for reader in &mut readers {
            reader.expect_records(seq..seq + 1).await;
        }
    }
    world.await_metric("feeds", 1).await;
    slow.expect_records(0..20).await;
    world.await_metric("feeds", 1).await;
    producer.commit(20, batch(1, 100, None)).await;
    slow.expect_records(20..21).await;
    drop((slow, readers));
    world.await_metric("feeds", 0).await;
}

/// Tails and appends once shared a connection to the node. Eight paused readers used up its window,
/// and no more acks arrived.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_number_of_paused_readers_holds_up_neither_acks_nor_other_tails() {
    let world = World::start(|_| {}).await;
    let mut producer = world.producer().await;
    // With 1 MiB each at the router, 72 readers would use up a connection window of 64 MiB.
    let narrow = QuicConfig::default().with_independent_streams(64 << 10);
    let connection = world.dial("caller", &narrow).await;
    let mut paused = Vec::new();
    for _ in 0..72 {
        let tail = TestStream::tail(&connection, TailFrom::Earliest, true).await;
        paused.push(tail.expect_start(0).await);
    }
    let mut quick = world.follower().await;
    for seq in 0..23 {
        producer.commit(seq, batch(1, 900_000, Some(seq))).await;
        quick.expect_records(seq..seq + 1).await;
    }
    paused[71].expect_records(0..23).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_tails_than_allowed_are_sent_elsewhere() {
    let world = World::start(|limits| limits.tails = 1).await;
    let first = world.follower().await;
    let mut second = world.tail(TailFrom::Earliest, true).await;
    let error = second.expect_error().await;
    assert!(error.code == ErrorCode::Overloaded && error.retryable);
    drop(first);
    wait_for("a free permit", async || {
        let mut third = world.tail(TailFrom::Earliest, true).await;
        matches!(third.next().await.msg, FromRouter::TailOpened { .. })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_short_of_memory_drops_what_it_read_ahead_and_the_reader_misses_nothing() {
    let _ballast = std::hint::black_box(vec![1u8; 64 << 20]);
    let world = World::start(|limits| limits.memory_bytes = 64 << 20).await;
    let narrow = QuicConfig::default().with_independent_streams(64 << 10);
    let connection = world.dial("caller", &narrow).await;
    let tail = TestStream::tail(&connection, TailFrom::Earliest, true).await;
    let mut slow = tail.expect_start(0).await;
    let mut producer = world.producer().await;
    for seq in 0..4 {
        producer.commit(seq, batch(1, 500_000, None)).await;
    }
    wait_for("the drop", async || {
        world.metric("tail_buffers_dropped").await > 0
    })
    .await;
    slow.expect_records(0..4).await;
}
