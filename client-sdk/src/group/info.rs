//! What [`Groups::describe`](super::Groups::describe) says about a group.

use seamlog_wire::Offset;
use serde::{Deserialize, Serialize};

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupMember {
    /// The member's unique id, as it appears in [`GroupRange::owner`].
    pub id: String,
    /// The name that the application gave the member. For a Kafka member it is the
    /// `group.instance.id` or else the `client.id`, then `@` and the member's address.
    pub label: String,
    /// The group evicts this member after it has been silent for this long.
    pub session_timeout_ms: u64,
    /// The names of the topics that the member consumes.
    pub topics: Vec<String>,
    /// The regular expression by which a Kafka member subscribes. `topics` includes its matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// Where the group's log has the member's latest heartbeat or commit. While the member runs,
    /// this rises at least once in each session timeout. `None` for a classic Kafka member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_seen: Option<Offset>,
}

/// A group's progress in one range.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// consumer.next().await;
/// consumer.commit().await?;
/// let info = client.groups().describe(group).await?;
/// let range = &info.topics[0].ranges[0];
/// assert_eq!((range.committed, range.lag), (Some(seamlog::Offset(1)), Some(2)));
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupRange {
    /// The index of the range in its topic.
    pub range: u32,
    /// The id of the member that reads the range. `None` while no member consumes the topic.
    pub owner: Option<String>,
    /// The id of the member to which the range is being handed over, if any.
    pub moving_to: Option<String>,
    /// The offset after the last processed record. `None` if the group has committed nothing since
    /// the topic was created.
    pub committed: Option<Offset>,
    /// The log start. `None` if the topic or the range no longer exists.
    pub earliest: Option<Offset>,
    /// The offset after the range's last record. `None` as for `earliest`.
    pub end: Option<Offset>,
    /// The number of offsets from `committed` to `end`. It counts from `earliest` if that is higher
    /// or nothing is committed. `None` as for `earliest`.
    pub lag: Option<u64>,
    /// The first offset of the oldest open transaction. Readers of committed records wait there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_at: Option<Offset>,
    /// That transaction's id. `None` if the client may not describe it, or no router can tell it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
}

/// A topic that a group consumes or has consumed. A deleted one stays until the group gets a new
/// topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupTopic {
    /// The name of the topic.
    pub topic: String,
    /// Its ranges, in the order of their indices.
    pub ranges: Vec<GroupRange>,
}

/// The state of a consumer group. A member that was killed stays listed until another member, or a
/// reset without force, evicts it. Kafka members are evicted by their router.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupInfo {
    /// The name of the group.
    pub name: String,
    /// Rises whenever the members change, or a range moves or is reset. With a
    /// `kafka_protocol_type`, it is the generation that Kafka clients see.
    pub generation: u64,
    /// Set if the latest members were Kafka clients: `consumer`, or for example `connect`.
    pub kafka_protocol_type: Option<String>,
    /// How routers assign the ranges: `uniform` or `range`. `None` if the latest members did that
    /// themselves, as with Kafka's classic protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignor: Option<String>,
    /// The current members.
    pub members: Vec<GroupMember>,
    /// The group's progress in each of its topics.
    pub topics: Vec<GroupTopic>,
    /// An open transaction has offsets of the group. A new reader of their ranges waits for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_pending_offsets: bool,
    /// The id of the oldest such transaction, if the client can learn it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_by: Option<String>,
}
