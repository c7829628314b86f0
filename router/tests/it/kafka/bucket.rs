//! Tests what Kafka's clients see of segments in the bucket.

use super::client::KafkaClient;
use crate::bucket::{sealed_world, upload};
use crate::client::batch;
use crate::quotas::set_rates;
use crate::segd::Trouble;
use crate::world::{World, wait_for};
use kafka_protocol::ResponseError::KafkaStorageError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, TopicName};
use seamlog_wire::meta::{MetaItem, SegmentState, TopicView};
use seamlog_wire::{NodeId, Offset, RangeId, TopicId};

async fn list_offset(client: &mut KafkaClient, timestamp: i64) -> i64 {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName("t".into()))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);
    let answer = client.call(9, &request).await;
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
    answer.topics[0].partitions[0].offset
}

/// Fetches from each partition at its offset.
async fn fetch(client: &mut KafkaClient, offsets: &[i64], wait_ms: i32) -> FetchResponse {
    let partitions = offsets.iter().zip(0..).map(|(offset, index)| {
        FetchPartition::default()
            .with_partition(index)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(1)
    });
    let topic = FetchTopic::default()
        .with_topic(TopicName("t".into()))
        .with_partitions(partitions.collect());
    let request = FetchRequest::default()
        .with_min_bytes(1)
        .with_max_wait_ms(wait_ms)
        .with_topics(vec![topic]);
    client.call(12, &request).await
}

async fn fetch_first(client: &mut KafkaClient) -> PartitionData {
    let mut answer = fetch(client, &[0], 0).await;
    answer.responses.remove(0).partitions.remove(0)
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|it| !it.is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_offsets_tells_where_the_disks_begin_and_the_bucket_ends() {
    let world = sealed_world().await;
    let mut client = world.kafka().await;
    let mut both = async || {
        let local = list_offset(&mut client, -4).await;
        (local, list_offset(&mut client, -5).await)
    };
    assert_eq!(both().await, (0, -1));
    upload(&world, 1, false).await;
    upload(&world, 2, false).await;
    assert_eq!(both().await, (0, 3));
    upload(&world, 1, true).await;
    assert_eq!(both().await, (2, 3));
    upload(&world, 1, false).await;
    assert_eq!(both().await, (0, 3));
    upload(&world, 1, true).await;
    let range = RangeId(7);
    let floor = Offset(4);
    world.publish(MetaItem::Floor { range, floor }).await;
    assert_eq!(both().await, (4, -1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_cursor_outlasts_a_hanging_bucket_and_no_failure_moves_the_consumer() {
    let world = sealed_world().await;
    upload(&world, 1, true).await;
    world.node.set_trouble(1, Some(Trouble::Hangs));
    let mut client = world.kafka().await;
    let mut expect_error = async || {
        let data = fetch_first(&mut client).await;
        assert_eq!(data.error_code, KafkaStorageError.code());
    };
    // These take longer than a router waits for a silent node, or for any copy.
    for _ in 0..8 {
        expect_error().await;
    }
    assert_eq!(world.metric("tails_opened").await, 1);
    world.node.set_trouble(1, Some(Trouble::Fails));
    wait_for("a second cursor", async || {
        expect_error().await;
        world.metric("tails_opened").await > 1
    })
    .await;
    world.node.set_trouble(1, None);
    let delivers = async || has_records(&fetch_first(&mut client).await);
    wait_for("the records", delivers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_waits_for_the_bucket_holds_up_no_other() {
    let world = sealed_world().await;
    upload(&world, 1, true).await;
    world.node.set_trouble(1, Some(Trouble::Hangs));
    let topic = TopicView {
        id: TopicId(1),
        name: "t".to_owned(),
        config: Default::default(),
        ranges: vec![RangeId(7), RangeId(8)],
        deleted: false,
        has_grown: true,
    };
    world.publish(MetaItem::Topic(topic)).await;
    let mut head = World::view(9, SegmentState::Open { start: Offset(0) }, NodeId(1));
    (head.spec.range, head.spec.prior) = (RangeId(8), None);
    world.node.add(9, Some(0));
    world.publish(MetaItem::from(head)).await;
    let mut client = world.kafka().await;
    for offset in 0..3 {
        world.node.store(9, batch(1, 10, None));
        let answer = fetch(&mut client, &[0, offset], 600_000).await;
        let [cold, warm] = &answer.responses[0].partitions[..] else {
            panic!("{answer:?}");
        };
        assert!(has_records(warm) && !has_records(cold));
        assert_eq!((cold.error_code, cold.high_watermark), (0, -1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cursor_and_a_search_in_the_bucket_each_cost_a_block() {
    for is_search in [false, true] {
        let world = sealed_world().await;
        upload(&world, 1, true).await;
        set_rates(&world, None, Some(4_000)).await;
        let mut client = world.kafka().await;
        if is_search {
            assert_eq!(list_offset(&mut client, 1).await, 0);
        } else {
            assert!(has_records(
                &fetch(&mut client, &[0], 600_000).await.responses[0].partitions[0]
            ));
        }
        // The records alone would cost a tenth of a second.
        assert_eq!(fetch(&mut client, &[], 0).await.throttle_time_ms, 10_000);
    }
}
