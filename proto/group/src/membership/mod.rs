//! The members whose ranges a router assigns, and who owns which range (ADR 120). These are Kafka's
//! consumers with `group.protocol=consumer` (KIP-848) and the SDK's members, which may share a
//! group.
//!
//! A range has a *target*, which the assignor chooses, and an *owner*. When the two differ, the
//! range is *revoked*. The owner then releases it, and only afterwards the target acquires it.
//!
//! All numbers here are generations of the [group](crate::state::Group), which rise with each
//! change of this state.

mod assignor;
mod change;
mod ownership;
#[cfg(test)]
mod tests;

pub use change::{Change, Claim, Targets};
pub use ownership::{Holdings, Ownership, RangeKey, TopicOwnership};

use crate::entry::Subscription;
use seamlog_wire::{Offset, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most members of one group.
pub const MAX_MEMBERS: usize = 2048;
/// The most bytes that the members and their ranges may take in a snapshot.
const MAX_BYTES: usize = crate::kafka::MAX_ROUND_BYTES;
/// Upper bounds for the bytes of a member without its texts, of a text's header or a topic's id,
/// and of a range.
const MEMBER_BYTES: usize = 256;
const ITEM_BYTES: usize = 9;
const RANGE_BYTES: usize = 24;

/// Names a member in entries. It is the generation of its join, so no other member ever has it. The
/// successor of a static member inherits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberKey(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberKind {
    /// A Kafka client. It holds no lease, and may commit any offset, as in Kafka.
    Kafka,
    /// A member of the SDK. It reads only under a lease, and its commits only raise offsets.
    Sdk,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Assignor {
    /// Gives all members equally many ranges, and moves as few as it can.
    #[default]
    Uniform,
    /// Gives a member the same indices in all its topics, for an application that joins them.
    Range,
}

impl Assignor {
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// Returns the name that Kafka's clients and tools use.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }
}

/// What a client says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSpec {
    /// The client draws it at random, and keeps it when it joins again.
    pub id: String,
    /// The name of a static member, which stays the same across restarts.
    pub instance: Option<String>,
    pub kind: MemberKind,
    /// Kafka's `client.id`, or the label of the SDK's member.
    pub client_id: String,
    /// The client's IP address. Empty for the SDK.
    pub client_host: String,
    pub session_timeout_ms: u64,
    /// The member is removed if it keeps a revoked range for this long. `None` for the SDK, whose
    /// lease such a removal would break.
    pub rebalance_timeout_ms: Option<u64>,
    pub assignor: Option<Assignor>,
    /// The topics that the client names. They need not exist.
    pub names: BTreeSet<String>,
    /// A regular expression for further topics.
    pub pattern: Option<String>,
}

impl MemberSpec {
    /// Returns the name by which an operator can find the member's process.
    pub fn label(&self) -> String {
        let name = self.instance.as_ref().unwrap_or(&self.client_id);
        match self.kind {
            MemberKind::Kafka => format!("{name}@{}", self.client_host),
            MemberKind::Sdk => name.clone(),
        }
    }

    /// Returns an upper bound for the bytes of a member with `topics` topics in a snapshot.
    pub fn bytes(&self, topics: usize) -> usize {
        let texts = [&self.id, &self.client_id, &self.client_host].into_iter();
        let texts = texts.chain(&self.instance).chain(&self.pattern);
        let texts = texts.chain(&self.names).map(|it| ITEM_BYTES + it.len());
        MEMBER_BYTES + ITEM_BYTES * topics + texts.sum::<usize>()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub spec: MemberSpec,
    /// The topics that match `spec`, and that the member's principal may use.
    pub topics: BTreeSet<TopicId>,
    /// The member's first epoch. A request with a lower one is from an earlier member.
    pub joined: u64,
    /// When the member last joined, acquired, released or restarted a range.
    pub epoch: u64,
    /// When `spec` or `topics` last changed.
    pub updated: u64,
    /// The offset of the latest entry that shows the member alive.
    pub last_seen: Offset,
    /// A static member has left for a restart. It owns nothing, and stays the target of its ranges.
    pub is_away: bool,
}

impl Member {
    /// Whether this member was ever told `epoch`.
    pub fn has_had(&self, epoch: u64) -> bool {
        !self.is_away && (self.joined..=self.epoch).contains(&epoch)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub(crate) members: BTreeMap<MemberKey, Member>,
    /// The topics that have a subscriber or an owner.
    pub(crate) topics: BTreeMap<TopicId, TopicOwnership>,
    /// When the assignor's input last changed. Kafka calls this the group's epoch.
    pub(crate) changed: u64,
    /// The value of `changed` from which the assignor computed the present targets.
    pub(crate) assigned: u64,
}

impl Membership {
    pub fn members(&self) -> &BTreeMap<MemberKey, Member> {
        &self.members
    }

    /// Returns the topics that have a subscriber or an owner.
    pub fn topics(&self) -> &BTreeMap<TopicId, TopicOwnership> {
        &self.topics
    }

    /// Returns the topic with this id, as far as the group knows its ranges.
    pub fn topic(&self, id: TopicId) -> Option<Subscription> {
        self.topics.get(&id).map(|it| Subscription {
            topic: it.name.clone(),
            id,
            ranges: it.ranges.len() as u32,
        })
    }

    /// Returns Kafka's group epoch and assignment epoch. They differ while new targets are due.
    pub fn epochs(&self) -> (u64, u64) {
        (self.changed, self.assigned)
    }

    pub fn needs_targets(&self) -> bool {
        self.changed != self.assigned && !self.members.is_empty()
    }

    /// Whether `member` already has this `spec`, and all ranges of exactly these `topics`.
    pub fn is_current(&self, member: &Member, spec: &MemberSpec, topics: &[Subscription]) -> bool {
        member.spec == *spec
            && member.topics.len() == topics.len()
            && (topics.iter()).all(|it| member.topics.contains(&it.id) && self.added(it) == 0)
    }

    /// Returns how many ranges of `topic` the group does not know yet.
    fn added(&self, topic: &Subscription) -> usize {
        let known = self.topics.get(&topic.id).map_or(0, |it| it.ranges.len());
        (topic.ranges as usize).saturating_sub(known)
    }

    /// Returns an upper bound for the bytes of this state in a snapshot.
    pub(crate) fn bytes(&self) -> usize {
        let members = self.members.values();
        let members = members.map(|it| it.spec.bytes(it.topics.len()));
        let topics = self.topics.values();
        let topics = topics.map(|it| topic_bytes(&it.name, it.ranges.len()));
        members.chain(topics).sum()
    }

    /// Returns the limit that the group would exceed if `key` became such a member.
    pub(crate) fn exceeded_limit(
        &self,
        key: Option<MemberKey>,
        spec: &MemberSpec,
        topics: &[Subscription],
    ) -> Option<&'static str> {
        let old = key.and_then(|key| self.members.get(&key));
        let freed = old.map_or(0, |it| it.spec.bytes(it.topics.len()));
        let grown = topics.iter().map(|it| match self.topics.get(&it.id) {
            Some(_) => RANGE_BYTES * self.added(it),
            None => topic_bytes(&it.topic, it.ranges as usize),
        });
        let added = spec.bytes(topics.len()) + grown.sum::<usize>();
        if old.is_none() && self.members.len() >= MAX_MEMBERS {
            return Some("members");
        }
        let is_full = added > freed && self.bytes() + added - freed > MAX_BYTES;
        is_full.then_some("subscribed topics and ranges")
    }

    /// Gives the member `key` these `topics`. It stops being a target in its other topics.
    pub(crate) fn subscribe(&mut self, key: MemberKey, topics: &[Subscription], generation: u64) {
        let ids = BTreeSet::from_iter(topics.iter().map(|it| it.id));
        if topics.iter().any(|it| self.added(it) > 0) || ids != self.members[&key].topics {
            self.changed = generation;
        }
        for topic in topics {
            let known = self.topics.entry(topic.id).or_insert(TopicOwnership {
                name: topic.topic.clone(),
                ranges: Vec::new(),
            });
            let count = known.ranges.len().max(topic.ranges as usize);
            known.ranges.resize(count, Ownership::default());
        }
        let left = self.topics.iter_mut().filter(|(id, _)| !ids.contains(id));
        for range in left.flat_map(|(_, topic)| &mut topic.ranges) {
            if range.target == Some(key) {
                range.set_target(None, generation);
            }
        }
        self.members.entry(key).and_modify(|it| it.topics = ids);
        self.drop_unused_topics();
    }

    /// Frees all ranges that `key` owns.
    pub(crate) fn disown(&mut self, key: MemberKey) {
        let ranges = self.topics.values_mut().flat_map(|it| &mut it.ranges);
        let owned = ranges.filter(|it| it.owner == Some(key));
        owned.for_each(Ownership::release);
    }

    pub(crate) fn remove(&mut self, key: MemberKey, generation: u64) {
        self.disown(key);
        self.subscribe(key, &[], generation);
        self.members.remove(&key);
        self.changed = generation;
    }

    pub(crate) fn drop_unused_topics(&mut self) {
        let members = &self.members;
        self.topics.retain(|id, topic| {
            (topic.ranges.iter()).any(|it| it.owner.or(it.target).is_some())
                || members.values().any(|it| it.topics.contains(id))
        });
    }

    /// Panics if the state breaks a rule that must hold at every offset.
    pub(crate) fn assert_invariants(&self, generation: u64) {
        for (key, range) in self.ranges() {
            let check = |holds: bool, rule| assert!(holds, "violated: {rule}: {key:?} {range:?}");
            let member = |key: Option<MemberKey>| key.map(|key| self.members.get(&key));
            let may_own = |it: &Member| it.has_had(range.term);
            let subscribes = |it: &Member| it.topics.contains(&key.topic);
            check(
                member(range.owner).is_none_or(|it| it.is_some_and(may_own)),
                "G1: an owner is a member, and its term is one of its epochs",
            );
            check(
                member(range.target).is_none_or(|it| it.is_some_and(subscribes)),
                "a target subscribes",
            );
            check(
                range.owner.is_none() || range.owner == range.target || range.is_revoked(),
                "a range that must move is revoked",
            );
            check(
                range.target.is_some()
                    || self.needs_targets()
                    || !self.members.values().any(subscribes),
                "an assignment covers all ranges",
            );
            check(range.term <= generation, "no term is in the future");
        }
    }
}

fn topic_bytes(name: &str, ranges: usize) -> usize {
    4 * ITEM_BYTES + name.len() + RANGE_BYTES * ranges
}
