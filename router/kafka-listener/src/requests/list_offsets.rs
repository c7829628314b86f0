//! `ListOffsets`: the log start, the high watermark or the last stable offset, the offset of a
//! timestamp, or how far the bucket reaches.

use crate::charges::each_item;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, TopicName};
use router_kafka_core::fetch::isolation_of;
use router_service::{Paid, RangeName, Session, TimedOffset};
use seamlog_wire::topic::validate_user_name;
use seamlog_wire::txn::Isolation;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::collections::BTreeMap;

// The timestamps with a special meaning.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_IN_OBJECT_STORAGE: i64 = -5;

type Found = Result<Option<TimedOffset>, ResponseError>;

pub async fn serve(session: &Session, request: ListOffsetsRequest) -> ListOffsetsResponse {
    // The timestamp of each partition, or `None` if the request names the partition twice.
    let mut asked: BTreeMap<(TopicName, i32), Option<i64>> = BTreeMap::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let entry = asked.entry((topic.name.clone(), partition.partition_index));
            entry
                .and_modify(|first| *first = None)
                .or_insert(Some(partition.timestamp));
        }
    }
    let isolation = isolation_of(request.isolation_level);
    let found = each_item(
        session,
        Vec::from_iter(asked.into_iter().map(|item| (item, isolation))),
        |session, paid, ((partition, timestamp), isolation)| async move {
            let topic = partition.0.as_str();
            let index = partition.1;
            let result = look_up(&session, paid, topic, index, timestamp, isolation).await;
            (partition, result)
        },
    );
    let found = BTreeMap::from_iter(found.await);
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            let result = found.get(&(topic.name.clone(), index)).copied();
            describe(
                index,
                result.unwrap_or(Err(ResponseError::NotLeaderOrFollower)),
            )
        });
        ListOffsetsTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

async fn look_up(
    session: &Session,
    paid: Paid,
    topic: &str,
    index: i32,
    timestamp: Option<i64>,
    isolation: Isolation,
) -> Found {
    let timestamp = timestamp.ok_or(ResponseError::InvalidRequest)?;
    let index = u32::try_from(index)
        .ok()
        .filter(|_| validate_user_name(topic).is_ok());
    let index = index.ok_or(ResponseError::UnknownTopicOrPartition)?;
    if session.stop().is_cancelled() {
        return Err(ResponseError::NotLeaderOrFollower);
    }
    let name = RangeName::new(topic.to_owned(), None, index);
    let untimed = |offset: Offset| {
        Some(TimedOffset {
            offset,
            timestamp_ms: -1,
        })
    };
    let found = match timestamp {
        0.. => session.first_since(paid, name, timestamp, isolation).await,
        LATEST => session
            .offsets(paid, name, isolation)
            .await
            .map(|ends| untimed(ends.limit)),
        EARLIEST => session.earliest(name).map(untimed),
        EARLIEST_LOCAL => session.earliest_local(name).map(untimed),
        LATEST_IN_OBJECT_STORAGE => session.last_uploaded(name).map(|it| it.and_then(untimed)),
        MAX_TIMESTAMP => session.max_timestamp(paid, name, isolation).await,
        _ => return Err(ResponseError::UnsupportedVersion),
    };
    found.map_err(|error| {
        session.count_error(error.code);
        partition_error(&error)
    })
}

/// Returns Kafka's code for a failed look-up. A failure of the cluster, and retention that
/// overtakes a search, get the code after which both librdkafka and the Java client ask again.
fn partition_error(error: &WireError) -> ResponseError {
    if error.code.is_unknown_topic_or_range() || error.code == ErrorCode::TopicDeleted {
        ResponseError::UnknownTopicOrPartition
    } else if error.code == ErrorCode::NotAuthorized {
        ResponseError::TopicAuthorizationFailed
    } else if error.code == ErrorCode::BadBatch {
        ResponseError::CorruptMessage
    } else {
        ResponseError::LeaderNotAvailable
    }
}

/// Builds one partition's answer. Without a record its offset and its timestamp are -1.
fn describe(index: i32, found: Found) -> ListOffsetsPartitionResponse {
    let answer = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match found {
        Ok(Some(record)) => answer
            .with_offset(record.offset.0 as i64)
            .with_timestamp(record.timestamp_ms),
        Ok(None) => answer,
        Err(error) => answer.with_error_code(error.code()),
    }
}
