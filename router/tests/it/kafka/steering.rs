//! Tests how a router moves its Kafka clients when other routers come and go. The test plays those.

use super::client::KafkaClient;
use super::produce::{only, request};
use crate::client::batch;
use crate::world::{TIMEOUT, World, tls, wait_for};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, MetadataRequest, MetadataResponse, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::leaders::Brokers;
use seamlog_transport::stream::FrameWriter;
use seamlog_transport::{Role, quic};
use seamlog_wire::RangeId;
use seamlog_wire::frame::Frame;
use seamlog_wire::identity::ClusterId;
use seamlog_wire::message::Form;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::routers::{RouterHeartbeat, RouterView};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const NOT_LEADER: i16 = 6;
const NOT_ENOUGH_REPLICAS: i16 = 19;

fn router(id: u32) -> RouterView {
    RouterView {
        id,
        name: format!("router-{id}"),
        addr: "127.0.0.1:9".to_owned(),
        kafka_host: "127.0.0.1".to_owned(),
        kafka_port: 9,
        listeners: Vec::new(),
    }
}

/// Starts router 1. Returns it with the ids of two registered routers, of which only the first
/// would take the topic's range from it.
async fn start() -> (World, u32, u32) {
    let world = World::start(|_| {}).await;
    let leads = |id: &u32| Brokers::new(router(1), [router(*id)]).leader(RangeId(7), None) == *id;
    let winner = (2..).find(leads);
    let loser = (2..).find(|id| !leads(id));
    let winner = winner.unwrap();
    let loser = loser.unwrap();
    // A router answers the greeting of another only once it knows its cluster.
    world.cluster.learn(Some(ClusterId(1))).unwrap();
    let routers = [1, winner, loser].map(router).to_vec();
    world.publish(MetaItem::Routers(routers)).await;
    (world, winner, loser)
}

/// Sends the heartbeats of the router `id` in the zone "far", until the task is aborted.
async fn join(world: &World, id: u32) -> JoinHandle<()> {
    let tls = tls(&world.ca, &router(id).name, Role::Router).with_greetings();
    let endpoint = quic::client_endpoint(&tls, &Default::default()).unwrap();
    let addr = world.server.local_addr().unwrap().to_string();
    let connected = quic::connect_in(&world.cluster, &endpoint, &addr, "router-1", TIMEOUT).await;
    let connection = connected.unwrap();
    let heartbeats = tokio::spawn(async move {
        let mut writer = FrameWriter::new(connection.open_uni().await.unwrap());
        let heartbeat = Frame::new(RouterHeartbeat::Serving {
            name: router(id).name,
            version: 0,
            contacts: None,
            zone: Some("far".to_owned()),
        });
        let heartbeat = heartbeat.form(Form::Named);
        while writer.write(&heartbeat).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let is_listed = async || {
        let brokers = metadata(&mut world.kafka().await).await.brokers;
        brokers.iter().any(|it| it.node_id.0 == id as i32)
    };
    wait_for("the new broker", is_listed).await;
    heartbeats
}

async fn metadata(client: &mut KafkaClient) -> MetadataResponse {
    let all = MetadataRequest::default().with_topics(None);
    client.call(9, &all).await
}

async fn leader(client: &mut KafkaClient) -> u32 {
    metadata(client).await.topics[0].partitions[0].leader_id.0 as u32
}

async fn fetch(client: &mut KafkaClient, rack: &'static str) -> PartitionData {
    let topic = FetchTopic::default()
        .with_topic(StrBytes::from_static_str("t").into())
        .with_partitions(vec![FetchPartition::default().with_partition_max_bytes(1)]);
    let request = FetchRequest::default()
        .with_rack_id(rack.into())
        .with_topics(vec![topic]);
    let mut answer = client.call(12, &request).await;
    answer.responses.remove(0).partitions.remove(0)
}

async fn write(client: &mut KafkaClient, sequence: Option<u64>) -> i16 {
    only(client.call(9, &request(-1, batch(1, 9, sequence))).await).error_code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_costs_one_refusal_and_none_without_idempotence() {
    let (world, winner, _) = start().await;
    let (mut consumer, mut plain) = (world.kafka().await, world.kafka().await);
    let mut idempotent = world.kafka().await;
    assert_eq!(write(&mut idempotent, Some(0)).await, 0);
    let _winner = join(&world, winner).await;
    let is_refused = async || fetch(&mut consumer, "").await.error_code == NOT_LEADER;
    wait_for("the refusal", is_refused).await;
    assert_ne!(fetch(&mut consumer, "").await.error_code, NOT_LEADER);

    // The node now refuses a batch unless the router vouches that none comes before it.
    world.node.forget_producers();
    let produce = request(-1, batch(1, 9, Some(1)));
    idempotent.send(9, &produce).await;
    idempotent.send(9, &request(-1, batch(1, 9, Some(2)))).await;
    for error in [NOT_LEADER, NOT_ENOUGH_REPLICAS] {
        let answer = only(idempotent.receive::<ProduceRequest>(9).await);
        assert_eq!(answer.error_code, error);
    }
    assert_eq!(world.node.end(1), 1);
    assert_eq!(only(idempotent.call(9, &produce).await).base_offset, 1);
    assert_eq!(write(&mut plain, None).await, 0);
    assert_ne!(write(&mut world.kafka().await, Some(2)).await, NOT_LEADER);
    assert_eq!(world.metric("kafka_steered").await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_that_gains_a_partition_holds_one_batch_without_idempotence() {
    let (world, winner, loser) = start().await;
    let mut client = world.kafka().await;
    assert_eq!(write(&mut client, None).await, 0);
    let winner = join(&world, winner).await;
    let _loser = join(&world, loser).await;
    let is_refused = async || fetch(&mut client, "").await.error_code == NOT_LEADER;
    wait_for("the list to settle", is_refused).await;
    winner.abort();
    wait_for("the lead", async || leader(&mut client).await == 1).await;

    let held = "kafka_steered_total{action=\"held\"}";
    assert_eq!(write(&mut client, Some(0)).await, 0);
    assert_eq!(world.metric(held).await, 0);
    let began = Instant::now();
    assert_eq!(write(&mut client, None).await, 0);
    assert!(began.elapsed() >= Duration::from_millis(100));
    assert_eq!(write(&mut client, None).await, 0);
    assert_eq!(world.metric(held).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_finds_the_router_of_its_zone_by_its_id_or_its_rack() {
    let (world, _, far) = start().await;
    let mut client = world.kafka().await;
    let _far = join(&world, far).await;
    assert_eq!(write(&mut client, Some(0)).await, 0);
    let brokers = metadata(&mut client).await.brokers;
    let racks = Vec::from_iter(brokers.iter().map(|it| it.rack.as_deref()));
    assert_eq!(racks, [Some("d"), Some("far")]);
    for (id, expected) in [("app,zone=far", far), ("zone=none", 1), ("app", 1)] {
        client.id = id;
        assert_eq!(leader(&mut client).await, expected);
    }
    let is_redirected = async || {
        let data = fetch(&mut client, "far").await;
        let is_empty = data.error_code == 0 && data.records.is_none_or(|it| it.is_empty());
        is_empty && data.preferred_read_replica.0 == far as i32
    };
    wait_for("the preferred replica", is_redirected).await;
    let is_served = async || fetch(&mut client, "far").await.preferred_read_replica.0 == -1;
    wait_for("an answer for the consumer that came back", is_served).await;
    assert_eq!(fetch(&mut client, "d").await.preferred_read_replica.0, -1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_router_tells_a_consumer_its_new_leader_after_it_has_closed_the_rest() {
    let (world, _, other) = start().await;
    let mut consumer = world.kafka().await;
    let _other = join(&world, other).await;
    fetch(&mut consumer, "").await;
    // The router has closed `world.client`, which dialed before the router knew its cluster.
    let native = world.dial("caller", &Default::default()).await;
    let clients = async {
        native.closed().await;
        assert_eq!(fetch(&mut consumer, "").await.error_code, NOT_LEADER);
        assert_eq!(leader(&mut consumer).await, other);
        consumer.expect_closed().await;
    };
    tokio::join!(clients, world.server.shutdown());
}
