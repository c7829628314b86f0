//! What the SDK asks a router to do with a group, and what the router answers (ADR 87).
//!
//! A router keeps nothing between two requests. The client measures how long members are silent,
//! so no two clocks are compared.

use crate::entry::{GroupEntry, Subscription};
use crate::kafka::KafkaMember;
use crate::state::{Group, MAX_RANGES};
use crate::view::GroupView;
use seamlog_wire::codec::{self, CodecError};
use seamlog_wire::topic::{MAX_NAME_LEN, is_group_log};
use seamlog_wire::{ErrorCode, Offset, TopicId, WireError};
use serde::{Deserialize, Serialize};

/// A reset of all ranges of a topic fits into this size.
const MAX_REQUEST_BYTES: usize = 2048 + 16 * MAX_RANGES as usize;

/// Names the log of one group, and never that of a later group with the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogId {
    pub topic: String,
    pub id: TopicId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRequest {
    pub log: LogId,
    pub action: GroupAction,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupAction {
    Describe,
    Reset {
        reset: Reset,
        silence: Option<Silence>,
    },
    /// Deletes the group, unless it has members.
    Delete {
        silence: Option<Silence>,
    },
}

/// The fields are those of [`GroupEntry::Reset`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reset {
    pub force: bool,
    pub topic: Subscription,
    pub offsets: Vec<(u32, Offset)>,
}

/// The client has waited for `waited_ms` since a router told it that the log ends at `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    pub end: Offset,
    pub waited_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupAnswer {
    Described(GroupView),
    Reset,
    /// This request or an earlier one has deleted the group.
    Gone,
    /// The group cannot be changed, because the members with these labels use it.
    InUse {
        members: Vec<String>,
    },
    /// The group has members that may be dead. The client asks again, with a [`Silence`].
    Silent {
        end: Offset,
    },
    Refused {
        why: String,
    },
}

impl GroupRequest {
    pub fn encode(&self) -> Vec<u8> {
        codec::store(self)
    }

    /// Fails with `InvalidArgument` unless the SDK could have sent these bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let invalid = |why: &str| {
            let detail = format!("the request for a group {why}; use the SDK of this release");
            WireError::refused(ErrorCode::InvalidArgument, detail)
        };
        if bytes.len() > MAX_REQUEST_BYTES {
            return Err(invalid("is too large"));
        }
        let request: Self = codec::load(bytes).map_err(|_| invalid("is malformed"))?;
        if !is_group_log(&request.log.topic) || request.log.topic.len() > MAX_NAME_LEN {
            return Err(invalid("names no group's log"));
        }
        if let GroupAction::Reset { reset, .. } = &request.action
            && reset.topic.topic.len() > MAX_NAME_LEN
        {
            return Err(invalid("names no topic"));
        }
        Ok(request)
    }
}

impl Reset {
    /// Returns the entries to append. Fails with the limit that the topic's ranges would exceed.
    pub fn entries(self, group: &Group, ticket: u64) -> Result<Vec<GroupEntry>, &'static str> {
        let mut entries = Vec::from_iter(group.growth(&self.topic)?);
        // Needless force could end the round of a deletion that gets into the log first.
        let has_members = !group.members().is_empty() || !group.kafka_members().is_empty();
        entries.push(GroupEntry::Reset {
            ticket,
            force: self.force && has_members,
            topic: self.topic,
            offsets: self.offsets,
        });
        Ok(entries)
    }
}

impl Silence {
    /// Returns an eviction for each native member that was silent for its whole session timeout.
    pub fn evictions(self, group: &Group) -> Vec<GroupEntry> {
        let mut evictions = Vec::new();
        for (&member, info) in group.members() {
            let last_seen = info.last_seen;
            if last_seen < self.end && info.session_timeout_ms <= self.waited_ms {
                evictions.push(GroupEntry::Evict { member, last_seen });
            }
        }
        evictions
    }
}

impl GroupAnswer {
    /// Returns the answer if the group has Kafka members, or native ones that consume `topic`.
    /// `None` stands for any topic.
    pub fn unless_idle(
        group: &Group,
        topic: Option<&str>,
        silence: Option<Silence>,
    ) -> Option<Self> {
        let mut natives = Vec::from_iter(group.members().values());
        natives.retain(|it| topic.is_none_or(|topic| it.topics.contains(topic)));
        let end = silence.map_or(group.next(), |it| it.end);
        if group.kafka_members().is_empty() && natives.iter().all(|it| it.last_seen < end) {
            return (!natives.is_empty()).then_some(GroupAnswer::Silent { end });
        }
        let mut members = Vec::from_iter(natives.iter().map(|it| it.label.clone()));
        members.extend(group.kafka_members().iter().map(KafkaMember::label));
        Some(GroupAnswer::InUse { members })
    }

    pub fn encode(&self) -> Vec<u8> {
        codec::store(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::load(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_taken(log: &str, name_bytes: usize, ranges: u32) -> bool {
        let id = TopicId(u64::MAX);
        let end = Offset(u64::MAX);
        let reset = Reset {
            force: false,
            topic: Subscription {
                topic: "t".repeat(name_bytes),
                id,
                ranges,
            },
            offsets: Vec::from_iter((0..ranges).map(|range| (range, end))),
        };
        let request = GroupRequest {
            log: LogId {
                topic: log.to_owned(),
                id,
            },
            action: GroupAction::Reset {
                reset,
                silence: None,
            },
        };
        GroupRequest::decode(&request.encode()).is_ok()
    }

    #[test]
    fn a_request_is_bounded_and_reaches_only_the_log_of_a_group() {
        assert!(is_taken("seam.group.g", MAX_NAME_LEN, MAX_RANGES));
        assert!(!is_taken("seam.group.g", MAX_NAME_LEN + 1, 1));
        assert!(!is_taken("seam.group.g", 1, 4 * MAX_RANGES));
        assert!(!is_taken("orders", 1, 1));
    }

    #[test]
    fn golden_group_requests() {
        seamlog_golden::Golden::new("requests")
            .stored::<GroupRequest>("GroupRequest")
            .stored::<GroupAnswer>("GroupAnswer")
            .check();
    }
}
