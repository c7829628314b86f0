//! The planner's `nodes` part tracks which nodes are registered, alive, suspect or full, what they
//! carry, and where a new segment should go. It reads no other part.

mod bookings;
mod capacity;
mod fitness;
mod hosts;
mod journals;
mod liveness;
mod refusals;
mod registration;
mod space;
mod stutter;
mod suspects;

pub use fitness::NodeReport;

use super::{Context, Outbox};
use crate::Meta;
use liveness::NodeLiveness;
use seamlog_wire::{Incarnation, NodeId, RangeId, Tick};
use std::collections::BTreeMap;

/// What this leader has observed of the nodes.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    observed: BTreeMap<NodeId, NodeLiveness>,
    /// No node was responsive at the last check, so the leader declares none dead. All timeouts
    /// restart when that ends.
    pub isolated: bool,
    /// The suspect nodes, in id order.
    suspects: Vec<NodeId>,
    /// No node is suspect before this time, because most nodes were unwell a moment ago.
    no_suspects_until: Tick,
    /// When this leader was elected or last resumed from a pause.
    observing_since: Tick,
    /// When the leader next looks for dead nodes.
    next_check: Tick,
    /// For each node, the processes that do not answer it, as listed on its newest session.
    silent_peers: BTreeMap<NodeId, BTreeMap<NodeId, Incarnation>>,
    /// The host of each node that has named one.
    hosts: hosts::Hosts,
    /// The latest refused registration of each node that knows another cluster or history.
    refusals: BTreeMap<NodeId, refusals::RefusedNode>,
    /// The name of each removed node that has tried to register, and until when that counts.
    removed_callers: BTreeMap<NodeId, (String, Tick)>,
    /// How far the nodes' journals reach, where the log has not committed that yet.
    journals: journals::Journals,
    /// On which nodes each range's load counts, and how fast the range is written.
    bookings: bookings::Bookings,
}

impl Nodes {
    /// Starts a full timeout for every registered node.
    pub fn new(now: Tick, meta: &Meta) -> Self {
        let ids = meta.nodes.keys();
        let mut awaited = NodeLiveness::new(now);
        awaited.is_awaited = true;
        Nodes {
            observed: ids.map(|id| (*id, awaited)).collect(),
            no_suspects_until: now,
            observing_since: now,
            next_check: now,
            ..Nodes::default()
        }
    }

    /// Returns when this leader was elected or last resumed from a pause.
    pub fn observing_since(&self) -> Tick {
        self.observing_since
    }

    /// Returns when the leader next looks for dead and suspect nodes.
    pub fn next_check(&self) -> Tick {
        self.next_check
    }

    /// Looks for dead and suspect nodes if that is due, and returns whether it was.
    pub fn check_if_due(&mut self, cx: Context<'_>, out: &mut Outbox) -> bool {
        let is_due = cx.now >= self.next_check;
        if is_due {
            self.detect_dead_nodes(cx, out);
            self.update_suspects(cx, out);
        }
        is_due
    }

    /// Counts the range's load on the nodes where the metadata has the range now.
    pub fn rebook(&mut self, cx: Context<'_>, range: RangeId) {
        self.bookings.update(cx, range, 0);
    }

    /// Lets old peaks and capacities fade, for the next ranges in turn. Returns those of them that
    /// may move for load. Call this once a second.
    pub fn refresh_loads(&mut self, cx: Context<'_>) -> Vec<RangeId> {
        self.age_capacities(cx);
        self.bookings.refresh(cx)
    }

    /// Returns the nodes on which the range counts, and its peak write load per second.
    pub fn booking(&self, range: RangeId) -> (&[NodeId], u64) {
        self.bookings.of_range(range)
    }

    /// Counts the ranges that are not idle.
    pub fn busy_ranges(&self) -> usize {
        self.bookings.busy()
    }

    /// Forgets a node that the cluster has removed.
    pub fn forget(&mut self, node: NodeId) {
        self.hosts.forget(node);
        self.observed.remove(&node);
        self.silent_peers.remove(&node);
    }
}
