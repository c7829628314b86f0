//! Tests whom the router serves, and how it answers queries and invalid requests.

use crate::client::{TestStream, batch};
use crate::world::{TIMEOUT, World};
use seamlog_transport::Role;
use seamlog_transport::stream::{FrameReader, open_bi};
use seamlog_wire::frame::Frame;
use seamlog_wire::gauges::RangeSpan;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::{Certainty, ErrorCode, NodeId, Offset, RangeId};
use std::assert_matches;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_names_and_offsets_are_refused() {
    let world = World::start(|limits| limits.query_ms = 15_000).await;
    let mut stream = world.open_produce("nope", 0).await;
    assert_eq!(stream.expect_error().await.code, ErrorCode::UnknownTopic);
    let mut stream = world.open_produce("t", 1).await;
    assert_eq!(stream.expect_error().await.code, ErrorCode::UnknownRange);
    for follow in [true, false] {
        let mut tail = world.tail(TailFrom::Offset(Offset(1)), follow).await;
        assert_eq!(tail.expect_error().await.code, ErrorCode::OffsetOutOfRange);
    }
    world.node.add(2, Some(10));
    world.record_roll(1, 0..10).await;
    let topic = "t".to_owned();
    let range_index = 0;
    let mut query = TestStream::open(
        &world.client,
        ToRouter::Offsets {
            topic,
            topic_id: None,
            range_index,
        },
    )
    .await;
    let offsets = FromRouter::Offsets {
        range: RangeId(7),
        earliest: Offset(0),
        latest: Offset(10),
        stable: None,
    };
    assert_eq!(query.next().await.msg, offsets);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latest_offset_is_found_beyond_what_metad_knows() {
    let world = World::start(|_| {}).await;
    let mut producer = world.producer().await;
    world.prepare(2).await;
    producer.commit(0, batch(3, 10, None)).await;
    world.node.switch(1, 2);
    assert_eq!(producer.commit(1, batch(2, 10, None)).await, 3);
    let tail = world.tail(TailFrom::Earliest, false).await;
    let mut tail = tail.expect_start(0).await;
    tail.expect_records(0..5).await;
    assert_eq!(
        tail.next().await.msg,
        FromRouter::TailEnd { end: Offset(5) }
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_sealed_is_delivered_though_the_head_does_not_answer() {
    let world = World::start(|_| {}).await;
    world.producer().await.commit(0, batch(3, 10, None)).await;
    world.prepare(2).await;
    world.node.switch(1, 2);
    world.record_roll(1, 0..3).await;
    world.publish_head(2, 3, NodeId(9)).await;
    for (from, start) in [(TailFrom::Earliest, 0), (TailFrom::Offset(Offset(2)), 2)] {
        let mut tail = world.tail(from, false).await.expect_start(start).await;
        tail.expect_records(0..3).await;
        let error = tail.expect_error().await;
        let names_head = error.detail.contains("seg-2 (open) is on segd-9 (unknown)");
        assert!(error.retryable && names_head, "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_batch_fails_alone() {
    let world = World::start(|limits| limits.max_batch_bytes = 4096).await;
    let mut producer = world.producer().await;
    // This batch holds three records, claims two, and has a valid checksum.
    let mut lying = batch(3, 10, None).to_vec();
    lying[57..61].copy_from_slice(&2i32.to_be_bytes());
    lying[23..27].copy_from_slice(&1i32.to_be_bytes());
    let crc = crc32c::crc32c(&lying[21..]);
    lying[17..21].copy_from_slice(&crc.to_be_bytes());
    let mut corrupt = batch(3, 10, None).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    for (seq, (payload, code)) in (0..).zip([
        (lying, ErrorCode::BadBatch),
        (corrupt, ErrorCode::BadBatch),
        (vec![1; 9], ErrorCode::BadBatch),
        (batch(1, 5000, None).to_vec(), ErrorCode::BatchTooLarge),
    ]) {
        producer.append(seq, payload.into()).await;
        let error = producer.expect_append_error(seq).await;
        assert_eq!((error.code, error.certainty), (code, Certainty::Definite));
    }
    assert_eq!(producer.commit(4, batch(1, 10, None)).await, 0);
    assert_eq!(world.metric("bad_batches").await, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_frame_ends_its_stream_alone() {
    let world = World::start(|_| {}).await;
    let mut good = world.producer().await;
    // Garbage arrives as the first frame of one stream, and in the middle of another.
    let (send, recv) = open_bi(&world.client, TIMEOUT).await.unwrap();
    let TestStream { writer, reader } = world.producer().await;
    for (mut send, mut reader) in [
        (send, FrameReader::new(recv)),
        (writer.into_inner(), reader),
    ] {
        send.write_all(&[0xff; 200]).await.unwrap();
        let answer = reader.read().await.unwrap().unwrap().msg;
        assert_matches!(answer, FromRouter::Error { error } if error.code == ErrorCode::BadFrame);
    }
    // One append skips a number, and another comes without `ProduceOpen`.
    let mut skipping = world.producer().await;
    skipping.append(1, batch(1, 10, None)).await;
    let unopened = TestStream::open(&world.client, ToRouter::Append { seq: 0 }).await;
    for mut stream in [skipping, unopened] {
        assert_eq!(stream.expect_error().await.code, ErrorCode::InvalidArgument);
    }
    world.await_metric("bad_frames", 4).await;
    good.commit(0, batch(1, 10, None)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_clients_are_served() {
    let world = World::start_with(|config| config.kafka = None).await;
    for role in [Role::Segd, Role::Metad, Role::Router] {
        let connection = world.dial_without_greeting(role).await;
        let closed = tokio::time::timeout(TIMEOUT, connection.closed()).await;
        assert!(closed.unwrap().to_string().contains("of role client"));
    }
    assert_eq!(world.metric("not_authorized").await, 3);
    world.producer().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_the_first_release_is_told_to_update() {
    let world = World::start(|_| {}).await;
    let connection = world.dial_without_greeting(Role::Client).await;
    let mut tail = TestStream::tail(&connection, TailFrom::Latest, true).await;
    let error = tail.expect_error().await;
    assert_eq!(
        (error.code, error.retryable),
        (ErrorCode::NotAuthorized, false)
    );
    assert!(error.detail.contains("update this client"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_router_sends_its_tails_elsewhere() {
    let world = World::start(|limits| limits.drain_ms = 15_000).await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(1, 10, None)).await;
    let tail = world.tail(TailFrom::Latest, true).await;
    let mut tail = tail.expect_start(1).await;
    let (error, ()) = tokio::join!(tail.expect_error(), world.server.shutdown());
    assert!(error.retryable, "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latency_report_counts_the_acks_of_its_span_alone() {
    let world = World::start(|_| {}).await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(3, 10, None)).await;
    producer.commit(1, batch(2, 10, None)).await;
    for (first, expected) in [(0, 2), (u32::MAX, 0)] {
        let topic = "t".to_owned();
        let count = u32::MAX;
        let span = RangeSpan {
            topic,
            first,
            count,
        };
        let mut query = TestStream::open(&world.client, ToRouter::AckLatency { span }).await;
        let FromRouter::AckLatency { report } = query.next().await.msg else {
            panic!("the router sent no report");
        };
        let acks: u32 = report.seconds.iter().map(|second| second.acks).sum();
        assert_eq!(acks, expected);
    }
}

#[tokio::test]
async fn the_first_answer_has_the_form_of_the_request() {
    let world = World::start(|_| {}).await;
    let topic = || "t".to_owned();
    let topic_id = None;
    let range_index = 0;
    for form in [Form::Positional, Form::Named] {
        for request in [
            ToRouter::FindTopic { topic: topic() },
            ToRouter::ProduceOpen {
                topic: topic(),
                topic_id,
                range_index,
                transactional_id: None,
            },
            ToRouter::TailOpen {
                topic: topic(),
                topic_id,
                range_index,
                from: TailFrom::Earliest,
                follow: true,
                isolation: Default::default(),
            },
        ] {
            let (mut send, recv) = open_bi(&world.client, TIMEOUT).await.unwrap();
            let request = Frame::new(request).form(form).encode().unwrap();
            send.write_all(&request.head).await.unwrap();
            let answer = FrameReader::new(recv).read().await.unwrap().unwrap();
            assert!(!matches!(answer.msg, FromRouter::Error { .. }));
            assert_eq!(answer.form, form);
        }
    }
}
