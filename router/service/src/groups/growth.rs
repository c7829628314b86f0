//! Starts a group at the beginning of each range that its topics gain (ADR 85).
//!
//! Without a commit there, a member with `auto.offset.reset=latest` would skip all that was written
//! before it noticed the range.

use crate::session::handle::Session;
use router_core::Chains;
use seamlog_group::entry::Subscription;
use seamlog_group::kafka::{KafkaChange, RangeCommit, Round, TopicCommits};
use seamlog_group::state::Group;
use seamlog_wire::topic::MAX_RANGES;
use std::collections::BTreeMap;

/// Notes the members' topics in each round (the result of a rebalance) of `changes`, and returns
/// those topics.
pub fn note_topics(chains: &Chains, changes: &mut [KafkaChange]) -> Vec<Subscription> {
    let mut noted = Vec::new();
    for change in changes {
        if let KafkaChange::Round(round) = change {
            round.topics = topics_of(chains, round);
            noted.extend_from_slice(&round.topics);
        }
    }
    noted
}

/// Returns the commits in the ranges that the topics in `used` have gained. The log needs them
/// before any entry that names these topics.
pub fn starts<'a>(
    chains: &Chains,
    group: &Group,
    used: impl IntoIterator<Item = &'a Subscription>,
) -> Option<Vec<TopicCommits>> {
    let used = BTreeMap::from_iter(used.into_iter().map(|it| ((it.id, it.ranges), it)));
    let added = used.into_values();
    let added = Vec::from_iter(added.filter_map(|topic| first_commits(chains, group, topic)));
    (!added.is_empty()).then_some(added)
}

impl Session {
    /// Returns the commits in added ranges that the log of `group` does not have yet.
    /// A consumer that assigns its own partitions asks for them before it writes.
    pub fn unwritten_commits(&self, group: &Group) -> Vec<TopicCommits> {
        let chains = &self.cluster.metadata.read();
        let topics = group
            .topics()
            .keys()
            .filter_map(|name| look_up(chains, name));
        Vec::from_iter(topics.filter_map(|topic| first_commits(chains, group, &topic)))
    }
}

fn look_up(chains: &Chains, name: &str) -> Option<Subscription> {
    let view = chains.find_topic(name, None).ok()?;
    Some(Subscription {
        topic: view.name.clone(),
        id: view.id,
        ranges: view.ranges.len() as u32,
    })
}

/// Returns the members' topics. The group's leader may have heard of more ranges than this router
/// has.
fn topics_of(chains: &Chains, round: &Round) -> Vec<Subscription> {
    let mut topics = BTreeMap::new();
    for member in &round.members {
        let subscribed = round
            .topics_of(member)
            .into_iter()
            .map(|name| (name, Vec::new()));
        for (name, indices) in subscribed.chain(round.ranges_of(member)) {
            let topic = topics
                .entry(name)
                .or_insert_with_key(|name| look_up(chains, name));
            let last = indices
                .into_iter()
                .filter(|index| *index < MAX_RANGES)
                .max();
            if let Some((topic, last)) = topic.as_mut().zip(last) {
                topic.ranges = topic.ranges.max(last + 1);
            }
        }
    }
    topics.into_values().flatten().collect()
}

/// Returns a commit for each added range of `topic`. It names the log start and not 0, because a
/// client resets an offset that retention has passed.
fn first_commits(chains: &Chains, group: &Group, topic: &Subscription) -> Option<TopicCommits> {
    let start = |index| chains.earliest(*chains.topic_by_id(topic.id)?.ranges.get(index as usize)?);
    // A later commit would replace a transaction's offset.
    let is_pending = |range: &u32| {
        let of_topic = group.pending().filter(|it| it.topic.id == topic.id);
        of_topic
            .flat_map(|it| &it.commits)
            .any(|it| it.range == *range)
    };
    let added = group.added_ranges(topic).filter(|range| !is_pending(range));
    let commits = Vec::from_iter(added.map(|range| RangeCommit {
        range,
        offset: Some(start(range).unwrap_or_default()),
        metadata: String::new(),
    }));
    (!commits.is_empty()).then(|| TopicCommits::new(topic.clone(), commits))
}
