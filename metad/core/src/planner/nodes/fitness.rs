//! Combines the replicated state with the leader's observations to tell which nodes are usable, and
//! places segments on them.

use super::Nodes;
use crate::placement::{
    Fitness, NodeLoad, PlacementRequest, TooFewNodes, add_load, place, remove_load,
};
use crate::planner::{Context, Outbox};
use crate::state::records::{NodeRecord, SegmentRecord};
use crate::topic_placement::place_ranges;
use seamlog_wire::health::CheckFor;
use seamlog_wire::load::LoadInfo;
use seamlog_wire::meta::{NodeState, NodeView};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{NodeId, RangeId, SegmentId};
use std::collections::BTreeMap;

/// A node as operators see it: its committed view and its latest heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    pub view: NodeView,
    /// Number of planned, ready or open segments whose primary is this node.
    pub primaries: u32,
    /// Number of planned, ready or open segments with a replica on this node, in any role.
    pub replicas: u32,
    /// Free disk space. `None` if this member has received no heartbeat from the node.
    pub free_bytes: Option<u64>,
    /// What the latest heartbeat said about the space on the disk.
    pub space: seamlog_wire::space::SpaceReport,
    /// The node's write rate, or 0 without a recent heartbeat.
    pub write_bytes_per_s: u64,
    /// `None` without a recent report of the node's load.
    pub load: Option<LoadInfo>,
    /// The latest heartbeat reported a failed disk. False without a heartbeat.
    pub disk_failed: bool,
    /// Time since the latest heartbeat, or since the leader restarted the node's timeout. `None` if
    /// this member has received no heartbeat.
    pub heartbeat_age_ms: Option<u64>,
    /// The node's heartbeats are overdue or its session is broken, but it is not marked dead.
    /// This lasts while the leader receives no heartbeats from any node.
    pub silent: bool,
    /// The node runs, but knows another cluster or history than this leader.
    pub refused: bool,
}

impl Nodes {
    /// Describes every registered node, in id order.
    pub fn describe(&self, cx: Context<'_>) -> Vec<NodeReport> {
        let busiest = self.busiest(cx);
        let report = |(&id, node): (&NodeId, &NodeRecord)| {
            let health = self.health(cx, id);
            let recent = health.heartbeat.filter(|_| self.is_responsive(cx, id));
            NodeReport {
                view: node.view.clone(),
                primaries: node.primaries,
                replicas: node.replicas,
                free_bytes: health.heartbeat.map(|beat| beat.free_bytes),
                write_bytes_per_s: recent.map_or(0, |beat| beat.write_bytes_per_s),
                load: self.load_info(cx, id, busiest),
                disk_failed: health.disk_failed(),
                space: health.heartbeat.map(|beat| beat.space).unwrap_or_default(),
                heartbeat_age_ms: health
                    .heartbeat
                    .map(|_| cx.now.since(health.last_seen) / 1000),
                silent: cx.meta.is_alive(id)
                    && (self.is_silent(cx, id)
                        || health.session_is_broken()
                        || health.declared_dead
                        || (health.is_awaited && self.suspects().contains(&id))),
                refused: self.refusal(cx, id).is_some(),
            }
        };
        cx.meta.nodes.iter().map(report).collect()
    }

    /// Returns whether the node sent no heartbeat for `node_suspect_ms` while this member led and
    /// was not paused. Always false on a member that does not lead.
    pub fn is_silent(&self, cx: Context<'_>, id: NodeId) -> bool {
        let last_seen = self.health(cx, id).last_seen;
        !cx.was_paused() && cx.now > last_seen.after_ms(cx.timing.node_suspect_ms)
    }

    /// Returns whether the node sent this leader a heartbeat within `unresponsive_ms` and its
    /// session is not broken.
    pub(super) fn is_responsive(&self, cx: Context<'_>, id: NodeId) -> bool {
        let health = self.health(cx, id);
        let recent = cx.now <= health.last_seen.after_ms(cx.timing.unresponsive_ms());
        health.heartbeat.is_some() && recent && !health.session_is_broken()
    }

    /// Returns whether the node is responsive and not lost.
    pub fn is_reachable(&self, cx: Context<'_>, id: NodeId) -> bool {
        self.is_responsive(cx, id) && !self.is_lost(cx, id)
    }

    /// Returns whether the node works, and is not drained, reserved for maintenance or stopping.
    pub fn is_usable(&self, cx: Context<'_>, id: NodeId) -> bool {
        self.fitness(cx, id) == Fitness::Usable
    }

    /// Returns whether the node is unknown, is dead or has a failed disk. It counts as dead as soon
    /// as this leader declares it so, even before the log records that.
    pub fn is_lost(&self, cx: Context<'_>, id: NodeId) -> bool {
        matches!(self.fitness(cx, id), Fitness::Dead | Fitness::DiskFailed)
    }

    /// Returns whether the segment's primary is lost, or has restarted since it opened the segment.
    pub fn primary_failed(&self, cx: Context<'_>, segment: &SegmentRecord) -> bool {
        cx.meta.primary_restarted(segment) || self.is_lost(cx, segment.primary())
    }

    /// Returns whether a replica is on a lost or draining node, and a successor would be better
    /// off.
    pub fn should_move(&self, cx: Context<'_>, out: &Outbox, segment: &SegmentRecord) -> bool {
        let can_stay = |id: &NodeId| {
            matches!(
                self.fitness(cx, *id),
                Fitness::Usable | Fitness::Unresponsive
            )
        };
        let working = segment.replicas.iter().filter(|id| !self.is_lost(cx, **id));
        !segment.replicas.iter().all(can_stay)
            && (self.can_hand_over(cx, out, segment)
                || self.can_place_better(cx, out, segment, working.count()))
    }

    /// Returns whether the segment's primary is about to stop, and a successor would get a usable
    /// one. That spares a recovery even if the stopping node must stay a follower.
    fn can_hand_over(&self, cx: Context<'_>, out: &Outbox, segment: &SegmentRecord) -> bool {
        let place = || self.place_successor(cx, out, segment, &[]);
        self.health(cx, segment.primary()).is_stopping()
            && place().is_ok_and(|replicas| self.fitness(cx, replicas[0]) == Fitness::Usable)
    }

    /// Answers [`crate::Planner::is_handing_over`].
    pub fn is_handing_over(&self, cx: Context<'_>, out: &Outbox, node: NodeId) -> bool {
        // A new leader can place nothing until the other nodes have called it.
        let is_awaited = |id: &NodeId| self.health(cx, *id).is_awaited && !self.is_lost(cx, *id);
        let is_early = cx.meta.nodes.keys().any(is_awaited);
        let ranges = cx.meta.ranges.iter();
        let live = ranges.filter(|(id, _)| cx.meta.live_config(**id).is_ok());
        let mut heads = live.filter_map(|(_, range)| Some(cx.meta.record(range.head?)));
        heads.any(|head| head.primary() == node && (is_early || self.can_hand_over(cx, out, head)))
    }

    /// Returns whether a successor of the segment could have all its replicas on usable nodes,
    /// or more than the segment's `working` ones if those are enough for a roll.
    pub fn can_place_better(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        segment: &SegmentRecord,
        working: usize,
    ) -> bool {
        let config = cx.meta.config_of(segment);
        let mut request = PlacementRequest::new(config, &segment.replicas);
        if config.quorum() == segment.quorum() && working >= config.quorum().open() {
            request.min_usable = request.min_usable.min(working + 1);
        }
        // A segment with all its replicas would roll forever if each successor needed a draining
        // node again.
        let is_whole = config.quorum() == segment.quorum() && working == segment.replicas.len();
        let needs_no_stand_in = || {
            let is_usable = |id: &NodeId| self.fitness(cx, *id) == Fitness::Usable;
            let placed = self.place_successor(cx, out, segment, &[]);
            placed.is_ok_and(|replicas| replicas.iter().all(is_usable))
        };
        place(&self.node_loads(cx, out, None), &request).is_ok()
            && (!is_whole || needs_no_stand_in())
    }

    /// Chooses the replicas of a candidate to follow `prior`, primary first. Only the quorum that
    /// opens the candidate must be healthy. The primaries of the `earlier` candidates come last.
    pub fn place_successor(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        prior: &SegmentRecord,
        earlier: &[SegmentId],
    ) -> Result<Vec<NodeId>, TooFewNodes> {
        let mut request = self.request(cx, cx.meta.config_of(prior), &prior.replicas, earlier);
        request.rate = self.booking(prior.range).1;
        place(&self.node_loads(cx, out, Some(prior.range)), &request)
    }

    /// Like [`Self::place_successor`], for the first segment of a range.
    pub fn place_first(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        config: &TopicConfig,
        earlier: &[SegmentId],
    ) -> Result<Vec<NodeId>, TooFewNodes> {
        let request = self.request(cx, config, &[], earlier);
        place(&self.node_loads(cx, out, None), &request)
    }

    fn request<'a>(
        &'a self,
        cx: Context<'_>,
        config: &'a TopicConfig,
        prior: &'a [NodeId],
        earlier: &[SegmentId],
    ) -> PlacementRequest<'a> {
        let mut request = PlacementRequest::for_quorum(config, prior);
        request.avoid = Vec::from_iter(earlier.iter().map(|id| cx.meta.record(*id).primary()));
        request.avoid.sort_unstable();
        request.suspects = self.suspects();
        request
    }

    /// Chooses the replicas for the first segment of each range of a new topic, in range order.
    /// Only the quorum that opens a segment must be healthy.
    pub fn place_topic(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        config: &TopicConfig,
    ) -> Result<Vec<Vec<NodeId>>, TooFewNodes> {
        let nodes = self.node_loads(cx, out, None);
        let request = self.request(cx, config, &[], &[]);
        place_ranges(nodes, request, config.ranges as usize)
    }

    pub(super) fn fitness(&self, cx: Context<'_>, id: NodeId) -> Fitness {
        let health = self.health(cx, id);
        match cx.meta.node(id).map(|node| node.state) {
            _ if health.disk_failed() => Fitness::DiskFailed,
            _ if health.declared_dead => Fitness::Dead,
            Some(NodeState::Dead) | None => Fitness::Dead,
            _ if !self.is_responsive(cx, id) => Fitness::Unresponsive,
            Some(NodeState::Draining) => Fitness::Draining,
            _ if cx.meta.reservation(id).is_some() || health.is_stopping() => Fitness::Draining,
            Some(NodeState::Live) => Fitness::Usable,
        }
    }

    /// Returns the load of every node, as it will be after the proposals in flight. The `lifted`
    /// range counts without its rate, so that its successor prefers other nodes only among equals.
    pub fn node_loads(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        lifted: Option<RangeId>,
    ) -> Vec<NodeLoad> {
        let busiest = self.busiest(cx);
        let load = |(&id, node): (&NodeId, &NodeRecord)| {
            let health = self.health(cx, id);
            NodeLoad {
                id,
                zone: node.view.zone.clone(),
                host: self.host_of(id),
                fitness: self.fitness(cx, id),
                may_be_wiped: cx
                    .meta
                    .reservation(id)
                    .is_some_and(|it| it.purpose != CheckFor::Stop),
                free_bytes: health.heartbeat.map(|beat| beat.free_bytes),
                space: self.space_level(cx, id),
                write_bytes_per_s: health.heartbeat.map_or(0, |beat| beat.write_bytes_per_s),
                booked: self.bookings.on_node(id),
                weight_percent: health.load.weight_percent(busiest),
            }
        };
        let mut nodes = Vec::from_iter(cx.meta.nodes.iter().map(load));
        let mut next_nodes = BTreeMap::from_iter(lifted.map(|it| (it, self.booking(it).0)));
        for command in out.proposed_commands() {
            for replicas in command.placements() {
                match command.range(cx.meta) {
                    Some(range) => _ = next_nodes.insert(range, replicas),
                    None => add_load(&mut nodes, replicas, 0),
                }
            }
        }
        for (range, replicas) in next_nodes {
            let (booked, rate) = self.booking(range);
            remove_load(&mut nodes, booked, rate);
            add_load(
                &mut nodes,
                replicas,
                if Some(range) == lifted { 0 } else { rate },
            );
        }
        nodes
    }

    /// If no replica of the range's head works, returns a message for operators that names them.
    pub fn unserved(&self, cx: Context<'_>, range: RangeId) -> Option<String> {
        let replicas = &cx.meta.record(cx.meta.ranges.get(&range)?.head?).replicas;
        let is_absent = |id: &NodeId| self.is_silent(cx, *id) || self.is_lost(cx, *id);
        replicas.iter().all(is_absent).then(|| {
            let nodes = replicas.iter().filter_map(|id| cx.meta.node(*id));
            let names = Vec::from_iter(nodes.map(|node| node.name.as_str())).join(", ");
            format!("no heartbeats from {names}: start them, or repair their network path to metad")
        })
    }
}
