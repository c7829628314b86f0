//! Tells whether a range has too few nodes left to commit anything.

use super::Chains;
use seamlog_wire::{NodeId, SegmentId};

impl Chains {
    /// Returns true if `head` can neither commit nor be replaced until a node returns. Returns
    /// false for an unknown segment, and while a recovery can move the range to other nodes.
    ///
    /// A node counts as down if metad calls it dead and `is_connected` is false for it. metad's
    /// word is not enough, because a node that has lost only metad still stores records (invariant
    /// R12).
    pub fn lacks_quorum(&self, head: SegmentId, is_connected: &dyn Fn(NodeId) -> bool) -> bool {
        let Some(view) = self.segment(head) else {
            return false;
        };
        if self.is_stuck(&view.spec) {
            return true;
        }
        let is_there = |id: &&NodeId| self.is_heard(**id) || is_connected(**id);
        let quorum = view.spec.quorum();
        let replicas = view.spec.replicas.iter().filter(is_there).count();
        if replicas >= quorum.ack && is_there(&&view.spec.primary()) {
            return false;
        }
        replicas < quorum.recovery() || self.nodes.keys().filter(is_there).count() < quorum.open()
    }

    /// Returns the nodes that metad calls dead, or all of them if it hears none.
    pub fn dead_nodes(&self) -> Vec<NodeId> {
        Vec::from_iter(self.nodes.keys().copied().filter(|id| !self.is_heard(*id)))
    }

    pub(super) fn is_heard(&self, node: NodeId) -> bool {
        self.is_alive(node) && !self.hears_no_node
    }
}
