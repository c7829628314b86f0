//! The errors for unknown topics, untrusted certificates, bad settings and unreachable servers.

use crate::double::{Cluster, TOPIC, TailFate};
use crate::helpers::*;
use seamlog::{Client, ConsumeError, Error, ErrorCode, Offset, ReadFrom};
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, Acceptor, QuicConfig};
use seamlog_transport::{Role, TlsMaterial};
use std::assert_matches;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_missing_topic_range_or_offset() {
    let cluster = Cluster::start(2, 1).await;
    let client = cluster.client();
    let error = client.producer("nothing").build().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopic), "{error}");
    let error = client.consumer("nothing").build().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownTopic), "{error}");
    let error = client.offsets(TOPIC, 9).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UnknownRange), "{error}");

    let error = client.consumer(TOPIC).range(9).build().await.unwrap_err();
    assert!(error.to_string().contains("has no range 9"), "{error}");
    let mut too_high = start_consumer(
        client
            .consumer(TOPIC)
            .range(0)
            .from(ReadFrom::Offset(Offset(5))),
    )
    .await;
    let error = too_high.next().await.unwrap().unwrap_err();
    assert!(
        matches!(error, ConsumeError::OffsetOutOfRange { range: 0, .. }),
        "{error}"
    );
    assert!(too_high.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_from_another_ca_is_not_authorized() {
    let cluster = Cluster::start(1, 2).await;
    let other = DevCa::create(cluster.dir.path().join("other")).unwrap();
    other.issue("client", Role::Client).unwrap();
    // The client finds out before dialing that its own CA did not sign its certificate.
    let mut config = cluster.config();
    let mut mixed = other.paths("client");
    mixed.ca = cluster.ca.ca_cert();
    config.tls = mixed.into();
    assert_matches!(Client::new(config), Err(Error::Tls(_)));
    // If the client also trusts only the other CA, the handshake fails.
    let mut config = cluster.config();
    config.tls = other.paths("client").into();
    let client = Client::new(config).unwrap();
    let error = client.offsets(TOPIC, 0).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotAuthorized), "{error}");
    let error = client.consumer(TOPIC).range(0).build().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotAuthorized), "{error}");
    assert!(cluster.ranges[0].values().is_empty());
}

/// A router with another CA accepts the dial and rejects the client a moment later. The client
/// tries the next router, and fails only when all have rejected it.
#[tokio::test(flavor = "multi_thread")]
async fn one_router_that_rejects_the_certificate_is_skipped() {
    let cluster = Cluster::start(1, 1).await;
    let other = DevCa::create(cluster.dir.path().join("other")).unwrap();
    other.issue("router-9", Role::Router).unwrap();
    let tls = TlsMaterial::load(&other.paths("router-9"))
        .unwrap()
        .with_greetings();
    let strange =
        quic::endpoint("127.0.0.1:0".parse().unwrap(), &tls, &QuicConfig::default()).unwrap();
    let _accepting = Acceptor::new(strange.clone(), Duration::from_secs(5));
    let mut config = cluster.config();
    let mut files = cluster.ca.paths("client");
    files.ca = cluster.dir.path().join("both.crt");
    let both =
        [cluster.ca.ca_cert(), other.ca_cert()].map(|path| std::fs::read_to_string(path).unwrap());
    std::fs::write(&files.ca, both.concat()).unwrap();
    config.tls = files.into();
    let addr = strange.local_addr().unwrap();
    config.routers.push(peer("router-9", addr));
    // Each client starts with a random router.
    for n in 0..8 {
        let client = Client::new(config.clone()).unwrap();
        let producer = start_producer(client.producer(TOPIC).linger(Duration::ZERO)).await;
        assert_eq!(write(&producer, "x").await.unwrap().offset, Offset(n));
        let mut consumer = start_consumer(client.consumer(TOPIC).range(0).follow(false)).await;
        assert_eq!(consumer.next().await.unwrap().unwrap().offset, Offset(0));
    }
    config.routers.retain(|router| router.name == "router-9");
    let client = Client::new(config).unwrap();
    let error = client.offsets(TOPIC, 0).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::NotAuthorized), "{error}");
}

/// Regression: admin calls retried a rejected certificate until their deadline. If the client
/// rejects metad, it has sent nothing and the error is definite. metad rejects the client only
/// after the handshake, and that alert can be lost, so this error may be indeterminate.
#[tokio::test(flavor = "multi_thread")]
async fn administration_without_trust_fails_at_once() {
    let cluster = Cluster::start(1, 1).await;
    let other = DevCa::create(cluster.dir.path().join("other")).unwrap();
    other.issue("client", Role::Client).unwrap();
    let mut distrusting = cluster.config();
    distrusting.tls = other.paths("client").into();
    // This client trusts both CAs, but metad does not know the CA that signed its certificate.
    let mut distrusted = distrusting.clone();
    let mut files = other.paths("client");
    files.ca = cluster.dir.path().join("both.crt");
    let both =
        [cluster.ca.ca_cert(), other.ca_cert()].map(|path| std::fs::read_to_string(path).unwrap());
    std::fs::write(&files.ca, both.concat()).unwrap();
    distrusted.tls = files.into();
    let refused = "our certificate was refused";
    for (mut config, remedy) in [(distrusting, "check the CA"), (distrusted, refused)] {
        config.request_timeout_ms = 600_000;
        let admin = Client::new(config).unwrap().operator();
        let call = admin.create_topic("new", seamlog::unstable::TopicConfig::default());
        let error = in_time(call).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::NotAuthorized), "{error}");
        assert!(
            remedy == refused || error.certainty() == seamlog::Certainty::Definite,
            "{error}"
        );
        assert!(!error.is_retryable(), "{error}");
        let text = error.to_string();
        assert!(
            text.contains(remedy) && text.contains(&cluster.metad.to_string()),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_metad_gives_a_definite_error_with_all_addresses() {
    let cluster = Cluster::start(1, 1).await;
    let mut config = cluster.config();
    config.request_timeout_ms = 5_000;
    // Binding ports and dropping the listeners gives addresses on which nobody listens.
    let listeners = [(); 3].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let addrs = listeners.map(|listener| listener.local_addr().unwrap());
    let member = |(id, addr)| peer(&format!("metad-{id}"), addr);
    config.metad = (1..).zip(addrs).map(member).collect();
    let admin = Client::new(config).unwrap().operator();
    let error = admin
        .create_topic("new", seamlog::unstable::TopicConfig::default())
        .await
        .unwrap_err();
    assert_eq!(error.certainty(), seamlog::Certainty::Definite, "{error}");
    assert!(error.is_retryable(), "{error}");
    for addr in addrs {
        assert!(error.to_string().contains(&addr.to_string()), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_cannot_work_are_refused_at_once() {
    let cluster = Cluster::start(1, 1).await;
    let good = cluster.config();
    let mut nobody = good.clone();
    nobody.metad.clear();
    nobody.routers.clear();
    assert_matches!(Client::new(nobody), Err(Error::NoPeers(_)));
    let mut no_file = good.clone();
    no_file.tls = cluster.ca.paths("absent").into();
    let error = Client::new(no_file).unwrap_err().to_string();
    assert!(error.contains("absent.crt"), "{error}");
    // Admin calls need no router, but a producer does.
    let mut no_router = good;
    no_router.routers.clear();
    let client = Client::new(no_router).unwrap();
    client.operator().status().await.unwrap();
    let error = client.producer(TOPIC).build().await.unwrap_err();
    assert!(error.to_string().contains("router"), "{error}");
}

/// Regression: routers opened each stream and then refused or fell silent. Every opening reset the
/// time limit, so a consumer that does not follow waited forever.
#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_does_not_follow_gives_up_on_a_tail_that_brings_nothing() {
    for fate in [TailFate::Refused, TailFate::Silent] {
        let cluster = Cluster::start(1, 2).await;
        let producer = start_producer(cluster.producer()).await;
        for n in 0..2 {
            write(&producer, n.to_string()).await.unwrap();
        }
        cluster.on_tail(move |count| if count == 0 { TailFate::Served } else { fate });
        let client = cluster.client_with_timeout(5_000);
        let mut bounded = start_consumer(client.consumer(TOPIC).range(0).follow(false)).await;
        let first = in_time(bounded.next()).await.unwrap().unwrap();
        assert_eq!(first.offset, Offset(0), "the readable part comes first");
        let error = in_time(bounded.next()).await.unwrap().unwrap_err();
        let why = if fate == TailFate::Refused {
            "on purpose"
        } else {
            "is silent"
        };
        assert!(
            matches!(error, ConsumeError::Unavailable { range: 0, .. }),
            "{error}"
        );
        assert!(error.to_string().contains(why), "{error}");
    }
}

/// A consumer that follows waits for the cluster to return instead.
#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_does_not_follow_gives_up_on_a_dead_cluster() {
    let mut cluster = Cluster::start(1, 1).await;
    let producer = start_producer(cluster.client().producer(TOPIC)).await;
    write(&producer, "x").await.unwrap();
    let mut config = cluster.hasty_config();
    config.request_timeout_ms = 1_000;
    let client = Client::new(config).unwrap();
    let mut bounded = start_consumer(client.consumer(TOPIC).range(0).follow(false)).await;
    let mut following = start_consumer(client.consumer(TOPIC).range(0)).await;
    cluster.kill(0);
    let error = bounded.next().await.unwrap().unwrap_err();
    assert!(
        matches!(error, ConsumeError::Unavailable { range: 0, .. }),
        "{error}"
    );
    let waited = tokio::time::timeout(Duration::from_millis(1_500), following.next()).await;
    assert!(waited.is_err(), "{waited:?}");
    cluster.revive(0).await;
    assert_eq!(following.next().await.unwrap().unwrap().offset, Offset(0));
}
