//! Shows Kafka's tools the members whose ranges routers assign, the SDK's too.

use super::by_topic;
use crate::group::GroupState;
use bytes::Bytes;
use kafka_protocol::messages::consumer_group_describe_response::{
    self as new, Assignment, TopicPartitions,
};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::describe_groups_response::{self as old, DescribedGroupMember};
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use seamlog_group::kafka::CONSUMER_PROTOCOL;
use seamlog_group::membership::{Holdings, Member, MemberKind, Membership, RangeKey};
use seamlog_wire::TopicId;
use std::collections::BTreeSet;
use uuid::Uuid;

/// Kafka's numbers for a member of the consumer protocol, and for the epoch of one that is away.
const CONSUMER_MEMBER: i8 = 1;
const AWAY: i32 = -2;

pub fn state_of(group: &Membership) -> GroupState {
    if group.members().is_empty() {
        GroupState::Empty
    } else if group.needs_targets() {
        GroupState::Assigning
    } else if (group.ranges()).any(|(_, it)| it.owner != it.target || it.is_revoked()) {
        GroupState::Reconciling
    } else {
        GroupState::Stable
    }
}

/// Returns the group for ConsumerGroupDescribe, without its name.
pub fn describe(group: &Membership, uuid_of: impl Fn(TopicId) -> u128) -> new::DescribedGroup {
    let assignment = |ranges: BTreeSet<RangeKey>| {
        let topics = by_topic(ranges).into_iter().map(|(id, partitions)| {
            TopicPartitions::default()
                .with_topic_id(Uuid::from_u128(uuid_of(id)))
                .with_topic_name(TopicName(text(&group.topics()[&id].name)))
                .with_partitions(partitions)
        });
        Assignment::default().with_topic_partitions(topics.collect())
    };
    let members = members(group).map(|(member, ranges)| {
        let spec = &member.spec;
        let kept = ranges.owned.iter().filter(|(_, it)| !it.is_revoked());
        let target = kept.chain(&ranges.awaited).map(|it| it.0);
        let names = spec.names.iter().map(|it| TopicName(text(it)));
        new::Member::default()
            .with_member_id(text(&spec.id))
            .with_instance_id(spec.instance.as_deref().map(text))
            .with_member_epoch(if member.is_away {
                AWAY
            } else {
                member.epoch as i32
            })
            .with_client_id(text(&spec.client_id))
            .with_client_host(host_of(member))
            .with_subscribed_topic_names(names.collect())
            .with_subscribed_topic_regex(spec.pattern.as_deref().map(text))
            .with_assignment(assignment(ranges.owned.iter().map(|it| it.0).collect()))
            .with_target_assignment(assignment(target.collect()))
            .with_member_type(CONSUMER_MEMBER)
    });
    let (changed, assigned) = group.epochs();
    new::DescribedGroup::default()
        .with_group_state(state_of(group).name().into())
        .with_group_epoch(changed as i32)
        .with_assignment_epoch(assigned as i32)
        .with_assignor_name(group.assignor().name().into())
        .with_members(members.collect())
}

/// Returns the group for DescribeGroups, without its name, and without the topics that `sees`
/// refuses. Older tools show owners only in a stable group, so one with members is always stable.
pub fn describe_as_classic(group: &Membership, sees: impl Fn(&str) -> bool) -> old::DescribedGroup {
    let shown = group.topics().iter().filter(|(_, it)| sees(&it.name));
    let shown = BTreeSet::from_iter(shown.map(|(id, _)| *id));
    let name = |id: &TopicId| text(&group.topics()[id].name);
    let members = members(group).map(|(member, ranges)| {
        let topics = member.topics.intersection(&shown).map(name);
        let subscription = ConsumerProtocolSubscription::default().with_topics(topics.collect());
        let owned = ranges.owned.iter().map(|it| it.0);
        let owned = by_topic(owned.filter(|it| shown.contains(&it.topic))).into_iter();
        let owned = owned.map(|(id, partitions)| {
            let topic = TopicPartition::default().with_topic(TopicName(name(&id)));
            topic.with_partitions(partitions)
        });
        let owned = ConsumerProtocolAssignment::default().with_assigned_partitions(owned.collect());
        DescribedGroupMember::default()
            .with_member_id(text(&member.spec.id))
            .with_group_instance_id(member.spec.instance.as_deref().map(text))
            .with_client_id(text(&member.spec.client_id))
            .with_client_host(host_of(member))
            .with_member_metadata(in_version_0(&subscription))
            .with_member_assignment(in_version_0(&owned))
    });
    let (state, protocol) = match group.members().is_empty() {
        true => (GroupState::Empty, ""),
        false => (GroupState::Stable, group.assignor().name()),
    };
    old::DescribedGroup::default()
        .with_group_state(state.name().into())
        .with_protocol_type(CONSUMER_PROTOCOL.into())
        .with_protocol_data(protocol.into())
        .with_members(members.collect())
}

fn members(group: &Membership) -> impl Iterator<Item = (&Member, Holdings)> {
    let all = group.holdings().into_iter();
    all.map(|(key, ranges)| (&group.members()[&key], ranges))
}

/// Kafka prints an address as Java does.
fn host_of(member: &Member) -> StrBytes {
    match member.spec.kind {
        MemberKind::Kafka => StrBytes::from_string(format!("/{}", member.spec.client_host)),
        MemberKind::Sdk => StrBytes::default(),
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Encodes a part of the classic protocol, which begins with its version.
fn in_version_0(message: &impl Encodable) -> Bytes {
    let mut bytes = 0_i16.to_be_bytes().to_vec();
    let encoded = message.encode(&mut bytes, 0);
    encoded.expect("the names of topics are short");
    bytes.into()
}
