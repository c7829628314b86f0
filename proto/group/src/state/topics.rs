//! Adds topics to a group's state and removes them.

use super::{ApplyOutcome, Group, MAX_RANGES, MAX_TOPIC_BYTES, RangeOwnership, TopicState};
use crate::entry::{GroupEntry, Subscription};
use seamlog_wire::{Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Returns an upper bound for the bytes that a topic takes in a snapshot.
pub(super) fn snapshot_bytes(name: &str, ranges: usize) -> usize {
    name.len() + 30 + 48 * ranges
}

impl Group {
    /// Whether the group has this very topic, and not another one of the same name.
    pub fn knows(&self, topic: &Subscription) -> bool {
        self.topics
            .get(&topic.topic)
            .is_some_and(|it| it.id == topic.id)
    }

    /// Returns the number of ranges in the group's largest topic.
    pub(crate) fn most_ranges(&self) -> usize {
        self.topics
            .values()
            .map(|it| it.ownerships.len())
            .max()
            .unwrap_or(0)
    }

    /// Returns why the group cannot take `topics`: they would exceed its limits, or it knows a
    /// newer topic of the same name.
    pub(super) fn refusal_of(&self, topics: &[Subscription]) -> Option<ApplyOutcome> {
        let mut added = 0;
        for topic in topics.iter().filter(|it| !self.knows(it)) {
            if self
                .topics
                .get(&topic.topic)
                .is_some_and(|it| it.id > topic.id)
            {
                return Some(ApplyOutcome::Stale);
            }
            if !(1..=MAX_RANGES).contains(&topic.ranges) {
                return Some(ApplyOutcome::Full("ranges in a topic"));
            }
            added += snapshot_bytes(&topic.topic, topic.ranges as usize);
        }
        let is_full = added > 0 && added + self.topic_bytes() > MAX_TOPIC_BYTES;
        is_full.then_some(ApplyOutcome::Full("ranges in existing topics"))
    }

    /// Returns an upper bound for the bytes that all topics take in a snapshot, without metadata.
    pub(super) fn topic_bytes(&self) -> usize {
        let topics = self.topics.iter();
        let sizes = topics.map(|(name, it)| snapshot_bytes(name, it.ownerships.len()));
        sizes.sum()
    }

    /// Adds the topic if it is new. A re-created topic starts without offsets and subscribers.
    pub(super) fn add_topic(&mut self, found: &Subscription) {
        match self.topics.get(&found.topic) {
            Some(known) if known.id == found.id => return,
            Some(old) => self.forget(&[old.id].into()),
            None => {}
        }
        let topic = TopicState {
            id: found.id,
            ownerships: vec![RangeOwnership::default(); found.ranges as usize],
            metadata: BTreeMap::new(),
            leader_epochs: BTreeMap::new(),
        };
        self.topics.insert(found.topic.clone(), topic);
    }

    /// Returns the indices that `topic` has gained since the group's last commit or round in it.
    pub fn added_ranges(&self, topic: &Subscription) -> Range<u32> {
        let known = if self.knows(topic) {
            Some(self.ownerships(&topic.topic).len() as u32)
        } else {
            let mut read = self.round().into_iter().flat_map(|round| &round.topics);
            let assigned = self.membership().topic(topic.id);
            let found = assigned.as_ref().or(read.find(|it| it.id == topic.id));
            found.map(|it| it.ranges)
        };
        known.unwrap_or(topic.ranges)..topic.ranges
    }

    /// Returns the entry that adds the ranges of `topic` which the group lacks. `None` if it lacks
    /// none, or does not know the topic. Fails with the limit that they would exceed.
    pub fn growth(&self, topic: &Subscription) -> Result<Option<GroupEntry>, &'static str> {
        let old = self.ownerships(&topic.topic).len();
        let new = topic.ranges as usize;
        if !self.knows(topic) || new <= old {
            return Ok(None);
        }
        if topic.ranges > MAX_RANGES {
            return Err("ranges in a topic");
        }
        let added = snapshot_bytes(&topic.topic, new) - snapshot_bytes(&topic.topic, old);
        if added + self.topic_bytes() > MAX_TOPIC_BYTES {
            return Err("ranges in existing topics");
        }
        let topic = topic.clone();
        Ok(Some(GroupEntry::Grow { topic }))
    }

    pub(super) fn grow(&mut self, topic: &Subscription) -> ApplyOutcome {
        match self.growth(topic) {
            Ok(Some(_)) => {}
            Ok(None) => return ApplyOutcome::Stale,
            Err(what) => return ApplyOutcome::Full(what),
        }
        let unread = RangeOwnership {
            committed: Some(Offset(0)),
            ..RangeOwnership::default()
        };
        let known = self.topics.get_mut(&topic.topic).expect("it is known");
        known.ownerships.resize(topic.ranges as usize, unread);
        self.generation += 1;
        self.rebalance(&topic.topic);
        ApplyOutcome::Applied
    }

    pub(super) fn forget(&mut self, ids: &BTreeSet<TopicId>) {
        let gone = Vec::from_iter(self.topics.extract_if(.., |_, it| ids.contains(&it.id)));
        // One entry can name thousands of topics, and `subscribers` visits every member.
        let consumed = BTreeSet::from_iter(self.members.values().flat_map(|it| it.topics.clone()));
        for (name, _) in gone.iter().filter(|(name, _)| consumed.contains(name)) {
            for member in self.subscribers(name) {
                self.remove(member);
            }
        }
    }
}
