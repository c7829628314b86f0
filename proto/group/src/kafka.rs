//! What the coordinator of a Kafka group writes to the group's log (ADR 63).
//!
//! Kafka clients write nothing there themselves. They talk to a router, which keeps their timers in
//! memory and logs only what its successor needs.

use crate::entry::Subscription;
use bytes::{Buf, Bytes};
use seamlog_wire::Offset;
use seamlog_wire::txn::{Instance, Origin};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The longest [`RangeCommit::metadata`]. The coordinator refuses a longer one.
pub const MAX_METADATA_BYTES: usize = 4096;
/// The longest name of a group, which is the longest string of Kafka's protocol.
pub const MAX_NAME_BYTES: usize = i16::MAX as usize;
/// The most bytes that a [`Round`] may take in a snapshot.
pub const MAX_ROUND_BYTES: usize = 2 << 20;
/// The protocol type of consumers. Connect workers, for example, have another.
pub const CONSUMER_PROTOCOL: &str = "consumer";

/// The id of the placeholder member that marks a group as deleted. No client has this id, because
/// clients' ids end in a number.
pub(crate) const DELETION: &str = "deletion";
/// A router of release 0.2 evicts that member after this time, the longest session timeout.
const DELETION_TIMEOUT_MS: u64 = 30 * 60_000;

/// One change by a coordinator. It applies as a whole or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KafkaChange {
    /// Replaces the members and their assignments.
    Round(Round),
    /// Sets committed offsets, also to lower ones, or deletes them.
    Offsets(Vec<TopicCommits>),
    /// Changes nothing. It keeps the log from expiring while the members commit nothing.
    Alive,
    /// Records the name of a group whose log is named by a hash.
    Name(String),
    /// Adds offsets to a transaction.
    Pending(PendingCommits),
}

impl KafkaChange {
    /// Returns the commits that this change brings.
    pub fn commits(&self) -> &[TopicCommits] {
        match self {
            KafkaChange::Offsets(topics) => topics,
            KafkaChange::Pending(pending) => &pending.topics,
            KafkaChange::Round(_) | KafkaChange::Alive | KafkaChange::Name(_) => &[],
        }
    }
}

/// Offsets that take effect only if their producer's next transaction marker is a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingCommits {
    pub by: Instance,
    pub origin: Origin,
    /// The transaction that the router has found open for a Kafka client. Needs format level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    pub topics: Vec<TopicCommits>,
}

/// The result of a rebalance. A group without members has a round without members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    pub generation: i32,
    /// The kind of the members, such as [`CONSUMER_PROTOCOL`]. Empty if nobody has joined.
    pub protocol_type: String,
    /// The one of the members' protocols that the coordinator chose, such as `range`.
    pub protocol: Option<String>,
    /// The id of the member that computed the assignments.
    pub leader: Option<String>,
    pub members: Vec<KafkaMember>,
    /// The topics that the members read, so that a group without commits can tell added ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Subscription>,
}

/// A Kafka client in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaMember {
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: u64,
    pub rebalance_timeout_ms: u64,
    /// The name and the metadata of each protocol that the member offered, its favourite first.
    pub protocols: Vec<(String, Bytes)>,
    /// What the leader gave the member. The protocol type defines the format.
    pub assignment: Bytes,
}

impl KafkaMember {
    /// Returns the name by which an operator can find the member's process.
    pub fn label(&self) -> String {
        let name = self.instance.as_ref().unwrap_or(&self.client_id);
        format!("{name}@{}", self.client_host.trim_start_matches('/'))
    }

    /// Estimates the memory of the member, without its assignment.
    pub fn memory_bytes(&self) -> usize {
        const FIXED_BYTES: usize = 128;
        let texts = [&self.id, &self.client_id, &self.client_host];
        let texts = texts.into_iter().chain(&self.instance).map(String::len);
        let offers = self
            .protocols
            .iter()
            .map(|(name, metadata)| name.len() + metadata.len());
        FIXED_BYTES + texts.chain(offers).sum::<usize>()
    }
}

/// The commits in one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCommits {
    pub topic: Subscription,
    #[serde(rename = "places")]
    pub commits: Vec<RangeCommit>,
    /// The leader epochs that a Kafka client gets back with its offsets, by range index. They mean
    /// nothing to a router, so release 0.2 may ignore them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leader_epochs: BTreeMap<u32, i32>,
}

impl TopicCommits {
    pub fn new(topic: Subscription, commits: Vec<RangeCommit>) -> Self {
        TopicCommits {
            topic,
            commits,
            leader_epochs: BTreeMap::new(),
        }
    }
}

/// The commit in one range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeCommit {
    /// The index of the range in its topic.
    pub range: u32,
    /// The offset after the last processed record. `None` deletes the commit and its metadata.
    pub offset: Option<Offset>,
    /// A text of the client's choice, which it gets back with the offset.
    pub metadata: String,
}

seamlog_wire::stored_as_row!(RangeCommit: range, offset, metadata);

impl Round {
    /// Returns the round that deletes a group (ADR 87). Release 0.2 applies it as this one does,
    /// and lets nobody join beside its member.
    pub fn of_deleted_group() -> Round {
        let member = KafkaMember {
            id: DELETION.into(),
            client_id: DELETION.into(),
            session_timeout_ms: DELETION_TIMEOUT_MS,
            rebalance_timeout_ms: DELETION_TIMEOUT_MS,
            protocols: vec![(DELETION.into(), Bytes::new())],
            ..KafkaMember::default()
        };
        Round {
            protocol_type: DELETION.into(),
            protocol: Some(DELETION.into()),
            leader: Some(DELETION.into()),
            members: vec![member],
            ..Round::default()
        }
    }

    /// Returns the topics that `member` subscribes to. Empty unless it is a consumer whose metadata
    /// is well formed.
    pub fn topics_of(&self, member: &KafkaMember) -> Vec<String> {
        let mut offered = member.protocols.iter();
        let chosen = offered.find(|(name, _)| Some(name) == self.protocol.as_ref());
        let chosen = chosen.filter(|_| self.protocol_type == CONSUMER_PROTOCOL);
        let topics = chosen.and_then(|(_, metadata)| subscribed_topics(metadata));
        topics.unwrap_or_default()
    }

    /// Returns each topic of which `member` has ranges, with their indices. Empty unless it is a
    /// consumer whose assignment is well formed.
    pub fn ranges_of(&self, member: &KafkaMember) -> Vec<(String, Vec<u32>)> {
        let body = member.assignment.get(VERSION_BYTES..);
        let body = body.filter(|_| self.protocol_type == CONSUMER_PROTOCOL);
        let topics = body.and_then(|mut rest| take_list(&mut rest, take_assigned_topic));
        topics.unwrap_or_default()
    }
}

/// A consumer's metadata and assignment begin with a version. All versions go on with the topics.
const VERSION_BYTES: usize = 2;

/// Returns the topics in the metadata with which a consumer joins, or `None` if it is malformed.
pub fn subscribed_topics(metadata: &[u8]) -> Option<Vec<String>> {
    let mut rest = metadata.get(VERSION_BYTES..)?;
    take_list(&mut rest, take_string)
}

fn take_assigned_topic(rest: &mut &[u8]) -> Option<(String, Vec<u32>)> {
    Some((take_string(rest)?, take_list(rest, take_u32)?))
}

/// Reserves no memory by the list's count, because a client chose that number.
fn take_list<T>(rest: &mut &[u8], take: fn(&mut &[u8]) -> Option<T>) -> Option<Vec<T>> {
    let mut items = Vec::new();
    for _ in 0..take_u32(rest)? {
        items.push(take(rest)?);
    }
    Some(items)
}

fn take_u32(rest: &mut &[u8]) -> Option<u32> {
    rest.try_get_u32().ok()
}

fn take_string(rest: &mut &[u8]) -> Option<String> {
    let len = usize::from(rest.try_get_u16().ok()?);
    let text = rest.get(..len)?.to_vec();
    rest.advance(len);
    String::from_utf8(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const METADATA: &[u8] = b"\0\x03\0\0\0\x02\0\x01a\0\x02bc";

    #[test]
    fn only_a_consumer_has_topics_and_ranges() {
        let member = KafkaMember {
            protocols: vec![
                ("sticky".into(), Bytes::new()),
                ("range".into(), Bytes::from_static(METADATA)),
            ],
            assignment: Bytes::from_static(b"\0\0\0\0\0\x01\0\x01a\0\0\0\x01\0\0\0\x07more"),
            ..KafkaMember::default()
        };
        let mut round = Round {
            protocol_type: CONSUMER_PROTOCOL.into(),
            protocol: Some("range".into()),
            ..Round::default()
        };
        assert_eq!(round.topics_of(&member), ["a", "bc"]);
        assert_eq!(round.ranges_of(&member), [("a".to_owned(), vec![7])]);
        round.protocol_type = "connect".into();
        assert!(round.topics_of(&member).is_empty() && round.ranges_of(&member).is_empty());
    }

    #[test]
    fn metadata_that_ends_early_has_no_topics() {
        for len in 0..METADATA.len() {
            assert_eq!(subscribed_topics(&METADATA[..len]), None);
        }
        assert_eq!(subscribed_topics(b"\0\0\x7f\xff\xff\xff\0\0"), None);
    }
}
