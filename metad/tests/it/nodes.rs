//! Fake segd nodes without data. They register, send heartbeats, and report `Ready` and `Reclaimed`
//! by themselves. The test makes them report soft marks and seals.

use crate::cluster::{Cluster, list_nodes, until};
use parking_lot::Mutex;
use seamlog_grpc::{HeartbeatRequest, RegisterRequest};
use seamlog_transport::Role;
use seamlog_transport::meta_client::{MetaClient, MetaError};
use seamlog_wire::admin::NodeStatus;
use seamlog_wire::meta::{MetaItem, SegmentState, SegmentView};
use seamlog_wire::report::{Report, RollStats};
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};

/// The incarnation of every fake node.
const INCARNATION: Incarnation = Incarnation(1);

/// What one node has received on its watch stream.
#[derive(Default)]
pub struct WatchRecord {
    /// The newest view of each segment. A snapshot replaces them all.
    segments: BTreeMap<SegmentId, SegmentView>,
    /// The version of each update in arrival order, and whether the update was a snapshot.
    pub versions: Vec<(u64, bool)>,
}

/// A set of fake nodes. Dropping it stops them.
pub struct FakeNodes {
    /// Each node's client of metad.
    pub clients: BTreeMap<NodeId, MetaClient>,
    /// An operator's client of metad.
    pub admin: MetaClient,
    /// What node 1 has received.
    pub watched: Arc<Mutex<WatchRecord>>,
    /// The task that sends each node's heartbeats.
    beats: BTreeMap<NodeId, AbortHandle>,
    /// All heartbeat and watch tasks. Dropping the set aborts them.
    _tasks: JoinSet<()>,
}

impl FakeNodes {
    /// Starts nodes 1 to `count`, and waits until the leader can place segments on all of them.
    pub async fn start(cluster: &Cluster, count: u32) -> FakeNodes {
        let mut tasks = JoinSet::new();
        let watched = Arc::<Mutex<WatchRecord>>::default();
        let (mut clients, mut beats) = (BTreeMap::new(), BTreeMap::new());
        for id in (1..=count).map(NodeId) {
            let client = cluster.client(&id.to_string(), Role::Segd);
            client.register(registration(id)).await.unwrap();
            clients.insert(id, client.clone());
            let record = (id == NodeId(1)).then(|| watched.clone());
            let request = HeartbeatRequest {
                inventory: cluster.inventory.clone(),
                ..heartbeat(id)
            };
            beats.insert(id, tasks.spawn(beat(client.clone(), id, request)));
            tasks.spawn(watch_and_report(client, id, record.unwrap_or_default()));
        }
        // Placement uses a node only after its first heartbeat.
        let admin = cluster.client("client", Role::Client);
        while list_nodes(&admin).await.iter().any(|n| n.free_bytes == 0) {}
        FakeNodes {
            clients,
            admin,
            watched,
            beats,
            _tasks: tasks,
        }
    }

    /// Stops the node's heartbeats and breaks its session, as the death of its process would. The
    /// node keeps watching and reporting.
    pub fn kill(&self, id: NodeId) {
        self.beats[&id].abort();
    }

    /// Asks the leader for each node's state, in id order. A fake node lists no replicas, so it is
    /// `filling` in place of `live` once a segment names it.
    pub async fn states(&self) -> Vec<NodeStatus> {
        let nodes = list_nodes(&self.admin).await;
        nodes.into_iter().map(|node| node.state).collect()
    }

    /// Waits until node 1's newest view of some segment matches, and returns the match with the
    /// lowest id. Panics on a timeout.
    pub async fn await_segment(&self, matches: impl Fn(&&SegmentView) -> bool) -> SegmentView {
        let find = || {
            self.watched
                .lock()
                .segments
                .values()
                .find(&matches)
                .cloned()
        };
        until("a matching segment", find).await
    }

    /// Creates the cluster's first topic, `clicks`, and returns its head once that is open.
    pub async fn create_topic(&self) -> SegmentView {
        let topic = self
            .admin
            .create_topic("clicks", seamlog_wire::topic::TopicConfig::default());
        let topic = topic.await.unwrap();
        assert_eq!((topic.name.as_str(), topic.ranges.len()), ("clicks", 1));
        self.await_segment(|view| view.start().is_some()).await
    }

    /// Repeats the report until the leader has handled it, and asserts that it was not refused.
    pub async fn report(&self, node: NodeId, report: &Report) {
        let delivery = deliver(self.clients[&node].clone(), node, report.clone());
        let why = tokio::time::timeout(crate::cluster::TIMEOUT, delivery).await;
        let why = why.unwrap_or_else(|_| panic!("the leader keeps postponing {report:?}"));
        assert_eq!(why.unwrap(), "", "{report:?}");
    }

    /// Makes the primary ask for a successor. Waits for the leader's answer, but not until
    /// the successor is ready.
    pub async fn soft_mark(&self, segment: &SegmentView) {
        let report = Report::SoftMark {
            segment: segment.spec.id,
            bytes: 900,
            end: Offset(90),
            rate_bytes_per_s: 1000,
            soft_mark_bytes: 900,
            attempt: 1,
            trace: None,
        };
        self.report(segment.spec.primary(), &report).await;
    }

    /// Waits until node 1 sees a ready candidate to follow `of`, and returns it.
    pub async fn ready_successor(&self, of: &SegmentView) -> SegmentView {
        let is_ready = |view: &&SegmentView| {
            view.spec.prior == Some(of.spec.id) && matches!(view.state, SegmentState::Ready { .. })
        };
        self.await_segment(is_ready).await
    }

    /// Makes the primary report that the open `segment` ends after this many records. `next` is its
    /// successor. Waits until the roll is recorded.
    pub async fn seal(&self, segment: &SegmentView, next: SegmentId, records: u64) {
        let start = segment.start().expect("the segment is open");
        let stats = RollStats {
            announce_to_ready_us: 7,
            ..RollStats::default()
        };
        let end = start.plus(records);
        let report = Report::Sealed {
            segment: segment.spec.id,
            start,
            end,
            next,
            stats,
        };
        self.report(segment.spec.primary(), &report).await;
    }

    /// Waits until node 1 sees that the segment is or was its range's head, and returns its view.
    pub async fn await_head(&self, id: SegmentId) -> SegmentView {
        let is_open = |view: &&SegmentView| view.spec.id == id && view.start().is_some();
        self.await_segment(is_open).await
    }

    /// Rolls `segment` after 100 records, and returns the new head.
    pub async fn roll(&self, segment: &SegmentView) -> SegmentView {
        self.soft_mark(segment).await;
        let next = self.ready_successor(segment).await;
        self.seal(segment, next.spec.id, 100).await;
        self.await_head(next.spec.id).await
    }
}

/// Returns the registration of incarnation 1, with a failure domain of its own and an address that
/// nobody serves.
pub fn registration(id: NodeId) -> RegisterRequest {
    RegisterRequest {
        node_id: id.0,
        name: id.to_string(),
        addr: format!("127.0.0.1:{}", 9000 + id.0),
        zone: format!("rack-{}", id.0),
        incarnation: INCARNATION.0,
        ..Default::default()
    }
}

async fn beat(client: MetaClient, id: NodeId, request: HeartbeatRequest) {
    loop {
        // An error means that there is no leader yet, so the loop tries again.
        let _unreached = beat_while_known(&client, &request).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
        drop(client.register(registration(id)).await);
    }
}

async fn beat_while_known(
    client: &MetaClient,
    request: &HeartbeatRequest,
) -> Result<(), MetaError> {
    loop {
        let mut session = client.open_session(request.clone()).await?;
        while let Ok(answer) = session.answer().await {
            if !answer.known {
                return Ok(());
            }
            let over = tokio::time::timeout(Duration::from_millis(100), session.over()).await;
            if over.is_ok() || session.beat(request.clone()).await.is_err() {
                break;
            }
        }
    }
}

/// Returns a heartbeat of incarnation 1 with a healthy disk and fixed figures.
pub fn heartbeat(id: NodeId) -> HeartbeatRequest {
    HeartbeatRequest {
        node_id: id.0,
        incarnation: INCARNATION.0,
        free_bytes: 1 << 40,
        write_bytes_per_s: 1000,
        open_segments: 1,
        disk_failed: false,
        round_trip_us: 500,
        ..HeartbeatRequest::default()
    }
}

/// Repeats a report until it is answered as done. Returns the reason for a refusal, or an empty
/// text.
async fn deliver(client: MetaClient, node: NodeId, report: Report) -> Result<String, MetaError> {
    loop {
        let answer = client.report(node, INCARNATION, &report, None).await?;
        if answer.done {
            return Ok(answer.why);
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn watch_and_report(client: MetaClient, id: NodeId, record: Arc<Mutex<WatchRecord>>) {
    let mut watch = client.watch(0, &id.to_string());
    while let Some(update) = watch.next().await {
        let mut record = record.lock();
        record.segments.retain(|_, _| !update.reset);
        record.versions.push((update.version, update.reset));
        for item in update.items {
            if let MetaItem::Segment(view) = item {
                if let Some(report) = due_report(&view, id) {
                    tokio::spawn(deliver(client.clone(), id, report));
                }
                record.segments.insert(view.spec.id, *view);
            }
        }
    }
}

/// Returns the report that node `id` must send for a segment in this state, if any.
fn due_report(view: &SegmentView, id: NodeId) -> Option<Report> {
    let segment = view.spec.id;
    match view.state {
        SegmentState::Planned if view.spec.primary() == id => Some(Report::Ready {
            segment,
            open_on: view.spec.replicas.clone(),
            incarnation: INCARNATION,
        }),
        SegmentState::Trimmed { .. } | SegmentState::Reclaiming
            if view.spec.replicas.contains(&id) =>
        {
            Some(Report::Reclaimed { segment, node: id })
        }
        _ => None,
    }
}
