//! The state of a consumer group, a pure function of the group's log. All readers at the same
//! offset agree on the members, the generation, the owners and the committed offsets.
//!
//! - A range has at most one owner, and only the owner's commits apply.
//! - The subscribers of a topic get equally many of its ranges, to within one.
//! - A range moves between live members only at its owner's `Release`.
//! - Committed offsets only rise, unless an operator resets them or their owner seeks.
//! - Each new owner of a range has a higher term: the generation in which it got the range.
//!
//! These rules are for native members, which are those of the SDK up to release 0.3.0. `kafka` has
//! the rules of Kafka's classic protocol, and `membership` those of all other members.

mod admit;
mod kafka;
mod membership;
mod ownership;
mod topics;
mod transactions;

pub use admit::admit_batch;
pub use ownership::RangeOwnership;

use super::assign::{assign, assigned_count};
use super::entry::{Action, GroupEntry, MemberId, RangeOffset, Subscription};
use super::membership::Membership;
use kafka::KafkaState;
use seamlog_wire::{Offset, ProducerId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use transactions::GroupTxnState;

// These limits keep a snapshot small enough for one record.
pub const MAX_MEMBERS: usize = 512;
/// The most bytes that the topics may take in a snapshot: enough for about 8,000 topics with one
/// range, or 16,000 ranges. Members remove deleted topics before they add one.
const MAX_TOPIC_BYTES: usize = 800_000;
/// The most ranges of one topic.
pub const MAX_RANGES: u32 = seamlog_wire::topic::MAX_RANGES;
/// The longest [`MemberInfo::label`].
pub const MAX_LABEL_BYTES: usize = 128;

/// What the log says about one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// A name for operators.
    pub label: String,
    /// Whether a newer instance with this label replaces the member.
    pub is_instance: bool,
    /// Others may evict the member after it has been silent for this long.
    pub session_timeout_ms: u64,
    /// The names of the topics that the member consumes.
    pub topics: BTreeSet<String>,
    /// The offset of the member's latest entry in the group's log.
    pub last_seen: Offset,
}

impl MemberInfo {
    /// Whether this is the instance `label` among the subscribers of `topic`.
    pub fn is_instance_of(&self, label: &str, topic: &str) -> bool {
        self.is_instance && self.label == label && self.topics.contains(topic)
    }
}

/// The group's state for one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicState {
    /// Tells the topic from a re-created one of the same name.
    pub id: TopicId,
    /// The ownership of each range, by range index.
    #[serde(rename = "shares")]
    pub ownerships: Vec<RangeOwnership>,
    /// The texts that Kafka clients committed with their offsets, by range index. None is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    metadata: BTreeMap<u32, String>,
    /// The leader epochs that they committed, likewise.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    leader_epochs: BTreeMap<u32, i32>,
}

/// The result of applying one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyOutcome {
    Applied,
    /// Ignored, because the author is not a member.
    NotAMember,
    /// A commit did not apply to the ranges with these indices, because its author does not own
    /// them or wrote it before their current term. It applied to its other ranges.
    Fenced(Vec<u32>),
    /// Ignored, because earlier entries made it obsolete or the record is not an entry.
    Stale,
    /// A reset was ignored, because this many members consume the topic. Or a join was, because a
    /// member has its instance name.
    InUse(usize),
    /// Ignored, because the kinds of members do not mix and the group has another kind.
    OtherKind,
    /// Ignored, because the entry would exceed the named limit.
    Full(&'static str),
    /// Pending offsets were ignored, because their producer or their transaction has a successor.
    ProducerFenced,
    /// Pending offsets were ignored until their client repeats them on the same connection.
    AskAgain,
}

/// The state of a consumer group at one offset of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The offset of the next record to apply.
    next: Offset,
    /// Rises with each change of the members or of a term.
    generation: u64,
    members: BTreeMap<MemberId, MemberInfo>,
    /// The topics that the group has consumed or was reset in, by name.
    topics: BTreeMap<String, TopicState>,
    /// The records after the last snapshot record, or since offset 0 if there is none.
    records_since_snapshot: u64,
    /// The bytes of these records' values.
    bytes_since_snapshot: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kafka: Option<KafkaState>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "slots")]
    txn_states: BTreeMap<ProducerId, GroupTxnState>,
    /// Set from the first such member's join until a member of another kind joins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    membership: Option<Membership>,
}

impl Group {
    /// Returns the offset of the next record to apply.
    pub fn next(&self) -> Offset {
        self.next
    }

    /// Returns a number that rises with each change of the members or of a term.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether the group has members of any kind.
    pub fn has_members(&self) -> bool {
        self.members.len() + self.kafka_members().len() + self.membership().members().len() > 0
    }

    /// Returns the native members.
    pub fn members(&self) -> &BTreeMap<MemberId, MemberInfo> {
        &self.members
    }

    pub fn topics(&self) -> &BTreeMap<String, TopicState> {
        &self.topics
    }

    /// Returns the ownerships in `topic` by range index. Empty if the group does not know the
    /// topic.
    pub fn ownerships(&self, topic: &str) -> &[RangeOwnership] {
        self.topics
            .get(topic)
            .map_or(&[], |topic| &topic.ownerships)
    }

    /// Returns the members that consume `topic`.
    fn subscribers(&self, topic: &str) -> Vec<MemberId> {
        let consumes = |id: &MemberId| self.members[id].topics.contains(topic);
        self.members.keys().copied().filter(consumes).collect()
    }

    /// Returns the number of records and of value bytes in the log since the last snapshot.
    pub fn since_snapshot(&self) -> (u64, u64) {
        (self.records_since_snapshot, self.bytes_since_snapshot)
    }

    /// Skips the offsets `from..next` of a gap entry. Returns false, and changes nothing, unless
    /// `from` is the next offset to apply.
    #[must_use]
    pub fn skip(&mut self, from: Offset, next: Offset) -> bool {
        let fits = self.next == from;
        if fits {
            self.next = next;
            self.drop_pending();
        }
        fits
    }

    /// Applies the record at `offset`, and advances [`Group::next`] whatever the outcome. `bytes`
    /// is the length of the record's value, and `entry` is `None` if the value is not an entry.
    /// Panics unless `offset` is the next one.
    pub fn apply(
        &mut self,
        offset: Offset,
        bytes: usize,
        entry: Option<&GroupEntry>,
    ) -> ApplyOutcome {
        assert_eq!(offset, self.next, "records must be applied in order");
        self.next = offset.plus(1);
        self.records_since_snapshot += 1;
        self.bytes_since_snapshot += bytes as u64;
        match entry {
            Some(GroupEntry::Member { member, act, .. }) => self.apply_action(offset, *member, act),
            Some(GroupEntry::Evict { member, last_seen }) => match self.members.get(member) {
                Some(suspect) if suspect.last_seen == *last_seen => self.remove(*member),
                Some(_) | None => ApplyOutcome::Stale,
            },
            Some(GroupEntry::Reset {
                ticket: _,
                force,
                topic,
                offsets,
            }) => self.reset(offset, *force, topic, offsets),
            Some(GroupEntry::Grow { topic }) => self.grow(topic),
            Some(GroupEntry::Forget { topics }) => {
                self.forget(&topics.iter().copied().collect());
                ApplyOutcome::Applied
            }
            Some(GroupEntry::Snapshot { .. }) => {
                self.records_since_snapshot = 0;
                self.bytes_since_snapshot = 0;
                ApplyOutcome::Applied
            }
            Some(GroupEntry::Kafka { writer, change }) => {
                self.apply_change(offset, *writer, change)
            }
            Some(GroupEntry::Marker(marker)) => self.apply_marker(offset, marker),
            Some(GroupEntry::Membership(change)) => self.apply_membership(offset, change),
            None => ApplyOutcome::Stale,
        }
    }

    fn apply_action(&mut self, at: Offset, id: MemberId, action: &Action) -> ApplyOutcome {
        let is_member = self.members.contains_key(&id);
        self.members.entry(id).and_modify(|it| it.last_seen = at);
        match action {
            Action::Join {
                label,
                is_instance,
                session_timeout_ms,
                topics,
            } if !is_member => {
                let member = MemberInfo {
                    label: label.clone(),
                    is_instance: *is_instance,
                    session_timeout_ms: *session_timeout_ms,
                    topics: topics.iter().map(|it| it.topic.clone()).collect(),
                    last_seen: at,
                };
                self.join(id, member, topics)
            }
            _ if !is_member => ApplyOutcome::NotAMember,
            Action::Join { .. } | Action::Heartbeat => ApplyOutcome::Applied,
            Action::Leave => self.remove(id),
            Action::Commit {
                generation,
                offsets,
            } => self.commit(id, *generation, offsets),
            Action::Seek { generation, to } => {
                let term = self.generation + 1;
                let ownership = self.ownership_mut(&to.topic, to.range);
                let Some(ownership) = ownership.filter(|it| it.is_owned_by(id, *generation)) else {
                    return ApplyOutcome::Fenced(vec![to.range]);
                };
                ownership.restart_at(to.offset, term);
                self.generation = term;
                ApplyOutcome::Applied
            }
            Action::Release {
                generation,
                topic,
                range,
                offset,
            } => {
                let term = self.generation + 1;
                // A release from before `handover_generation` belongs to a cancelled hand-over,
                // after which its author has resumed reading.
                if let Some(ownership) = self.ownership_mut(topic, *range)
                    && ownership.is_owned_by(id, *generation)
                    && *generation >= ownership.handover_generation
                    && let Some(next_owner) = ownership.next_owner
                {
                    ownership.committed = ownership.committed.max(*offset);
                    ownership.pass_to(next_owner, term);
                    self.generation = term;
                    return ApplyOutcome::Applied;
                }
                ApplyOutcome::Stale
            }
        }
    }

    fn join(&mut self, id: MemberId, member: MemberInfo, topics: &[Subscription]) -> ApplyOutcome {
        let others = self.kafka_members().len() + self.membership().members().len();
        if others > 0 || self.pending().next().is_some() {
            return ApplyOutcome::OtherKind;
        }
        if member.label.len() > MAX_LABEL_BYTES {
            return ApplyOutcome::Full("bytes in a label");
        }
        if let Some(refusal) = self.refusal_of(topics) {
            return refusal;
        }
        let earlier = self.members.iter().find(|(_, it)| {
            member.is_instance
                && topics
                    .iter()
                    .all(|of| it.is_instance_of(&member.label, &of.topic))
        });
        if let Some((&earlier, _)) = earlier {
            self.remove(earlier);
        }
        if self.members.len() >= MAX_MEMBERS {
            return ApplyOutcome::Full("members");
        }
        topics.iter().for_each(|topic| self.add_topic(topic));
        self.become_native();
        self.members.insert(id, member);
        self.generation += 1;
        topics.iter().for_each(|it| self.rebalance(&it.topic));
        ApplyOutcome::Applied
    }

    fn remove(&mut self, id: MemberId) -> ApplyOutcome {
        let member = self.members.remove(&id).expect("the caller found it");
        self.generation += 1;
        member.topics.iter().for_each(|topic| self.rebalance(topic));
        ApplyOutcome::Applied
    }

    fn commit(&mut self, id: MemberId, generation: u64, offsets: &[RangeOffset]) -> ApplyOutcome {
        let mut fenced = Vec::new();
        for commit in offsets {
            let ownership = self.ownership_mut(&commit.topic, commit.range);
            match ownership.filter(|it| it.is_owned_by(id, generation)) {
                Some(ownership) => {
                    ownership.committed = ownership.committed.max(Some(commit.offset))
                }
                None => fenced.push(commit.range),
            }
        }
        if fenced.is_empty() {
            return ApplyOutcome::Applied;
        }
        ApplyOutcome::Fenced(fenced)
    }

    fn ownership_mut(&mut self, topic: &str, range: u32) -> Option<&mut RangeOwnership> {
        self.topics
            .get_mut(topic)?
            .ownerships
            .get_mut(range as usize)
    }

    fn reset(
        &mut self,
        at: Offset,
        force: bool,
        topic: &Subscription,
        offsets: &[(u32, Offset)],
    ) -> ApplyOutcome {
        let subscribers = self.subscribers(&topic.topic).len()
            + self.kafka_members().len()
            + self.members_in_the_way(topic.id);
        if subscribers > 0 && !force {
            return ApplyOutcome::InUse(subscribers);
        }
        if let Some(refusal) = self.refusal_of(std::slice::from_ref(topic)) {
            return refusal;
        }
        self.generation += 1;
        self.add_topic(topic);
        self.end_round(at);
        let known = self.topics.get_mut(&topic.topic).expect("it was added");
        for (range, offset) in offsets {
            if let Some(ownership) = known.ownerships.get_mut(*range as usize) {
                ownership.restart_at(*offset, self.generation);
                known.drop_notes(*range);
            }
        }
        self.drop_pending_before(at, topic.id, &offsets.iter().map(|it| it.0).collect());
        self.follow_reset(topic.id, offsets.iter().map(|it| it.0));
        ApplyOutcome::Applied
    }

    /// Distributes the ranges of the topic `name` among its subscribers.
    fn rebalance(&mut self, name: &str) {
        let with_other_load = |id: MemberId| {
            let others = self.members[&id].topics.iter().filter(|it| *it != name);
            let counts = others.map(|topic| assigned_count(self.ownerships(topic), id));
            (id, counts.sum())
        };
        let loads = BTreeMap::from_iter(self.subscribers(name).into_iter().map(with_other_load));
        let Some(topic) = self.topics.get_mut(name) else {
            return;
        };
        for ownership in &mut topic.ownerships {
            ownership.next_owner = ownership.next_owner.filter(|id| loads.contains_key(id));
            ownership.owner = ownership.owner.filter(|id| loads.contains_key(id));
            if let (None, Some(next_owner)) = (ownership.owner, ownership.next_owner) {
                ownership.pass_to(next_owner, self.generation);
            }
        }
        if !loads.is_empty() {
            let targets = assign(&loads, &topic.ownerships);
            for (ownership, target) in topic.ownerships.iter_mut().zip(targets) {
                ownership.set_target(target, self.generation);
            }
        }
    }

    /// Panics if the state breaks a rule that must hold at every offset.
    pub fn assert_invariants(&self) {
        let assigned = self.membership().members().len();
        let kinds = [self.members.len(), self.kafka_members().len(), assigned];
        let kinds = kinds.into_iter().filter(|members| *members > 0).count();
        assert!(kinds <= 1, "violated: all members are of one kind");
        self.membership().assert_invariants(self.generation);
        for (name, TopicState { ownerships, .. }) in &self.topics {
            let check =
                |holds: bool, rule| assert!(holds, "violated: {rule}: {name} {ownerships:?}");
            let members = self.subscribers(name);
            for ownership in ownerships {
                let mut owners = ownership.owner.iter().chain(&ownership.next_owner);
                check(owners.all(|id| members.contains(id)), "owners subscribe");
                check(
                    ownership.owner.is_none() == members.is_empty(),
                    "all are owned",
                );
                let is_other = |next| ownership.owner.is_some_and(|owner| owner != next);
                check(
                    ownership.next_owner.is_none_or(is_other),
                    "moves change owners",
                );
                let newest = ownership.term.max(ownership.handover_generation);
                check(newest <= self.generation, "no term is in the future");
            }
            let counts = || members.iter().map(|id| assigned_count(ownerships, *id));
            let spread = counts().max().unwrap_or(0) - counts().min().unwrap_or(0);
            check(spread <= 1, "ranges are balanced");
        }
    }
}

#[cfg(test)]
mod tests;
