//! Runs the plan's episodes one after another, as an operator would who trusts `seam status`. An
//! episode is a group of faults that begins only when the cluster is healthy.
//!
//! Unless it harms all copies of a segment on purpose, an episode costs no more data than the topic
//! tolerates. But all episodes together may destroy every disk. Records therefore survive only if
//! repairs work and the leader tells the truth.

use super::coverage::Situation;
use super::process::id_of;
use super::trace::trace;
use super::{MS, World, after, inject, plan, world};
use crate::host;

/// The remaining episodes are skipped if the cluster is not healthy this long after an episode or
/// after the other faults. An unreliable network may be the cause.
const PATIENCE_US: u64 = 3_000 * MS;
const POLL_US: u64 = 10 * MS;

/// Injects the episodes, and returns when the faults of the last one have ended. Skips the rest if
/// the cluster stays unhealthy for `PATIENCE_US`. Panics if an episode outlasts the run's deadline.
pub async fn run() {
    let plan = plan();
    if let Some(warm_up) = plan.load.warm_up {
        host::sleep_us(warm_up.faults_us).await;
    }
    for (index, faults) in plan.episodes.iter().enumerate() {
        let since = host::now_us();
        // The leader counts a replica that an earlier episode has cost only once its segment opens.
        let is_ready = |world: &World| {
            index == 0 || (world.oracle.health.had_all_heads && world.all_ranges_have_heads())
        };
        while !world(|world| world.looks_healthy(since) && is_ready(world)) {
            if host::now_us() > since.max(plan.heal_at_us) + PATIENCE_US {
                return world(|world| world.reached(Situation::EpisodeSkipped, true));
            }
            host::sleep_us(POLL_US).await;
        }
        world(|world| trace!(world, "the cluster is healthy, and episode {index} begins"));
        for (delay_us, fault) in faults.clone() {
            after(delay_us, move || inject::inject(fault));
        }
        let end_us = faults.iter().map(|(at, fault)| at + fault.down_us()).max();
        host::sleep_us(end_us.unwrap_or(0) + 1).await;
        while world(|world| world.running_faults > 0) {
            let deadline = plan.heal_at_us + plan.settle_us;
            assert!(
                host::now_us() < deadline,
                "liveness: episode {index} does not end"
            );
            host::sleep_us(POLL_US).await;
        }
    }
}

/// Keeps the current episode from ending, from this call until the returned future has completed.
pub fn track(fault: impl Future<Output = ()>) -> impl Future<Output = ()> {
    world(|world| world.running_faults += 1);
    async {
        fault.await;
        world(|world| world.running_faults -= 1);
    }
}

impl World {
    pub(super) fn all_ranges_have_heads(&self) -> bool {
        let mut ranges = self.meta.topics().flat_map(|topic| topic.ranges);
        ranges.all(|id| self.meta.range(id).is_none_or(|range| range.head.is_some()))
    }

    /// Returns whether the leader's latest answer came after the time `since` (in microseconds) and
    /// was "healthy", all nodes were admitted before it, and none is leaving. Until the faults end,
    /// no node may have a harmed copy either, and no offloaded segment a harmed object, because the
    /// leader may not know of that yet.
    pub(super) fn looks_healthy(&self, since: u64) -> bool {
        let Some(said_at) = self.oracle.health.healthy_at.filter(|at| since < *at) else {
            return false;
        };
        let is_back = |node| {
            let admitted_at = self.node_by_id(node).process.admitted_at;
            let stays = self.meta.node(node).is_some() && !self.meta.is_leaving(node);
            stays && admitted_at.is_some_and(|at| at < said_at)
        };
        let has_harm = || self.has_harmed_file() || self.has_harmed_object();
        (0..self.plan.sizes.segds).map(id_of).all(is_back)
            && (self.stage != super::Stage::Faults || !has_harm())
    }
}
