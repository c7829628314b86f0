//! Tests that unfinished handshakes keep nobody out.

use crate::grpc;
use crate::world::{World, any_port, dial, eventually, soon};
use seam_transport::Role;
use seam_transport::grpc::GrpcConfig;
use seam_transport::quic::{self, Acceptor, QuicConfig};
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket};

/// No handshake times out during a test.
const HOUR_MS: u64 = 3_600_000;
const STRANGERS: usize = 300;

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
    let (world, config) = (World::new(), QuicConfig::default());
    let tls = world.member("segd-1", Role::Segd);
    let server = quic::endpoint(any_port(), &tls, &config).unwrap();
    let mut acceptor = Acceptor::guarded(server.clone(), &tls, Duration::from_millis(HOUR_MS));
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    // The server gets the first packet of each dial from this socket, which never answers.
    let forger = UdpSocket::bind(any_port()).await.unwrap();
    let (mut packet, mut dials) = ([0; 16_384], Vec::new());
    for _ in 0..150 {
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
    let (world, config) = (World::new(), QuicConfig::default());
    let tls = world.member("segd-1", Role::Segd);
    let server = quic::endpoint(any_port(), &tls, &config).unwrap();
    let acceptor = Acceptor::guarded(server.clone(), &tls, Duration::from_millis(HOUR_MS));
    let client = quic::client_endpoint(&world.member("router-1", Role::Router), &config).unwrap();
    let (tap, mut packet) = (UdpSocket::bind(any_port()).await.unwrap(), [0_u8; 16_384]);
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
