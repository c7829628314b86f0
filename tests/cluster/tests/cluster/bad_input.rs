//! A router rejects invalid input with a clear error and counts it. Other clients notice nothing.

use crate::rig::raw::{RawClient, definite_code, next_message, stream_error};
use crate::rig::{Cluster, Load, SMALL, TOPIC, Topic, until};
use bytes::Bytes;
use seamlog::unstable::TopicConfig;
use seamlog::{ConsumeError, Offset, ReadFrom, Record};
use seamlog_wire::ErrorCode;
use seamlog_wire::batch::{BatchBuilder, BatchLimits, Compression};
use seamlog_wire::frame::{Frame, HEADER_LEN, MAX_PAYLOAD_BYTES};
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};

const RATE_PER_S: u64 = 200;
const ROUTER: &str = "router-1";
const BEYOND_THE_END: Offset = Offset(1 << 40);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_told_and_counted() {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let load = Load::start(&topic, RATE_PER_S).await;
    load.progress(RATE_PER_S / 2).await;

    let raw = RawClient::connect(&cluster, ROUTER).await;
    bad_frames(&raw, &cluster).await;
    bad_batches(&raw, &cluster).await;
    bad_names_and_offsets(&raw, &cluster).await;
    through_the_sdk(&topic).await;

    load.progress(RATE_PER_S).await;
    load.finish().await;
}

/// A bad frame ends its stream with `BadFrame`, as the first frame or after a good one.
async fn bad_frames(raw: &RawClient, cluster: &Cluster) {
    let append = Frame::new(ToRouter::Append { seq: 0 }).payload(batch(1, 10));
    let append = append.encode().expect("small").to_bytes();
    let mut checksum = append.to_vec();
    *checksum.last_mut().expect("a payload") ^= 1;
    let mut length = append.to_vec();
    length[8..12].copy_from_slice(&(MAX_PAYLOAD_BYTES as u32 + 1).to_le_bytes());
    // This length is within the limit, but wrong.
    let mut short = append.to_vec();
    short[8..12].copy_from_slice(&1u32.to_le_bytes());
    let noise = vec![0x5a; 3 * HEADER_LEN];
    for (round, bytes) in (1..).zip([checksum, length, short, noise]) {
        for (writer, mut reader) in [raw.produce().await, raw.open().await] {
            // The router may stop the stream before it has all the bytes.
            let _ = writer.into_inner().write_all(&bytes).await;
            assert_eq!(stream_error(&mut reader).await, ErrorCode::BadFrame);
        }
        let count = || cluster.metric(ROUTER, "bad_frames", "frame");
        until("both to be counted", || count() == f64::from(2 * round));
    }
}

/// A bad batch fails alone, and its stream continues.
async fn bad_batches(raw: &RawClient, cluster: &Cluster) {
    let mut corrupt = batch(3, 10).to_vec();
    *corrupt.last_mut().expect("records") ^= 1;
    // This batch has three records and a valid checksum, but claims to have two.
    let mut lying = batch(3, 10).to_vec();
    lying[57..61].copy_from_slice(&2i32.to_be_bytes());
    lying[23..27].copy_from_slice(&1i32.to_be_bytes());
    let crc = crc32c(&lying[21..]);
    lying[17..21].copy_from_slice(&crc.to_be_bytes());
    let bad = [
        (ErrorCode::BadBatch, "not a batch ".repeat(6).into()),
        (ErrorCode::BadBatch, Bytes::new()),
        (ErrorCode::BadBatch, Bytes::from(corrupt)),
        (ErrorCode::BadBatch, Bytes::from(lying)),
        // Almost 9 MiB in records of legal size, then one record of 2 MiB.
        (ErrorCode::BatchTooLarge, batch(10, 900 << 10)),
        (ErrorCode::BatchTooLarge, batch(1, 2 << 20)),
    ];
    let (mut writer, mut reader) = raw.produce().await;
    for (sent, (code, payload)) in (0..).zip(bad) {
        let count = || cluster.metric(ROUTER, "bad_batches", &format!("{code:?}"));
        let before = count();
        let append = Frame::new(ToRouter::Append { seq: sent }).payload(payload);
        writer.write(&append).await.expect("sent");
        let FromRouter::AppendError { seq, error } = next_message(&mut reader).await else {
            panic!("append {sent} got no append error")
        };
        assert_eq!((seq, definite_code(&error)), (sent, code));
        until("the batch to be counted", || count() == before + 1.0);
    }
    writer.finish().expect("open");
}

async fn bad_names_and_offsets(raw: &RawClient, cluster: &Cluster) {
    let produce = |topic: &str, range_index| ToRouter::ProduceOpen {
        topic: topic.to_owned(),
        topic_id: None,
        range_index,
        transactional_id: None,
    };
    let offsets = ToRouter::Offsets {
        topic: "absent".to_owned(),
        topic_id: None,
        range_index: 0,
    };
    let tail = |follow| ToRouter::TailOpen {
        topic: TOPIC.to_owned(),
        topic_id: None,
        range_index: 0,
        from: TailFrom::Offset(BEYOND_THE_END),
        follow,
        isolation: Default::default(),
    };
    let requests = [
        (produce("absent", 0), ErrorCode::UnknownTopic),
        (offsets, ErrorCode::UnknownTopic),
        (produce(TOPIC, 7), ErrorCode::UnknownRange),
        (tail(true), ErrorCode::OffsetOutOfRange),
        (tail(false), ErrorCode::OffsetOutOfRange),
    ];
    for (request, code) in requests {
        let count = || cluster.metric(ROUTER, "stream_errors", &format!("{code:?}"));
        let before = count();
        let (_writer, mut reader) = raw.request(request.clone()).await;
        assert_eq!(stream_error(&mut reader).await, code, "{request:?}");
        until("the error to be counted", || count() == before + 1.0);
    }
}

/// An application sees the same errors.
async fn through_the_sdk(topic: &Topic) {
    let mut beyond = topic.read_to_end(ReadFrom::Offset(BEYOND_THE_END)).await;
    match beyond.next().await {
        Some(Err(ConsumeError::OffsetOutOfRange { range: 0, detail })) => assert_ne!(detail, ""),
        other => panic!("{other:?}"),
    }
    let unknown = topic.client.producer("absent").build().await;
    let unknown = unknown.expect_err("refused");
    assert_eq!(
        unknown.code(),
        Some(seamlog::ErrorCode::UnknownTopic),
        "{unknown}"
    );
    let producer = topic.producer().await;
    let large = Record::new(vec![0; 2 << 20]);
    let error = producer.send(large).await.expect_err("refused");
    assert_eq!(error.code, seamlog::ErrorCode::BatchTooLarge);
    assert!(error.is_definite() && !error.retryable, "{error}");
}

/// Builds a batch of `records` records of `bytes` bytes each, ignoring the size limits.
fn batch(records: usize, bytes: usize) -> Bytes {
    let limits = BatchLimits {
        max_batch_bytes: 1 << 30,
        max_uncompressed_bytes: 1 << 30,
        max_record_bytes: 1 << 30,
        ..BatchLimits::default()
    };
    let mut batch = BatchBuilder::new(Compression::None, None).limits(limits);
    for _ in 0..records {
        batch
            .push(1, None, Some(&vec![7; bytes]), &[])
            .expect("within the limits");
    }
    batch.build().expect("not empty")
}

/// A bitwise CRC-32C that is independent of the implementation under test.
fn crc32c(bytes: &[u8]) -> u32 {
    let step = |crc: u32| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
    !bytes.iter().fold(!0u32, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| step(crc))
    })
}
