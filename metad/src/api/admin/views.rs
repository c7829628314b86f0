//! Builds the admin service's descriptions of topics and nodes from the leader's state.

use crate::api::access::Caller;
use crate::engine::EngineGuard;
use metad_core::NodeReport;
use seamlog_wire::SegmentId;
use seamlog_wire::admin::{
    NodeInfo, NodeStatus, RangeInfo, RecentSegments, RecoveryInfo, SegmentInfo, TopicInfo,
    TopicSummary, TracedRoll,
};
use seamlog_wire::gauges::RangeSpan;
use seamlog_wire::health::{ClusterHealth, NodeCopies};
use seamlog_wire::meta::{NodeState, TopicView};

/// Describes the topics that `caller` may see, in name order. If they have more than `listed`
/// sealed segments, each range shows only its newest ones, an equal share of `listed`.
pub fn topic_infos(view: &EngineGuard<'_>, caller: &Caller, listed: usize) -> Vec<TopicInfo> {
    let is_seen = |topic: &TopicView| caller.sees(view.meta().policy(), &topic.name);
    let topics = Vec::from_iter(view.meta().topics().filter(is_seen));
    let limit = chain_limit(view, &topics, listed);
    Vec::from_iter(topics.into_iter().map(|topic| describe(view, topic, limit)))
}

/// Describes a topic with the chain and the candidates of each range. `listed` limits the chains as
/// in [`topic_infos`].
pub fn topic_info(view: &EngineGuard<'_>, topic: TopicView, listed: usize) -> TopicInfo {
    let limit = chain_limit(view, std::slice::from_ref(&topic), listed);
    describe(view, topic, limit)
}

/// Sums up the topics that `caller` may see, in name order.
pub fn topic_summaries(view: &EngineGuard<'_>, caller: &Caller) -> Vec<TopicSummary> {
    let meta = view.meta();
    let seen = meta
        .topics()
        .filter(|topic| caller.sees(meta.policy(), &topic.name));
    Vec::from_iter(seen.map(|topic| {
        let ranges = topic.ranges.iter().filter_map(|id| meta.range(*id));
        TopicSummary {
            sealed_bytes: ranges.map(|range| range.sealed_bytes).sum(),
            sealed: meta.sealed_count(topic.id),
            ranges: topic.config.ranges,
            replicas: topic.config.replicas,
            name: topic.name,
        }
    }))
}

/// Describes the newest segments and rolls of those ranges of `topic` that lie in `span`.
pub fn recent_segments(
    view: &EngineGuard<'_>,
    caller: &Caller,
    mut topic: TopicView,
    span: &RangeSpan,
) -> RecentSegments {
    topic.ranges = span.pick(&topic.ranges);
    RecentSegments {
        rolls: traced_rolls(view, &topic, RecentSegments::ROLLS),
        topic: caller.readable(describe(view, topic, RecentSegments::ROLLS + 1)),
    }
}

/// Returns the `last` newest rolls of each range, or all that metad keeps for 0.
pub fn traced_rolls(view: &EngineGuard<'_>, topic: &TopicView, last: usize) -> Vec<TracedRoll> {
    let meta = view.meta();
    let rolls = topic
        .ranges
        .iter()
        .flat_map(|range| meta.history(*range, last));
    let trace = |segment| meta.segment(segment)?.trace;
    rolls.map(|roll| (*roll, trace(roll.segment))).collect()
}

/// Returns how many segments of each chain an answer about `topics` may list.
fn chain_limit(view: &EngineGuard<'_>, topics: &[TopicView], listed: usize) -> usize {
    let sealed = topics
        .iter()
        .map(|topic| view.meta().sealed_count(topic.id));
    if sealed.sum::<u64>() <= listed as u64 {
        return usize::MAX;
    }
    listed
        .max(1)
        .div_ceil(topics.iter().map(|topic| topic.ranges.len()).sum())
}

fn describe(view: &EngineGuard<'_>, topic: TopicView, chain_limit: usize) -> TopicInfo {
    let meta = view.meta();
    let ranges = topic.ranges.iter().filter_map(|id| meta.range(*id));
    let ranges = ranges.map(|range| {
        let chain = meta.chain_end(range.id, chain_limit);
        let ids = chain
            .iter()
            .copied()
            .chain(meta.candidates_after(range.id, &chain));
        RangeInfo {
            id: range.id.0,
            index: range.index,
            segments: ids.filter_map(|id| segment_info(view, id)).collect(),
            truncated: chain.first().copied() != meta.chain(range.id).next(),
            start: range.start,
            sealed_bytes: range.sealed_bytes,
            stuck: view.planner().stuck(view.now, meta, range.id),
            unserved: view.planner().unserved(view.now, meta, range.id),
            compaction: view.planner().compaction(view.now, meta, range.id),
            merge: view.planner().merge(view.now, meta, range.id),
        }
    });
    let bucket = meta.bucket_use([topic.id].into_iter());
    TopicInfo {
        bucket: (topic.config.uploads() || bucket.uploaded.segments > 0).then_some(bucket),
        copies: view.planner().copy_health(view.now, meta, Some(&topic)),
        id: topic.id.0,
        name: topic.name,
        config: topic.config,
        ranges: ranges.collect(),
    }
}

fn segment_info(guard: &EngineGuard<'_>, id: SegmentId) -> Option<SegmentInfo> {
    let meta = guard.meta();
    let view = meta.segment(id)?;
    let kept = meta.seal_info(id).unwrap_or_default();
    Some(SegmentInfo {
        id: id.0,
        state: (&view.state).into(),
        start: view.start(),
        end: view.state.decision().map(|decision| decision.end),
        next: view.next_in_chain().map(|next| next.0),
        prior: view.spec.prior.map(|prior| prior.0),
        replicas: view.spec.replicas.iter().map(|node| node.0).collect(),
        copies: guard.planner().segment_copies(guard.now, meta, id),
        ack_quorum: view.spec.ack_quorum.into(),
        attempt: view.spec.attempt,
        recovery: view.recovery.map(|recovery| RecoveryInfo {
            epoch: recovery.epoch.0,
            agent: recovery.agent.0,
            candidate: recovery.candidate.0,
            loss_accepted: recovery.loss_accepted,
        }),
        bytes: kept.bytes,
        sealed_at_ms: kept.sealed_at_ms,
        object: view.object.map(|object| *object),
        is_merged: kept.is_merged,
    })
}

/// Describes the copies of the whole cluster.
pub fn cluster_health(guard: &EngineGuard<'_>) -> ClusterHealth {
    let planner = guard.planner();
    let now = guard.now;
    let meta = guard.meta();
    let unprotected = meta.topics().filter(|topic| topic.config.replicas == 1);
    ClusterHealth {
        copies: planner.copy_health(now, meta, None),
        nodes: node_infos(guard),
        unknown_nodes: planner.unknown_nodes(now, meta),
        ranges: planner.unhealthy_ranges(now, meta),
        range_count: meta.topics().map(|topic| topic.ranges.len() as u64).sum(),
        unprotected: unprotected.map(|topic| topic.name).collect(),
        losses: planner.losses(meta),
        waits: planner.waits(now, meta),
        zone_dependent: meta.zone_dependent_topics(),
        removed_nodes: meta.removed_nodes().map(|id| id.to_string()).collect(),
        router_cuts: Vec::new(),
        bulk_cuts: Vec::new(),
        routers: Vec::new(),
        bucket: planner.bucket_health(now, meta),
    }
}

/// Describes all nodes, in id order.
pub fn node_infos(guard: &EngineGuard<'_>) -> Vec<NodeInfo> {
    let copies = guard.planner().node_copies(guard.now, guard.meta());
    let reports = guard.planner().nodes(guard.now, guard.meta()).into_iter();
    reports
        .map(|report| node_info(guard, copies[&report.view.id], report))
        .collect()
}

/// Describes a node. Figures that this leader has not received yet become 0. The state is `silent`
/// if the node's heartbeats have stopped but it is not marked dead.
fn node_info(guard: &EngineGuard<'_>, copies: NodeCopies, report: NodeReport) -> NodeInfo {
    let meta = guard.meta();
    let id = report.view.id;
    let state = match report.view.state {
        NodeState::Live | NodeState::Draining if report.silent => NodeStatus::Silent,
        NodeState::Live if guard.planner().is_filling(meta, id, &copies) => NodeStatus::Filling,
        NodeState::Draining if meta.is_leaving(id) => NodeStatus::Leaving,
        NodeState::Live => NodeStatus::Live,
        NodeState::Draining => NodeStatus::Draining,
        NodeState::Dead => NodeStatus::Dead,
    };
    NodeInfo {
        id: report.view.id.0,
        name: report.view.name,
        addr: report.view.addr,
        zone: report.view.zone,
        host: guard.planner().host_name(id).map(str::to_owned),
        state,
        incarnation: report.view.incarnation.0,
        free_bytes: report.free_bytes.unwrap_or(0),
        space: report.space.disk,
        largest_topics: guard.planner().largest_topics(guard.now, meta, id),
        write_bytes_per_s: report.write_bytes_per_s,
        load: report.load,
        primaries: report.primaries,
        replicas: report.replicas,
        heartbeat_age_ms: report.heartbeat_age_ms.unwrap_or(0),
        disk_failed: report.disk_failed,
        refused: report.refused,
        leaving: meta.is_leaving(id),
        reserved: meta.reservation(id).map(|reserved| reserved.purpose),
        copies,
    }
}
