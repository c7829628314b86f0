//! Lists the orphans: copies of segments that the metadata neither has nor lets a node delete, such
//! as those created after the backup from which the cluster was bootstrapped again.

use super::Copies;
use crate::Meta;
use crate::state::losses::Shortening;
use seamlog_wire::admin::NodeOrphans;
use seamlog_wire::meta::NodeView;
use std::collections::BTreeSet;

/// The most ids that the answer names for one node.
const MAX_LISTED: usize = 10_000;

impl Copies {
    /// Describes the orphans and the segments that have lost acknowledged records at their end,
    /// unless an operator has acknowledged these losses.
    pub fn losses(&self, meta: &Meta) -> Vec<String> {
        let (shortened, new_from) = meta.unacknowledged_losses();
        let mut losses = Vec::from_iter(shortened.iter().map(|(id, lost)| {
        let Shortening { topic, range, offsets, node } = lost;
        format!(
            "{topic} range {range}: acknowledged records from offset {} to at least {} are gone \
                 and their offsets are used again, because disks lost synced writes; {node} keeps \
                 what it had in segments/{}.kept",
            offsets.start, offsets.end, id.0
        )
    }));
        let listed = self.inventories.values();
        let orphans = BTreeSet::from_iter(listed.flat_map(|node| node.orphans.range(new_from..)));
        losses.extend((!orphans.is_empty()).then(|| {
            format!(
                "{} of the segments on the nodes belong to no topic, so any records in them are \
                 unreadable; `seam nodes orphans` lists them",
                orphans.len()
            )
        }));
        losses
    }

    /// Answers [`crate::Planner::orphans`].
    pub fn orphans(&self, meta: &Meta) -> Vec<NodeOrphans> {
        let list = |node: &NodeView| {
            let known = self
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
