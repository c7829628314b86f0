//! Answers `DescribeLogDirs`. A router stores nothing, so it shows one made-up directory. It holds
//! each partition for which Metadata lists this router as a replica.

use super::{DEFAULT_TIMEOUT_MS, Deadline, Refusal, TOPICS_AT_ONCE, require};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{self, InvalidRequest, RequestTimedOut};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use router_kafka_core::leaders::Partition;
use router_service::Session;
use seamlog_wire::ErrorCode;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout_at;

const DIRECTORY: &str = "/seamlog";

/// The names of topics, each with the indices of some ranges.
type Wanted = Vec<(String, BTreeSet<u32>)>;

pub async fn serve(cx: &Context, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let session = &cx.session;
    let response = DescribeLogDirsResponse::default();
    if let Err(Refusal(error, _)) = require(session, Operation::Describe, Resource::Cluster) {
        // Below version 3 the code is not sent, and clients take an empty list for this refusal.
        return response.with_error_code(error.code());
    }
    let sizes = measure(session, select(session, request.topics));
    let sizes = timeout_at(Deadline::after(DEFAULT_TIMEOUT_MS).0, sizes).await;
    let directory = DescribeLogDirsResult::default().with_log_dir(DIRECTORY.into());
    response.with_results(vec![match sizes.unwrap_or(Err(RequestTimedOut)) {
        Ok(topics) => directory.with_topics(topics),
        Err(error) => directory.with_error_code(error.code()),
    }])
}

/// Returns this router's ranges among those `asked` for; `None` asks for all.
fn select(session: &Session, asked: Option<Vec<DescribableLogDirTopic>>) -> Wanted {
    let mut named = BTreeMap::<&str, BTreeSet<i32>>::new();
    for it in asked.iter().flatten() {
        named
            .entry(it.topic.as_str())
            .or_default()
            .extend(&it.partitions);
    }
    let brokers = session.brokers();
    Vec::from_iter(session.visible_topics().into_iter().filter_map(|topic| {
        let only = match asked {
            Some(_) => Some(named.get(topic.name.as_str())?),
            None => None,
        };
        let own = topic.ranges.iter().zip(0..).filter(|(range, index)| {
            only.is_none_or(|only| only.contains(index))
                && brokers
                    .replicas(Partition::of(&topic, **range), topic.config.replicas, None)
                    .contains(&brokers.own().id)
        });
        let own = BTreeSet::from_iter(own.map(|(_, index)| index as u32));
        (!own.is_empty()).then_some((topic.name, own))
    }))
}

async fn measure(
    session: &Session,
    wanted: Wanted,
) -> Result<Vec<DescribeLogDirsTopic>, ResponseError> {
    let mut topics = Vec::new();
    for some in wanted.chunks(TOPICS_AT_ONCE) {
        let calls = Vec::from_iter(
            some.iter()
                .map(|it| session.range_sizes(&it.0, it.1.clone())),
        );
        let outcomes = join_all(calls).await;
        for ((name, _), outcome) in some.iter().zip(outcomes) {
            let sizes = match outcome {
                Ok(sizes) => sizes,
                Err(error) if error.code == ErrorCode::UnknownTopic => continue,
                Err(error) => return Err(Refusal::of(error, InvalidRequest).0),
            };
            let partitions = sizes.into_iter().map(|(index, bytes)| {
                DescribeLogDirsPartition::default()
                    .with_partition_index(index as i32)
                    .with_partition_size(bytes as i64)
            });
            let topic = DescribeLogDirsTopic::default().with_name(TopicName(name.clone().into()));
            topics.push(topic.with_partitions(partitions.collect()));
        }
    }
    Ok(topics)
}
