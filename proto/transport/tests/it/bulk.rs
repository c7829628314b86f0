//! Tests bulk connections: their streams, their bounds, and whom they admit.

use crate::world::{PATIENCE, World, any_port, eventually, expect_append, read, soon};
use bytes::Bytes;
use seamlog_transport::bulk::{ConnectError, Connection, Dialer, IncomingStreams, Listener};
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::handshake::HandshakeFailures;
use seamlog_transport::quic::{self, Acceptor, Greeter, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::{CertWatch, Role, TlsMaterial};
use seamlog_wire::frame::Frame;
use seamlog_wire::identity::ClusterId;
use seamlog_wire::msg::ToSegd;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

const WINDOW_BYTES: usize = 256 << 10;

fn cluster(id: u64) -> KnownCluster {
    let known = KnownCluster::default();
    known.learn(Some(ClusterId(id))).unwrap();
    known
}

fn append(seq: u64, bytes: usize) -> Frame<ToSegd> {
    let payload = Bytes::from_iter((0..bytes).map(|at| (at % 251) as u8));
    Frame::new(ToSegd::Append { seq }).payload(payload)
}

fn dialer(tls: TlsMaterial) -> Dialer {
    Dialer {
        cluster: cluster(1),
        tls,
        config: QuicConfig::default().with_independent_streams(WINDOW_BYTES as u64),
    }
}

/// A listener of cluster 1.
struct Node {
    addr: SocketAddr,
    greeted: mpsc::UnboundedReceiver<IncomingStreams>,
    failures: Arc<HandshakeFailures>,
}

impl Node {
    async fn start(tls: &TlsMaterial, config: &QuicConfig) -> Node {
        let acceptor = Acceptor::new(quic::endpoint(any_port(), tls, config).unwrap(), PATIENCE);
        let greeter = Greeter::new(cluster(1), &acceptor, PATIENCE);
        let listener = Listener::bind(any_port(), tls, &greeter, config).await;
        let mut listener = listener.unwrap();
        let (sender, greeted) = mpsc::unbounded_channel();
        let node = Node {
            addr: listener.local_addr(),
            greeted,
            failures: acceptor.failures(),
        };
        tokio::spawn(async move {
            while let Some(accepted) = listener.accept().await {
                drop(accepted.greet().await.map(|streams| sender.send(streams)));
            }
        });
        node
    }

    async fn dial(&self, dialer: &Dialer) -> Result<Connection, ConnectError> {
        dialer
            .connect(&self.addr.to_string(), "segd-1", PATIENCE)
            .await
    }

    async fn connect(&mut self, dialer: &Dialer) -> Pair {
        Pair {
            dialed: self.dial(dialer).await.unwrap(),
            accepted: self.greeted.recv().await.unwrap(),
        }
    }
}

struct Pair {
    dialed: Connection,
    accepted: IncomingStreams,
}

type Ends = (FrameWriter, FrameReader);

impl Pair {
    async fn new() -> Pair {
        let world = World::new();
        let tls = world.member("segd-1", Role::Segd);
        let mut node = Node::start(&tls, &QuicConfig::default()).await;
        node.connect(&dialer(world.member("router-1", Role::Router)))
            .await
    }

    /// Opens a stream, and returns its ends at the router and at the node.
    async fn stream(&mut self) -> (Ends, Ends) {
        let mut router = self.dialed.open().await.unwrap();
        router.0.write(&append(0, 0)).await.unwrap();
        let mut node = soon("a stream", self.accepted.accept()).await.unwrap();
        expect_append(&mut node.1, 0).await;
        (router, node)
    }

    async fn expect_cut(&mut self) {
        soon("the dialer's end", self.dialed.closed()).await;
        assert!(
            soon("the listener's end", self.accepted.accept())
                .await
                .is_none()
        );
    }
}

#[tokio::test]
async fn frames_of_any_size_arrive_although_their_sender_has_left() {
    let mut pair = Pair::new().await;
    let (mut router, mut node) = pair.stream().await;
    let sizes = [0, 1, 5_000, 4 * WINDOW_BYTES + 1, 7];
    tokio::spawn(async move {
        for bytes in sizes {
            node.0.write(&append(1, bytes)).await.unwrap();
        }
        node.0.finish().unwrap();
    });
    for bytes in sizes {
        assert!(expect_append(&mut router.1, 1).await == append(1, bytes).payload);
    }
    assert_eq!(read(&mut router.1).await, Ok(None));
}

#[tokio::test]
async fn a_paused_stream_holds_only_its_window_and_stalls_no_other() {
    let mut pair = Pair::new().await;
    let mut paused = Vec::new();
    for _ in 0..20 {
        let (router, (mut writer, _)) = pair.stream().await;
        let (stall, stalled) = oneshot::channel();
        let stall = parking_lot::Mutex::new(Some(stall));
        let write = tokio::spawn(async move {
            let wait = async || {
                tokio::time::sleep(Duration::from_millis(100)).await;
                stall.lock().take().map(|it| it.send(()));
            };
            let frame = append(1, 4 * WINDOW_BYTES).encode().unwrap();
            writer
                .write_or_release(frame, |_| Duration::ZERO, wait)
                .await
        });
        paused.push((router, stalled, write));
    }
    for (_, stalled, _) in &mut paused {
        soon("a stall", stalled).await.unwrap();
    }
    let (mut router, mut node) = pair.stream().await;
    let large = append(2, 8 * WINDOW_BYTES);
    let (written, _) = tokio::join!(node.0.write(&large), expect_append(&mut router.1, 2));
    written.unwrap();

    let ((_, mut reader), _, write) = paused.pop().unwrap();
    tokio::spawn(async move { drop(reader.read::<ToSegd>().await) });
    let missing = soon("the reader's return", write).await.unwrap().unwrap();
    assert!(missing >= 3 * WINDOW_BYTES, "{missing}");
}

/// By default HTTP/2 takes that many resets for an attack, and ends the connection.
#[tokio::test]
async fn thousands_of_tails_can_close_with_records_under_way() {
    let mut pair = Pair::new().await;
    for _ in 0..10 {
        let mut streams = Vec::new();
        for _ in 0..300 {
            streams.push(pair.stream().await);
        }
        let mut stops = Vec::new();
        for (router, (mut writer, reader)) in streams {
            writer.write(&append(1, 100)).await.unwrap();
            drop(router);
            stops.push((writer, reader));
        }
        for (writer, _) in stops {
            assert!(soon("a reset", writer.stopped()).await.unwrap().is_some());
        }
    }
    pair.stream().await;
}

#[tokio::test]
async fn strangers_and_other_clusters_are_refused_and_counted() {
    let world = World::new();
    let config = QuicConfig::default();
    let mut node = Node::start(&world.member("segd-1", Role::Segd), &config).await;
    let router = dialer(world.member("router-1", Role::Router));
    let of_other_cluster = Dialer {
        cluster: cluster(2),
        ..router.clone()
    };
    for refused in [
        dialer(world.foreigner()),
        dialer(world.expired()),
        of_other_cluster,
    ] {
        assert!(node.dial(&refused).await.is_err());
    }
    eventually("three failures", || node.failures.count() == 3).await;
    assert!(node.greeted.is_empty());
    node.connect(&router).await.stream().await;

    let impostor = Node::start(&world.member("segd-1", Role::Client), &config).await;
    let error = impostor.dial(&router).await.err().unwrap();
    assert!(matches!(error, ConnectError::Connect(_)), "{error}");
}

#[tokio::test]
async fn a_revocation_of_either_end_cuts_the_connection() {
    for (revoked, watcher) in [("router-1", "segd-1"), ("segd-1", "router-1")] {
        let world = World::new();
        let segd = world.member("segd-1", Role::Segd);
        let router = world.member("router-1", Role::Router);
        let tls = if watcher == "segd-1" { &segd } else { &router };
        let _watch = CertWatch::start_at(tls, &world.ca.paths(watcher), Duration::from_millis(10));
        let mut node = Node::start(&segd, &QuicConfig::default()).await;
        let mut pair = node.connect(&dialer(router)).await;
        pair.stream().await;
        world.ca.revoke(revoked).unwrap();
        pair.expect_cut().await;
    }
}

#[tokio::test]
async fn both_ends_notice_a_link_that_drops_everything() {
    let world = World::new();
    let config = QuicConfig {
        keep_alive_ms: 50,
        idle_timeout_ms: 500,
        ..QuicConfig::default()
    };
    let mut node = Node::start(&world.member("segd-1", Role::Segd), &config).await;
    let proxy = TcpListener::bind(any_port()).await.unwrap();
    let target = std::mem::replace(&mut node.addr, proxy.local_addr().unwrap());
    let (cut, is_cut) = oneshot::channel::<()>();
    let _sockets = tokio::spawn(async move {
        let mut front = proxy.accept().await.unwrap().0;
        let mut back = TcpStream::connect(target).await.unwrap();
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut front, &mut back) => {}
            _ = is_cut => {}
        }
        (front, back)
    });
    let mut router = dialer(world.member("router-1", Role::Router));
    router.config = config;
    let mut pair = node.connect(&router).await;
    let idle = tokio::time::timeout(Duration::from_secs(1), pair.dialed.closed()).await;
    assert!(idle.is_err(), "pings must keep an idle connection open");
    drop(cut);
    pair.expect_cut().await;
}
