//! Runs one member with many sealed segments, and prints its memory and its times. `SEAM_FULL`
//! selects a million. The member's log is in memory, and the nodes are fakes in this process.
//!
//! `SEAM_FULL=1 cargo test --release -p metad --test it million -- --nocapture`

use crate::cluster::{Cluster, TIMEOUT, until};
use crate::nodes::heartbeat;
use metad::Metad;
use metad_core::{Command, CopyChange, CopyStep, Meta, Registration, RollBy, RollDecision};
use metad_log::memory::MemoryCluster;
use seamlog_grpc::HeartbeatRequest;
use seamlog_transport::Role;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::admin::{TopicInfo, request};
use seamlog_wire::copies::{CopyState, Digest, Inventory, MAX_INVENTORY_COPIES};
use seamlog_wire::health::{ClusterHealth, HealthState};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::meta::MetaItem;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId, TopicId};
use std::time::{Duration, Instant};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const RANGES: u64 = 100;

fn digest(segment: u64) -> Digest {
    Digest(SplitMix64(segment).next_u64())
}

fn apply(meta: &mut Meta, command: Command) {
    assert_eq!(meta.apply(&command).outcome.refusal(), None);
}

fn mark_ready(meta: &mut Meta, segment: SegmentId) {
    let open_on = NODES.into();
    let incarnation = Incarnation(1);
    let opening = Default::default();
    apply(
        meta,
        Command::MarkReady {
            segment,
            open_on,
            incarnation,
            opening,
        },
    );
}

/// Seals head `id` with numbers that compress no better than real ones.
fn roll(meta: &mut Meta, id: u64) {
    let segment = SegmentId(id);
    let next = meta.next_segment();
    let mut random = SplitMix64(!id);
    apply(
        meta,
        Command::Prepare {
            prior: segment,
            attempt: 1,
            replicas: NODES.into(),
            trace: None,
        },
    );
    mark_ready(meta, next);
    let mut noise = || random.next_u64() % 30_000;
    let end = Offset(id * 30_000 + noise());
    apply(
        meta,
        Command::CommitRoll(RollDecision {
            bytes: (1 << 30) + noise(),
            sealed_at_ms: (1 << 41) + id * 30_000 + noise(),
            sealed_uptime_ms: id * 30_000 + noise(),
            ..RollDecision::new(segment, end, next, RollBy::Planned)
        }),
    );
    let step = CopyStep::SetDigest(digest(id));
    apply(
        meta,
        Command::ChangeCopies(vec![CopyChange {
            segment,
            holders_version: 0,
            step,
        }]),
    );
}

/// Returns a state in which the segments from 1 to `sealed` are sealed.
fn state(sealed: u64) -> Meta {
    let mut meta = Meta::default();
    for id in NODES {
        let name = format!("segd-{}", id.0);
        apply(
            &mut meta,
            Command::RegisterNode(Registration {
                id,
                zone: name.clone(),
                name,
                incarnation: Incarnation(1),
                ..Registration::default()
            }),
        );
    }
    apply(
        &mut meta,
        Command::CreateTopic {
            id: TopicId(1),
            name: "t".into(),
            config: TopicConfig {
                ranges: RANGES as u32,
                ..TopicConfig::default()
            },
            placements: vec![NODES.into(); RANGES as usize],
            owner: None,
        },
    );
    (1..=RANGES).for_each(|id| mark_ready(&mut meta, SegmentId(id)));
    (1..=sealed).for_each(|id| roll(&mut meta, id));
    meta
}

/// Lists the copies of a node that has all but that of segment `lacks`, then keeps its session.
async fn run_node(client: MetaClient, node: NodeId, sealed: u64, lacks: u64) {
    let state = |id| {
        if id <= sealed {
            CopyState::Closed(digest(id))
        } else {
            CopyState::Open
        }
    };
    let mut ids = (1..=sealed + RANGES).filter(|id| *id != lacks).peekable();
    let mut next_page = || {
        let page = ids.by_ref().take(MAX_INVENTORY_COPIES);
        let copies = Vec::from_iter(page.map(|id| (SegmentId(id), state(id))));
        let pause = Duration::from_millis(if copies.is_empty() { 200 } else { 0 });
        let inventory = Inventory {
            copies,
            complete: ids.peek().is_none(),
            compactor: Some(Default::default()),
            ..Inventory::default()
        };
        (
            pause,
            HeartbeatRequest {
                inventory: inventory.encode(Form::Named).into(),
                ..heartbeat(node)
            },
        )
    };
    let mut session = client.open_session(next_page().1).await.unwrap();
    while session.answer().await.unwrap().known {
        let (pause, beat) = next_page();
        tokio::time::sleep(pause).await;
        session.beat(beat).await.unwrap();
    }
}

fn resident_mib() -> i64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let mut words = status
        .split_whitespace()
        .skip_while(|word| *word != "VmRSS:");
    words.nth(1).unwrap().parse::<i64>().unwrap() / 1024
}

async fn timed<T>(what: &str, work: impl Future<Output = T>) -> T {
    let started = Instant::now();
    let result = tokio::time::timeout(TIMEOUT, work).await.expect(what);
    println!("{:>7} ms  {what}", started.elapsed().as_millis());
    result
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_finds_the_one_missing_copy_among_many_segments() {
    let sealed = std::env::var_os("SEAM_FULL").map_or(3_000, |_| 1_000_000);
    // This state stays alive, so that the member cannot reuse its memory.
    let mut meta = state(sealed - 2000);
    let _first = timed("a snapshot after all segments changed", async {
        meta.snapshot()
    })
    .await;
    (sealed - 1999..=sealed).for_each(|id| roll(&mut meta, id));
    let snapshot = timed("a snapshot after 2,000 more rolls", async {
        meta.snapshot()
    })
    .await;
    let bytes_each = snapshot.len() as u64 / sealed;
    println!("{sealed} sealed segments, {bytes_each} snapshot bytes for each");

    let mut cluster = Cluster::new();
    let before_mib = resident_mib();
    cluster.limits.listed_segments = sealed as usize / 20;
    let log = MemoryCluster::new(vec!["metad-1".into()], u64::MAX / 2);
    let start = Metad::start_on(cluster.settings(0), |mut state| {
        state.restore(0, &snapshot).unwrap();
        log.join(0, state)
    });
    let member = timed("a start from the snapshot", start).await.unwrap();
    until("a leader", || member.leads().then_some(())).await;

    let admin = cluster.client("admin", Role::Client);
    let mut nodes = tokio::task::JoinSet::new();
    let count = async {
        for (node, lacks) in NODES.into_iter().zip([0, 0, sealed - 1]) {
            let client = cluster.client(&format!("segd-{}", node.0), Role::Segd);
            nodes.spawn(run_node(client, node, sealed, lacks));
        }
        loop {
            let health: ClusterHealth = admin.admin(request::Health).await.unwrap();
            if health.copies.state != HealthState::Unknown {
                return health.copies;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let copies = timed("from the election to the state of every copy", count).await;
    assert_eq!((copies.sealed, copies.under_replicated), (sealed, 1));
    println!(
        "{:>7} MiB for the leader; Raft keeps one snapshot on top",
        resident_mib() - before_mib
    );

    let topics: Vec<TopicInfo> = timed("a list of topics", admin.admin(request::ListTopics))
        .await
        .unwrap();
    assert!(
        topics[0]
            .ranges
            .iter()
            .all(|range| range.truncated && range.head().is_some())
    );
    let router = cluster.client("router-1", Role::Router);
    let mut watch = router.watch(0, "test");
    let whole = timed("the whole state for a watcher", watch.next())
        .await
        .unwrap();
    let is_segment = |item: &MetaItem| matches!(item, MetaItem::Segment(_));
    assert!(
        whole
            .items
            .into_iter()
            .filter(is_segment)
            .eq(meta.segments().map(MetaItem::from))
    );
}
