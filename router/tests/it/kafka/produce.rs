//! Tests Produce and InitProducerId over TCP, with requests that no sound client would send too.

use crate::batches::{configure, with_zstd};
use crate::client::batch;
use crate::world::{World, wait_for};
use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::topic::Cleanup;

const VERSION: i16 = 9;

pub fn request(acks: i16, batch: Bytes) -> ProduceRequest {
    let topic = TopicProduceData::default()
        .with_name(StrBytes::from_static_str("t").into())
        .with_partition_data(vec![
            PartitionProduceData::default().with_records(Some(batch)),
        ]);
    ProduceRequest::default()
        .with_acks(acks)
        .with_topic_data(vec![topic])
}

pub fn only(mut response: ProduceResponse) -> PartitionProduceResponse {
    response.responses.remove(0).partition_responses.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_batch_has_its_error_no_offset_and_the_log_start() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    configure(&world, 1_000, Cleanup::Delete).await;
    let mut corrupt = batch(1, 9, None).to_vec();
    corrupt[70] ^= 1;
    for (refused, error) in [
        (batch(2, 600, None), 10),
        (corrupt.into(), 2),
        (batch(1, 9, None).repeat(2).into(), 87),
        (Bytes::new(), 87),
    ] {
        let answer = only(client.call(VERSION, &request(-1, refused)).await);
        assert_eq!(answer.error_code, error);
        assert_eq!((answer.base_offset, answer.log_start_offset), (-1, 0));
    }
    // The limit applies after compression.
    let large = request(-1, with_zstd(&batch(1, 300_000, None)));
    let answer = only(client.call(VERSION, &large).await);
    assert_eq!((answer.error_code, answer.base_offset), (0, 0));

    configure(&world, 1_000, Cleanup::Compact).await;
    let answer = only(client.call(VERSION, &request(1, batch(2, 9, None))).await);
    let named = answer.record_errors.iter().map(|record| record.batch_index);
    assert_eq!((answer.error_code, Vec::from_iter(named)), (87, vec![0, 1]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_batches_in_flight_outlast_a_broken_link_and_a_roll() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    world.prepare(2).await;
    world.node.withhold_acks(true);
    for sequence in 0..5 {
        client
            .send(VERSION, &request(-1, batch(1, 9, Some(sequence))))
            .await;
    }
    wait_for("five batches", async || world.node.end(1) == 5).await;
    world.node.cut();
    world.node.switch(1, 2);
    world.node.withhold_acks(false);
    for offset in 0..5 {
        let answer = only(client.receive::<ProduceRequest>(VERSION).await);
        assert_eq!((answer.error_code, answer.base_offset), (0, offset));
    }
    assert_eq!(world.node.end(2), 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_acks_a_success_is_silent_and_a_failure_closes() {
    let world = World::start(|_| {}).await;
    let mut leaving = world.kafka().await;
    for _ in 0..40 {
        leaving.send(VERSION, &request(0, batch(1, 9, None))).await;
    }
    drop(leaving);
    wait_for("all batches", async || world.node.end(1) == 40).await;

    let mut client = world.kafka().await;
    client.send(VERSION, &request(0, batch(1, 9, None))).await;
    let answer = only(client.call(VERSION, &request(1, batch(1, 9, None))).await);
    assert_eq!(answer.base_offset, 41);
    client.send(VERSION, &request(0, Bytes::new())).await;
    client.expect_closed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_get_their_own_ids() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    let (first, second) = (client.call(4, &init).await, client.call(4, &init).await);
    assert_eq!((first.error_code, first.producer_epoch), (0, 0));
    assert!(first.producer_id.0 >= 0 && first.producer_id != second.producer_id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tiny_timeout_does_not_evade_the_limit_of_a_range() {
    let world = World::start(|limits| {
        (limits.range_inflight_batches, limits.room_wait_ms) = (1, 50);
    })
    .await;
    let (mut hasty, mut other) = (world.kafka().await, world.kafka().await);
    world.node.withhold_acks(true);
    let produce = request(-1, batch(1, 9, None)).with_timeout_ms(1);
    hasty.send(VERSION, &produce).await;
    wait_for("the batch", async || world.node.end(1) == 1).await;
    assert_eq!(only(other.call(VERSION, &produce).await).error_code, 19);
    assert_eq!(world.node.end(1), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_over_its_quota_is_told_to_pause_and_waits_if_it_does_not() {
    let world = World::start(|_| {}).await;
    crate::quotas::set_rates(&world, Some(1), None).await;
    let mut client = world.kafka().await;
    let produce = request(-1, batch(1, 9, None));
    let first: ProduceResponse = client.call(VERSION, &produce).await;
    assert_eq!(first.throttle_time_ms, 10_000);
    let (second, ()) = tokio::join!(client.call(VERSION, &produce), async {
        world.await_metric("waits_for_quota", 1).await;
        assert_eq!(world.node.end(1), 1);
        crate::quotas::set_rates(&world, None, None).await;
    });
    assert_eq!((only(first).base_offset, only(second).base_offset), (0, 1));
}
