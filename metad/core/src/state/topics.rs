//! Applies the commands that create, alter and delete topics, and add ranges to them.

use super::records::{SegmentRecord, TopicRecord};
use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::meta::BeginRight;
use seamlog_wire::topic::{AlterDefaults, TopicConfig, TopicOptions, validate_name};
use seamlog_wire::{NodeId, RangeId, TopicId};
use std::collections::BTreeSet;

/// How far a new topic's id may lie above the next free id. Far fewer creations are ever in flight.
const MAX_TOPIC_GAP: u64 = 1 << 20;

impl Meta {
    /// Returns the cluster's defaults for new topics.
    pub fn topic_defaults(&self) -> TopicOptions {
        self.topic_defaults
    }

    pub(super) fn alter_topic_defaults(&mut self, change: &AlterDefaults) -> CommandResult {
        self.topic_defaults = change.applied_to(self.topic_defaults);
        self.changed.topic_defaults = true;
        Ok(Outcome::Done)
    }

    /// Returns the current settings of the range's topic. Refuses if the range is unknown or the
    /// topic is deleted.
    pub(crate) fn live_config(&self, id: RangeId) -> Result<&TopicConfig, Refusal> {
        let range = self.ranges.get(&id).ok_or(Refusal::UnknownRange(id))?;
        let topic = self.topics.get(&range.topic).filter(|topic| !topic.deleted);
        Ok(topic.ok_or(Refusal::TopicDeleted(range.topic))?.config())
    }

    pub(crate) fn topic_record(&self, id: TopicId) -> Option<&TopicRecord> {
        self.topics.get(&id)
    }

    /// Returns the name of a topic that exists or was deleted.
    pub(crate) fn topic_name(&self, id: TopicId) -> &str {
        &self.topics[&id].name
    }

    /// Iterates over the topics that are not deleted, by name.
    pub(crate) fn live_topics(&self) -> impl Iterator<Item = (TopicId, &TopicRecord)> + Clone {
        self.names.values().map(|id| (*id, &self.topics[id]))
    }

    /// Returns the current settings of the segment's topic, which may be newer than the segment's
    /// own.
    pub(crate) fn config_of(&self, segment: &SegmentRecord) -> &TopicConfig {
        self.topics[&segment.topic].config()
    }

    /// Returns the settings that the topic had when the segment was prepared.
    pub(crate) fn prepared_config(&self, segment: &SegmentRecord) -> &TopicConfig {
        &self.topics[&segment.topic].configs[segment.config_index as usize]
    }

    /// Returns the version of the topic's current settings. It rises with each change of them.
    pub(crate) fn config_index(&self, topic: TopicId) -> u32 {
        self.topics[&topic].configs.len() as u32 - 1
    }

    /// Returns the principal whose quota the topic counts against, if any.
    pub(crate) fn owner_of(&self, topic: TopicId) -> Option<&str> {
        self.topics.get(&topic)?.owner.as_deref()
    }

    /// Returns the number of ranges in the topics of `owner` that are not deleted.
    pub(crate) fn ranges_owned_by(&self, owner: &str) -> usize {
        let topics = self.live_topics().map(|(_, topic)| topic);
        let owned = topics.filter(|topic| topic.owner.as_deref() == Some(owner));
        owned.map(|topic| topic.ranges.len()).sum()
    }

    /// Creates a topic, its ranges, and a first candidate for each range on the replicas in
    /// `placements`. The name and `id` must be unused, and all replicas alive. A repetition
    /// succeeds without effect.
    pub(super) fn create_topic(
        &mut self,
        id: TopicId,
        name: &str,
        config: &TopicConfig,
        placements: &[Vec<NodeId>],
        owner: Option<&str>,
    ) -> CommandResult {
        if let Some(&holder) = self.names.get(name) {
            let first = &self.topics[&holder].configs[0];
            if holder == id && first.without_kafka() == config.without_kafka() {
                return Ok(Outcome::Created { topic: id });
            }
            return Err(Refusal::TopicExists { name: name.into() });
        }
        // The log may reorder proposals, so any unused id is accepted.
        let next = TopicId(self.next_topic);
        if self.topics.contains_key(&id) || id.0 > next.0.saturating_add(MAX_TOPIC_GAP) {
            return Err(Refusal::StaleTopicId { given: id, next });
        }
        validate_name(name).map_err(bad_config)?;
        config.validate().map_err(bad_config)?;
        let count = placements.len();
        if count != config.ranges as usize {
            let why = format!("{count} placements for {} ranges", config.ranges);
            return Err(Refusal::BadReplicas(why));
        }
        for replicas in placements {
            self.check_replicas(replicas, config, config.quorum().open())?;
        }

        let topic = TopicRecord {
            name: name.to_owned(),
            configs: vec![config.clone()],
            ranges: Vec::with_capacity(count),
            deleted: false,
            owner: owner.map(str::to_owned),
        };
        self.next_topic = self.next_topic.max(id.0 + 1);
        self.names.insert(name.to_owned(), id);
        self.topics.insert(id, topic);
        self.create_ranges(id, placements);
        Ok(Outcome::Created { topic: id })
    }

    /// Adds a range for each of the `placements` if the topic has `expected` ranges. Succeeds
    /// without effect if it has the resulting number already.
    pub(super) fn add_ranges(
        &mut self,
        id: TopicId,
        expected: u32,
        placements: &[Vec<NodeId>],
    ) -> CommandResult {
        let topic = self.topics.get(&id).ok_or(Refusal::UnknownTopic(id))?;
        if topic.deleted {
            return Err(Refusal::TopicDeleted(id));
        }
        let config = TopicConfig {
            ranges: expected.saturating_add(placements.len() as u32),
            ..topic.config().clone()
        };
        if *topic.config() == config {
            return Ok(Outcome::Done);
        }
        if topic.config().ranges != expected {
            return Err(Refusal::StaleConfig(id));
        }
        config.validate().map_err(bad_config)?;
        for replicas in placements {
            self.check_replicas(replicas, &config, config.quorum().open())?;
        }
        self.topic_mut(id).set_config(config);
        self.create_ranges(id, placements);
        Ok(Outcome::Done)
    }

    /// Appends a range with its first candidate to the topic for each of the `placements`.
    fn create_ranges(&mut self, id: TopicId, placements: &[Vec<NodeId>]) {
        self.changed.topics.insert(id);
        for replicas in placements {
            let range = RangeId(self.next_range);
            self.next_range += 1;
            let record = self.ranges.entry(range).or_default();
            record.topic = id;
            record.index = self.topics[&id].ranges.len() as u32;
            self.topic_mut(id).ranges.push(range);
            self.create_candidate(range, None, replicas, BeginRight::Root);
        }
    }

    fn topic_mut(&mut self, id: TopicId) -> &mut TopicRecord {
        self.topics.get_mut(&id).expect("topics are never removed")
    }

    /// Makes `config` the topic's settings if they currently equal `expected`. The number of ranges
    /// cannot change. Succeeds without effect if the settings equal `config` already.
    pub(super) fn alter_topic(
        &mut self,
        id: TopicId,
        expected: &TopicConfig,
        config: &TopicConfig,
    ) -> CommandResult {
        let topic = self.topics.get_mut(&id).ok_or(Refusal::UnknownTopic(id))?;
        if topic.deleted {
            return Err(Refusal::TopicDeleted(id));
        }
        if topic.config() == config {
            return Ok(Outcome::Done);
        }
        if topic.config() != expected {
            return Err(Refusal::StaleConfig(id));
        }
        if config.ranges != expected.ranges {
            return Err(Refusal::RangesFixed(expected.ranges));
        }
        config.validate().map_err(bad_config)?;
        topic.set_config(config.clone());
        self.changed.topics.insert(id);
        if expected.uploads() && !config.uploads() {
            self.end_uploads(id);
        }
        Ok(Outcome::Done)
    }

    /// Marks the topic deleted, frees its name and reclaims all its segments. Also clears its roll
    /// history. Succeeds without effect if it is deleted already.
    pub(super) fn delete_topic(&mut self, id: TopicId) -> CommandResult {
        let topic = self.topics.get_mut(&id).ok_or(Refusal::UnknownTopic(id))?;
        if topic.deleted {
            return Ok(Outcome::Done);
        }
        topic.deleted = true;
        topic.forget_kafka_keys();
        self.names.remove(&topic.name);
        self.changed.topics.insert(id);
        for range in topic.ranges.clone() {
            self.forget_compaction(range);
            let range = self.range_mut(range);
            range.head = None;
            range.sealed_bytes = 0;
            range.last_filled = None;
            range.last_uploaded = None;
            range.history = Default::default();
            let oldest = range.first.iter().chain(&range.roots).copied().collect();
            self.reclaim_trees(oldest);
        }
        Ok(Outcome::Done)
    }

    /// Checks that `replicas` are as many distinct registered nodes as the topic needs, and that at
    /// least `min_alive` of them, including the primary, are alive.
    pub(super) fn check_replicas(
        &self,
        replicas: &[NodeId],
        config: &TopicConfig,
        min_alive: usize,
    ) -> Result<(), Refusal> {
        let needed = usize::from(config.replicas);
        let alive = replicas.iter().filter(|id| self.is_alive(**id)).count();
        let why = if replicas.len() != needed || BTreeSet::from_iter(replicas).len() != needed {
            format!("{replicas:?} are not {needed} distinct nodes")
        } else if let Some(unknown) = replicas.iter().find(|id| self.node(**id).is_none()) {
            return Err(Refusal::UnknownNode(*unknown));
        } else if !self.is_alive(replicas[0]) {
            format!("the primary {} is dead", replicas[0])
        } else if alive < min_alive {
            format!("only {alive} of the {min_alive} nodes needed are alive")
        } else {
            return Ok(());
        };
        Err(Refusal::BadReplicas(why))
    }
}

fn bad_config(why: impl ToString) -> Refusal {
    Refusal::BadConfig(why.to_string())
}
