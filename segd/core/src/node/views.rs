//! Applies an update from metad's watch, and passes each changed view to the segments it concerns:
//! the segment itself, its candidates, and the segment before it.
//!
//! A view describes a state, not a change. It may arrive twice, and states may be skipped, so every
//! handler compares the view with what it has already done.

use super::{Node, Outbox};
use crate::segment::{Segment, Writer};
use seamlog_wire::SegmentId;
use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::{MetaItem, MetaUpdate, NodeState, SegmentState};
use std::collections::BTreeSet;

impl Node {
    /// Returns the latest view of a segment, if metad has published one.
    pub fn view(&self, segment: SegmentId) -> Option<seamlog_wire::meta::SegmentView> {
        self.metadata.view(segment).cloned()
    }

    /// Stores the update's views, then lets the segments act on them in id order. A full snapshot
    /// also drops the views that it omits. When metad replaces an earlier process of this node with
    /// this one, all segments act again.
    pub(super) fn on_meta(&mut self, update: MetaUpdate, out: &mut Outbox) {
        let metadata = &mut self.metadata;
        let mut changed = BTreeSet::new();
        let mut first_unused_id = SegmentId::default();
        let mut became_current = false;
        for item in update.items {
            match item {
                MetaItem::Topic(topic) if topic.deleted => {
                    metadata.deleted_topics.insert(topic.id);
                }
                MetaItem::Topic(_) | MetaItem::History(_) | MetaItem::Routers(_) => {}
                MetaItem::Floor { .. } | MetaItem::Policy(_) | MetaItem::TopicDefaults(_) => {}
                MetaItem::Node(node) => {
                    let was_stale = !metadata.is_current(self.id, self.incarnation);
                    metadata.incarnations.insert(node.id, node.incarnation);
                    metadata.dead.remove(&node.id);
                    metadata
                        .dead
                        .extend((node.state == NodeState::Dead).then_some(node.id));
                    became_current |= was_stale && metadata.is_current(self.id, self.incarnation);
                }
                MetaItem::Segment(view) => {
                    changed.insert(view.spec.id);
                    metadata.views.insert(view.spec.id, view);
                }
                MetaItem::Ids { next_segment } => first_unused_id = next_segment,
            }
        }
        if update.reset {
            self.drop_unlisted(&changed, first_unused_id, out);
        }
        if became_current {
            // Only now may this process become the primary of segments planned for its node.
            changed.extend(self.metadata.segment_ids());
        }
        for id in changed {
            self.route_view(id, out);
        }
    }

    /// Takes the replicas that may have lost data out of service, and then acts on the views that
    /// arrived earlier.
    pub(super) fn on_admitted(&mut self, verdict: Verdict, out: &mut Outbox) {
        self.verdict = Some(verdict);
        let lost = self.segments.range(..verdict.lost_below).map(|(id, _)| *id);
        for id in Vec::from_iter(lost) {
            self.visit(id, out, Segment::distrust_unless_complete);
        }
        for id in self.metadata.segment_ids() {
            self.route_view(id, out);
        }
    }

    fn route_view(&mut self, id: SegmentId, out: &mut Outbox) {
        let view = &self.metadata.views[&id];
        let state = view.state.clone();
        let prior = view.spec.prior;
        if let SegmentState::Trimmed { .. } = state {
            // The watch may have skipped `Sealed`.
            self.notify_candidates_of(id, out);
        }
        self.visit(id, out, Segment::on_view);
        if let SegmentState::Sealed { .. } = state {
            self.notify_candidates_of(id, out);
        }
        if let Some(prior) = prior {
            self.visit_writer(prior, out, |writer, cx| writer.on_candidate_view(id, cx));
        }
        if state == SegmentState::Reclaimed {
            self.metadata.views.remove(&id);
        }
    }

    /// Tells the candidates whose primary is this node that the segment before them is sealed.
    fn notify_candidates_of(&mut self, sealed: SegmentId, out: &mut Outbox) {
        let following = (Some(sealed), SegmentId(0))..=(Some(sealed), SegmentId(u64::MAX));
        for (_, id) in Vec::from_iter(self.primaries.range(following).copied()) {
            self.visit_writer(id, out, Writer::on_prior_sealed);
        }
    }

    /// Drops the views below the id `unused` that a full snapshot does not list. Their data stays
    /// until the leader, which sees it in the inventory, orders its deletion (invariant H6).
    fn drop_unlisted(&mut self, listed: &BTreeSet<SegmentId>, unused: SegmentId, out: &mut Outbox) {
        let known = self.metadata.segment_ids();
        for &id in known.range(..unused).filter(|id| !listed.contains(id)) {
            self.metadata.views.remove(&id);
            self.visit(id, out, Segment::on_unlisted);
        }
    }
}
