//! Answers OffsetCommit, TxnOffsetCommit and OffsetDelete. A wrong partition gets its own error,
//! and all others change together.

use super::convert::{code, identity};
use crate::refusal::{Refusal, require};
use crate::requests::context::Context;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use router_kafka_core::group::Outcome;
use router_kafka_core::txn::{failure_of, instance_of, write_error_of};
use router_service::coordination::Request;
use seamlog_group::entry::Subscription;
use seamlog_group::kafka::{MAX_METADATA_BYTES, RangeCommit, TopicCommits};
use seamlog_wire::Offset;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::is_internal;
use tokio::task::coop::consume_budget;

/// Collects the valid changes that a request makes in one topic, or holds the error for all.
struct TopicChanges(Outcome<TopicCommits>);

/// Returns the topic `name` without any commits, if the client may read it.
fn readable(cx: &Context, name: &str) -> Outcome<TopicCommits> {
    if is_internal(name) {
        return Err(ResponseError::UnknownTopicOrPartition);
    }
    let found = cx.session.topic_view(Operation::Read, name);
    let found = found.map_err(|error| Refusal::of(error, ResponseError::InvalidRequest).0)?;
    let topic = Subscription {
        topic: found.name,
        id: found.id,
        ranges: found.ranges.len() as u32,
    };
    Ok(TopicCommits::new(topic, Vec::new()))
}

impl TopicChanges {
    /// A negative offset deletes the commit, because clients read it as none.
    fn add(&mut self, partition: i32, offset: i64, epoch: i32, metadata: &str) -> Outcome<()> {
        let unknown = ResponseError::UnknownTopicOrPartition;
        let known = self.0.as_mut().map_err(|error| *error)?;
        let range = u32::try_from(partition).ok();
        let range = range.filter(|it| *it < known.topic.ranges).ok_or(unknown)?;
        if metadata.len() > MAX_METADATA_BYTES {
            return Err(ResponseError::OffsetMetadataTooLarge);
        }
        known.commits.push(RangeCommit {
            range,
            offset: u64::try_from(offset).ok().map(Offset),
            metadata: metadata.to_owned(),
        });
        match epoch {
            0.. => known.leader_epochs.insert(range, epoch),
            _ => known.leader_epochs.remove(&range),
        };
        Ok(())
    }

    fn finish(self) -> Option<TopicCommits> {
        self.0.ok().filter(|it| !it.commits.is_empty())
    }
}

pub async fn offset_commit(cx: &Context, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let mut topics = Vec::new();
    let mut response = OffsetCommitResponse::default();
    // A forbidden group comes before any error of a topic.
    let group = Resource::Group(request.group_id.as_str());
    let allowed = require(&cx.session, Operation::Read, group).map_err(|refusal| refusal.0);
    for topic in request.topics {
        consume_budget().await;
        let mut changes = TopicChanges(allowed.and_then(|()| readable(cx, topic.name.as_str())));
        let mut answer = OffsetCommitResponseTopic::default().with_name(topic.name);
        for partition in topic.partitions {
            let (offset, epoch) = (partition.committed_offset, partition.committed_leader_epoch);
            let metadata = partition.committed_metadata.unwrap_or_default();
            let added = changes.add(partition.partition_index, offset, epoch, &metadata);
            answer.partitions.push(
                OffsetCommitResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code(&added)),
            );
        }
        topics.extend(changes.finish());
        response.topics.push(answer);
    }
    if topics.is_empty() {
        return response;
    }
    let who = identity(&request.member_id, request.group_instance_id.as_deref());
    let generation = request.generation_id_or_member_epoch;
    let ask = |reply| Request::Commit {
        who,
        generation,
        topics,
        transaction: None,
        reply,
    };
    let outcome = cx
        .groups
        .ask(&cx.session, request.group_id.as_str(), ask)
        .await;
    let partitions = response.topics.iter_mut().flat_map(|it| &mut it.partitions);
    for partition in partitions.filter(|it| it.error_code == 0) {
        partition.error_code = code(&outcome);
    }
    response
}

pub async fn txn_offset_commit(
    cx: &Context,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let mut topics = Vec::new();
    let mut response = TxnOffsetCommitResponse::default();
    let id = request.transactional_id.as_str();
    let group = request.group_id.as_str();
    let found = cx.transactions.range_of(&cx.session, Operation::Write, id);
    let by = found
        .await
        .map_err(|error| failure_of(&error))
        .and_then(|_| {
            require(&cx.session, Operation::Read, Resource::Group(group)).map_err(|it| it.0)?;
            let by = instance_of(request.producer_id.0, request.producer_epoch);
            by.ok_or(ResponseError::InvalidProducerIdMapping)
        });
    for topic in request.topics {
        consume_budget().await;
        let mut changes = TopicChanges(by.and_then(|_| readable(cx, topic.name.as_str())));
        let mut answer = TxnOffsetCommitResponseTopic::default().with_name(topic.name);
        for partition in topic.partitions {
            let (offset, epoch) = (partition.committed_offset, partition.committed_leader_epoch);
            let metadata = partition.committed_metadata.unwrap_or_default();
            let added = changes.add(partition.partition_index, offset, epoch, &metadata);
            answer.partitions.push(
                TxnOffsetCommitResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code(&added)),
            );
        }
        topics.extend(changes.finish());
        response.topics.push(answer);
    }
    let Some(by) = by.ok().filter(|_| !topics.is_empty()) else {
        return response;
    };
    let committing = async {
        let verified = cx.transactions.verify_offsets(&cx.session, id, by, group);
        let number = verified.await.map_err(|error| failure_of(&error))?;
        let number = number.map_err(write_error_of)?;
        let ask = |reply| Request::Commit {
            who: identity(&request.member_id, request.group_instance_id.as_deref()),
            generation: request.generation_id_or_member_epoch,
            topics,
            transaction: Some((by, cx.origin, number)),
            reply,
        };
        cx.groups.ask(&cx.session, group, ask).await
    };
    let mut outcome = committing.await;
    // kafkajs has only these versions, and repeats the request only after this error.
    if cx.version < 2 && outcome == Err(ResponseError::CoordinatorLoadInProgress) {
        outcome = Err(ResponseError::UnknownTopicOrPartition);
    }
    let partitions = response.topics.iter_mut().flat_map(|it| &mut it.partitions);
    for partition in partitions.filter(|it| it.error_code == 0) {
        partition.error_code = code(&outcome);
    }
    response
}

pub async fn offset_delete(cx: &Context, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let mut topics = Vec::new();
    let mut response = OffsetDeleteResponse::default();
    for topic in request.topics {
        consume_budget().await;
        let mut changes = TopicChanges(readable(cx, topic.name.as_str()));
        let mut answer = OffsetDeleteResponseTopic::default().with_name(topic.name);
        for partition in topic.partitions {
            let added = changes.add(partition.partition_index, -1, -1, "");
            answer.partitions.push(
                OffsetDeleteResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code(&added)),
            );
        }
        topics.extend(changes.finish());
        response.topics.push(answer);
    }
    let ask = |reply| Request::DeleteCommits(topics, reply);
    let subscribed = match cx
        .groups
        .ask(&cx.session, request.group_id.as_str(), ask)
        .await
    {
        Ok(subscribed) => subscribed,
        Err(error) => return OffsetDeleteResponse::default().with_error_code(error.code()),
    };
    let answers = response.topics.iter_mut();
    let kept = answers.filter(|it| subscribed.contains(it.name.as_str()));
    let partitions = kept.flat_map(|it| &mut it.partitions);
    for partition in partitions.filter(|it| it.error_code == 0) {
        partition.error_code = ResponseError::GroupSubscribedToTopic.code();
    }
    response
}
