//! Tests logins by OAUTHBEARER: their renewal, their end, and providers in trouble.

use super::client::KafkaClient;
use super::connection::long_fetch;
use super::login::{choose, plain, say, sees_topic};
use super::produce::{only, request};
use crate::client::batch;
use crate::provider::Provider;
use crate::world::{World, wait_for};
use kafka_protocol::messages::{
    FetchRequest, MetadataRequest, ProduceRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use router_token::signer::Signer;
use serde_json::json;
use std::time::Instant;

/// The life of a token that a test outlasts. A login on a busy machine fits into it.
const SHORT_MS: u64 = 4_000;

fn message(acts_as: &str, token: &str) -> String {
    format!("n,{acts_as},\x01auth=Bearer {token}\x01\x01")
}

fn authenticate(message: String) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest::default().with_auth_bytes(message.into())
}

fn handshake(mechanism: &'static str) -> SaslHandshakeRequest {
    SaslHandshakeRequest::default().with_mechanism(mechanism.into())
}

/// Returns the lifetime of the login, or the reason of its refusal in two steps.
async fn show(client: &mut KafkaClient, message: String) -> Result<i64, String> {
    let answer = client.call(2, &authenticate(message)).await;
    assert_eq!(answer.error_code, 0);
    if answer.auth_bytes.is_empty() {
        return Ok(answer.session_lifetime_ms);
    }
    assert_eq!(answer.auth_bytes, r#"{"status":"invalid_token"}"#);
    Err(say(client, "\x01").await.unwrap_err())
}

async fn log_in(world: &World, token: &str) -> Result<KafkaClient, String> {
    let mut client = choose(world, "OAUTHBEARER", 1).await;
    show(&mut client, message("", token)).await?;
    Ok(client)
}

async fn renew(client: &mut KafkaClient, token: &str) -> Result<i64, String> {
    assert_eq!(
        client.call(1, &handshake("OAUTHBEARER")).await.error_code,
        0
    );
    show(client, message("", token)).await
}

async fn start() -> (Provider, World) {
    let provider = Provider::start().await;
    let world = provider.world(|_| {}).await;
    world.await_metric("oidc_keys", 1).await;
    (provider, world)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_gives_the_rights_of_its_name_and_of_no_other() {
    let (provider, world) = start().await;
    let mut large = provider.claims("ann", 86_400_000);
    large["groups"] = "g".repeat(20_000).into();
    let large = provider.state().signer.sign(&large);
    assert!(sees_topic(log_in(&world, &large).await.unwrap()).await);
    assert!(!sees_topic(log_in(&world, &provider.token("bob")).await.unwrap()).await);
    let token = provider.token("ann");
    for (acts_as, passes) in [("a=ann", true), ("a=oidc:ann", true), ("a=bob", false)] {
        let mut client = choose(&world, "OAUTHBEARER", 1).await;
        let lifetime_ms = show(&mut client, message(acts_as, &token)).await;
        assert_eq!(lifetime_ms.is_ok(), passes, "{acts_as}");
        assert!(
            lifetime_ms
                .iter()
                .all(|it| (3_500_000..=3_600_000).contains(it))
        );
    }
    let header = json!({ "alg": "ES256", "kid": "own", "jku": provider.url("/evil") });
    let dialing = Signer::new("own").sign_with(&header, &provider.claims("ann", 60_000));
    let refusal = log_in(&world, &dialing).await.err().unwrap();
    assert!(refusal.contains("header") && !refusal.contains(&dialing[..20]));
    assert!(!provider.state().requests.contains(&"/evil".to_owned()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_prefix_a_token_does_not_pass_for_a_user_with_a_password() {
    let provider = Provider::start().await;
    let world = provider
        .world(|it| it.oidc.as_mut().unwrap().prefix.clear())
        .await;
    let refusal = log_in(&world, &provider.token("bob")).await.err().unwrap();
    assert!(refusal.contains("a user with a password"), "{refusal}");
    let mut earlier = log_in(&world, &provider.token("eve")).await.unwrap();
    let user = seamlog_transport::scram::new_user("eve", "secret");
    let change = seamlog_wire::policy::PolicyChange::SetUser(user.into());
    world
        .publish(seamlog_wire::meta::MetaItem::Policy(change))
        .await;
    earlier.expect_closed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_record_moves_after_the_deadline_until_the_client_renews() {
    let (provider, world) = start().await;
    let short = || provider.token_for("ann", SHORT_MS);
    let mut old = choose(&world, "OAUTHBEARER", 0).await;
    let bare = message("", &short());
    old.send_bytes(&[&(bare.len() as u32).to_be_bytes(), bare.as_bytes()].concat())
        .await;
    assert!(old.receive_bytes().await.is_empty());
    let mut silent = log_in(&world, &short()).await.unwrap();
    let mut reader = log_in(&world, &short()).await.unwrap();
    reader.send(12, &long_fetch()).await;
    let ended = reader.receive::<FetchRequest>(12).await;
    assert!(ended.error_code == 0 && ended.responses.is_empty());
    for client in [&mut old, &mut silent] {
        client.send(9, &request(-1, batch(1, 9, None))).await;
        client.expect_closed().await;
    }
    assert_eq!(world.node.end(1), 0);
    renew(&mut reader, &provider.token("ann")).await.unwrap();
    let written = reader.call(9, &request(-1, batch(1, 9, None))).await;
    assert_eq!(only(written).error_code, 0);
    let fetched = reader.call(12, &long_fetch()).await;
    assert!(
        fetched.responses[0].partitions[0]
            .records
            .iter()
            .any(|it| !it.is_empty())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewal_follows_the_pending_acks_and_changes_nobody() {
    let (provider, world) = start().await;
    let mut writer = log_in(&world, &provider.token("ann")).await.unwrap();
    world.node.withhold_acks(true);
    writer.send(9, &request(-1, batch(1, 9, None))).await;
    writer.send(1, &handshake("OAUTHBEARER")).await;
    wait_for("the batch", async || world.node.end(1) == 1).await;
    world.node.withhold_acks(false);
    assert_eq!(
        only(writer.receive::<ProduceRequest>(9).await).error_code,
        0
    );
    writer.receive::<SaslHandshakeRequest>(1).await;
    let shorter = message("", &provider.token_for("ann", 600_000));
    assert!(show(&mut writer, shorter).await.unwrap() <= 600_000);

    let refusal = renew(&mut writer, &provider.token("bob"))
        .await
        .unwrap_err();
    assert!(refusal.contains("same principal"), "{refusal}");
    let mut client = log_in(&world, &provider.token("ann")).await.unwrap();
    client.call(1, &handshake("PLAIN")).await;
    assert!(say(&mut client, "\0bob\0secret").await.is_err());
    let mut client = log_in(&world, &provider.token("ann")).await.unwrap();
    client.call(1, &handshake("OAUTHBEARER")).await;
    client.send(12, &MetadataRequest::default()).await;
    client.expect_closed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_keys_cause_one_fetch_in_ten_seconds_and_a_withdrawn_key_ends_its_sessions() {
    let began = Instant::now();
    let (provider, world) = start().await;
    let mut old = log_in(&world, &provider.token("ann")).await.unwrap();
    let mut user = plain(&world, "bob", "secret").await.unwrap();
    provider.state().signer = Signer::new("second");
    let mut flood = Vec::new();
    for number in 0..200 {
        let token = Signer::new(&number.to_string()).sign(&provider.claims("ann", 60_000));
        let mut client = choose(&world, "OAUTHBEARER", 1).await;
        client.send(2, &authenticate(message("", &token))).await;
        flood.push(client);
    }
    assert!(plain(&world, "bob", "secret").await.is_ok());
    world.await_metric("oidc_fetches", 2).await;
    old.expect_closed().await;
    assert!(sees_topic(log_in(&world, &provider.token("ann")).await.unwrap()).await);
    user.call(12, &MetadataRequest::default()).await;
    let fetches = provider
        .state()
        .requests
        .iter()
        .filter(|it| *it == "/keys")
        .count();
    assert!(
        fetches as u64 <= 1 + began.elapsed().as_secs() / 10,
        "{fetches}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_provider_that_hangs_ends_no_session_and_stops_no_login_under_a_known_key() {
    let (provider, world) = start().await;
    let mut client = log_in(&world, &provider.token("ann")).await.unwrap();
    provider.state().trouble = Some(String::new());
    let unknown = Signer::new("other").sign(&provider.claims("ann", 60_000));
    let mut stranger = choose(&world, "OAUTHBEARER", 1).await;
    stranger.send(2, &authenticate(message("", &unknown))).await;
    stranger.expect_closed().await;
    world.await_metric("oidc_fetch_failures", 1).await;
    renew(&mut client, &provider.token("ann")).await.unwrap();
    assert!(sees_topic(client).await);
    assert!(log_in(&world, &provider.token("ann")).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_that_starts_without_keys_refuses_nobody_and_serves_passwords() {
    let troubles = [
        "HTTP/1.1 302 Found\r\nlocation: /evil\r\n\r\n".to_owned(),
        format!("HTTP/1.1 200 OK\r\n\r\n{}", " ".repeat(300 << 10)),
        "HTTP/1.1 200 OK\r\n\r\n{\"issuer\":\"other\",\"jwks_uri\":\"/evil\"}".to_owned(),
    ];
    let starts = troubles.map(async |trouble| {
        let provider = Provider::start().await;
        provider.state().trouble = Some(trouble);
        let world = provider.world(|_| {}).await;
        let mut client = choose(&world, "OAUTHBEARER", 1).await;
        client
            .send(2, &authenticate(message("", &provider.token("ann"))))
            .await;
        client.expect_closed().await;
        assert!(plain(&world, "bob", "secret").await.is_ok());
        provider.state().trouble = None;
        world.await_metric("oidc_keys", 1).await;
        assert!(log_in(&world, &provider.token("ann")).await.is_ok());
        assert!(!provider.state().requests.contains(&"/evil".to_owned()));
    });
    futures::future::join_all(starts).await;
}
