//! Answers DescribeProducers. A range keeps neither a producer's last timestamp nor its
//! coordinator's epoch, so the answer has -1 for both.

use crate::charges::each_item;
use crate::refusal::Refusal;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerId, TopicName,
};
use router_service::{Paid, RangeName, Session};
use seamlog_transport::pool::Held;
use seamlog_wire::WireError;
use seamlog_wire::producer_id::is_router;
use seamlog_wire::topic::is_internal;
use std::collections::{BTreeMap, BTreeSet};

const UNKNOWN: i32 = -1;

/// A partition that the request repeats is answered once, so that the answer cannot be huge.
pub async fn describe_producers(
    session: &Session,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let mut asked = BTreeSet::new();
    for topic in request.topics {
        let indices = topic.partition_indexes.into_iter();
        asked.extend(indices.map(|index| (topic.name.clone(), index)));
    }
    let found = each_item(session, asked, |session, paid, (topic, index)| async move {
        let found = look_up(&session, paid, topic.as_str(), index).await;
        ((topic, index), found)
    });
    let mut topics = BTreeMap::<TopicName, Vec<_>>::new();
    let mut held = Vec::new();
    for ((topic, index), found) in BTreeMap::from_iter(found.await) {
        let answer = PartitionResponse::default().with_partition_index(index);
        topics.entry(topic).or_default().push(match found {
            Ok((producers, memory)) => {
                held.push(memory);
                answer.with_active_producers(producers)
            }
            Err(error) => answer.with_error_code(error.code()),
        });
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        TopicResponse::default()
            .with_name(name)
            .with_partitions(partitions)
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

async fn look_up(
    session: &Session,
    paid: Paid,
    topic: &str,
    index: i32,
) -> Result<(Vec<ProducerState>, Held), ResponseError> {
    let index = u32::try_from(index).ok().filter(|_| !is_internal(topic));
    let index = index.ok_or(ResponseError::UnknownTopicOrPartition)?;
    let kafka = |error: WireError| Refusal::of(error, ResponseError::InvalidRequest).0;
    let name = RangeName::new(topic.to_owned(), None, index);
    let mut all = session.producers(paid, name).await.map_err(kafka)?;
    all.retain(|it| !is_router(it.id, it.epoch));
    let held = session.keep_open(all.len() * size_of::<ProducerState>());
    let all = all.into_iter().map(|it| {
        ProducerState::default()
            .with_producer_id(ProducerId(it.id.0 as i64))
            .with_producer_epoch(it.epoch.into())
            .with_last_sequence(it.last_sequence.unwrap_or(UNKNOWN))
            .with_last_timestamp(UNKNOWN.into())
            .with_coordinator_epoch(UNKNOWN)
            .with_current_txn_start_offset(it.open.map_or(UNKNOWN.into(), |it| it.first.0 as i64))
    });
    Ok((all.collect(), held.map_err(kafka)?))
}
