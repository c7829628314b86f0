//! Keeps segments away from disks that are low or full (ADR 30). Each node judges its own disk.
//!
//! A full node still counts as usable, so that rolls and recoveries go on when all nodes are full.

use super::Nodes;
use crate::placement::is_tight;
use crate::planner::{Context, Outbox};
use crate::state::records::SegmentRecord;
use seamlog_wire::space::{SpaceLevel, TopicBytes};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{ErrorCode, NodeId, WireError};

impl Nodes {
    /// Returns the level in the node's latest heartbeat; `Ok` before the first.
    pub fn space_level(&self, cx: Context<'_>, id: NodeId) -> SpaceLevel {
        let beat = self.health(cx, id).heartbeat;
        beat.map_or(SpaceLevel::Ok, |beat| beat.space.disk.level)
    }

    /// Returns whether the node's disk is neither low nor full, and has room for two segments of
    /// this size.
    pub fn has_room_for(&self, cx: Context<'_>, id: NodeId, segment_bytes: u64) -> bool {
        let free_bytes = self.health(cx, id).heartbeat.map(|beat| beat.free_bytes);
        self.space_level(cx, id) == SpaceLevel::Ok && !is_tight(free_bytes, segment_bytes)
    }

    /// Returns the largest topics that the node has reported, with their names.
    pub fn largest_topics(&self, cx: Context<'_>, id: NodeId) -> Vec<TopicBytes> {
        let beat = self.health(cx, id).heartbeat;
        let largest = beat
            .into_iter()
            .flat_map(|beat| beat.space.largest)
            .flatten();
        let named = |(topic, bytes)| {
            Some(TopicBytes {
                topic: cx.meta.topic(topic)?.name,
                bytes,
            })
        };
        largest.filter_map(named).collect()
    }

    /// Returns the reachable nodes whose disk is full.
    pub fn full_disks(&self, cx: Context<'_>) -> Vec<NodeId> {
        let is_full = |id: &&NodeId| {
            self.space_level(cx, **id) == SpaceLevel::Full && self.is_reachable(cx, **id)
        };
        cx.meta.nodes.keys().filter(is_full).copied().collect()
    }

    /// Like [`Self::space_level`], but a node that does not work has no space to offer.
    fn offered_space(&self, cx: Context<'_>, id: NodeId) -> SpaceLevel {
        if self.is_reachable(cx, id) {
            self.space_level(cx, id)
        } else {
            SpaceLevel::Full
        }
    }

    /// Fails if full disks leave a new topic without an ack quorum.
    pub fn check_room_for_topic(
        &self,
        cx: Context<'_>,
        config: &TopicConfig,
    ) -> Result<(), WireError> {
        let has_room = |id: &&NodeId| self.offered_space(cx, **id) != SpaceLevel::Full;
        let full = self.full_disks(cx);
        if full.is_empty() || cx.meta.nodes.keys().filter(has_room).count() >= config.quorum().ack {
            return Ok(());
        }
        let node = full[0];
        let detail =
            format!("disk full on {node}, and too few other nodes have room: see `seam status`");
        Err(WireError::refused(ErrorCode::DiskFull, detail))
    }

    /// Returns whether a successor would have fewer full disks than `head`, or a primary that is no
    /// longer full, or else fewer low disks. Each such roll is a gain, so they cannot go on
    /// forever.
    pub fn has_more_room_elsewhere(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        head: &SegmentRecord,
    ) -> bool {
        let worst = head
            .replicas
            .iter()
            .map(|id| self.space_level(cx, *id))
            .max();
        let is_better = |id: &NodeId| Some(self.offered_space(cx, *id)) < worst;
        if worst == Some(SpaceLevel::Ok) || !cx.meta.nodes.keys().any(is_better) {
            return false;
        }
        let lack = |nodes: &[NodeId]| {
            let at = |level, nodes: &[NodeId]| {
                nodes
                    .iter()
                    .filter(|id| self.offered_space(cx, **id) == level)
                    .count()
            };
            (
                at(SpaceLevel::Full, nodes),
                at(SpaceLevel::Full, &nodes[..1]),
                at(SpaceLevel::Low, nodes),
            )
        };
        let placed = self.place_successor(cx, out, head, &[]);
        placed.is_ok_and(|replicas| lack(&replicas) < lack(&head.replicas))
    }
}
