//! Answers `DeleteRecords`, with one command of metad for each topic.

use super::{Deadline, Refusal, TOPICS_AT_ONCE, find};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use router_service::Session;
use seamlog_wire::Offset;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use std::collections::BTreeMap;
use tokio::task::coop::consume_budget;

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

pub async fn serve(cx: &Context, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let by = Deadline::after(request.timeout_ms);
    let mut results = Vec::new();
    for some in request.topics.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(some.iter().map(|topic| delete(&cx.session, topic, by)));
        results.extend(join_all(calls).await);
    }
    DeleteRecordsResponse::default().with_topics(results)
}

async fn delete(
    session: &Session,
    asked: &DeleteRecordsTopic,
    by: Deadline,
) -> DeleteRecordsTopicResult {
    let topic = if by.left().is_zero() {
        Err(ResponseError::RequestTimedOut)
    } else {
        find(session, Operation::Delete, &asked.name).map_err(|refusal| refusal.0)
    };
    let topic = topic.as_ref().map_err(|error| *error);
    let checked = Vec::from_iter(asked.partitions.iter().map(|it| check(topic?, it)));
    let wanted = BTreeMap::from_iter(checked.iter().flatten().copied());
    let starts = match topic {
        Ok(topic) => session.delete_records(topic, &wanted, by.left()).await,
        Err(_) => BTreeMap::new(),
    };
    let mut results = Vec::new();
    for (partition, checked) in asked.partitions.iter().zip(checked) {
        let outcome = checked.and_then(|(index, _)| {
            let start = starts[&index].clone();
            start.map_err(|error| Refusal::of(error, ResponseError::InvalidRequest).0)
        });
        let result =
            DeleteRecordsPartitionResult::default().with_partition_index(partition.partition_index);
        results.push(match outcome {
            Ok(start) => result.with_low_watermark(start.0 as i64),
            Err(error) => result.with_low_watermark(-1).with_error_code(error.code()),
        });
    }
    DeleteRecordsTopicResult::default()
        .with_name(asked.name.clone())
        .with_partitions(results)
}

/// Returns the index of the range, and the first offset that stays; `None` if none does.
fn check(
    topic: &TopicView,
    asked: &DeleteRecordsPartition,
) -> Result<(u32, Option<Offset>), ResponseError> {
    let index = u32::try_from(asked.partition_index).ok();
    let index = index.filter(|index| *index < topic.config.ranges);
    let index = index.ok_or(ResponseError::UnknownTopicOrPartition)?;
    if !topic.config.cleanup.applies_retention() {
        return Err(ResponseError::PolicyViolation);
    }
    if asked.offset < HIGH_WATERMARK {
        return Err(ResponseError::OffsetOutOfRange);
    }
    Ok((index, u64::try_from(asked.offset).ok().map(Offset)))
}
