//! Tests who may connect over QUIC, and the limits of a connection.

use crate::world::{PATIENCE, World, any_port, crosses, dial, eventually, pair, soon};
use quinn::Endpoint;
use quinn::crypto::rustls::QuicClientConfig;
use seamlog_transport::quic::{self, Acceptor, ConnectError, QuicConfig, peer_principal};
use seamlog_transport::stream::{StreamError, open_bi, open_uni};
use seamlog_transport::{Role, TlsMaterial};
use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

struct Server {
    endpoint: Endpoint,
    acceptor: Acceptor,
}

fn serve(world: &World) -> Server {
    let config = QuicConfig::default();
    let endpoint =
        quic::endpoint(any_port(), &world.member("segd-1", Role::Segd), &config).unwrap();
    Server {
        acceptor: Acceptor::new(endpoint.clone(), config.handshake_timeout()),
        endpoint,
    }
}

impl Server {
    /// Checks that the server accepts the holder of `tls` and knows its principal.
    async fn welcomes(&mut self, tls: &TlsMaterial) {
        let client = quic::client_endpoint(tls, &QuicConfig::default()).unwrap();
        let dialed = dial(&client, &self.endpoint, "segd").await.unwrap();
        let accepted = soon("the server accepts", self.acceptor.accept())
            .await
            .unwrap();
        assert_eq!(accepted.principal, tls.principal());
        assert_eq!(
            peer_principal(&dialed).unwrap().to_string(),
            "segd-1 (segd)"
        );
        crosses(&dialed, &accepted.connection).await;
    }

    /// Checks that the server rejects `client` during or right after the handshake, and counts it.
    async fn turns_away(&mut self, client: &Endpoint) {
        let before = self.acceptor.failures().count();
        if let Ok(connection) = dial(client, &self.endpoint, "segd-1").await {
            let why = soon("the connection is closed", connection.closed()).await;
            assert!(
                matches!(why, quinn::ConnectionError::ConnectionClosed(_)),
                "{why}"
            );
        }
        eventually("the failure is counted", || {
            self.acceptor.failures().count() > before
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_verified_peers_get_in_and_the_rest_disturb_nobody() {
    let world = World::new();
    let mut server = serve(&world);
    let good = world.member("router-1", Role::Router);
    server.welcomes(&good).await;

    let config = QuicConfig::default();
    let mut nameless = Endpoint::client(any_port()).unwrap();
    let crypto =
        QuicClientConfig::try_from(world.nameless(seamlog_transport::tls::ALPN_QUIC)).unwrap();
    nameless.set_default_client_config(quinn::ClientConfig::new(Arc::new(crypto)));
    server.turns_away(&nameless).await;
    for tls in [world.foreigner(), world.expired()] {
        server
            .turns_away(&quic::client_endpoint(&tls, &config).unwrap())
            .await;
    }
    let mut other_protocol = Endpoint::client(any_port()).unwrap();
    let crypto = QuicClientConfig::try_from((*good.grpc_client()).clone()).unwrap();
    other_protocol.set_default_client_config(quinn::ClientConfig::new(Arc::new(crypto)));
    server.turns_away(&other_protocol).await;

    server.welcomes(&good).await;
}

/// A restarted server once lacked the key to reset old connections, so its peers waited for their
/// idle timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_comes_back_resets_the_connections_of_its_life_before() {
    let world = World::new();
    let tls = world.member("segd-1", Role::Segd);
    // Dropping this runtime sends no packet, just like killing a process.
    let first = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let material = tls.clone();
    let life = first.spawn(async move {
        let config = QuicConfig::default();
        let endpoint = quic::endpoint(any_port(), &material, &config).unwrap();
        let addr = endpoint.local_addr().unwrap();
        let mut acceptor = Acceptor::new(endpoint, config.handshake_timeout());
        let hold = async move {
            let mut held = Vec::new();
            while let Some(accepted) = acceptor.accept().await {
                held.push(accepted);
            }
        };
        (addr, tokio::spawn(hold))
    });
    let (addr, accepting) = life.await.unwrap();
    let client = quic::client_endpoint(
        &world.member("router-1", Role::Router),
        &QuicConfig::default(),
    )
    .unwrap();
    let dialed = quic::connect(&client, &addr.to_string(), "segd", PATIENCE)
        .await
        .unwrap();
    std::mem::forget(accepting);
    first.shutdown_background();
    let mut again = None;
    eventually("the address is free again", || {
        again = quic::endpoint(addr, &tls, &QuicConfig::default()).ok();
        again.is_some()
    })
    .await;
    // A packet that was already on its way may have drawn the reset.
    if let Ok(mut send) = open_uni(&dialed, PATIENCE).await {
        let _ = send.write_all(&[7; 4000]).await;
    }
    let why = soon("the connection is given up", dialed.closed()).await;
    assert!(matches!(why, quinn::ConnectionError::Reset), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_does_not_trust_any_server() {
    let world = World::new();
    let server = serve(&world);
    let config = QuicConfig::default();
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    let error = dial(&client, &server.endpoint, "segd-2").await.unwrap_err();
    assert!(
        matches!(&error, ConnectError::Handshake { server_name: name, .. } if name == "segd-2"),
        "{error}"
    );
    assert!(error.to_string().contains("same CA"), "{error}");

    let mut foreign_ca = world.ca.paths("router-1");
    foreign_ca.ca = world.other.ca_cert();
    let suspicious =
        quic::client_endpoint(&TlsMaterial::load_untrusted(&foreign_ca).unwrap(), &config).unwrap();
    let unknown = dial(&suspicious, &server.endpoint, "segd-1").await;
    assert_matches!(unknown, Err(ConnectError::Handshake { .. }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dialing_nobody_says_what_to_check() {
    let world = World::new();
    let client = quic::client_endpoint(
        &world.member("router-1", Role::Router),
        &QuicConfig::default(),
    )
    .unwrap();
    // This socket holds the port and never answers.
    let silent = std::net::UdpSocket::bind(any_port()).unwrap();
    let addr = silent.local_addr().unwrap().to_string();
    let error = quic::connect(&client, &addr, "segd-1", Duration::from_millis(200))
        .await
        .unwrap_err();
    assert!(
        matches!(error, ConnectError::Timeout { .. }) && error.to_string().contains(&addr),
        "{error}"
    );
    let error = quic::connect(&client, "no-port-here", "segd-1", PATIENCE)
        .await
        .unwrap_err();
    assert!(matches!(error, ConnectError::Resolve { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_past_the_limit_ends_at_the_deadline() {
    let config = QuicConfig {
        max_bidi_streams: 1,
        max_uni_streams: 1,
        ..QuicConfig::default()
    };
    let pair = pair(&config).await;
    let _first = open_bi(&pair.client, PATIENCE).await.unwrap();
    let error = open_bi(&pair.client, Duration::from_millis(50))
        .await
        .unwrap_err();
    assert!(matches!(error, StreamError::OpenTimeout { .. }), "{error}");
    // Unidirectional streams have a limit of their own.
    open_uni(&pair.client, PATIENCE).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_grow_to_the_bound_and_not_beyond() {
    let config = QuicConfig {
        max_mtu: 6500,
        ..QuicConfig::default()
    };
    let pair = pair(&config).await;
    // Path discovery needs traffic to send its probes.
    let client = pair.client.clone();
    let server = pair.server.clone();
    tokio::spawn(async move {
        while let Ok(mut receive) = server.accept_uni().await {
            receive.read_to_end(1 << 20).await.unwrap();
        }
    });
    let traffic = tokio::spawn(async move {
        loop {
            let mut send = open_uni(&client, PATIENCE).await.unwrap();
            send.write_all(&vec![1; 100_000]).await.unwrap();
            send.finish().unwrap();
            send.stopped().await.unwrap();
        }
    });
    eventually("the path carries large packets", || {
        pair.client.stats().path.current_mtu > 6000
    })
    .await;
    traffic.abort();
    assert!(pair.client.stats().path.current_mtu <= 6500);
    assert_eq!(pair.client.stats().path.black_holes_detected, 0);
}

/// Regression: each dial that lost a race made the server warn about certificates.
#[tokio::test]
async fn an_abandoned_dial_is_no_failed_handshake() {
    let world = World::new();
    let mut server = serve(&world);
    let tls = world.member("router-1", Role::Router);
    let client = quic::client_endpoint(&tls, &QuicConfig::default()).unwrap();
    // This socket passes the dialer's packets on and drops the answers, so the dial never ends.
    let one_way = tokio::net::UdpSocket::bind(any_port()).await.unwrap();
    let dialing = client
        .connect(one_way.local_addr().unwrap(), "segd-1")
        .unwrap();
    let to = server.endpoint.local_addr().unwrap();
    tokio::spawn(async move {
        let mut packet = vec![0; 1 << 16];
        while let Ok((len, from)) = one_way.recv_from(&mut packet).await {
            if from != to {
                one_way.send_to(&packet[..len], to).await.unwrap();
            }
        }
    });
    eventually("the handshake begins", || {
        server.endpoint.open_connections() == 1
    })
    .await;
    drop(dialing);
    soon("the handshake ends", server.endpoint.wait_idle()).await;
    server.welcomes(&tls).await;
    assert_eq!(server.acceptor.failures().count(), 0);
}
