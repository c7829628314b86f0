//! A router in this process, with a stand-in node behind it. The test plays metad.

use crate::client::TestStream;
use crate::segd::FakeNode;
use quinn::Connection;
use router::{KafkaConfig, RouterConfig, RouterLimits, Server};
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, QuicConfig};
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::meta::*;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::{Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId};
use std::assert_matches;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;

/// How long a test waits for anything.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// The topic `t` with one range. Its segments have the ids 1, 2, 3 and so on, in chain order.
pub struct World {
    pub node: FakeNode,
    pub server: Server,
    /// The router knows no format level until a test notes one here.
    pub cluster: KnownCluster,
    /// Stands in for metad's watch.
    updates: mpsc::UnboundedSender<MetaUpdate>,
    pub ca: DevCa,
    /// Holds the certificate files.
    _dir: tempfile::TempDir,
    /// A client's connection to the router.
    pub client: Connection,
}

impl World {
    /// Starts a router with the limits that `tune` sets, and waits until it can serve segment 1.
    pub async fn start(tune: fn(&mut RouterLimits)) -> World {
        World::start_with(|config| tune(&mut config.limits)).await
    }

    /// Like `start`, for any of the settings.
    pub async fn start_with(tune: impl FnOnce(&mut RouterConfig)) -> World {
        seamlog_service::descriptors::raise_limit();
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path()).unwrap();
        let node = FakeNode::default();
        node.add(1, Some(0));
        let view = NodeView {
            id: NodeId(1),
            name: "segd-1".to_owned(),
            addr: node.serve(&tls(&ca, "segd-1", Role::Segd)).to_string(),
            zone: "d".to_owned(),
            incarnation: Incarnation(1),
            state: NodeState::Live,
        };
        let mut config = RouterConfig {
            name: "router-1".to_owned(),
            zone: "d".to_owned(),
            listen: "127.0.0.1:0".parse().unwrap(),
            advertise: None,
            metrics_listen: "127.0.0.1:0".parse().unwrap(),
            tls: ca.paths("router-1"),
            metad: Vec::new(),
            quic: Default::default(),
            grpc: Default::default(),
            limits: Default::default(),
            access: Default::default(),
            kafka: Some(KafkaConfig {
                session_timeout_ms: 45_000,
                listen: "127.0.0.1:0".parse().unwrap(),
                advertise: None,
                auth: None,
                auto_create: false,
                replicas: 1,
                tls: None,
                logins: None,
                listeners: Default::default(),
            }),
            logins: vec![router::LoginMethod::Certificate],
            oidc: None,
        };
        tune(&mut config);
        let (updates, watch) = mpsc::unbounded_channel();
        let watch = tokio_stream::wrappers::UnboundedReceiverStream::new(watch);
        ca.issue("router-1", Role::Router).unwrap();
        let own = TlsMaterial::load(&config.tls).unwrap();
        let cluster = KnownCluster::default();
        let server = Server::start_with(config, own, cluster.clone(), watch);
        let server = server.await.unwrap();
        let world = World {
            client: dial(&server, &ca, "caller", &QuicConfig::default()).await,
            node,
            server,
            cluster,
            updates,
            ca,
            _dir: dir,
        };
        let topic = TopicView {
            id: TopicId(1),
            name: "t".to_owned(),
            config: Default::default(),
            ranges: vec![RangeId(7)],
            deleted: false,
            has_grown: false,
        };
        world.publish(MetaItem::Node(view)).await;
        world.publish(MetaItem::Topic(topic)).await;
        world.publish_head(1, 0, NodeId(1)).await;
        // The router has one connection for appends and one for tails.
        world.await_metric("segd_connections", 2).await;
        world
    }

    /// Sends one update and waits until the router has applied it.
    pub async fn publish(&self, item: MetaItem) {
        let version = self.metric("meta_version").await + 1;
        let update = MetaUpdate {
            version,
            reset: version == 1,
            items: vec![item],
        };
        self.updates.send(update).unwrap();
        self.await_metric("meta_version", version).await;
    }

    async fn publish_segment(&self, id: u64, state: SegmentState, node: NodeId) {
        let view = World::view(id, state, node);
        self.publish(MetaItem::from(view)).await;
    }

    pub fn view(id: u64, state: SegmentState, node: NodeId) -> SegmentView {
        let spec = SegmentSpec {
            id: SegmentId(id),
            topic: TopicId(1),
            range: RangeId(7),
            prior: (id > 1).then(|| SegmentId(id - 1)),
            attempt: 1,
            replicas: vec![node],
            ack_quorum: 1,
            begin_right: BeginRight::Primary,
            config: Default::default(),
        };
        SegmentView::new(spec, state)
    }

    /// Tells the router that segment `id` is open from offset `start`, on `node`, and waits until
    /// it has applied that. Does not change the stand-in node.
    pub async fn publish_head(&self, id: u64, start: u64, node: NodeId) {
        let state = SegmentState::Open {
            start: Offset(start),
        };
        self.publish_segment(id, state, node).await;
    }

    /// Creates segment `id` on the node as a ready candidate to follow `id - 1`, and waits until
    /// the router knows it.
    pub async fn prepare(&self, id: u64) {
        self.node.add(id, None);
        let state = SegmentState::Ready { open_on: vec![] };
        self.publish_segment(id, state, NodeId(1)).await;
    }

    /// Tells the router that segment `id` is sealed with `offsets` and that `id + 1` is open, and
    /// waits until it has applied that. Does not change the stand-in node.
    pub async fn record_roll(&self, id: u64, offsets: std::ops::Range<u64>) {
        let start = Offset(offsets.start);
        let end = Offset(offsets.end);
        let next = SegmentId(id + 1);
        let state = SegmentState::Sealed { start, end, next };
        self.publish_segment(id, state, NodeId(1)).await;
        self.publish_head(id + 1, end.0, NodeId(1)).await;
    }

    /// Connects to the router as the client `name`. The one in `client` is called "caller".
    pub async fn dial(&self, name: &str, quic: &QuicConfig) -> Connection {
        dial(&self.server, &self.ca, name, quic).await
    }

    /// Connects to the router with a certificate of `role`, and names no cluster.
    pub async fn dial_without_greeting(&self, role: Role) -> Connection {
        let tls = tls(&self.ca, "caller", role);
        let endpoint = quic::client_endpoint(&tls, &QuicConfig::default()).unwrap();
        let addr = self.server.local_addr().unwrap().to_string();
        let connected = quic::connect(&endpoint, &addr, "router-1", TIMEOUT).await;
        connected.unwrap()
    }

    /// Opens a produce stream and reads its confirmation.
    pub async fn producer(&self) -> TestStream {
        let mut stream = self.open_produce("t", 0).await;
        let answer = stream.next().await.msg;
        assert_matches!(answer, FromRouter::ProduceOpened { range, .. } if range.0 == 7);
        stream
    }

    /// Asks for a produce stream, without reading the answer.
    pub async fn open_produce(&self, topic: &str, range_index: u32) -> TestStream {
        let topic = topic.to_owned();
        TestStream::open(
            &self.client,
            ToRouter::ProduceOpen {
                topic,
                topic_id: None,
                range_index,
                transactional_id: None,
            },
        )
        .await
    }

    /// Asks for a read stream, without reading the answer. With `follow` it goes on past the
    /// present end.
    pub async fn tail(&self, from: TailFrom, follow: bool) -> TestStream {
        TestStream::tail(&self.client, from, follow).await
    }

    /// Opens a tail that follows from offset 0, and reads its confirmation.
    pub async fn follower(&self) -> TestStream {
        let tail = self.tail(TailFrom::Earliest, true).await;
        tail.expect_start(0).await
    }

    /// Returns the sum of a metric over its labels, or 0 if `/metrics` lacks it. `name` has neither
    /// the prefix `router_` nor the suffix `_total`. Or it has suffix and labels.
    pub async fn metric(&self, name: &str) -> u64 {
        let value = |line: &str| {
            let (metric, value) = line.strip_prefix("router_")?.rsplit_once(' ')?;
            let family = metric.split('{').next()?.trim_end_matches("_total");
            value
                .parse::<u64>()
                .ok()
                .filter(|_| family == name || metric == name)
        };
        self.get("/metrics").await.lines().filter_map(value).sum()
    }

    /// Waits until the metric `name` equals `value`. Panics after `TIMEOUT`.
    pub async fn await_metric(&self, name: &str, value: u64) {
        wait_for(name, async || self.metric(name).await == value).await;
    }

    /// Returns the body of a page of the router's metrics server.
    pub async fn get(&self, path: &str) -> String {
        let connected = tokio::net::TcpStream::connect(self.server.metrics_addr()).await;
        let mut stream = connected.unwrap();
        let mut answer = String::new();
        let request = format!("GET {path} HTTP/1.1\r\nhost: router\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        answer.split_once("\r\n\r\n").unwrap().1.to_owned()
    }
}

pub fn tls(ca: &DevCa, name: &str, role: Role) -> TlsMaterial {
    TlsMaterial::load(&ca.issue(name, role).unwrap()).unwrap()
}

async fn dial(server: &Server, ca: &DevCa, name: &str, quic: &QuicConfig) -> Connection {
    let tls = tls(ca, name, Role::Client).with_greetings();
    let endpoint = quic::client_endpoint(&tls, quic).unwrap();
    let any = Default::default();
    let addr = server.local_addr().unwrap().to_string();
    let connected = quic::connect_in(&any, &endpoint, &addr, "router-1", TIMEOUT).await;
    connected.unwrap()
}

/// Polls until `holds` returns true. Panics with `what` after `TIMEOUT`.
pub async fn wait_for(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let start = tokio::time::Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
