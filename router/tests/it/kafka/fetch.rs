//! Tests `Fetch` and `ListOffsets` on records that a native producer has written.

use super::client::KafkaClient;
use super::produce::{only, request};
use crate::client::batch;
use crate::world::{World, wait_for};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{Record, RecordBatchDecoder, TimestampType};
use seamlog_transport::clock::unix_ms;
use seamlog_wire::batch::{BatchBuilder, LOSS_GAP, with_arrival};
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::topic::{Timestamps, TopicConfig};
use seamlog_wire::{Offset, RangeId, TopicId};

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str("t"))
}

/// Fetches one batch at `offset`, and waits for it longer than any test runs.
async fn fetch(client: &mut KafkaClient, offset: i64) -> PartitionData {
    fetch_bytes(client, offset, 1).await
}

async fn fetch_bytes(client: &mut KafkaClient, offset: i64, bytes: i32) -> PartitionData {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(bytes);
    let topic = FetchTopic::default()
        .with_topic(topic())
        .with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_min_bytes(bytes)
        .with_max_wait_ms(600_000)
        .with_topics(vec![topic]);
    let mut answer: FetchResponse = client.call(12, &request).await;
    answer.responses.remove(0).partitions.remove(0)
}

fn records(data: PartitionData) -> Vec<Record> {
    assert_eq!(data.error_code, 0);
    let batches = RecordBatchDecoder::decode_all(&mut data.records.unwrap()).unwrap();
    batches.into_iter().flat_map(|it| it.records).collect()
}

fn offsets(data: PartitionData) -> Vec<i64> {
    records(data).iter().map(|it| it.offset).collect()
}

/// Returns the offset and the timestamp that `ListOffsets` finds for `timestamp`.
async fn find(client: &mut KafkaClient, timestamp: i64) -> (i64, i64) {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(topic())
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);
    let answer = client.call(7, &request).await;
    let found = &answer.topics[0].partitions[0];
    assert_eq!(found.error_code, 0);
    (found.offset, found.timestamp)
}

/// Returns a batch with one record for each timestamp.
fn timed(arrival_ms: u64, timestamps: &[i64]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for timestamp in timestamps {
        builder.push(*timestamp, None, None, &[]).unwrap();
    }
    with_arrival(builder.build().unwrap(), Some(arrival_ms))
}

async fn delete_below(world: &World, offset: u64) {
    let range = RangeId(7);
    let floor = Offset(offset);
    world.publish(MetaItem::Floor { range, floor }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_cursor_serves_all_fetches_over_a_roll_and_ends_with_its_connection() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(2, 10, None)).await;
    producer.commit(1, batch(1, 10, None)).await;
    world.prepare(2).await;
    assert_eq!(offsets(fetch(&mut client, 1).await), [0, 1]);
    assert_eq!(offsets(fetch(&mut client, 2).await), [2]);
    world.node.switch(1, 2);
    let (data, _) = tokio::join!(
        fetch(&mut client, 3),
        producer.commit(2, batch(1, 10, None))
    );
    assert_eq!((data.log_start_offset, data.high_watermark), (0, 4));
    assert_eq!(offsets(data), [3]);
    assert_eq!(world.metric("tails_opened").await, 1);
    drop(client);
    world.await_metric("tails", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_fails_at_once_outside_the_log_and_when_its_topic_is_deleted() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(1, 10, None)).await;
    producer.commit(1, batch(2, 10, None)).await;
    assert_eq!(offsets(fetch(&mut client, 0).await), [0]);
    delete_below(&world, 2).await;
    for offset in [1, 4, -1] {
        let code = fetch(&mut client, offset).await.error_code;
        assert_eq!(code, ResponseError::OffsetOutOfRange.code(), "at {offset}");
    }
    world.await_metric("tails", 0).await;
    let delete = async {
        world.await_metric("tails", 1).await;
        let view = TopicView {
            id: TopicId(1),
            name: "t".to_owned(),
            config: Default::default(),
            ranges: vec![RangeId(7)],
            deleted: true,
            has_grown: false,
        };
        world.publish(MetaItem::Topic(view)).await;
    };
    let (data, ()) = tokio::join!(fetch(&mut client, 3), delete);
    assert_eq!(
        data.error_code,
        ResponseError::UnknownTopicOrPartition.code()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gap_is_a_commit_marker_and_an_arrival_is_no_leader_epoch() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    producer.commit(0, timed(10_000, &[10_000])).await;
    world.node.add_gap(1, LOSS_GAP);
    let after = producer.commit(1, timed(20_000, &[20_000])).await as i64;
    let first = records(fetch(&mut client, 0).await).remove(0);
    assert_eq!(first.partition_leader_epoch, -1);
    let marker = records(fetch(&mut client, 1).await).remove(0);
    assert_eq!((marker.control, marker.offset), (true, after - 1));
    assert_eq!(marker.key.unwrap().to_vec(), [0, 0, 0, 1]);
    assert_eq!(offsets(fetch(&mut client, after).await), [after]);
    assert_eq!(find(&mut client, 0).await, (0, 10_000));
    assert_eq!(find(&mut client, 15_000).await, (after, 20_000));
    assert_eq!(find(&mut client, -3).await, (after, 20_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_finds_the_first_retained_record_that_is_late_enough() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    assert_eq!(find(&mut client, 0).await, (-1, -1));
    assert_eq!(find(&mut client, -3).await, (-1, -1));
    producer.commit(0, timed(10_000, &[5, 900, 7])).await;
    producer.commit(1, timed(20_000, &[6])).await;
    producer
        .commit(2, timed(30_000, &[30_000, 99_000, 99_000, 8]))
        .await;
    for (timestamp, expected) in [
        (6, (1, 900)),
        (901, (4, 30_000)),
        (50_000, (5, 99_000)),
        (99_001, (-1, -1)),
        (-1, (8, -1)),
        (-3, (5, 99_000)),
        (-4, (0, -1)),
        (-5, (-1, -1)),
    ] {
        assert_eq!(find(&mut client, timestamp).await, expected, "{timestamp}");
    }
    delete_below(&world, 2).await;
    assert_eq!(find(&mut client, -2).await, (2, -1));
    assert_eq!(find(&mut client, 6).await, (2, 7));
    delete_below(&world, 7).await;
    producer.commit(3, timed(40_000, &[9])).await;
    assert_eq!(find(&mut client, -3).await, (8, 9));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_memory_is_short_a_cursor_gathers_no_more_than_one_message() {
    let _ballast = std::hint::black_box(vec![1u8; 64 << 20]);
    let world = World::start(|limits| limits.memory_bytes = 64 << 20).await;
    world.await_metric("memory_shortages", 1).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    for seq in 0..2 {
        let offset = producer.commit(seq, batch(1, 10, None)).await as i64;
        let data = fetch_bytes(&mut client, offset, 1 << 20).await;
        assert_eq!(offsets(data), [offset]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_over_its_quota_is_told_to_pause_and_waits_if_it_does_not() {
    let world = World::start(|_| {}).await;
    crate::quotas::set_rates(&world, None, Some(1)).await;
    let mut client = world.kafka().await;
    let mut request = super::connection::long_fetch();
    world.node.store(1, batch(1, 1_000, None));
    assert_eq!(client.call(12, &request).await.throttle_time_ms, 10_000);
    world.node.store(1, batch(1, 1_000, None));
    world.await_metric("waits_for_quota", 1).await;
    (
        request.max_wait_ms,
        request.topics[0].partitions[0].fetch_offset,
    ) = (1, 1);
    assert_eq!(find(&mut client, -1).await, (2, -1));
    let early = client.call(12, &request).await;
    assert!(early.responses.is_empty() && early.throttle_time_ms > 0);
    crate::quotas::set_rates(&world, None, None).await;
    assert_eq!(offsets(fetch(&mut client, 1).await), [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_by_time_counts_as_a_read() {
    let world = World::start(|_| {}).await;
    world.node.store(1, timed(5, &[5; 100]));
    let mut client = world.kafka().await;
    crate::quotas::set_rates(&world, None, Some(1)).await;
    let (found, ()) = tokio::join!(find(&mut client, 5), async {
        world.await_metric("waits_for_quota", 1).await;
        crate::quotas::set_rates(&world, None, None).await;
    });
    assert_eq!(found, (0, 5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_watermark_covers_each_ack_and_each_end_that_the_router_has_told() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    for seq in 0..9 {
        producer.commit(seq, batch(1, 10, None)).await;
    }
    // A new cursor names no watermark until the head has answered.
    while fetch(&mut client, 0).await.high_watermark != 9 {}
    producer.commit(9, batch(3, 10, None)).await;
    assert_eq!(fetch(&mut client, 1).await.high_watermark, 12);
    world.node.store(1, batch(2, 10, None));
    assert_eq!(find(&mut client, -1).await, (14, -1));
    assert_eq!(fetch(&mut client, 2).await.high_watermark, 14);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_acks_retries_and_searches_agree_on_the_append_time() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let mut producer = world.producer().await;
    let before = only(client.call(9, &request(-1, timed(0, &[5]))).await);
    assert_eq!(before.log_append_time_ms, -1);
    let view = TopicView {
        id: TopicId(1),
        name: "t".to_owned(),
        config: TopicConfig {
            timestamps: Timestamps::AppendTime,
            ..TopicConfig::default()
        },
        ranges: vec![RangeId(7)],
        deleted: false,
        has_grown: false,
    };
    world.publish(MetaItem::Topic(view)).await;
    let began_ms = unix_ms() as i64;
    let write = request(-1, batch(2, 9, Some(0)));
    let time_ms = only(client.call(9, &write).await).log_append_time_ms;
    assert!((began_ms..=unix_ms() as i64).contains(&time_ms));
    wait_for("a later time", async || unix_ms() as i64 > time_ms).await;
    assert_eq!(
        only(client.call(9, &write).await).log_append_time_ms,
        time_ms
    );
    assert_eq!(
        records(fetch(&mut client, 1).await)[0].timestamp_type,
        TimestampType::LogAppend
    );
    assert_eq!(find(&mut client, -3).await, (1, time_ms));
    producer.commit(0, timed(0, &[5])).await;
    assert_eq!(find(&mut client, time_ms + 1).await.0, 3);
}
