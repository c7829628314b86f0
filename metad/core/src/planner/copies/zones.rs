//! Finds the crowded segments: those that have all their copies, but in too few zones.
//!
//! A segment should use one zone for each copy, or else every zone that has a node in service
//! (invariant H9). The leader repairs a crowded segment: it moves a copy of a sealed one, and it
//! rolls a head. A zone without a node in service does not count, because no repair could use it.

use super::Copies;
use super::changes::Change;
use super::ledger::Finding;
use super::survey::{NodeCopy, Survey};
use crate::Meta;
use crate::planner::rolls::could_use_more_zones;
use crate::planner::{Context, Nodes, Outbox};
use seam_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;

/// Stands for a zone: the lowest id among its nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ZoneId(NodeId);

/// Returns each registered node with its zone.
pub(super) fn zones_of_nodes(meta: &Meta) -> Vec<(NodeId, ZoneId)> {
    let (mut zones, mut nodes) = (BTreeMap::new(), Vec::new());
    for (&id, node) in &meta.nodes {
        nodes.push((id, *zones.entry(&node.view.zone).or_insert(ZoneId(id))));
    }
    nodes
}

/// Whether the leader can spread a crowded head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Crowding {
    /// A roll will spread it.
    Repairable,
    /// Too few zones have a node with room.
    NoRoom,
}

impl Copies {
    /// Returns the nodes in service outside the `used` zones. Returns none if these are `wanted`
    /// different zones already.
    fn nodes_in_lacking_zones(&self, mut used: Vec<ZoneId>, wanted: usize) -> Vec<NodeId> {
        used.sort_unstable();
        used.dedup();
        if used.len() >= wanted {
            return Vec::new();
        }
        let all = self.standings.iter();
        let outside = all.filter(|(_, node)| node.in_service && !used.contains(&node.zone));
        outside.map(|(id, _)| *id).collect()
    }

    /// Judges the zones of head `id`. `None` if it is not crowded, or if a replica is on a node
    /// that is suspect or out of service: other rules then decide when the head moves.
    pub(super) fn head_crowding(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &Outbox,
        id: SegmentId,
    ) -> Option<Crowding> {
        let head = cx.meta.record(id);
        let config = cx.meta.config_of(head);
        let is_fit = |id: &NodeId| self.standing(*id).in_service && !nodes.suspects().contains(id);
        let used = head.replicas.iter().map(|id| self.standing(*id).zone);
        let mut others = self.nodes_in_lacking_zones(used.collect(), head.replicas.len());
        others.retain(is_fit);
        let has_room = |id: &NodeId| nodes.has_room_for(cx, *id, config);
        // A successor avoids a replica that lacks room, and may lose that zone as it gains another.
        let gains =
            || head.replicas.iter().all(has_room) || could_use_more_zones(cx, nodes, out, id);
        if others.is_empty() || !head.replicas.iter().all(is_fit) {
            None
        } else if others.iter().any(has_room) && gains() {
            Some(Crowding::Repairable)
        } else {
            Some(Crowding::NoRoom)
        }
    }
}

impl Survey<'_> {
    /// Returns the nodes on which a copy would spread a crowded segment; none if it is not crowded.
    pub(super) fn spreading_nodes(&self) -> Vec<NodeId> {
        if self.good() < self.wanted || !self.has_records() {
            return Vec::new();
        }
        let good = self.holders.iter().filter(|copy| copy.condition.is_good());
        let used = good.map(|copy| copy.standing.zone).collect();
        self.known.nodes_in_lacking_zones(used, self.wanted)
    }

    pub(super) fn is_crowded(&self) -> bool {
        !self.spreading_nodes().is_empty()
    }

    /// Returns the spreading nodes that can become holders now, and have room.
    pub(super) fn spreading_receivers(&self) -> Vec<NodeId> {
        let mut nodes = self.spreading_nodes();
        nodes.retain(|id| {
            let node = self.known.standing(*id);
            node.is_dependable() && !node.lacks_room && !self.segment.holders().contains(id)
        });
        nodes
    }

    /// Returns a spreading node that has a good spare. A zone that returns usually has one.
    pub(super) fn spreading_spare(&self) -> Option<NodeId> {
        let good = self.spares.iter().filter(|spare| spare.is_good_and_stays());
        good.map(|spare| spare.node)
            .find(|node| self.spreading_nodes().contains(node))
    }

    /// Returns the change that starts to spread a crowded segment, unless a copy is moving already.
    pub(super) fn spreading_change(&self) -> Option<Change> {
        if !self.is_settled() {
            return None;
        }
        let new = (!self.spreading_receivers().is_empty()).then_some(Change::AddInLackingZone);
        self.spreading_spare().map(Change::TakeBack).or(new)
    }

    /// Adds the findings of a segment that is crowded.
    pub(super) fn describe_crowding(&self, findings: &mut Vec<Finding>) {
        findings.push(Finding::Crowded);
        if self.holders.iter().any(NodeCopy::keeps_failing) {
            findings.push(Finding::Failing);
        }
        if self.holders.len() == self.wanted && self.spreading_spare().is_none() {
            let lacks_room = |id: &NodeId| self.known.standing(*id).lacks_room;
            findings.push(if self.spreading_nodes().iter().all(lacks_room) {
                Finding::CrowdedWithoutRoom
            } else {
                Finding::Unplaced
            });
        }
    }
}
