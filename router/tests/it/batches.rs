//! Tests which batches native clients may write and read.

use crate::client::batch;
use crate::world::World;
use bytes::Bytes;
use seamlog_wire::batch::{BATCH_HEADER_LEN, BatchHeader, Codec};
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::topic::Cleanup;
use seamlog_wire::{ErrorCode, TopicId};

/// Compresses an uncompressed batch with zstd.
pub fn with_zstd(plain: &[u8]) -> Bytes {
    let (header, records) = plain.split_at(BATCH_HEADER_LEN);
    let mut batch = header.to_vec();
    batch.extend(zstd::bulk::compress(records, 1).unwrap());
    let length = batch.len() as u32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = Codec::Zstd as u8;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

/// Changes the settings of the topic `t`.
pub async fn configure(world: &World, max_record_bytes: u32, cleanup: Cleanup) {
    let mut topic = TopicView {
        id: TopicId(1),
        name: "t".to_owned(),
        config: Default::default(),
        ranges: vec![seamlog_wire::RangeId(7)],
        deleted: false,
        has_grown: false,
    };
    (topic.config.max_record_bytes, topic.config.cleanup) = (max_record_bytes, cleanup);
    world.publish(MetaItem::Topic(topic)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_stream_follows_the_settings_of_its_topic() {
    let world = World::start(|_| {}).await;
    let mut producer = world.producer().await;
    configure(&world, 100, Cleanup::Delete).await;
    assert_eq!(producer.commit(0, batch(3, 80, None)).await, 0);
    producer.append(1, batch(1, 100, None)).await;
    let error = producer.expect_append_error(1).await;
    assert_eq!(error.code, ErrorCode::BatchTooLarge);

    configure(&world, 2 << 20, Cleanup::Delete).await;
    assert_eq!(producer.commit(2, batch(1, 100, None)).await, 3);
    configure(&world, 100, Cleanup::Compact).await;
    producer.append(3, batch(1, 1, None)).await;
    let error = producer.expect_append_error(3).await;
    assert!(error.detail.contains("set a key"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_native_client_reads_zstd_but_does_not_write_it() {
    let world = World::start(|_| {}).await;
    let mut producer = world.producer().await;
    let mut tail = world.follower().await;
    let compressed = with_zstd(&batch(2, 10, None));
    producer.append(0, compressed.clone()).await;
    let error = producer.expect_append_error(0).await;
    assert!(error.detail.contains("use none or lz4"), "{error}");

    world.node.store(1, compressed);
    let header = BatchHeader::parse(&tail.next().await.payload).unwrap();
    assert_eq!(header.compression, Codec::Zstd);
}
