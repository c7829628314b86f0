//! Tests that a hostile client takes no more than its principal's shares.

use crate::client::{TestStream, batch};
use crate::world::{TIMEOUT, World, wait_for};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, HeartbeatRequest};
use quinn::Connection;
use seamlog_transport::quic::QuicConfig;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::ErrorCode;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};

async fn other_principal(world: &World) -> Connection {
    world.dial("other", &QuicConfig::default()).await
}

/// Sends only the start of an append, whose header claims `payload_bytes`.
async fn claim(stream: TestStream, payload_bytes: u32) -> TestStream {
    let mut head = Frame::new(ToRouter::Append { seq: 0 })
        .encode()
        .unwrap()
        .head
        .to_vec();
    head[8..12].copy_from_slice(&payload_bytes.to_le_bytes());
    let mut send = stream.writer.into_inner();
    send.write_all(&head).await.unwrap();
    TestStream {
        writer: FrameWriter::new(send),
        reader: stream.reader,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bare_headers_take_only_their_principals_memory() {
    let world =
        World::start(|limits| (limits.memory_bytes, limits.room_wait_ms) = (64 << 20, 50)).await;
    let (send, recv) = world.client.open_bi().await.unwrap();
    let writer = FrameWriter::new(send);
    let reader = FrameReader::new(recv);
    let mut first = claim(TestStream { writer, reader }, 8 << 20).await;
    assert_eq!(first.expect_error().await.code, ErrorCode::BadFrame);

    let frames = "pool_used{pool=\"frames\"}";
    let stalled = claim(world.producer().await, 8 << 20).await;
    wait_for("the claim", async || world.metric(frames).await > 0).await;
    let mut refused = claim(world.producer().await, 8 << 20).await;
    assert_eq!(refused.expect_error().await.code, ErrorCode::Overloaded);

    let open = ToRouter::ProduceOpen {
        topic: "t".to_owned(),
        topic_id: None,
        range_index: 0,
        transactional_id: None,
    };
    let mut other = TestStream::open(&other_principal(&world).await, open).await;
    other.next().await;
    other.commit(0, batch(1, 100_000, None)).await;
    world.producer().await.commit(0, batch(1, 9, None)).await;
    drop(stalled);
    world.await_metric(frames, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_principal_with_all_its_tails_and_streams_keeps_no_other_out() {
    let world = World::start(|limits| (limits.memory_bytes, limits.tails) = (4 << 20, 1)).await;
    let mut open = vec![world.follower().await];
    // The connection and 96 streams fill a quarter of the memory. Bytes in QUIC's buffers count
    // too, so the refusal may come a few streams earlier.
    let refusal = loop {
        let mut stream = world.open_produce("t", 0).await;
        match stream.next().await.msg {
            FromRouter::ProduceOpened { .. } if open.len() < 96 => open.push(stream),
            FromRouter::Error { error } if open.len() >= 88 => break error,
            other => panic!("after {} streams, the router says {other:?}", open.len()),
        }
    };
    assert_eq!(refusal.code, ErrorCode::Overloaded);
    let other = other_principal(&world).await;
    TestStream::tail(&other, TailFrom::Earliest, true)
        .await
        .expect_start(0)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_that_nobody_reads_end_their_connection() {
    let world = World::start(|limits| limits.memory_bytes = 4 << 20).await;
    let mut unread = world.client.open_uni().await.unwrap();
    let _ = unread.write_all(&vec![0; 2 << 20]).await;
    let why = tokio::time::timeout(TIMEOUT, world.client.closed()).await;
    assert!(why.unwrap().to_string().contains("used up its share"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tails_take_turns_with_their_principals_memory_and_miss_nothing() {
    let world = World::start(|limits| limits.memory_bytes = 8 << 20).await;
    world
        .producer()
        .await
        .commit(0, batch(1, 900_000, None))
        .await;
    let narrow = QuicConfig::default().with_independent_streams(64 << 10);
    let connection = world.dial("caller", &narrow).await;
    let mut tails = Vec::new();
    for _ in 0..7 {
        let tail = TestStream::tail(&connection, TailFrom::Earliest, true).await;
        tails.push(tail.expect_start(0).await);
    }
    let shortages = "pool_shortages_total{pool=\"reads\"}";
    wait_for("a wait", async || world.metric(shortages).await > 0).await;
    futures::future::join_all(tails.iter_mut().map(|tail| tail.expect_records(0..1))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_partitions_and_groups_count_against_their_principal() {
    let world = World::start(|limits| limits.memory_bytes = 4 << 20).await;
    let (mut greedy, mut late) = (world.kafka().await, world.kafka().await);
    let fetch = |count: i32| {
        let partitions = (0..count).map(|at| FetchPartition::default().with_partition(at));
        let topic = FetchTopic::default().with_partitions(partitions.collect());
        FetchRequest::default()
            .with_session_epoch(0)
            .with_topics(vec![topic])
    };
    assert_ne!(late.call(12, &fetch(1)).await.session_id, 0);
    assert_ne!(greedy.call(12, &fetch(2_100)).await.session_id, 0);
    assert_eq!(late.call(12, &fetch(2)).await.session_id, 0);
    let answer = late.call(4, &HeartbeatRequest::default()).await;
    assert_eq!(
        answer.error_code,
        ResponseError::CoordinatorLoadInProgress.code()
    );
    world.producer().await.commit(0, batch(1, 9, None)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feeds_take_turns_with_their_principals_memory_and_miss_nothing() {
    let world = World::start(|limits| limits.memory_bytes = 8 << 20).await;
    let mut producer = world.producer().await;
    for seq in 0..6 {
        producer.commit(seq, batch(1, 900_000, None)).await;
    }
    let read_from = |at: u64| {
        let from = TailFrom::Offset(seamlog_wire::Offset(at));
        let opening = TestStream::tail(&world.client, from, true);
        async move {
            opening
                .await
                .expect_start(at)
                .await
                .expect_records(at..6)
                .await
        }
    };
    wait_for("a wait", async || {
        futures::future::join_all((0..6).map(read_from)).await;
        world.metric("pool_shortages_total{pool=\"feeds\"}").await > 0
    })
    .await;
    world.await_metric("pool_used{pool=\"feeds\"}", 0).await;
}
