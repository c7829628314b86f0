//! Builders for the metadata and the batches that the tests use.

use bytes::Bytes;
use router_core::Chains;
use seamlog_wire::batch::{BatchBuilder, Compression, stamped};
use seamlog_wire::meta::{
    BeginRight, MetaItem, MetaUpdate, NodeState, NodeView, Recovery, SegmentSpec, SegmentState,
    SegmentView, TopicView,
};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{
    Epoch, Incarnation, Machine, NodeId, Offset, RangeId, SegmentId, Tick, TopicId,
};

pub const RANGE: RangeId = RangeId(7);
pub const TOPIC: TopicId = TopicId(1);

/// Returns a view of segment `id`, which succeeds `prior`. Its replicas are on the nodes `id * 10`
/// (the primary) to `id * 10 + 2`.
pub fn view(id: u64, prior: Option<u64>, state: SegmentState) -> SegmentView {
    let spec = SegmentSpec {
        id: SegmentId(id),
        topic: TOPIC,
        range: RANGE,
        prior: prior.map(SegmentId),
        attempt: 1,
        replicas: (0..3).map(|n| NodeId(id as u32 * 10 + n)).collect(),
        ack_quorum: 2,
        begin_right: BeginRight::Primary,
        config: TopicConfig::default(),
    };
    let mut view = SegmentView::new(spec, state);
    view.primary_incarnation = Some(Incarnation(1));
    view
}

/// Returns the result of [`view`] as an item of an update.
pub fn segment(id: u64, prior: Option<u64>, state: SegmentState) -> MetaItem {
    MetaItem::from(view(id, prior, state))
}

/// Returns metadata with the topic, the live nodes of segments 1 to 3, and `items`.
pub fn chains(items: impl IntoIterator<Item = MetaItem>) -> Chains {
    let mut chains = Chains::default();
    let nodes = (1..=3).flat_map(nodes_of);
    apply(&mut chains, nodes.chain([topic()]).chain(items));
    chains
}

/// Steps a core at `now_us` and returns its effects.
pub fn step<M>(core: &mut M, now_us: u64, input: M::Input, chains: &Chains) -> Vec<M::Effect>
where
    M: Machine<Shared = Chains>,
{
    let mut effects = Vec::new();
    core.step(Tick(now_us), input, chains, &mut effects);
    effects
}

/// Returns the state of a trimmed segment at whose end the log now starts.
pub fn trimmed(start: u64, end: u64, next: u64) -> SegmentState {
    SegmentState::Trimmed {
        start: Offset(start),
        end: Offset(end),
        next: SegmentId(next),
        log_start: Offset(end),
    }
}

/// Marks `view` as under a recovery that would continue in the segment `candidate`.
pub fn recovered(mut view: SegmentView, candidate: u64) -> SegmentView {
    view.recovery = Some(Recovery {
        epoch: Epoch(1),
        agent: NodeId(1),
        agent_incarnation: Incarnation(1),
        candidate: SegmentId(candidate),
        start: Offset(0),
        loss_accepted: false,
    });
    view
}

pub fn ready() -> SegmentState {
    SegmentState::Ready {
        open_on: Vec::new(),
    }
}

pub fn open(start: u64) -> SegmentState {
    SegmentState::Open {
        start: Offset(start),
    }
}

/// Returns the state of a segment with the offsets `start..end` and the successor `next`.
pub fn sealed(start: u64, end: u64, next: u64) -> SegmentState {
    SegmentState::Sealed {
        start: Offset(start),
        end: Offset(end),
        next: SegmentId(next),
    }
}

/// Returns the topic `t`, whose only range is `RANGE`.
pub fn topic() -> MetaItem {
    MetaItem::Topic(TopicView {
        id: TOPIC,
        name: "t".to_owned(),
        config: TopicConfig::default(),
        ranges: vec![RANGE],
        deleted: false,
        has_grown: false,
    })
}

/// Returns the node `segd-<id>` in its first incarnation.
pub fn node(id: u32, state: NodeState) -> MetaItem {
    MetaItem::Node(NodeView {
        id: NodeId(id),
        name: format!("segd-{id}"),
        addr: format!("127.0.0.1:{id}"),
        zone: "d".to_owned(),
        incarnation: Incarnation(1),
        state,
    })
}

/// Returns the three live nodes that `view` places segment `id` on.
pub fn nodes_of(id: u64) -> impl Iterator<Item = MetaItem> {
    (0..3).map(move |n| node(id as u32 * 10 + n, NodeState::Live))
}

/// Applies `items` as the next version.
pub fn apply(chains: &mut Chains, items: impl IntoIterator<Item = MetaItem>) {
    let update = MetaUpdate {
        version: chains.version() + 1,
        reset: false,
        items: items.into_iter().collect(),
    };
    assert!(!chains.apply(update).stale);
}

/// Returns one batch of `records` records that starts at offset `base`.
pub fn batch(base: u64, records: u64) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None, None);
    for n in 0..records {
        builder
            .push(1, None, Some(&(base + n).to_be_bytes()), &[])
            .unwrap();
    }
    stamped(builder.build().unwrap(), Offset(base)).unwrap()
}

/// Returns batches of 1, 2, 3, 1, 2, ... records that cover the offsets `base..end`.
pub fn batches(mut base: u64, end: u64) -> Vec<Bytes> {
    let mut out = Vec::new();
    for size in (1..=3).cycle() {
        if base == end {
            return out;
        }
        let records = size.min(end - base);
        out.push(batch(base, records));
        base += records;
    }
    unreachable!("the sizes never end")
}
