//! The router's copy of the metadata, built from metad's watch alone.
//!
//! segd announces a roll with `Moved` and `End` before metad records it. Forwarders and tails keep
//! that newer knowledge to themselves.

mod bucket;
mod copies;
mod lookup;
mod quorum;
mod range;

pub use copies::RangeCopies;

use range::RangeIndex;
use seamlog_wire::meta::{MetaItem, MetaUpdate, NodeView, SegmentState, SegmentView, TopicView};
use seamlog_wire::routers::{DegradedRange, RouterView};
use seamlog_wire::{ErrorCode, NodeId, RangeId, SegmentId, TopicId, WireError};
use std::collections::{BTreeMap, BTreeSet};

/// What one update changed, so that the shell wakes only the affected tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Ranges whose chain, candidates or topic changed. After a snapshot: all, old and new.
    pub ranges: BTreeSet<RangeId>,
    /// True if any node was added or changed, and after every snapshot.
    pub nodes: bool,
    /// The registered routers, if they changed, and after every snapshot.
    pub routers: Option<Vec<RouterView>>,
    /// True if the update was ignored because its version was not newer than the copy's.
    pub stale: bool,
}

/// The topics, ranges, segments and nodes as of the newest update from metad.
#[derive(Clone, Debug, Default)]
pub struct Chains {
    /// The version of metad's state that the newest update carried. 0 before the first.
    version: u64,
    nodes: BTreeMap<NodeId, NodeView>,
    /// The zone of this router. Tails read sealed segments from the nodes there first.
    pub zone: String,
    /// The nodes that pings show as silent or slow. Tails try them last for sealed segments.
    pub avoided: BTreeSet<NodeId>,
    /// The nodes that metad calls dead, and that do not answer this router either.
    pub away: BTreeSet<NodeId>,
    /// The ranges that lack a copy or whose head no recovery can end, as metad's leader has last
    /// told this router.
    degraded: BTreeMap<RangeId, DegradedRange>,
    /// The range id at which the next page of `degraded` starts. `None` before the first page.
    next_page: Option<RangeId>,
    /// metad's leader heard no node when it wrote the latest page.
    hears_no_node: bool,
    /// The cluster's defaults for new topics.
    pub topic_defaults: seamlog_wire::topic::TopicOptions,
    /// All topics, deleted ones included.
    topics: BTreeMap<TopicId, TopicView>,
    /// The ids of the topics that are not deleted.
    by_name: BTreeMap<String, TopicId>,
    /// All segments but those that metad reported as reclaimed, or as outside the chain because of
    /// a compaction. Ids rise, so half of the tree's slots stay empty, and boxes keep those small.
    segments: BTreeMap<SegmentId, Box<SegmentView>>,
    ranges: BTreeMap<RangeId, RangeIndex>,
    /// metad has assigned all ids below this one. Such an id that `segments` lacks is deleted.
    next_segment: SegmentId,
    /// The newest ids of reclaimed segments that were never part of a chain.
    unchosen: BTreeSet<SegmentId>,
}

/// The bound of `Chains::unchosen`. A router never has appends on the way to that many segments.
const MAX_UNCHOSEN: usize = 4096;

impl Chains {
    /// Returns the version of metad's state that this copy shows, or 0 before the first update.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Applies one update of the watch; a snapshot replaces the whole copy. Ignores an update that
    /// is not newer than this copy, even a snapshot.
    pub fn apply(&mut self, update: MetaUpdate) -> Changes {
        let mut changes = Changes::default();
        if update.version <= self.version {
            changes.stale = true;
            return changes;
        }
        if update.reset {
            changes.ranges.extend(self.ranges.keys());
            changes.nodes = true;
            *self = Chains {
                zone: std::mem::take(&mut self.zone),
                away: std::mem::take(&mut self.away),
                ..Chains::default()
            };
        }
        // No item reports an empty list of routers, and a new cluster's watch has no snapshot.
        if self.version == 0 {
            changes.routers = Some(Vec::new());
        }
        self.version = update.version;
        for item in update.items {
            match item {
                MetaItem::Topic(topic) => self.upsert_topic(topic, &mut changes),
                MetaItem::Floor { range, floor } => {
                    self.ranges.entry(range).or_default().floor = floor;
                    changes.ranges.insert(range);
                }
                MetaItem::Segment(segment) => self.upsert_segment(segment, &mut changes),
                MetaItem::Node(node) => {
                    changes.nodes = true;
                    self.nodes.insert(node.id, node);
                }
                MetaItem::History(_) => {}
                MetaItem::Routers(routers) => changes.routers = Some(routers),
                MetaItem::Policy(_) => {}
                MetaItem::TopicDefaults(defaults) => self.topic_defaults = defaults,
                MetaItem::Ids { next_segment } => {
                    self.next_segment = self.next_segment.max(next_segment)
                }
            }
        }
        changes
    }

    fn upsert_topic(&mut self, topic: TopicView, changes: &mut Changes) {
        self.expect_new_copies(&topic);
        for range in &topic.ranges {
            self.ranges.entry(*range).or_default().topic = Some(topic.id);
            changes.ranges.insert(*range);
        }
        // A newer topic may already use the name of a deleted one.
        if !topic.deleted {
            self.by_name.insert(topic.name.clone(), topic.id);
        } else if self.by_name.get(&topic.name) == Some(&topic.id) {
            self.by_name.remove(&topic.name);
        }
        self.topics.insert(topic.id, topic);
    }

    fn upsert_segment(&mut self, view: Box<SegmentView>, changes: &mut Changes) {
        let (id, range) = (view.spec.id, view.spec.range);
        changes.ranges.insert(range);
        self.next_segment = self.next_segment.max(SegmentId(id.0 + 1));
        let index = self.ranges.entry(range).or_default();
        let old = self.segments.get(&id);
        if let Some(old) = old {
            index.remove(old);
        }
        // Such a segment counts as deleted. Appends to it may have committed, as to a trimmed one.
        if view.off_chain {
            self.segments.remove(&id);
            return;
        }
        if view.state == SegmentState::Reclaimed {
            // Without its previous state we cannot tell whether the segment was in the chain.
            if old.is_some_and(|old| old.state.start().is_none()) {
                self.unchosen.insert(id);
                if self.unchosen.len() > MAX_UNCHOSEN {
                    self.unchosen.pop_first();
                }
            }
            self.segments.remove(&id);
            return;
        }
        index.insert(&view);
        self.segments.insert(id, view);
    }
}

/// Returns the error for a client whose topic was deleted while it wrote or read.
fn deleted_error(is_created_again: bool) -> WireError {
    let detail = if is_created_again {
        "the topic was deleted and created again; start a new producer or consumer for it"
    } else {
        "the topic was deleted; a new topic of that name needs a new producer or consumer"
    };
    WireError::refused(ErrorCode::TopicDeleted, detail)
}
