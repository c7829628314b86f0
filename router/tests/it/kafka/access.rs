//! Tests whom the listener admits, and which of its settings the router refuses.

use super::client::KafkaClient;
use crate::world::{World, tls, wait_for};
use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest};
use router::{KafkaAuth, KafkaTls, RouterConfig};
use seamlog_service::settings::load_settings;
use seamlog_transport::pki::DevCa;
use seamlog_transport::{Role, TlsMaterial, TlsPaths};
use std::path::Path;

async fn start(auth: KafkaAuth, tls: Option<KafkaTls>) -> World {
    World::start_with(|config| {
        let kafka = config.kafka.as_mut().unwrap();
        (kafka.auth, kafka.tls) = (Some(auth), tls);
    })
    .await
}

async fn expect_served(mut client: KafkaClient) {
    let all = MetadataRequest::default().with_topics(None);
    assert_eq!(client.call(12, &all).await.topics.len(), 1);
}

/// Writes a certificate without a role that is its own CA.
fn self_signed(dir: &Path, name: &str) -> TlsPaths {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let [cert, key] = ["crt", "key"].map(|ending| dir.join(name).with_extension(ending));
    std::fs::write(&cert, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let ca = cert.clone();
    TlsPaths::new(ca, cert, key)
}

/// Loads the certificate of `holder` for a client that trusts `ca`.
fn trusting(ca: &Path, mut holder: TlsPaths) -> TlsMaterial {
    holder.ca = ca.to_owned();
    TlsMaterial::load_foreign(&holder).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mutual_tls_admits_only_the_clients_of_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let world = start(KafkaAuth::Mtls, None).await;
    let stranger = trusting(&world.ca.ca_cert(), self_signed(dir.path(), "stranger"));
    for refused in [stranger, tls(&world.ca, "segd-2", Role::Segd)] {
        world.kafka_tls(&refused).await.expect_closed().await;
    }
    let mut plain = world.kafka().await;
    plain.send(0, &ApiVersionsRequest::default()).await;
    plain.expect_closed().await;
    expect_served(world.kafka_tls(&tls(&world.ca, "app", Role::Client)).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_may_have_its_own_certificate_and_its_own_ca() {
    let dir = tempfile::tempdir().unwrap();
    let [server, app] = ["server", "app"].map(|name| self_signed(dir.path(), name));
    let (cert, key) = (server.cert, server.key);
    let files = KafkaTls { cert, key };
    let app_tls = trusting(&server.ca, app.clone());
    let open = start(KafkaAuth::None, Some(files.clone())).await;
    expect_served(open.kafka_tls(&app_tls).await).await;

    let world = World::start_with(|config| {
        config.tls.client_ca = Some(app.ca);
        let kafka = config.kafka.as_mut().unwrap();
        (kafka.auth, kafka.tls) = (Some(KafkaAuth::Mtls), Some(files));
    })
    .await;
    expect_served(world.kafka_tls(&app_tls).await).await;
    let native = trusting(&server.ca, world.ca.issue("app", Role::Client).unwrap());
    expect_served(world.kafka_tls(&native).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_certificate_ends_its_connections_at_both_listeners() {
    let world = start(KafkaAuth::Mtls, None).await;
    let thief = TlsMaterial::load(&world.ca.paths("caller")).unwrap();
    let mut open = world.kafka_tls(&thief).await;
    open.call(0, &ApiVersionsRequest::default()).await;
    world.ca.revoke("caller").unwrap();
    open.expect_closed().await;
    wait_for("the native connection ends", async || {
        world.client.close_reason().is_some()
    })
    .await;
    world.kafka_tls(&thief).await.expect_closed().await;
    expect_served(world.kafka_tls(&tls(&world.ca, "app", Role::Client)).await).await;
}

#[test]
fn an_open_or_unreachable_listener_is_a_mistake() {
    let dir = tempfile::tempdir().unwrap();
    let authority = DevCa::create(dir.path()).unwrap();
    let TlsPaths { ca, cert, key, .. } = authority.issue("router-1", Role::Router).unwrap();
    self_signed(dir.path(), "own");
    let load = |section: &str| {
        let text = format!(
            "metrics_listen = '127.0.0.1:7200'
            metad = [{{ name = 'metad-1', addr = 'm1:7100' }}]
            tls = {{ ca = {ca:?}, cert = {cert:?}, key = {key:?} }}
            kafka = {{ {section} }}"
        );
        let path = dir.path().join("router.toml");
        std::fs::write(&path, text).unwrap();
        load_settings::<RouterConfig>(&path)
    };
    let (local, all) = ("listen = '127.0.0.1:9092'", "listen = '0.0.0.0:9092'");
    let own = "tls.cert = 'own.crt', tls.key = 'own.key'";
    load(&format!("{local}, {own}")).unwrap();
    load(&format!("{all}, advertise = 'm1', auth = 'none'")).unwrap();
    for (section, wrong) in [
        (format!("{all}, advertise = 'm1'"), "kafka.auth:"),
        (format!("{all}, auth = 'mtls'"), "kafka.advertise:"),
        (format!("{local}, replicas = 0"), "kafka.replicas:"),
    ] {
        let error = load(&section).unwrap_err().to_string();
        assert!(error.contains(wrong), "{error}");
    }
}
