//! Checks that a healthy cluster has no crowded segment (invariant H9). A segment is crowded if its
//! copies share a zone, although another zone has none and has a node in service.

use crate::host;
use crate::world::coverage::Situation;
use crate::world::files::sealed_offsets;
use crate::world::servers::CATCH_UP_MS;
use crate::world::{MS, World};
use metad_core::Planner;
use seamlog_wire::health::{CopyHealth, HealthState};
use seamlog_wire::meta::{NodeState, SegmentView};
use seamlog_wire::{NodeId, Tick};
use std::collections::BTreeSet;

impl World {
    /// Returns the nodes that are neither dead, draining nor reserved according to metad's log.
    pub(in crate::world) fn nodes_in_service(&self) -> Vec<NodeId> {
        let live = self.meta.nodes().filter(|it| it.state == NodeState::Live);
        live.map(|node| node.id)
            .filter(|id| self.meta.reservation(*id).is_none() && !self.meta.is_leaving(*id))
            .collect()
    }

    /// Returns whether a segment's `copies` lie in too few zones, given the nodes `in_service`.
    fn lie_in_too_few_zones(
        &self,
        view: &SegmentView,
        copies: &[NodeId],
        in_service: &[NodeId],
    ) -> bool {
        let zones = |ids: &[NodeId]| {
            let nodes = self.meta.nodes().filter(|node| ids.contains(&node.id));
            BTreeSet::from_iter(nodes.map(|node| node.zone.clone()))
        };
        let used = zones(copies);
        used.len() < self.wanted_copies(view) && !zones(in_service).is_subset(&used)
    }

    /// Returns whether a sealed segment has records, and its good copies lie in too few zones.
    pub(in crate::world) fn is_crowded(&self, view: &SegmentView, in_service: &[NodeId]) -> bool {
        let id = view.spec.id;
        let mut good = view.holders.clone();
        good.retain(|node| self.may_count(*node, id));
        let holes = self.meta.holes(id);
        let lost: u64 = holes.iter().map(|hole| hole.start.until(hole.end)).sum();
        sealed_offsets(view).is_some_and(|offsets| offsets.start.plus(lost) < offsets.end)
            && self.lie_in_too_few_zones(view, &good, in_service)
    }

    /// Panics if the leader has `said` healthy although a sealed segment or a head is crowded.
    pub(super) fn audit_zones(&mut self, planner: &Planner, now: Tick, said: CopyHealth) {
        self.reached(Situation::SegmentCrowded, said.crowded > 0);
        if said.state != HealthState::Healthy {
            return;
        }
        // The log learns of a failure late. The leader knows the rate only of a node that works.
        let copies = planner.node_copies(now, &self.meta);
        let mut nodes = self.nodes_in_service();
        nodes.retain(|id| copies[id].repair_bytes_per_s > 0);
        for view in self.sealed() {
            let age_us = host::now_us() - self.oracle.health.changed_at[&view.spec.id];
            assert!(
                age_us <= super::slowest_us(CATCH_UP_MS * MS) || !self.is_crowded(&view, &nodes),
                "H9: the leader says healthy, but {view:?} lacks a zone of {nodes:?}"
            );
        }
        nodes.retain(|id| !planner.suspects().contains(id));
        let head_of = |range| self.meta.segment(self.meta.range(range)?.head?);
        for head in self.all_ranges().filter_map(head_of) {
            let stays = head.spec.replicas.iter().all(|id| nodes.contains(id));
            assert!(
                !stays || !self.lie_in_too_few_zones(&head, &head.spec.replicas, &nodes),
                "H9: the leader says healthy, but {head:?} lacks a zone of {nodes:?}"
            );
        }
    }
}
