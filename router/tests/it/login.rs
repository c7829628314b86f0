//! Attacks on the logins of the QUIC listener (ADR 124).

use crate::client::{TestStream, batch};
use crate::provider::Provider;
use crate::world::{TIMEOUT, World, tls};
use futures::FutureExt;
use futures::future::join_all;
use quinn::{Connection, ConnectionError, VarInt};
use router::LoginMethod;
use router_token::signer::Signer;
use seamlog_transport::quic::{self, ConnectError, QuicConfig, code};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::{Role, TlsMaterial, TlsPaths};
use seamlog_wire::ErrorCode;
use seamlog_wire::frame::Frame;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::policy::PolicyChange;
use std::assert_matches;
use tokio::time::timeout;

fn without_certificate(world: &World) -> TlsMaterial {
    TlsMaterial::load(&TlsPaths::ca_only(world.ca.ca_cert())).unwrap()
}

async fn dial_with(world: &World, tls: &TlsMaterial) -> Result<Connection, ConnectError> {
    let endpoint = quic::client_endpoint(tls, &QuicConfig::default()).unwrap();
    let addr = world.server.local_addr().unwrap().to_string();
    quic::connect(&endpoint, &addr, "router-1", TIMEOUT).await
}

async fn stranger(world: &World) -> Connection {
    let tls = without_certificate(world).logging_in();
    dial_with(world, &tls).await.unwrap()
}

/// Returns the router's answer, or `None` if the stream or the connection ends without one.
async fn ask(connection: &Connection, request: ToRouter, payload: &str) -> Option<FromRouter> {
    let (send, recv) = connection.open_bi().await.ok()?;
    let frame = Frame::new(request).payload(payload.to_owned().into());
    let mut writer = FrameWriter::new(send);
    writer.write(&frame).await.ok()?;
    writer.finish().ok()?;
    let answer = timeout(TIMEOUT, FrameReader::new(recv).read()).await;
    Some(answer.unwrap().ok()??.msg)
}

/// Returns the principal that the login gives.
async fn show(connection: &Connection, user: Option<&str>, secret: &str) -> Option<String> {
    let user = user.map(str::to_owned);
    match ask(connection, ToRouter::Login { user }, secret).await? {
        FromRouter::LoggedIn { principal, .. } => Some(principal),
        _ => None,
    }
}

async fn log_in_on(connection: Connection, user: Option<&str>, secret: &str) -> Connection {
    show(&connection, user, secret).await.unwrap();
    let any = Default::default();
    quic::greet_at(&connection, &any, "", "").await.unwrap();
    connection
}

async fn log_in(world: &World, user: Option<&str>, secret: &str) -> Connection {
    log_in_on(stranger(world).await, user, secret).await
}

/// Waits until the router closes the connection with `code`, and returns its reason.
async fn expect_close(connection: &Connection, code: VarInt) -> String {
    match timeout(TIMEOUT, connection.closed()).await.unwrap() {
        ConnectionError::ApplicationClosed(it) if it.error_code == code => {
            String::from_utf8_lossy(&it.reason).into()
        }
        other => panic!("{other}"),
    }
}

fn produce() -> ToRouter {
    ToRouter::ProduceOpen {
        topic: "t".to_owned(),
        topic_id: None,
        range_index: 0,
        transactional_id: None,
    }
}

async fn start() -> (Provider, World) {
    let provider = Provider::start().await;
    let world = provider.world(|_| {}).await;
    world.await_metric("oidc_keys", 1).await;
    (provider, world)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_gives_the_rights_of_its_name_and_a_whole_window() {
    let (provider, world) = start().await;
    for (user, secret) in [(Some("bob"), "secret"), (None, &provider.token("ann"))] {
        let connection = log_in(&world, user, secret).await;
        let mut streams = Vec::new();
        for _ in 0..20 {
            streams.push(TestStream::open(&connection, produce()).await);
        }
        for stream in &mut streams {
            assert_matches!(stream.next().await.msg, FromRouter::ProduceOpened { .. });
        }
        streams[0].commit(0, batch(1, 500_000, None)).await;
    }
    let other = log_in(&world, None, &provider.token("bob")).await;
    let refusal = TestStream::open(&other, produce())
        .await
        .expect_error()
        .await;
    assert!(refusal.code == ErrorCode::NotAuthorized && refusal.detail.contains("User:oidc:bob"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn before_its_login_a_connection_can_only_log_in_and_only_once() {
    let (_provider, world) = start().await;
    let login = ToRouter::Login { user: None };
    for (request, payload) in [
        (produce(), String::new()),
        (ToRouter::Loads, String::new()),
        (ToRouter::WhoAmI, String::new()),
        (ToRouter::MetadStatus { timeout_ms: 1 }, String::new()),
        (login.clone(), "x".repeat(33 << 10)),
        (login, "no token".to_owned()),
    ] {
        let connection = stranger(&world).await;
        assert_eq!(ask(&connection, request, &payload).await, None);
        expect_close(&connection, code::NOT_AUTHORIZED).await;
    }
    for (user, password) in [("bob", "guess"), ("nobody", "secret")] {
        let connection = stranger(&world).await;
        assert_eq!(show(&connection, Some(user), password).await, None);
        let reason = expect_close(&connection, code::NOT_AUTHORIZED).await;
        assert_eq!(reason, "the user name or the password is wrong");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_gets_one_stream_few_bytes_ten_seconds_and_no_greeting() {
    let (_provider, world) = start().await;
    let connection = stranger(&world).await;
    let _first = connection.open_bi().await.unwrap();
    assert!(connection.open_bi().now_or_never().is_none());
    let mut flood = connection.open_uni().await.unwrap();
    let mut sent = 0;
    while let Ok(written) = flood.write(&[0; 4096]).await {
        sent += written;
        assert!(sent <= 40 << 10);
    }
    assert!(
        expect_close(&connection, code::CANCELLED)
            .await
            .contains("timed out")
    );
    assert!(connection.accept_uni().await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_strangers_lose_their_slots_and_keep_nobody_out() {
    let provider = Provider::start().await;
    let world = provider.world(|it| it.limits.memory_bytes = 64 << 20).await;
    let mut strangers = Vec::new();
    for _ in 0..40 {
        strangers.push(stranger(&world).await);
    }
    let first = timeout(TIMEOUT, strangers[0].closed()).await.unwrap();
    assert_matches!(first, ConnectionError::ApplicationClosed(_));
    log_in(&world, Some("bob"), "secret").await;
    assert!(
        strangers
            .iter()
            .filter(|it| it.close_reason().is_none())
            .count()
            <= 33
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dialer_without_a_certificate_gets_in_only_by_a_login_that_the_router_takes() {
    let provider = Provider::start().await;
    let world = provider
        .world(|it| it.logins.retain(|it| *it != LoginMethod::Password))
        .await;
    let bare = without_certificate(&world);
    for tls in [bare.with_greetings(), bare] {
        let connection = dial_with(&world, &tls).await.unwrap();
        expect_close(&connection, code::NOT_AUTHORIZED).await;
    }
    let connection = stranger(&world).await;
    assert_eq!(show(&connection, Some("bob"), "secret").await, None);
    assert!(
        expect_close(&connection, code::NOT_AUTHORIZED)
            .await
            .contains("`logins`")
    );

    let default = World::start(|_| {}).await;
    let refusal = dial_with(&default, &without_certificate(&default).logging_in()).await;
    assert!(
        refusal
            .unwrap_err()
            .to_string()
            .contains("only certificates")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_connection_becomes_another_principal() {
    let (provider, world) = start().await;
    let ann = provider.token("ann");
    for (user, secret) in [
        (None, provider.token("eve")),
        (Some("bob"), "secret".to_owned()),
    ] {
        let connection = log_in(&world, None, &ann).await;
        assert_eq!(
            show(&connection, None, &ann).await.unwrap(),
            "User:oidc:ann"
        );
        assert_eq!(show(&connection, user, &secret).await, None);
        expect_close(&connection, code::NOT_AUTHORIZED).await;
    }
    assert_eq!(show(&world.client, None, &ann).await, None);
    expect_close(&world.client, code::NOT_AUTHORIZED).await;

    // A certificate beside a login adds nothing, whatever its role.
    let peer = tls(&world.ca, "router-2", Role::Router).logging_in();
    let connection = dial_with(&world, &peer).await.unwrap();
    let connection = log_in_on(connection, Some("bob"), "secret").await;
    let expected = FromRouter::LoggedIn {
        principal: "User:bob".to_owned(),
        lifetime_ms: None,
    };
    assert_eq!(ask(&connection, ToRouter::WhoAmI, "").await, Some(expected));
    let change = PolicyChange::RemoveUser("bob".to_owned());
    world.publish(MetaItem::Policy(change)).await;
    expect_close(&connection, code::SHUTDOWN).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewals_that_wait_for_a_key_stay_within_the_share_of_their_principal() {
    let provider = Provider::start().await;
    // A principal's connections get 1 MiB. The router charges each 30 KB token twice, because its
    // check holds a copy, so 25 renewals exceed that only if the router charges them.
    let world = provider.world(|it| it.limits.memory_bytes = 4 << 20).await;
    world.await_metric("oidc_keys", 1).await;
    let connection = log_in(&world, None, &provider.token("ann")).await;
    provider.state().trouble = Some(String::new());
    let mut claims = provider.claims("ann", 60_000);
    claims["padding"] = "x".repeat(22 << 10).into();
    let token = Signer::new("unknown").sign(&claims);
    let renewals = (0..25).map(|_| ask(&connection, ToRouter::Login { user: None }, &token));
    let is_overloaded = |answer: &Option<FromRouter>| match answer {
        Some(FromRouter::Error { error }) => error.code == ErrorCode::Overloaded,
        _ => false,
    };
    let answers = join_all(renewals).await;
    // The router refuses a renewal, or closes the connection if it has not read all tokens yet.
    // The client sees a reset if it misses the packet that closes the connection.
    match connection.close_reason() {
        None => assert!(answers.iter().any(is_overloaded), "{answers:?}"),
        Some(ConnectionError::Reset) => {}
        Some(_) => _ = expect_close(&connection, code::OVERLOADED).await,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_ends_its_connection_unless_the_client_renews() {
    let (provider, world) = start().await;
    let renewed = log_in(&world, None, &provider.token_for("ann", 4_000)).await;
    show(&renewed, None, &provider.token("ann")).await.unwrap();
    let lapsed = log_in(&world, None, &provider.token_for("ann", 4_000)).await;
    let tail = TestStream::tail(&renewed, TailFrom::Earliest, true).await;
    let mut tail = tail.expect_start(0).await;
    assert!(
        expect_close(&lapsed, code::SHUTDOWN)
            .await
            .contains("expired")
    );
    let mut writer = TestStream::open(&renewed, produce()).await;
    writer.next().await;
    writer.commit(0, batch(1, 9, None)).await;
    tail.expect_records(0..1).await;
}
