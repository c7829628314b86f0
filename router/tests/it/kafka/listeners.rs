//! Tests a router with several listeners.

use super::login::say;
use crate::provider::Provider;
use crate::world::{World, tls};
use kafka_protocol::messages::{
    DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest, SaslHandshakeRequest,
};
use router::{KafkaListenerConfig, LoginMethod};
use seamlog_transport::Role;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::policy::PolicyChange;

/// The first listener has no TLS and no login, and `outside` takes only passwords.
async fn start() -> World {
    let outside = KafkaListenerConfig {
        listen: "127.0.0.1:0".parse().unwrap(),
        advertise: Some("far.example:19092".to_owned()),
        auth: None,
        logins: Some(vec![LoginMethod::Password]),
        tls: None,
    };
    let provider = Provider::start().await;
    let world = provider.world(|it| {
        let kafka = it.kafka.as_mut().unwrap();
        kafka.auth = None;
        kafka.listeners.insert("outside".to_owned(), outside);
    });
    let world = world.await;
    let acl = "allow User:* describe group:g".parse().unwrap();
    world
        .publish(MetaItem::Policy(PolicyChange::AddAcl(acl)))
        .await;
    world
}

fn handshake(mechanism: &'static str) -> SaslHandshakeRequest {
    SaslHandshakeRequest::default().with_mechanism(mechanism.into())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_client_learns_the_addresses_of_its_own_listener() {
    let world = start().await;
    let mut far = world
        .kafka_at("outside", &tls(&world.ca, "app", Role::Client))
        .await;
    far.call(1, &handshake("PLAIN")).await;
    say(&mut far, "\0bob\0secret").await.unwrap();
    let near_addr = world.server.kafka_addr().unwrap().to_string();
    for (mut client, addr) in [
        (far, "far.example:19092"),
        (world.kafka().await, &near_addr),
    ] {
        let listed = client
            .call(12, &MetadataRequest::default())
            .await
            .brokers
            .remove(0);
        let described = client
            .call(1, &DescribeClusterRequest::default())
            .await
            .brokers
            .remove(0);
        let group = FindCoordinatorRequest::default().with_key("g".into());
        let found = client.call(3, &group).await;
        for (host, port) in [
            (listed.host, listed.port),
            (described.host, described.port),
            (found.host, found.port),
        ] {
            assert_eq!(format!("{}:{port}", host.as_str()), addr);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_takes_only_its_own_logins_and_none_without_tls() {
    let world = start().await;
    let app = tls(&world.ca, "app", Role::Client);
    let mut certified = world.kafka_at("outside", &app).await;
    certified.send(12, &MetadataRequest::default()).await;
    certified.expect_closed().await;
    let mut far = world.kafka_at("outside", &app).await;
    let answer = far.call(1, &handshake("OAUTHBEARER")).await;
    assert_eq!((answer.error_code, answer.mechanisms.len()), (33, 3));
    for mechanism in ["PLAIN", "OAUTHBEARER"] {
        let answer = world.kafka().await.call(1, &handshake(mechanism)).await;
        assert_eq!(answer.error_code, 34);
    }
}
