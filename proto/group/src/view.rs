//! What a router tells an operator of a group. The client adds the ends of the ranges.

use crate::kafka::CONSUMER_PROTOCOL;
use crate::membership::{MemberKey, MemberKind, Membership};
use crate::state::Group;
use seamlog_wire::{Offset, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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
    /// The name of the assignor, if routers assign the ranges of the latest members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignor: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: String,
    pub label: String,
    pub session_timeout_ms: u64,
    pub topics: Vec<String>,
    /// The indices of a classic Kafka member's ranges, by topic. The group's leader assigned them.
    pub assigned: Vec<(String, Vec<u32>)>,
    /// The regular expression by which the member subscribes to further topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern: Option<String>,
    /// The offset of the member's latest entry, unless it uses Kafka's classic protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_seen: Option<Offset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicProgress {
    pub id: TopicId,
    /// By range index.
    pub ranges: Vec<RangeProgress>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeProgress {
    /// The id of the member that reads the range, unless that uses Kafka's classic protocol.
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
            pattern: None,
            last_seen: Some(it.last_seen),
        });
        let mut view = GroupView {
            name: group.name().map(str::to_owned),
            generation: group.generation(),
            kafka_protocol_type: None,
            members: natives.collect(),
            topics: BTreeMap::new(),
            has_pending: group.pending().next().is_some(),
            assignor: None,
        };
        let round = group.round().filter(|_| !group.has_membership());
        if let Some(round) = round.filter(|it| !it.protocol_type.is_empty()) {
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
                    pattern: None,
                    last_seen: None,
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
        if group.has_member_of(MemberKind::Kafka) {
            view.kafka_protocol_type = Some(CONSUMER_PROTOCOL.into());
        }
        if group.has_membership() {
            view.add(group.membership(), sees);
        }
        view
    }

    fn add(&mut self, membership: &Membership, sees: &dyn Fn(&str) -> bool) {
        self.assignor = Some(membership.assignor().name().into());
        for member in membership.members().values() {
            let matched = member.topics.iter().map(|id| &membership.topics()[id].name);
            let topics = matched.filter(|it| sees(it)).chain(&member.spec.names);
            self.members.push(MemberView {
                id: member.spec.id.clone(),
                label: member.spec.label(),
                session_timeout_ms: member.spec.session_timeout_ms,
                topics: Vec::from_iter(BTreeSet::from_iter(topics.cloned())),
                assigned: Vec::new(),
                pattern: member.spec.pattern.clone(),
                last_seen: Some(member.last_seen),
            });
        }
        let id_of = |key: MemberKey| membership.members()[&key].spec.id.clone();
        for (&id, topic) in membership.topics().iter().filter(|(_, it)| sees(&it.name)) {
            let unread = || TopicProgress {
                id,
                ranges: Vec::new(),
            };
            let shown = self.topics.entry(topic.name.clone()).or_insert_with(unread);
            if shown.id > id {
                continue;
            }
            if shown.id < id {
                *shown = unread();
            }
            let count = shown.ranges.len().max(topic.ranges.len());
            shown.ranges.resize(count, RangeProgress::default());
            for (shown, range) in shown.ranges.iter_mut().zip(&topic.ranges) {
                shown.owner = range.owner.map(id_of);
                shown.next_owner = range
                    .target
                    .filter(|it| range.owner != Some(*it))
                    .map(id_of);
            }
        }
    }
}
