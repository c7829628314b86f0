//! The node's copy of what metad has published. Segments read it, and only the node changes it.

use seamlog_wire::meta::SegmentView;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Incarnation, NodeId, SegmentId, TopicId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Metadata {
    /// The latest view of each segment, including segments with no replica on this node. Ids rise,
    /// so half of the tree's slots stay empty, and boxes keep those small.
    pub views: BTreeMap<SegmentId, Box<SegmentView>>,
    /// The latest incarnation (run of the process) that metad has registered for each node.
    pub incarnations: BTreeMap<NodeId, Incarnation>,
    /// The nodes that metad has marked dead.
    pub dead: BTreeSet<NodeId>,
    /// Which disks are full. This comes with heartbeats, not with the watch.
    pub room: super::room::DiskRoom,
    /// The topics that metad has shown as deleted since this process started.
    pub deleted_topics: BTreeSet<TopicId>,
}

impl Metadata {
    pub fn view(&self, segment: SegmentId) -> Option<&SegmentView> {
        self.views.get(&segment).map(Box::as_ref)
    }

    /// Returns the keys of `views`.
    pub fn segment_ids(&self) -> BTreeSet<SegmentId> {
        self.views.keys().copied().collect()
    }

    /// Returns the segment that `segment` was prepared to follow. `None` if `segment` is unknown or
    /// the first of its range.
    pub fn prior_id(&self, segment: SegmentId) -> Option<SegmentId> {
        self.views.get(&segment)?.spec.prior
    }

    /// Returns the view of the segment that `segment` was prepared to follow, if it is known.
    pub fn prior(&self, segment: SegmentId) -> Option<&SegmentView> {
        self.view(self.prior_id(segment)?)
    }

    /// Walks back along the chain from the segment before `segment`, as far as views are known.
    pub fn predecessors(&self, segment: SegmentId) -> impl Iterator<Item = &SegmentView> {
        std::iter::successors(self.prior(segment), |view| self.prior(view.spec.id))
    }

    /// Returns true if metad lists `incarnation` for `node`, or does not list the node at all.
    pub fn is_current(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let listed = self.incarnations.get(&node);
        listed.is_none_or(|listed| *listed == incarnation)
    }

    /// Returns the decision that sends appends for `segment` to another segment: its own if it is
    /// sealed, or its predecessor's if that chose a different candidate. `None` if there is
    /// neither.
    pub fn redirection(&self, segment: SegmentId) -> Option<Decision> {
        let own = self.views.get(&segment)?.state.decision();
        let decision = own.or_else(|| self.prior(segment)?.state.decision());
        decision.filter(|decision| decision.next != segment)
    }
}
