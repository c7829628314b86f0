//! Tests what all requests share: versions, order, bad bytes, memory and the router's stop.

use super::produce::{only, request};
use crate::client::batch;
use crate::world::{World, wait_for};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, FetchRequest, HeartbeatRequest, ProduceRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;

/// Returns a fetch that waits for the first record longer than any test runs.
pub fn long_fetch() -> FetchRequest {
    let topic = FetchTopic::default()
        .with_topic(StrBytes::from_static_str("t").into())
        .with_partitions(vec![FetchPartition::default().with_partition_max_bytes(1)]);
    FetchRequest::default()
        .with_min_bytes(1)
        .with_max_wait_ms(600_000)
        .with_topics(vec![topic])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_and_old_clients_can_read_which_versions_are_offered() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    // ApiVersions 99 gets error 35 in version 0, with one entry: ApiVersions 0 to 4.
    client
        .send_bytes(&[0, 0, 0, 8, 0, 18, 0, 99, 0, 0, 0, 7])
        .await;
    let expected: [u8; 16] = [0, 0, 0, 7, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 4];
    assert_eq!(client.receive_bytes().await.to_vec(), expected);

    let ask = ApiVersionsRequest::default();
    let offered = client.call(4, &ask).await.api_keys;
    let needed_to_compress = [
        (ApiKey::Produce, 0),
        (ApiKey::Produce, 7),
        (ApiKey::Fetch, 10),
        (ApiKey::FindCoordinator, 0),
    ];
    for (key, version) in needed_to_compress {
        let entry = offered.iter().find(|it| it.api_key == key as i16).unwrap();
        assert!((entry.min_version..=entry.max_version).contains(&version));
    }
    // This size leaves no room for a tagged field.
    client.send(3, &ask).await;
    assert_eq!(client.receive_bytes().await.len(), 12 + 7 * offered.len());
    assert_eq!(
        client
            .call(1, &SaslHandshakeRequest::default())
            .await
            .error_code,
        34
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_bytes_close_only_their_connection() {
    let world = World::start(|_| {}).await;
    let mut sound = world.kafka().await;
    let inputs: [&[u8]; 7] = [
        b"\x7f\xff\xff\xff",
        b"\0\0\0\0",
        b"\x16\x03\x01\x02\0",
        b"GET / HTTP/1.1\r\n",
        // An unknown key.
        b"\0\0\0\x08\x7f\0\0\0\0\0\0\x01",
        // The start of a Metadata of 2 MiB.
        b"\0\x20\0\0\0\x03\0\0\0\0\0\x01",
        // A Metadata that claims two billion topics.
        b"\0\0\0\x0e\0\x03\0\0\0\0\0\x01\0\0\x7f\xff\xff\xff",
    ];
    for bytes in inputs {
        let mut client = world.kafka().await;
        client.send_bytes(bytes).await;
        client.expect_closed().await;
    }
    world.await_metric("kafka_cuts", 7).await;
    world.await_metric("kafka_connections", 1).await;
    assert_eq!(
        only(sound.call(9, &request(1, batch(1, 9, None))).await).error_code,
        0
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_client_loses_the_memory_that_another_needs() {
    let world = World::start(|limits| limits.memory_bytes = 256 << 20).await;
    let (mut stalled, mut sound) = (world.kafka().await, world.kafka().await);
    // The start of a Produce of 32 MiB.
    stalled.send_bytes(&[2, 0, 0, 0, 0, 0, 0, 9]).await;
    stalled.send_bytes(&vec![0; 70_000]).await;
    world
        .await_metric("pool_used{pool=\"kafka\"}", 32 << 20)
        .await;
    for (bytes, waits) in [(9, 0), (70_000, 1)] {
        let answer = sound.call(9, &request(1, batch(1, bytes, None))).await;
        assert_eq!(only(answer).error_code, 0);
        assert_eq!(world.metric("pool_shortages").await, waits);
    }
    stalled.expect_closed().await;
    world.await_metric("pool_used{pool=\"kafka\"}", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_fetch_ends_with_its_client_and_keeps_its_place_in_line() {
    let world = World::start(|_| {}).await;
    let mut leaving = world.kafka().await;
    leaving.send(12, &long_fetch()).await;
    world.await_metric("tails", 1).await;
    drop(leaving);
    world.await_metric("tails", 0).await;

    let mut client = world.kafka().await;
    client.send(12, &long_fetch()).await;
    client.send(4, &HeartbeatRequest::default()).await;
    world.await_metric("tails", 1).await;
    world.producer().await.commit(0, batch(1, 9, None)).await;
    client.receive::<FetchRequest>(12).await;
    client.receive::<HeartbeatRequest>(4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_router_acks_what_it_has_taken() {
    let world = World::start(|limits| limits.drain_ms = 60_000).await;
    let (mut idle, mut busy) = (world.kafka().await, world.kafka().await);
    world.node.withhold_acks(true);
    busy.send(9, &request(-1, batch(1, 9, None))).await;
    wait_for("the batch", async || world.node.end(1) == 1).await;
    let node = &world.node;
    let clients = async {
        idle.expect_closed().await;
        node.withhold_acks(false);
        assert_eq!(only(busy.receive::<ProduceRequest>(9).await).error_code, 0);
        busy.expect_closed().await;
    };
    tokio::join!(clients, world.server.shutdown());
}
