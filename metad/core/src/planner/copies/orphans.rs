//! Lists the copies on the nodes that this history neither has nor has deleted.

use crate::{Meta, Planner};
use seam_wire::admin::NodeOrphans;
use seam_wire::meta::NodeView;

/// The most ids that the answer names for one node.
const MAX_LISTED: usize = 10_000;

impl Planner {
    /// Returns the orphans of each node, in id order.
    pub fn orphans(&self, meta: &Meta) -> Vec<NodeOrphans> {
        let list = |node: &NodeView| {
            let known = self
                .copies
                .inventories
                .get(&node.id)
                .filter(|known| known.complete);
            let ids = known.into_iter().flat_map(|known| known.copies.ids());
            let mut ids = ids.filter(|id| meta.is_orphan(*id) || *id >= meta.next_segment());
            let segments = Vec::from_iter(ids.by_ref().take(MAX_LISTED).map(|id| id.0));
            NodeOrphans {
                node: node.name.clone(),
                count: known.map(|_| (segments.len() + ids.count()) as u64),
                segments,
            }
        };
        meta.nodes().map(list).collect()
    }
}
