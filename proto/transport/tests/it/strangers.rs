//! Tests that unfinished handshakes keep nobody out.

use crate::grpc;
use crate::world::{World, any_port, dial, eventually, soon};
use seamlog_transport::Role;
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::quic::{self, Acceptor, QuicConfig};
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket};

/// No handshake times out during a test.
const HOUR_MS: u64 = 3_600_000;
const STRANGERS: usize = 300;

fn never_idle() -> QuicConfig {
    QuicConfig {
        idle_timeout_ms: HOUR_MS,
        ..QuicConfig::default()
    }
}

#[tokio::test]
async fn silent_sockets_keep_nobody_from_metad() {
    let world = World::new();
    let config = GrpcConfig {
        connect_timeout_ms: HOUR_MS,
        ..GrpcConfig::default()
    };
    let server = grpc::serve(&world.member("metad-1", Role::Metad), config).await;
    let mut silent = Vec::new();
    for _ in 0..STRANGERS {
        silent.push(TcpStream::connect(&server.addr).await.unwrap());
    }
    let channel = grpc::dial(&server, &world.member("router-1", Role::Router));
    grpc::call(&channel, "/whoami").await.unwrap();
}

#[tokio::test]
async fn unproven_addresses_get_only_half_the_slots() {
    let world = World::new();
    let config = never_idle();
    let tls = world.member("segd-1", Role::Segd);
    let server = quic::endpoint(any_port(), &tls, &config).unwrap();
    let mut acceptor = Acceptor::guarded(server.clone(), &tls, Duration::from_millis(HOUR_MS));
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    // The server gets the first packet of each dial from this socket, which never answers.
    let forger = UdpSocket::bind(any_port()).await.unwrap();
    let mut packet = [0; 16_384];
    let mut dials = Vec::new();
    for sent in 0..150 {
        eventually("it has begun", || {
            server.open_connections() >= sent.min(128)
        })
        .await;
        let tap = UdpSocket::bind(any_port()).await.unwrap();
        let dialing = client.connect(tap.local_addr().unwrap(), "segd-1").unwrap();
        let (bytes, _) = soon("a first packet", tap.recv_from(&mut packet))
            .await
            .unwrap();
        forger
            .send_to(&packet[..bytes], server.local_addr().unwrap())
            .await
            .unwrap();
        dials.push((dialing, tap));
    }
    eventually("the slots are half full", || {
        server.open_connections() >= 128
    })
    .await;
    let _dialed = dial(&client, &server, "segd-1").await.unwrap();
    let _accepted = soon("it is accepted", acceptor.accept()).await.unwrap();
    assert!(server.open_connections() <= 129);
}

#[tokio::test]
async fn after_many_failed_handshakes_a_dialer_must_prove_its_address() {
    let world = World::new();
    let config = QuicConfig::default();
    let tls = world.member("segd-1", Role::Segd);
    let server = quic::endpoint(any_port(), &tls, &config).unwrap();
    let acceptor = Acceptor::guarded(server.clone(), &tls, Duration::from_millis(HOUR_MS));
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    let tap = UdpSocket::bind(any_port()).await.unwrap();
    let mut packet = [0_u8; 16_384];
    let _dialing = client.connect(tap.local_addr().unwrap(), "segd-1").unwrap();
    let (bytes, _) = soon("a first packet", tap.recv_from(&mut packet))
        .await
        .unwrap();
    packet[bytes - 1] ^= 1;
    let forger = UdpSocket::bind(any_port()).await.unwrap();
    forger.connect(server.local_addr().unwrap()).await.unwrap();
    for sent in 1..=256 {
        forger.send(&packet[..bytes]).await.unwrap();
        eventually("it fails", || acceptor.failures().count() == sent).await;
    }
    forger.send(&packet[..bytes]).await.unwrap();
    soon("an answer", forger.recv(&mut packet)).await.unwrap();
    assert_eq!(packet[0] & 0xb0, 0xb0, "the answer is no Retry packet");
    dial(&client, &server, "segd-1").await.unwrap();
}

/// Returns the ids of the receiver and the sender from the long header of a QUIC packet.
fn connection_ids(packet: &[u8]) -> (&[u8], &[u8]) {
    let (receiver, rest) = packet[6..].split_at(packet[5].into());
    (receiver, &rest[1..][..rest[0].into()])
}

/// Regression: a busy router took a burst of dials in their order, and finished none before its
/// dialer had given up. The clients dialed again, and so the router never recovered.
#[tokio::test]
async fn the_newest_dial_of_a_burst_is_answered_first() {
    let world = World::new();
    let config = never_idle();
    let tls = world.member("segd-1", Role::Segd);
    let server = quic::endpoint(any_port(), &tls, &config).unwrap();
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    let forger = UdpSocket::bind(any_port()).await.unwrap();
    forger.connect(server.local_addr().unwrap()).await.unwrap();
    let mut packet = [0; 1200];
    let mut answer = [0; 16_384];
    let mut senders = Vec::new();
    let mut dials = Vec::new();
    for _ in 0..20 {
        let tap = UdpSocket::bind(any_port()).await.unwrap();
        let dialing = client.connect(tap.local_addr().unwrap(), "segd-1").unwrap();
        soon("a first packet", tap.recv(&mut packet)).await.unwrap();
        forger.send(&packet).await.unwrap();
        senders.push(connection_ids(&packet).1.to_vec());
        dials.push((dialing, tap));
    }
    // The endpoint itself answers an unknown version, and has then read the earlier packets.
    packet[1..5].fill(0x0a);
    forger.send(&packet).await.unwrap();
    soon("a refusal", forger.recv(&mut answer)).await.unwrap();

    let _acceptor = Acceptor::guarded(server.clone(), &tls, Duration::from_millis(HOUR_MS));
    while server.open_connections() == 0 {
        tokio::task::yield_now().await;
    }
    assert!(
        server.open_connections() < 8,
        "all handshakes began at once"
    );
    let (mut answered, mut retried) = (Vec::new(), Vec::new());
    while answered.len() + retried.len() < senders.len() {
        soon("an answer", forger.recv(&mut answer)).await.unwrap();
        let receiver = connection_ids(&answer).0.to_vec();
        if answer[0] & 0xb0 == 0xb0 {
            retried.push(receiver);
        } else if senders.contains(&receiver) && !answered.contains(&receiver) {
            answered.insert(0, receiver);
        }
    }
    assert_eq!((&answered[..], &retried[..]), senders.split_at(16));
}
