//! Finds the crowded segments: those that have all their copies, but in too few zones or on too few
//! hosts.
//!
//! A segment should use one zone for each copy, or else every zone that has a node in service, that
//! is, one that works and is not being drained, removed or maintained (invariant H9). The same
//! holds for hosts, as far as the zones stay even. The leader repairs a crowded segment: it moves a
//! copy of a sealed one, and it rolls a head. A zone or host without a node in service does not
//! count, because no repair could use it.

use super::Copies;
use super::changes::Change;
use super::ledger::Finding;
use super::survey::{NodeCopy, Survey};
use crate::Meta;
use crate::location::{Layout, Location, ZoneId};
use crate::planner::rolls::could_spread;
use crate::planner::{Context, Nodes, Outbox};
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;

/// Returns each registered node with its zone.
pub(super) fn zones_of_nodes(meta: &Meta) -> Vec<(NodeId, ZoneId)> {
    let mut zones = BTreeMap::new();
    let mut nodes = Vec::new();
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
    /// No node that would spread it has room.
    NoRoom,
}

impl Copies {
    /// Returns where the `nodes` are.
    pub fn layout(&self, nodes: &[NodeId]) -> Layout {
        Layout(nodes.iter().map(|id| self.standing(*id).location).collect())
    }

    /// Iterates over the nodes in service on which a copy would add a zone or a host to `used`,
    /// where that has fewer than `wanted`.
    pub fn spreading_nodes(&self, used: &Layout, wanted: usize) -> impl Iterator<Item = NodeId> {
        let lacks_zone =
            used.zones() < wanted && self.zones_in_service.iter().any(|zone| !used.uses(*zone));
        let lacks_host = used.hosts() < wanted;
        let spreads = move |to: Location| {
            (lacks_zone && !used.uses(to.zone)) || (lacks_host && used.gains_host_at(to))
        };
        // Most segments lack nothing, and must not cost a walk over all nodes.
        let all = (lacks_zone || lacks_host).then_some(&self.standings);
        let all = all.into_iter().flatten();
        all.filter_map(move |(id, node)| (node.in_service && spreads(node.location)).then_some(*id))
    }

    /// Judges the layout of head `id`. `None` if it is not crowded, or if a replica is on a node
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
        let used = self.layout(&head.replicas);
        let mut others = Vec::from_iter(self.spreading_nodes(&used, head.replicas.len()));
        others.retain(is_fit);
        let has_room = |id: &NodeId| nodes.has_room_for(cx, *id, config.segment_bytes);
        // A successor avoids a replica that lacks room, and may lose that zone as it gains another.
        let gains = || head.replicas.iter().all(has_room) || could_spread(cx, nodes, self, out, id);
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
        let used = Layout(good.map(|copy| copy.standing.location).collect());
        self.known.spreading_nodes(&used, self.wanted).collect()
    }

    pub(super) fn is_crowded(&self) -> bool {
        !self.spreading_nodes().is_empty()
    }

    /// Returns those of `spreading_nodes` that can become holders now, and have disk space.
    pub(super) fn spreading_receivers(&self) -> Vec<NodeId> {
        let mut nodes = self.spreading_nodes();
        nodes.retain(|id| {
            let node = self.known.standing(*id);
            node.is_dependable() && !node.lacks_room && !self.segment.holders().contains(id)
        });
        nodes
    }

    /// Returns one of `spreading_nodes` that is not a holder, but still has a good copy. A zone
    /// that returns after an outage usually has such a node.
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
        let new = (!self.spreading_receivers().is_empty()).then_some(Change::AddToSpread);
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
