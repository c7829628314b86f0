//! Checks that no precaution stops a range: the leader must recover a head with a dead primary
//! whenever enough nodes work, even if they are reserved, draining, suspect or short of room.

use crate::world::coverage::Situation;
use crate::world::{MS, TOPIC, World};
use metad_core::{Command, NodeReport, Planner};
use seamlog_wire::health::CheckFor;
use seamlog_wire::meta::NodeState;
use seamlog_wire::{NodeId, SegmentId, Tick};

/// How long an idle leader may leave such a head alone. It exceeds two ticks.
const PATIENCE_US: u64 = 450 * MS;
/// One look counts for at most this time, because the leader may have been paused since the last.
const LOOK_US: u64 = 100 * MS;
/// A node works if the leader has a heartbeat of at most this age.
const FRESH_MS: u64 = 150;

impl World {
    /// Looks at the leader `elapsed_us` after the last look, and panics if it neglects a head.
    pub(super) fn check_precautions(&mut self, planner: &Planner, now: Tick, elapsed_us: u64) {
        let heads = self.recoverable_heads(planner, now);
        let backlog = planner.backlog();
        let neglected = &mut self.oracle.health.neglected_us;
        neglected.retain(|id, _| heads.contains(id));
        // With the default timeouts a tick takes longer than the patience.
        if backlog.proposals + backlog.paced > 0 || self.plan.default_timeouts {
            return;
        }
        for id in heads {
            let waited_us = neglected.entry(id).or_default();
            *waited_us += elapsed_us.min(LOOK_US);
            assert!(
                *waited_us <= PATIENCE_US,
                "precaution: enough nodes work, and the leader does not recover {id}"
            );
        }
    }

    /// Restarts the patience for a head that the leader proposes to recover.
    pub(super) fn note_placement(&mut self, command: &Command) {
        let Command::Recover(appointment) = command else {
            return;
        };
        self.oracle.health.neglected_us.remove(&appointment.segment);
        let is_in_service = |id: &&NodeId| {
            let is_live = self
                .meta
                .node(**id)
                .is_some_and(|it| it.state == NodeState::Live);
            is_live && self.meta.reservation(**id).is_none()
        };
        // The log may not have recorded the old primary's death yet.
        let failed = self
            .meta
            .segment(appointment.segment)
            .map(|it| it.spec.primary());
        let others = Vec::from_iter(
            appointment
                .replicas
                .iter()
                .filter(|id| Some(**id) != failed),
        );
        let in_service = others.iter().copied().filter(is_in_service).count();
        let is_held =
            |id: &&NodeId| self.is_draining(**id) || self.meta.reservation(**id).is_some();
        let stands_in = in_service * 2 < appointment.replicas.len() && others.iter().any(is_held);
        self.reached(Situation::NodeStandsIn, stands_in);
    }

    /// Returns the heads that have a dead primary and no agent, although the working nodes suffice
    /// for a recovery and for a successor. Nodes that may be wiped do not count.
    fn recoverable_heads(&self, planner: &Planner, now: Tick) -> Vec<SegmentId> {
        let is_dead = |id| {
            self.meta
                .node(id)
                .is_some_and(|it| it.state == NodeState::Dead)
        };
        let heads = self.ranges().into_iter();
        let heads = heads.filter_map(|id| self.meta.segment(self.meta.range(id)?.head?));
        let mut heads = Vec::from_iter(heads);
        heads.retain(|head| head.recovery.is_none() && is_dead(head.spec.primary()));
        let Some(topic) = self.meta.topic_named(TOPIC).filter(|_| !heads.is_empty()) else {
            return Vec::new();
        };
        let mut nodes = planner.nodes(now, &self.meta);
        nodes.retain(|node| {
            let reservation = self.meta.reservation(node.view.id);
            reservation.is_none_or(|it| it.purpose == CheckFor::Stop)
        });
        let works = |node: &&NodeReport| {
            let is_fresh = node.heartbeat_age_ms.is_some_and(|ms| ms <= FRESH_MS);
            is_fresh && !node.silent && !node.disk_failed && !is_dead(node.view.id)
        };
        let working = Vec::from_iter(nodes.iter().filter(works).map(|node| node.view.id));
        let quorum = topic.config.quorum();
        let has_place = nodes.len() >= quorum.replicas && working.len() >= quorum.open();
        heads.retain(|head| {
            let absent = head.spec.replicas.iter().filter(|id| !working.contains(id));
            has_place && absent.count() < usize::from(head.spec.ack_quorum)
        });
        heads.iter().map(|head| head.spec.id).collect()
    }
}
