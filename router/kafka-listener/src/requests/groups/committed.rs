//! Answers OffsetFetch.
//!
//! A group or a commit that a request repeats is answered once, so that a small request cannot ask
//! for a huge answer.

use super::convert::{code, hold, text};
use crate::refusal::require;
use crate::requests::context::Context;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse, TopicName};
use router_service::coordination::{Commits, Request};
use seamlog_group::member::Caller;
use seamlog_transport::pool::Held;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use std::collections::BTreeSet;
use tokio::task::coop::consume_budget;

/// From this version on, a request has a list of groups.
const FIRST_BATCHED_VERSION: i16 = 8;
const NO_COMMIT: i64 = -1;
const NO_EPOCH: i32 = -1;

/// The partitions that a client asks for, by topic.
type Wanted = Vec<(TopicName, Vec<i32>)>;

pub async fn offset_fetch(cx: &Context, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let mut held = Vec::new();
    let is_stable = request.require_stable;
    if cx.version < FIRST_BATCHED_VERSION {
        let wanted = request
            .topics
            .map(|all| Vec::from_iter(all.into_iter().map(|it| (it.name, it.partition_indexes))));
        let answer = fetch_group(cx, request.group_id, None, wanted, is_stable, &mut held);
        return unbatched(answer.await);
    }
    let mut response = OffsetFetchResponse::default();
    let mut seen = BTreeSet::new();
    for group in request.groups {
        if seen.insert(group.group_id.clone()) {
            let wanted = group.topics.map(|all| {
                Vec::from_iter(all.into_iter().map(|it| (it.name, it.partition_indexes)))
            });
            let member = group.member_id.zip(u64::try_from(group.member_epoch).ok());
            let from = member.map(|(id, epoch)| Caller {
                id: id.to_string(),
                instance: None,
                epoch,
            });
            let answer = fetch_group(cx, group.group_id, from, wanted, is_stable, &mut held);
            response.groups.push(answer.await);
        }
    }
    response
}

/// Answers for one group, and adds the answer's memory to `held`. Without `wanted` it lists all
/// commits. If the answer must be stable, a partition gets an error while a transaction has an
/// offset there.
async fn fetch_group(
    cx: &Context,
    group: GroupId,
    from: Option<Caller>,
    wanted: Option<Wanted>,
    is_stable: bool,
    held: &mut Vec<Held>,
) -> OffsetFetchResponseGroup {
    let ask = |reply| Request::FetchCommits(from, reply);
    let outcome = cx.groups.ask(&cx.session, group.as_str(), ask).await;
    let outcome = hold(outcome, held);
    let error_code = code(&outcome);
    let mut commits = outcome.unwrap_or_default();
    commits.pending.retain(|_, _| is_stable);
    let mut topics = Vec::new();
    let mut seen = BTreeSet::new();
    for (name, indices) in wanted.unwrap_or_else(|| all_of(cx, &commits)) {
        consume_budget().await;
        let topic = Resource::Topic(name.as_str());
        // Each partition repeats the group's error, because version 1 has no other place.
        let error_code = match error_code {
            0 => code(&require(&cx.session, Operation::Describe, topic).map_err(|it| it.0)),
            _ => error_code,
        };
        let is_allowed = error_code == 0;
        let of_topic = commits.committed.get(name.as_str()).filter(|_| is_allowed);
        let pending = commits.pending.get(name.as_str()).filter(|_| is_allowed);
        let mut partitions = Vec::new();
        for index in indices {
            let empty = OffsetFetchResponsePartitions::default()
                .with_partition_index(index)
                .with_committed_offset(NO_COMMIT)
                .with_metadata(Some(text(String::new())));
            partitions.push(match of_topic.and_then(|it| it.get(&index)) {
                _ if pending.is_some_and(|it| it.contains(&index)) => {
                    empty.with_error_code(ResponseError::UnstableOffsetCommit.code())
                }
                Some(_) if !seen.insert((name.clone(), index)) => continue,
                Some(commit) => empty
                    .with_committed_offset(commit.offset.0 as i64)
                    .with_committed_leader_epoch(commit.leader_epoch.unwrap_or(NO_EPOCH))
                    .with_metadata(Some(text(commit.metadata.clone()))),
                None => empty.with_error_code(error_code),
            });
        }
        let topic = OffsetFetchResponseTopics::default().with_name(name);
        topics.push(topic.with_partitions(partitions));
    }
    OffsetFetchResponseGroup::default()
        .with_group_id(group)
        .with_topics(topics)
        .with_error_code(error_code)
}

/// Returns the partitions with commits, in the topics that the client may describe.
fn all_of(cx: &Context, commits: &Commits) -> Wanted {
    let sees = |name: &str| cx.session.may(Operation::Describe, Resource::Topic(name));
    let visible = commits
        .committed
        .iter()
        .filter(|(name, _)| sees(name.as_str()));
    Vec::from_iter(visible.map(|(name, of_topic)| {
        let indices = Vec::from_iter(of_topic.keys().copied());
        (TopicName(text(name.clone())), indices)
    }))
}

fn unbatched(group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
    let topics = group.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|it| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(it.partition_index)
                .with_committed_offset(it.committed_offset)
                .with_committed_leader_epoch(it.committed_leader_epoch)
                .with_metadata(it.metadata)
                .with_error_code(it.error_code)
        });
        OffsetFetchResponseTopic::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    OffsetFetchResponse::default()
        .with_topics(topics.collect())
        .with_error_code(group.error_code)
}
