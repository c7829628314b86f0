//! What the SDK asks a router to do with a group, and what the router answers (ADR 87).
//!
//! A router keeps nothing between two requests. The client measures how long members are silent,
//! so no two clocks are compared.

use crate::entry::{GroupEntry, Subscription};
use crate::kafka::KafkaMember;
use crate::member::{MemberAnswer, MemberRequest};
use crate::membership::{Change, Member, MemberKind};
use crate::state::{Group, MAX_RANGES};
use crate::view::GroupView;
use seamlog_wire::codec::{self, CodecError};
use seamlog_wire::topic::{MAX_NAME_LEN, is_group_log};
use seamlog_wire::{ErrorCode, Offset, TopicId, WireError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A commit in all ranges of a group fits into this size.
const MAX_REQUEST_BYTES: usize = 512 << 10;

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
    /// Needs format level 5.
    Member(MemberRequest),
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
    Member(MemberAnswer),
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
        if let GroupAction::Reset { reset, .. } = &request.action {
            if reset.topic.topic.len() > MAX_NAME_LEN {
                return Err(invalid("names no topic"));
            }
            if reset.offsets.len() > MAX_RANGES as usize {
                return Err(invalid("is too large"));
            }
        }
        if let GroupAction::Member(member) = &request.action
            && !member.is_plausible()
        {
            return Err(invalid("has a name or a session timeout out of bounds"));
        }
        Ok(request)
    }
}

impl Reset {
    /// Returns the entries to append. Fails with the limit that the topic's ranges would exceed.
    pub fn entries(self, group: &Group, ticket: u64) -> Result<Vec<GroupEntry>, &'static str> {
        let mut entries = Vec::from_iter(group.growth(&self.topic)?);
        // Needless force could end the round of a deletion that gets into the log first.
        entries.push(GroupEntry::Reset {
            ticket,
            force: self.force && group.has_members(),
            topic: self.topic,
            offsets: self.offsets,
        });
        Ok(entries)
    }
}

impl Silence {
    /// Returns an eviction for each member of the SDK that was silent for its session timeout.
    pub fn evictions(self, group: &Group) -> Vec<GroupEntry> {
        let mut evictions = Vec::new();
        for (&member, info) in group.members() {
            let last_seen = info.last_seen;
            if last_seen < self.end && info.session_timeout_ms <= self.waited_ms {
                evictions.push(GroupEntry::Evict { member, last_seen });
            }
        }
        for (&member, info) in group.membership().members() {
            let last_seen = info.last_seen;
            if last_seen < self.end && info.spec.session_timeout_ms <= self.waited_ms {
                evictions.push(GroupEntry::Membership(Change::Evict { member, last_seen }));
            }
        }
        evictions
    }
}

impl GroupAnswer {
    /// Returns the answer if the group has Kafka members, or the SDK's that consume `topic`.
    /// `None` stands for any topic.
    pub fn unless_idle(
        group: &Group,
        topic: Option<&str>,
        silence: Option<Silence>,
    ) -> Option<Self> {
        let consumes = |names: &BTreeSet<String>| topic.is_none_or(|it| names.contains(it));
        let natives = group.members().values().filter(|it| consumes(&it.topics));
        let mut of_sdk = Vec::from_iter(natives.map(|it| (it.label.clone(), it.last_seen)));
        let mut of_kafka = Vec::from_iter(group.kafka_members().iter().map(KafkaMember::label));
        for member in group.membership().members().values() {
            let Member { spec, .. } = member;
            match spec.kind {
                MemberKind::Kafka => of_kafka.push(spec.label()),
                MemberKind::Sdk if !consumes(&spec.names) => {}
                MemberKind::Sdk => of_sdk.push((spec.label(), member.last_seen)),
            }
        }
        let end = silence.map_or(group.next(), |it| it.end);
        if of_kafka.is_empty() && of_sdk.iter().all(|(_, last_seen)| *last_seen < end) {
            return (!of_sdk.is_empty()).then_some(GroupAnswer::Silent { end });
        }
        let members = of_sdk.into_iter().map(|it| it.0).chain(of_kafka).collect();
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
