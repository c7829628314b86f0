//! What a router tells an operator of a group. The client adds the ends of the ranges.

use crate::state::Group;
use seamlog_wire::{Offset, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupView {
    /// The group's name, if its log is named by a hash.
    pub name: Option<String>,
    /// With a `kafka_protocol_type`, this is the generation that Kafka clients see.
    pub generation: u64,
    /// Set if the latest members were Kafka clients.
    pub kafka_protocol_type: Option<String>,
    pub members: Vec<MemberView>,
    pub topics: BTreeMap<String, TopicProgress>,
    /// Whether an open transaction has pending offsets for the group.
    #[serde(default)]
    pub has_pending: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: String,
    pub label: String,
    pub session_timeout_ms: u64,
    pub topics: Vec<String>,
    /// The indices of a Kafka member's ranges, by topic. The group's leader assigned them.
    pub assigned: Vec<(String, Vec<u32>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicProgress {
    pub id: TopicId,
    /// By range index.
    pub ranges: Vec<RangeProgress>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeProgress {
    /// The id of the native member that reads the range.
    pub owner: Option<String>,
    pub next_owner: Option<String>,
    pub committed: Option<Offset>,
}

impl GroupView {
    /// Leaves out the ranges of each topic whose name `sees` refuses.
    pub fn of(group: &Group, sees: &dyn Fn(&str) -> bool) -> GroupView {
        let natives = group.members().iter().map(|(id, it)| MemberView {
            id: id.to_string(),
            label: it.label.clone(),
            session_timeout_ms: it.session_timeout_ms,
            topics: it.topics.iter().cloned().collect(),
            assigned: Vec::new(),
        });
        let mut view = GroupView {
            name: group.name().map(str::to_owned),
            generation: group.generation(),
            kafka_protocol_type: None,
            members: natives.collect(),
            topics: BTreeMap::new(),
            has_pending: group.pending().next().is_some(),
        };
        if let Some(round) = group.round().filter(|it| !it.protocol_type.is_empty()) {
            view.generation = u64::try_from(round.generation).unwrap_or(0);
            view.kafka_protocol_type = Some(round.protocol_type.clone());
            for member in &round.members {
                let mut assigned = round.ranges_of(member);
                assigned.retain(|(topic, _)| sees(topic));
                view.members.push(MemberView {
                    id: member.id.clone(),
                    label: member.label(),
                    session_timeout_ms: member.session_timeout_ms,
                    topics: round.topics_of(member),
                    assigned,
                });
            }
        }
        for (name, topic) in group.topics().iter().filter(|(name, _)| sees(name)) {
            let ranges = topic.ownerships.iter().map(|it| RangeProgress {
                owner: it.owner.map(|id| id.to_string()),
                next_owner: it.next_owner.map(|id| id.to_string()),
                committed: it.committed,
            });
            let id = topic.id;
            let ranges = ranges.collect();
            view.topics
                .insert(name.clone(), TopicProgress { id, ranges });
        }
        view
    }
}
