//! Runs the plan's episodes one after another, as an operator would who trusts `seam status`.
//!
//! An episode costs no more data than the topic tolerates, but all episodes together may destroy
//! every disk. Records therefore survive only if repairs work and the leader tells the truth.

use super::coverage::Situation;
use super::process::id_of;
use super::trace::trace;
use super::{MS, World, after, inject, plan, world};
use crate::host;

/// The remaining episodes are skipped if the cluster is not healthy this long after an episode or
/// after the other faults. An unreliable network may be the cause.
const PATIENCE_US: u64 = 3_000 * MS;
const POLL_US: u64 = 10 * MS;

/// Returns when the faults of the last episode have happened.
pub async fn run() {
    let plan = plan();
    for (index, faults) in plan.episodes.iter().enumerate() {
        let since = host::now_us();
        while !world(|world| world.looks_healthy(since)) {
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

/// Counts `fault` as a part of the current episode until it returns.
pub fn track(fault: impl Future<Output = ()>) -> impl Future<Output = ()> {
    world(|world| world.running_faults += 1);
    async {
        fault.await;
        world(|world| world.running_faults -= 1);
    }
}

impl World {
    /// Returns whether the leader has said after `since` that the cluster is healthy and that all
    /// nodes are live. No leader can know of a process before it registers, or of a flipped bit
    /// before somebody reads it, so this also waits for those.
    pub(super) fn looks_healthy(&self, since: u64) -> bool {
        let Some(said_at) = self.oracle.health.healthy_at.filter(|at| since < *at) else {
            return false;
        };
        let is_back = |node| {
            let admitted_at = self.node_by_id(node).process.admitted_at;
            let stays = self.meta.node(node).is_some() && !self.meta.is_leaving(node);
            stays && admitted_at.is_some_and(|at| at < said_at)
        };
        (0..self.plan.sizes.segds).map(id_of).all(is_back)
            && (self.stage != super::Stage::Faults || !self.has_harmed_file())
    }
}
