//! Tests logins with a password, what a stranger gets before one, and how they end.

use super::client::KafkaClient;
use super::connection::long_fetch;
use super::produce::{only, request};
use crate::client::batch;
use crate::world::{World, tls, wait_for};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::messages::{
    ApiVersionsRequest, MetadataRequest, ProduceRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use ring::{digest, hmac, pbkdf2};
use router::KafkaAuth;
use seamlog_transport::Role;
use seamlog_transport::scram::new_user;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::policy::{Mode, PolicyChange, ScramHash};

/// Starts a router on which only the user `ann`, with the password `secret`, may use the topic.
async fn start() -> World {
    let world = World::start_with(|it| it.kafka.as_mut().unwrap().auth = Some(KafkaAuth::Sasl));
    let world = world.await;
    for change in [
        PolicyChange::SetMode(Mode::Enforce),
        PolicyChange::SetUser(Box::new(new_user("ann", "secret"))),
        PolicyChange::AddAcl("allow User:ann all topic:t".parse().unwrap()),
    ] {
        world.publish(MetaItem::Policy(change)).await;
    }
    world
}

pub async fn choose(world: &World, mechanism: &'static str, version: i16) -> KafkaClient {
    choose_on(world.kafka_stranger().await, mechanism, version).await
}

async fn choose_on(mut client: KafkaClient, mechanism: &'static str, version: i16) -> KafkaClient {
    client.call(3, &ApiVersionsRequest::default()).await;
    let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism.into());
    assert_eq!(client.call(version, &handshake).await.error_code, 0);
    client
}

/// Returns the router's next message, or the reason for which it has closed the connection.
pub async fn say(client: &mut KafkaClient, message: &str) -> Result<String, String> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
    let answer = client.call(2, &request).await;
    if answer.error_code == 0 {
        return Ok(String::from_utf8(answer.auth_bytes.to_vec()).unwrap());
    }
    assert_eq!(answer.error_code, 58);
    client.expect_closed().await;
    Err(answer.error_message.unwrap().to_string())
}

pub async fn plain(world: &World, user: &str, password: &str) -> Result<KafkaClient, String> {
    let mut client = choose(world, "PLAIN", 1).await;
    say(&mut client, &format!("\0{user}\0{password}")).await?;
    Ok(client)
}

/// Also checks the router's signature.
async fn scram(world: &World, user: &str, password: &str) -> Result<KafkaClient, String> {
    let mut client = choose(world, "SCRAM-SHA-512", 1).await;
    let first = format!("n={user},r=abc");
    let challenge = say(&mut client, &format!("n,,{first}")).await.unwrap();
    let parts = Vec::from_iter(challenge.split(',').map(|part| &part[2..]));
    let salt = STANDARD.decode(parts[1]).unwrap();
    let rounds = parts[2].parse().unwrap();
    let algorithm = pbkdf2::PBKDF2_HMAC_SHA512;
    let mut salted = [0u8; 64];
    pbkdf2::derive(algorithm, rounds, &salt, password.as_bytes(), &mut salted);
    let sign = |key: &[u8], text: &str| -> Vec<u8> {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), text.as_bytes());
        tag.as_ref().to_vec()
    };
    let last = format!("c=biws,r={}", parts[0]);
    let key = sign(&salted, "Client Key");
    let said = format!("{first},{challenge},{last}");
    let mask = sign(digest::digest(&digest::SHA512, &key).as_ref(), &said);
    let proof = STANDARD.encode(Vec::from_iter(key.iter().zip(mask).map(|(a, b)| a ^ b)));
    let answer = say(&mut client, &format!("{last},p={proof}")).await?;
    let signature = sign(&sign(&salted, "Server Key"), &said);
    assert_eq!(answer, format!("v={}", STANDARD.encode(signature)));
    Ok(client)
}

pub async fn sees_topic(mut client: KafkaClient) -> bool {
    let all = MetadataRequest::default().with_topics(None);
    !client.call(12, &all).await.topics.is_empty()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_password_gives_the_rights_of_a_user() {
    let world = start().await;
    assert!(sees_topic(scram(&world, "ann", "secret").await.unwrap()).await);
    assert!(sees_topic(plain(&world, "ann", "secret").await.unwrap()).await);
    let mut old = choose(&world, "PLAIN", 0).await;
    old.send_bytes(b"\0\0\0\x0b\0ann\0secret").await;
    assert!(old.receive_bytes().await.is_empty());
    assert!(sees_topic(old).await);

    let namesake = world.kafka_tls(&tls(&world.ca, "ann", Role::Client)).await;
    assert!(!sees_topic(namesake).await);
    let wrong = Some("the user name or the password is wrong".to_owned());
    for (user, password) in [("ann", "guess"), ("bob", "secret")] {
        assert_eq!(scram(&world, user, password).await.err(), wrong);
        assert_eq!(plain(&world, user, password).await.err(), wrong);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_can_only_log_in() {
    let world = start().await;
    for mut client in [
        world.kafka_stranger().await,
        choose(&world, "PLAIN", 1).await,
    ] {
        client.send(12, &MetadataRequest::default()).await;
        client.expect_closed().await;
    }
    let mut wordy = world.kafka_stranger().await;
    let large = ApiVersionsRequest::default().with_client_software_name("x".repeat(5000).into());
    wordy.send(3, &large).await;
    wordy.expect_closed().await;
    let kerberos = SaslHandshakeRequest::default().with_mechanism("GSSAPI".into());
    let answer = world.kafka_stranger().await.call(1, &kerberos).await;
    assert_eq!((answer.error_code, answer.mechanisms.len()), (33, 3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_password_closes_connections_after_their_acks() {
    let world = start().await;
    let mut writer = plain(&world, "ann", "secret").await.unwrap();
    let mut idle = plain(&world, "ann", "secret").await.unwrap();
    world.node.withhold_acks(true);
    writer.send(9, &request(-1, batch(1, 9, None))).await;
    wait_for("the batch", async || world.node.end(1) == 1).await;
    let change = PolicyChange::SetUser(Box::new(new_user("ann", "other")));
    world.publish(MetaItem::Policy(change)).await;
    idle.expect_closed().await;
    world.node.withhold_acks(false);
    assert_eq!(
        only(writer.receive::<ProduceRequest>(9).await).error_code,
        0
    );
    writer.expect_closed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_fetch_ends_with_its_user() {
    let world = start().await;
    let mut reader = plain(&world, "ann", "secret").await.unwrap();
    reader.send(12, &long_fetch()).await;
    world.await_metric("tails", 1).await;
    let change = PolicyChange::RemoveUser("ann".to_owned());
    world.publish(MetaItem::Policy(change)).await;
    world.await_metric("kafka_connections", 0).await;
    world.await_metric("tails", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_for_one_mechanism_also_serves_plain_and_ends_the_old_one() {
    for hash in [ScramHash::Sha256, ScramHash::Sha512] {
        let world = start().await;
        let verifier = new_user("ann", "new").verifier(hash).cloned().map(Box::new);
        let change = PolicyChange::SetVerifier {
            name: "ann".into(),
            hash,
            verifier,
        };
        world.publish(MetaItem::Policy(change)).await;
        assert!(sees_topic(plain(&world, "ann", "new").await.unwrap()).await);
        assert_eq!(
            scram(&world, "ann", "new").await.is_ok(),
            hash == ScramHash::Sha512
        );
        assert!(plain(&world, "ann", "secret").await.is_err());
        assert!(scram(&world, "ann", "secret").await.is_err());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_1_2_admits_a_certificate_and_resumes_no_session() {
    let world = start().await;
    let acl = "allow User:CN=old all topic:t".parse().unwrap();
    world
        .publish(MetaItem::Policy(PolicyChange::AddAcl(acl)))
        .await;
    let config = world.tls_1_2(&tls(&world.ca, "old", Role::Client));
    for _ in 0..2 {
        assert!(sees_topic(world.kafka_with(config.clone()).await).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_wins_over_a_certificate_but_only_as_the_first_request() {
    let world = start().await;
    let host = tls(&world.ca, "host", Role::Client);
    let mut both = choose_on(world.kafka_tls(&host).await, "PLAIN", 1).await;
    say(&mut both, "\0ann\0secret").await.unwrap();
    assert!(sees_topic(both).await);
    let mut guessing = choose_on(world.kafka_tls(&host).await, "PLAIN", 1).await;
    assert!(say(&mut guessing, "\0ann\0guess").await.is_err());

    let mut late = world.kafka_tls(&host).await;
    late.call(12, &MetadataRequest::default()).await;
    let handshake = SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
    assert_eq!(late.call(1, &handshake).await.error_code, 34);
    assert!(!sees_topic(late).await);
}
