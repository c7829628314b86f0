//! Answers `AlterPartitionReassignments` and `ListPartitionReassignments` (ADR 88).
//!
//! A reassignment sets its topic's number of replicas at once. It is in progress until the nodes
//! have made the new copies.

use super::{Deadline, Named, Refusal, TOPICS_AT_ONCE, distinct, find, require, status};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{InvalidReplicaAssignment, InvalidReplicationFactor};
use kafka_protocol::messages::alter_partition_reassignments_request::ReassignableTopic;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::leaders::Partition;
use router_kafka_core::reassign;
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::{AlterTopic, MAX_RANGES};
use std::collections::BTreeSet;
use tokio::task::coop::consume_budget;

pub async fn alter(
    cx: &Context,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let by = Deadline::after(request.timeout_ms);
    let may_change = request.allow_replication_factor_change;
    let topics = distinct(request.topics, |topic| topic.name.clone());
    // Only the first refused partitions get the reason, or a small request would get a huge answer.
    let mut results = Vec::new();
    let mut reasons = 0..MAX_RANGES;
    for some in topics.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(
            some.iter()
                .map(|it| assign(&cx.session, it, may_change, by)),
        );
        let outcomes = join_all(calls).await;
        for (Named { item, .. }, outcome) in some.iter().zip(outcomes) {
            let (code, message) = status(&outcome);
            let partitions = item.partitions.iter().map(|it| {
                ReassignablePartitionResponse::default()
                    .with_partition_index(it.partition_index)
                    .with_error_code(code)
                    .with_error_message(message.clone().filter(|_| reasons.next().is_some()))
            });
            let result = ReassignableTopicResponse::default().with_name(item.name.clone());
            results.push(result.with_partitions(partitions.collect()));
        }
    }
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(may_change)
        .with_error_message(None)
        .with_responses(results)
}

async fn assign(
    session: &Session,
    asked: &Named<ReassignableTopic>,
    may_change: bool,
    by: Deadline,
) -> Result<(), Refusal> {
    let asked = asked.once()?;
    let topic = find(session, Operation::AlterConfigs, &asked.name)?;
    let replicas = reassign::replicas(&topic.config, &asked.partitions);
    let replicas = replicas.map_err(|(error, why)| Refusal::new(error, why))?;
    if replicas == topic.config.replicas {
        return Ok(());
    }
    if !may_change {
        let why = "the request changes the replication factor, and also forbids that";
        return Err(Refusal::new(InvalidReplicationFactor, why));
    }
    let patch = AlterTopic {
        replicas: Some(replicas),
        ..AlterTopic::default()
    };
    let altered = session.alter_topic(&topic.name, patch, by.left()).await;
    altered.map_err(|error| Refusal::of(error, InvalidReplicaAssignment))
}

pub fn list(
    session: &Session,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let describe = |resource| require(session, Operation::Describe, resource);
    let (code, message) = status(&match &request.topics {
        Some(topics) => topics
            .iter()
            .try_for_each(|it| describe(Resource::Topic(it.name.as_str()))),
        None => describe(Resource::Cluster),
    });
    let named = request.topics.iter().flatten().flat_map(|topic| {
        let indexes = topic.partition_indexes.iter();
        indexes.map(|index| (topic.name.as_str(), *index))
    });
    let named = BTreeSet::from_iter(named);
    let mut topics = Vec::new();
    for topic in session.visible_topics().into_iter().filter(|_| code == 0) {
        let is_asked = |index| request.topics.is_none() || named.contains(&(&topic.name, index));
        let partitions = in_progress(session, &topic, &is_asked);
        if !partitions.is_empty() {
            let name = TopicName(StrBytes::from_string(topic.name));
            topics.push(
                OngoingTopicReassignment::default()
                    .with_name(name)
                    .with_partitions(partitions),
            );
        }
    }
    ListPartitionReassignmentsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_topics(topics)
}

/// Lists the partitions that wait for new copies. The answer shows the last replicas of each as the
/// ones being added.
fn in_progress(
    session: &Session,
    topic: &TopicView,
    is_asked: &dyn Fn(i32) -> bool,
) -> Vec<OngoingPartitionReassignment> {
    let brokers = session.brokers();
    let mut found = Vec::new();
    for (index, range) in (0..).zip(&topic.ranges).filter(|it| is_asked(it.0)) {
        let adding = usize::from(session.copies_to_add(*range));
        if adding > 0 {
            let ids = brokers
                .replicas(Partition::of(topic, *range), topic.config.replicas, None)
                .into_iter();
            let replicas = Vec::from_iter(ids.map(|id| BrokerId(id as i32)));
            let partition = OngoingPartitionReassignment::default()
                .with_partition_index(index)
                .with_adding_replicas(replicas[replicas.len().saturating_sub(adding)..].to_vec());
            found.push(partition.with_replicas(replicas));
        }
    }
    found
}
