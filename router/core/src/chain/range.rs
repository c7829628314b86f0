//! Indexes the segments of one range by start offset and by state.

use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::{Offset, SegmentId, TopicId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub(super) struct RangeIndex {
    /// The range's topic. `None` until the topic's view arrives.
    pub topic: Option<TopicId>,
    /// A client has deleted the records below this offset.
    pub floor: Offset,
    /// The open and sealed segments with their starts. An empty one shares its successor's start.
    pub chain: BTreeSet<(Offset, SegmentId)>,
    /// The open segments with their starts. There are two only while a roll's updates arrive.
    pub open: BTreeSet<(Offset, SegmentId)>,
    /// The sealed segments that have an intact copy in the bucket, with their ends.
    pub uploaded: BTreeSet<(Offset, SegmentId)>,
    /// The sealed segments that are only in the bucket and have no holders, with their ends.
    pub offloaded: BTreeSet<(Offset, SegmentId)>,
    /// Maps each ready candidate to the segment that it would succeed, or to `None` if it would be
    /// the range's first.
    pub ready: BTreeMap<SegmentId, Option<SegmentId>>,
}

impl RangeIndex {
    /// Adds a segment to the indexes that its state belongs to.
    pub fn insert(&mut self, view: &SegmentView) {
        let id = view.spec.id;
        if let Some(start) = view.state.retained_start() {
            self.chain.insert((start, id));
        }
        if let (SegmentState::Sealed { end, .. }, Some(object)) = (&view.state, &view.object) {
            if !object.is_bad {
                self.uploaded.insert((*end, id));
            }
            if view.holders.is_empty() {
                self.offloaded.insert((*end, id));
            }
        }
        if let SegmentState::Open { start } = view.state {
            self.open.insert((start, id));
        } else if let SegmentState::Ready { .. } = view.state {
            self.ready.insert(id, view.spec.prior);
        }
    }

    /// Undoes the `insert` of `view`.
    pub fn remove(&mut self, view: &SegmentView) {
        let id = view.spec.id;
        if let Some(start) = view.state.retained_start() {
            self.chain.remove(&(start, id));
            self.open.remove(&(start, id));
        }
        if let SegmentState::Sealed { end, .. } = view.state {
            self.uploaded.remove(&(end, id));
            self.offloaded.remove(&(end, id));
        }
        self.ready.remove(&id);
    }
}
