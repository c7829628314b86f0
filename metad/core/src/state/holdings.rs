//! The numbers and sizes of the sealed segments, by topic and by holder. A holder is a node that
//! should have a copy, whether or not it has one.

use super::records::SegmentRecord;
use crate::tally::Tally;
use seamlog_wire::codec::is_default;
use seamlog_wire::{NodeId, TopicId};
use serde::{Deserialize, Serialize};

/// Counts the segments that are sealed and not trimmed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Holdings {
    /// Counts each segment once, however many copies it has.
    pub by_topic: Tally<TopicId>,
    pub by_node: Tally<NodeId>,
    pub by_node_and_topic: Tally<(NodeId, TopicId)>,
    /// The segments with an object in the bucket.
    #[serde(default, skip_serializing_if = "is_default")]
    pub uploaded: Tally<TopicId>,
    /// The segments without holders, which are kept only in the bucket.
    #[serde(default, skip_serializing_if = "is_default")]
    pub offloaded: Tally<TopicId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub with_bad_object: Tally<TopicId>,
}

impl Holdings {
    /// Returns the tallies by topic in which a sealed segment counts.
    fn topic_tallies(
        &mut self,
        segment: &SegmentRecord,
    ) -> impl Iterator<Item = &mut Tally<TopicId>> + use<'_> {
        let object = segment.object();
        let all = [
            (true, &mut self.by_topic),
            (object.is_some(), &mut self.uploaded),
            (segment.holders().is_empty(), &mut self.offloaded),
            (
                object.is_some_and(|it| it.is_bad),
                &mut self.with_bad_object,
            ),
        ];
        all.into_iter().filter(|it| it.0).map(|it| it.1)
    }

    /// Counts the segment if it is sealed.
    pub(super) fn add(&mut self, segment: &SegmentRecord) {
        if segment.is_sealed() {
            let SegmentRecord { topic, bytes, .. } = *segment;
            for tally in self.topic_tallies(segment) {
                tally.add(topic, bytes);
            }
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
            for tally in self.topic_tallies(segment) {
                tally.remove(topic, bytes);
            }
            for &node in segment.holders() {
                self.by_node.remove(node, bytes);
                self.by_node_and_topic.remove((node, topic), bytes);
            }
        }
    }
}
