//! Tells compaction which nodes can build outputs, and which copies they have.

use super::Copies;
use super::standing::Presence;
use crate::planner::{Context, Nodes};
use seamlog_wire::copies::CopyState;
use seamlog_wire::health::CopyCondition::Confirmed;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::{NodeId, SegmentId};

impl Copies {
    /// Returns whether the node works, has listed its copies, is neither being removed nor reserved
    /// for a stop or a wipe, and its disk is not full.
    pub fn can_compact(&self, cx: Context<'_>, nodes: &Nodes, node: NodeId) -> bool {
        self.standing(node).is_dependable() && nodes.space_level(cx, node) != SpaceLevel::Full
    }

    /// Returns whether the leader has stopped waiting for an absent node.
    pub fn is_gone(&self, node: NodeId) -> bool {
        match self.standing(node).presence {
            Presence::Gone | Presence::InOutage => true,
            Presence::Present(_) | Presence::Unknown | Presence::Away => false,
        }
    }

    /// Returns what the node has of a segment. `None` unless it has listed all its copies.
    pub fn listed(&self, node: NodeId, id: SegmentId) -> Option<CopyState> {
        let inventory = self.present_inventory(node).filter(|it| it.complete)?;
        Some(inventory.copies.get(id))
    }

    /// Returns whether a sealed segment has its digest, and a good copy or object.
    pub fn has_confirmed(&self, cx: Context<'_>, id: SegmentId) -> bool {
        self.survey(cx, id).is_some_and(|it| {
            it.segment.has_good_object() || (it.segment.digest.is_some() && it.count(Confirmed) > 0)
        })
    }
}
