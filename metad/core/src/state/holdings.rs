//! The numbers and sizes of the sealed segments, by topic and by holder. A holder is a node that
//! should have a copy, whether or not it has one.

use super::records::SegmentRecord;
use crate::tally::Tally;
use seam_wire::{NodeId, TopicId};
use serde::{Deserialize, Serialize};

/// Counts the segments that are sealed and not trimmed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Holdings {
    /// Counts each segment once, however many copies it has.
    pub by_topic: Tally<TopicId>,
    pub by_node: Tally<NodeId>,
    pub by_node_and_topic: Tally<(NodeId, TopicId)>,
}

impl Holdings {
    /// Counts the segment if it is sealed.
    pub(super) fn add(&mut self, segment: &SegmentRecord) {
        if segment.is_sealed() {
            let SegmentRecord { topic, bytes, .. } = *segment;
            self.by_topic.add(topic, bytes);
            for &node in segment.holders() {
                self.by_node.add(node, bytes);
                self.by_node_and_topic.add((node, topic), bytes);
            }
        }
    }

    /// Undoes [`Holdings::add`]. Call it before the segment's state or holders change.
    pub(super) fn remove(&mut self, segment: &SegmentRecord) {
        if segment.is_sealed() {
            let SegmentRecord { topic, bytes, .. } = *segment;
            self.by_topic.remove(topic, bytes);
            for &node in segment.holders() {
                self.by_node.remove(node, bytes);
                self.by_node_and_topic.remove((node, topic), bytes);
            }
        }
    }
}
