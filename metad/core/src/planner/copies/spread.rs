//! Chooses among nodes so that a segment's copies lie in different zones and on different hosts,
//! and the disks fill evenly.
//!
//! A disk's fill is the size of the node's sealed segments divided by the size of the disk. Free
//! space would mislead: it lags behind each move, and nodes may share a file system.

use super::Copies;
use crate::location::{Location, Neighbours};
use crate::planner::{Context, Nodes};
use seamlog_wire::NodeId;
use seamlog_wire::space::SpaceLevel;
use std::collections::BTreeMap;

/// Disks that differ by no more than this count as even, so that no copy moves back and forth.
const MARGIN_PERCENT: u128 = 5;
/// A node whose repairs kept failing is the last choice for this long, or until its next session.
const SHUN_MS: u64 = 24 * 3_600_000;

/// Returns whether sealed segments of `held_bytes` leave a disk room for copies that only add a
/// zone or host. The last fifth is for appends and for missing copies. `disk_bytes` is 0 if
/// unknown.
pub(super) fn has_room_to_spread(held_bytes: u64, disk_bytes: u64) -> bool {
    disk_bytes == 0 || held_bytes < disk_bytes - disk_bytes / 5
}

struct Disk {
    location: Location,
    /// The size of the sealed segments that the node should have.
    held_bytes: u64,
    /// The size of the disk. 0 unless the node works and has listed its copies.
    disk_bytes: u64,
    /// The node is draining, is low on space or has lately kept failing to repair, so it gets a
    /// copy only if no other node can.
    last_choice: bool,
}

/// The disks of all nodes, as they will be after the changes that are planned so far.
pub(in crate::planner) struct Spread(BTreeMap<NodeId, Disk>);

impl Copies {
    /// Returns the disks as the committed holders fill them, with no change planned yet.
    pub fn spread(&self, cx: Context<'_>, nodes: &Nodes) -> Spread {
        let disks = cx.meta.nodes.iter().map(|(&id, node)| {
            let disk_bytes = self.present_inventory(id).map_or(0, |i| i.disk_bytes);

            let failing_at = self.present_inventory(id).and_then(|i| i.failing_at);
            let fails = failing_at.is_some_and(|at| cx.now < at.after_ms(SHUN_MS));
            let is_low = nodes.space_level(cx, id) != SpaceLevel::Ok;
            let disk = Disk {
                location: self.standing(id).location,
                held_bytes: cx.meta.holdings.by_node.get(id).bytes,
                disk_bytes,
                last_choice: node.draining || fails || is_low,
            };
            (id, disk)
        });
        Spread(disks.collect())
    }
}

impl Spread {
    /// Counts a planned copy of size `bytes` on the node. Ignores an unknown node.
    pub fn add(&mut self, node: NodeId, bytes: u64) {
        if let Some(disk) = self.0.get_mut(&node) {
            disk.held_bytes = disk.held_bytes.saturating_add(bytes);
        }
    }

    /// Counts the planned removal of a copy of size `bytes`. Ignores an unknown node.
    pub fn remove(&mut self, node: NodeId, bytes: u64) {
        if let Some(disk) = self.0.get_mut(&node) {
            disk.held_bytes = disk.held_bytes.saturating_sub(bytes);
        }
    }

    /// Applies [`has_room_to_spread`] to the node's disk with the planned copies on it.
    pub fn has_room(&self, node: NodeId) -> bool {
        let disk = &self.0[&node];
        has_room_to_spread(disk.held_bytes, disk.disk_bytes)
    }

    /// Returns the fill of the node's disk with `more_bytes` on it. A full disk has 2^56.
    fn fill(&self, node: NodeId, more_bytes: u64) -> u128 {
        let disk = &self.0[&node];
        let bytes = u128::from(disk.held_bytes.saturating_add(more_bytes));
        (bytes << 56) / u128::from(disk.disk_bytes.max(1))
    }

    /// Counts the other `holders` in the zone and on the host of `node`.
    fn neighbours(&self, node: NodeId, holders: &[NodeId]) -> Neighbours {
        let others = holders.iter().filter(|id| **id != node);
        let location = |id| self.0[id].location;
        location(&node).neighbours(others.map(location))
    }

    /// Returns the one of `nodes` that shares its zone and host with the fewest `holders`; among
    /// equals, the emptiest. A `last_choice` node comes after all others, wherever it is.
    pub fn best_addition(
        &self,
        holders: &[NodeId],
        nodes: impl Iterator<Item = NodeId>,
    ) -> Option<NodeId> {
        nodes.min_by_key(|&id| {
            (
                self.0[&id].last_choice,
                self.neighbours(id, holders),
                self.fill(id, 0),
            )
        })
    }

    /// Chooses up to `count` of `nodes` for a new segment, each with how badly it fits. A
    /// `last_choice` or `shunned` node comes last. Among equals, a `preferred` one comes first.
    pub fn best_set(
        &self,
        count: usize,
        nodes: &[NodeId],
        preferred: &[NodeId],
        shunned: Option<NodeId>,
    ) -> Vec<((bool, Neighbours), NodeId)> {
        let (mut chosen, mut fits) = (Vec::new(), Vec::new());
        while chosen.len() < count {
            let ranked = nodes.iter().filter(|id| !chosen.contains(*id)).map(|&id| {
                let is_last = self.0[&id].last_choice || shunned == Some(id);
                let fit = (is_last, self.neighbours(id, &chosen));
                (fit, !preferred.contains(&id), self.fill(id, 0), id)
            });
            let Some((fit, _, _, id)) = ranked.min() else {
                break;
            };
            chosen.push(id);
            fits.push(fit);
        }
        fits.into_iter().zip(chosen).collect()
    }

    /// Returns the holder that shares its zone and host with the most other `holders`; among
    /// equals, the fullest.
    pub fn least_useful(&self, holders: &[NodeId]) -> Option<NodeId> {
        let nodes = holders.iter().copied();
        nodes.max_by_key(|&id| (self.neighbours(id, holders), self.fill(id, 0)))
    }

    /// Returns the holder from which a copy of size `bytes` should move, and the one of `nodes` to
    /// which, never a `last_choice`. A move must spread the copies more evenly, or keep their
    /// spread and leave a disk that is over `MARGIN_PERCENT` fuller than the new one gets.
    pub fn best_move(
        &self,
        holders: &[NodeId],
        nodes: impl Iterator<Item = NodeId>,
        bytes: u64,
    ) -> Option<(NodeId, NodeId)> {
        let moves = nodes.filter(|to| !self.0[to].last_choice).filter_map(|to| {
            let all = [holders, &[to]].concat();
            let from = self.least_useful(&all).filter(|from| *from != to)?;
            let same_spread = self.neighbours(to, &all) == self.neighbours(from, &all);
            let fill = self.fill(to, bytes);
            let bar = fill.saturating_mul(100 + MARGIN_PERCENT) / 100;
            (!same_spread || self.fill(from, 0) > bar).then_some((same_spread, fill, from, to))
        });
        moves.min().map(|(_, _, from, to)| (from, to))
    }
}
