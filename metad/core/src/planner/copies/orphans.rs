//! Lists the orphans: copies of segments that the metadata neither has nor lets a node delete, such
//! as those created after the backup from which the cluster was founded again.

use crate::{Meta, Planner};
use seam_wire::admin::NodeOrphans;
use seam_wire::meta::NodeView;

/// The most ids that the answer names for one node.
const MAX_LISTED: usize = 10_000;

impl Planner {
    /// Returns for each node the number of its orphans and the lowest `MAX_LISTED` of their ids. A
    /// node that has not listed all its copies has no number and no ids.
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
