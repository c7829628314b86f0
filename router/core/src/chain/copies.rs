//! Tells how many good copies a range has, and whether it is *dead*: without a primary until a node
//! returns or an operator acts (ADR 86).
//!
//! Only metad's leader knows of corrupt, missing and lagging copies. The router gets that list in
//! pages, and adds what the watch says about the head's nodes, because the watch is quicker.

use super::{Chains, Changes};
use seamlog_wire::meta::{SegmentSpec, TopicView};
use seamlog_wire::routers::{DegradedRange, RangePage};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, RangeId};

/// The state of one range's copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeCopies {
    /// The number of good copies that the range's worst segment lacks.
    pub lacking: u8,
    /// How many of the head's replicas are on nodes that do not work now.
    pub offline: u8,
    /// The range has no primary, and gets none until a node returns or an operator acts.
    pub is_dead: bool,
}

impl Chains {
    /// Returns the id at which the next page must start.
    pub fn next_page(&self) -> RangeId {
        self.next_page.unwrap_or(RangeId(0))
    }

    /// Takes the page that starts at [`Self::next_page`]. Returns the ranges in it that wait, or
    /// have waited, for an operator.
    pub fn take_page(&mut self, page: RangePage) -> Changes {
        let end = page.next.unwrap_or(RangeId(u64::MAX));
        let later = self.degraded.range(self.next_page()..).map(|(_, it)| *it);
        let old = Vec::from_iter(later.take_while(|it| it.range < end));
        for known in &old {
            self.degraded.remove(&known.range);
        }
        self.degraded
            .extend(page.degraded.iter().map(|it| (it.range, *it)));
        self.next_page = Some(page.next.unwrap_or(RangeId(0)));
        self.hears_no_node = page.hears_no_node;
        let stuck = old
            .iter()
            .chain(&page.degraded)
            .filter(|it| it.stuck.is_some());
        Changes {
            ranges: stuck.map(|it| it.range).collect(),
            ..Changes::default()
        }
    }

    /// If `topic` has gained replicas, counts them as missing until a page tells of its ranges.
    pub(super) fn expect_new_copies(&mut self, topic: &TopicView) {
        let Some(old) = self.topics.get(&topic.id) else {
            return;
        };
        if old.config.replicas < topic.config.replicas && self.next_page.is_some() {
            for &range in &old.ranges {
                self.degraded.entry(range).or_insert(DegradedRange {
                    range,
                    good_copies: old.config.replicas,
                    stuck: None,
                });
            }
        }
    }

    /// Counts the copies that `range` lacks and that its topic has gained since a segment began.
    pub fn copies_to_add(&self, range: RangeId) -> u8 {
        let lacking = self.copies_of(range).lacking;
        let Some(topic) = self.topic_of(range).filter(|_| lacking > 0) else {
            return 0;
        };
        let head = self.head(range).and_then(|id| self.segment(id));
        let segments = self.sealed_segments(range).chain(head);
        let gained = segments.map(|it| {
            topic
                .config
                .replicas
                .saturating_sub(it.spec.config.replicas)
        });
        lacking.min(gained.max().unwrap_or(0))
    }

    /// Describes the copies of `range`.
    pub fn copies_of(&self, range: RangeId) -> RangeCopies {
        let head = self.head(range).and_then(|id| self.segment(id));
        let Some((head, topic)) = head.map(|it| &it.spec).zip(self.topic_of(range)) else {
            return RangeCopies::default();
        };
        let offline = head
            .replicas
            .iter()
            .filter(|id| self.is_offline(**id))
            .count() as u8;
        let told = self
            .degraded
            .get(&range)
            .map_or(u8::MAX, |it| it.good_copies);
        let good = told.min(head.replicas.len() as u8 - offline);
        RangeCopies {
            lacking: topic.config.replicas.saturating_sub(good),
            offline,
            is_dead: self.has_no_primary(head)
                && self.lacks_quorum(head.id, &|node| !self.is_offline(node))
                && !traps::active(Trap::DeadPartitionLed),
        }
    }

    /// Returns whether `head` has no primary, and metad says that no recovery can replace it.
    pub(super) fn is_stuck(&self, head: &SegmentSpec) -> bool {
        let told = self.degraded.get(&head.range);
        told.is_some_and(|it| it.stuck == Some(head.id)) && self.has_no_primary(head)
    }

    /// A primary that has lost only metad still counts (invariant R12).
    fn has_no_primary(&self, head: &SegmentSpec) -> bool {
        let has_restarted = self.is_alive(head.primary()) && self.primary_is_lost(head.id);
        has_restarted || self.is_offline(head.primary())
    }

    fn is_offline(&self, node: NodeId) -> bool {
        !self.is_heard(node) && self.away.contains(&node)
    }
}
