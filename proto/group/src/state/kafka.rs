//! Applies the entries of Kafka coordinators (ADR 63).
//!
//! - An entry applies only if its writer wrote, or had read, the last one that applied. So a
//!   coordinator changes nothing once its successor has written.
//! - A group never has native (SDK) and Kafka members at once. Both use the same committed offsets.

use super::topics::snapshot_bytes;
use super::{ApplyOutcome, Group, MAX_RANGES, MAX_TOPIC_BYTES, RangeOwnership, TopicState};
use crate::entry::Writer;
use crate::kafka::{
    DELETION, KafkaChange, KafkaMember, MAX_NAME_BYTES, MAX_ROUND_BYTES, RangeCommit, Round,
    TopicCommits,
};
use crate::membership::MemberKind;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::Origin;
use seamlog_wire::{Offset, TopicId, codec};
use serde::{Deserialize, Serialize};

/// The most bytes that the metadata of all commits may take. With the limits on the round (the
/// result of the last rebalance), the topics, the name and the pending offsets, it keeps a snapshot
/// below 6 MiB.
const MAX_ALL_METADATA_BYTES: usize = 1 << 20;

/// The part of a group's state that exists once a coordinator has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KafkaState {
    /// The group's name, if its log is named by a hash.
    name: Option<String>,
    round: Round,
    /// The offset of the last applied entry of a coordinator, or of a reset that ended the round.
    last_entry: Offset,
    /// The id of that entry's writer. `None` if it was an operator's reset.
    last_writer: Option<u64>,
}

impl TopicState {
    fn has_commits(&self) -> bool {
        self.ownerships.iter().any(|it| it.committed.is_some())
    }

    fn metadata_of(&self, range: u32) -> &str {
        self.metadata.get(&range).map_or("", String::as_str)
    }

    /// Returns the leader epoch that a Kafka client has committed with its offset in a range.
    pub fn leader_epoch(&self, range: u32) -> Option<i32> {
        self.leader_epochs.get(&range).copied()
    }

    /// Forgets what a Kafka client has committed with its offset in a range.
    pub(super) fn drop_notes(&mut self, range: u32) {
        self.metadata.remove(&range);
        self.leader_epochs.remove(&range);
    }

    fn set(&mut self, commit: &RangeCommit, leader_epoch: Option<i32>) {
        let Some(ownership) = self.ownerships.get_mut(commit.range as usize) else {
            return;
        };
        ownership.committed = commit.offset;
        self.drop_notes(commit.range);
        if commit.offset.is_none() {
            return;
        }
        if !commit.metadata.is_empty() {
            self.metadata.insert(commit.range, commit.metadata.clone());
        }
        self.leader_epochs
            .extend(leader_epoch.map(|epoch| (commit.range, epoch)));
    }
}

impl Group {
    /// Returns the last round, or `None` if no coordinator has written to this log.
    pub fn round(&self) -> Option<&Round> {
        self.kafka.as_ref().map(|kafka| &kafka.round)
    }

    /// Returns the members of the last round.
    pub fn kafka_members(&self) -> &[KafkaMember] {
        self.round().map_or(&[], |round| &round.members)
    }

    /// Whether a router has deleted the group, so that metad must delete its log.
    pub fn is_deleted(&self) -> bool {
        matches!(self.kafka_members(), [only] if only.id == DELETION)
    }

    /// Returns the group's name, if its log is named by a hash and has an entry.
    pub fn name(&self) -> Option<&str> {
        self.kafka.as_ref()?.name.as_deref()
    }

    /// Returns the committed offset and its metadata in the range with index `range`. A commit to
    /// an earlier topic of this name does not count.
    pub fn commit_of(&self, topic: &str, id: TopicId, range: u32) -> Option<(Offset, &str)> {
        let topic = self.topics.get(topic).filter(|it| it.id == id)?;
        let offset = topic.ownerships.get(range as usize)?.committed?;
        Some((offset, topic.metadata_of(range)))
    }

    /// Estimates the memory of the topics, the commits and the last round.
    pub fn memory_bytes(&self) -> usize {
        let texts = self.topics.values().flat_map(|it| it.metadata.values());
        let members = self.kafka_members().iter();
        let members = members.map(|it| it.memory_bytes() + it.assignment.len());
        let texts: usize = texts.map(String::len).chain(members).sum();
        2 * self.topic_bytes() + texts + self.txn_state_bytes() + 2 * self.membership().bytes()
    }

    /// Whether any range has a committed or a pending offset.
    pub fn has_commits(&self) -> bool {
        self.topics.values().any(TopicState::has_commits) || self.pending().next().is_some()
    }

    /// Whether somebody else has made a change that `writer` had not read. That is final.
    pub fn has_superseded(&self, writer: Writer) -> bool {
        if traps::active(Trap::SupersededConfirms) {
            return false;
        }
        self.kafka.as_ref().is_some_and(|kafka| {
            kafka.last_writer != Some(writer.id) && kafka.last_entry >= writer.read_until
        })
    }

    /// Returns why `change` cannot apply to this state, whoever writes it.
    pub fn refusal_of_change(&self, change: &KafkaChange) -> Option<ApplyOutcome> {
        if !self.members.is_empty() || self.has_member_of(MemberKind::Sdk) {
            return Some(ApplyOutcome::OtherKind);
        }
        match change {
            KafkaChange::Round(_) if !self.membership().members().is_empty() => {
                Some(ApplyOutcome::OtherKind)
            }
            KafkaChange::Round(round) => (codec::store(round).len() > MAX_ROUND_BYTES)
                .then_some(ApplyOutcome::Full("bytes of members and assignments")),
            KafkaChange::Offsets(topics) => self.refusal_of_commits(topics),
            KafkaChange::Pending(pending) => self.refusal_of_pending(pending),
            KafkaChange::Alive => None,
            KafkaChange::Name(name) => {
                (name.len() > MAX_NAME_BYTES).then_some(ApplyOutcome::Full("bytes in its name"))
            }
        }
    }

    pub(super) fn refusal_of_commits(&self, topics: &[TopicCommits]) -> Option<ApplyOutcome> {
        let (mut added_topics, mut added_metadata) = (0, 0);
        for TopicCommits { topic, commits, .. } in topics {
            let known = self.topics.get(&topic.topic);
            if known.is_some_and(|it| it.id > topic.id) {
                return Some(ApplyOutcome::Stale);
            }
            if topic.ranges > MAX_RANGES || commits.iter().any(|it| it.range >= topic.ranges) {
                return Some(ApplyOutcome::Full("ranges in a topic"));
            }
            let before = known.map_or(0, |it| snapshot_bytes(&topic.topic, it.ownerships.len()));
            let after = snapshot_bytes(&topic.topic, topic.ranges as usize);
            added_topics += after.saturating_sub(before);
            for commit in commits {
                let before = known.map_or(0, |it| it.metadata_of(commit.range).len());
                added_metadata += commit.metadata.len().saturating_sub(before);
            }
        }
        if added_topics > 0 && added_topics + self.topic_bytes() > MAX_TOPIC_BYTES {
            return Some(ApplyOutcome::Full("ranges in existing topics"));
        }
        let stored = self.topics.values().flat_map(|it| it.metadata.values());
        let is_full = added_metadata > 0
            && added_metadata + stored.map(String::len).sum::<usize>() > MAX_ALL_METADATA_BYTES;
        is_full.then_some(ApplyOutcome::Full("bytes of metadata in commits"))
    }

    pub(super) fn apply_change(
        &mut self,
        at: Offset,
        writer: Writer,
        change: &KafkaChange,
    ) -> ApplyOutcome {
        if let KafkaChange::Pending(pending) = change
            && let Origin::Counted(_) = pending.origin
        {
            return self.add_pending_of_sdk(at, pending);
        }
        if self.has_superseded(writer) {
            return ApplyOutcome::Stale;
        }
        if let Some(refusal) = self.refusal_of_change(change) {
            return refusal;
        }
        if traps::active(Trap::RebalanceDropsCommits) && matches!(change, KafkaChange::Round(_)) {
            self.topics.clear();
        }
        let kafka = self.kafka.get_or_insert_default();
        (kafka.last_entry, kafka.last_writer) = (at, Some(writer.id));
        match change {
            KafkaChange::Round(round) => {
                kafka.round.clone_from(round);
                self.membership = None;
            }
            KafkaChange::Offsets(topics) => topics.iter().for_each(|it| self.apply_commits(at, it)),
            KafkaChange::Pending(pending) => return self.add_pending(at, pending),
            KafkaChange::Alive => {}
            KafkaChange::Name(name) => kafka.name = Some(name.clone()),
        }
        ApplyOutcome::Applied
    }

    /// Also adds the topic or its new ranges, and removes a topic that loses its last commit.
    pub(super) fn set_commits(&mut self, new: &TopicCommits) {
        let topic = &new.topic;
        self.add_topic(topic);
        let known = self.topics.get_mut(&topic.topic).expect("it was added");
        let ranges = known.ownerships.len().max(topic.ranges as usize);
        known.ownerships.resize(ranges, RangeOwnership::default());
        for commit in &new.commits {
            known.set(commit, new.leader_epochs.get(&commit.range).copied());
        }
        if !known.has_commits() {
            self.topics.remove(&topic.topic);
        }
    }

    /// Removes all Kafka members for the forced reset at `at`, and supersedes their coordinator.
    /// Only a new join makes a Kafka client ask for its offsets again.
    pub(super) fn end_round(&mut self, at: Offset) {
        if let Some(kafka) = &mut self.kafka
            && !kafka.round.members.is_empty()
        {
            (kafka.last_entry, kafka.last_writer) = (at, None);
            kafka.round = Round {
                generation: kafka.round.generation.saturating_add(1),
                protocol_type: std::mem::take(&mut kafka.round.protocol_type),
                ..Round::default()
            };
        }
    }

    /// Drops what only Kafka clients use, because a native member joins. Its commits would outdate
    /// the metadata, and its snapshots must fit into a record of 1 MiB.
    pub(super) fn become_native(&mut self) {
        self.txn_states.clear();
        self.membership = None;
        if let Some(kafka) = &mut self.kafka {
            kafka.round = Round {
                generation: kafka.round.generation,
                ..Round::default()
            };
            for topic in self.topics.values_mut() {
                topic.metadata.clear();
                topic.leader_epochs.clear();
            }
        }
    }
}
