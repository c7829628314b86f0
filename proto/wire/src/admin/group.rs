//! What a consumer requires of the log that stores its group's state. metad chooses the log's
//! settings from these requirements (ADR 71).

use serde::{Deserialize, Serialize};

/// The longest session timeout of a group member that uses the SDK.
pub const MAX_SESSION_MS: u64 = 600_000;

/// The argument of [`EnsureGroup`](super::AdminRequest::EnsureGroup).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupNeeds {
    /// The group's name.
    pub group: String,
    pub model: LogModel,
    /// Whether metad creates a missing log. Otherwise it does nothing for one.
    pub may_create: bool,
    /// The log's expiry, or 0 for none. Setting it needs the permission `Delete` on the group.
    /// `None` keeps the expiry, or takes the default.
    pub expire_ms: Option<u64>,
    /// The member's session timeout, at most [`MAX_SESSION_MS`]. metad raises a shorter expiry to
    /// it, or it could delete the log under the member.
    pub session_ms: u64,
}

/// How safe a group's log must be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogModel {
    /// At least as safe as the topic with this name.
    Topic(String),
    /// A new log gets these settings, because Kafka clients join before they name a topic.
    Kafka { replicas: u8, ack_quorum: u8 },
}
