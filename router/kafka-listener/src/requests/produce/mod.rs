//! Answers Produce in two steps. The connection first hands all batches of a request to their
//! ranges, in the order of its requests. It can then read on while the acks come.

mod partition;
mod verification;

use super::context::Context;
use super::steer::Steer;
use crate::charges::Written;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use partition::{Ack, Acks, HeadCheck, Partition, Sequenced};
use router_kafka_core::produce::Failure;
use router_service::{RangeName, Session};
use seamlog_wire::ErrorCode;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::validate_user_name;
use seamlog_wire::traps::{self, Trap};
use std::collections::HashMap;
use std::sync::Arc;
use verification::Verification;

/// The most faulty records that one answer names. A small compressed batch can hold very many.
const MAX_RECORD_ERRORS: usize = 10_000;
/// A batch that times out no longer counts toward the range's in-flight limit, but stays in the
/// queue to the primary. With a shorter timeout one client could overfill that queue, which breaks
/// the stream for all.
const MIN_TIMEOUT_MS: u64 = 5_000;
/// An estimate of the memory of a partition that a connection has written to.
const PARTITION_BYTES: usize = 1 << 10;

/// The partitions that one connection has written to.
#[derive(Default)]
pub struct Producing {
    /// By topic and index.
    partitions: HashMap<(String, i32), Arc<Partition>>,
}

/// A request whose batches are forwarded or refused.
pub struct Produced {
    topics: Vec<(TopicName, Vec<SentBatch>)>,
    /// How long the client should pause for its quota.
    pause_ms: u16,
    pub written: Written,
}

struct SentBatch {
    index: i32,
    partition: Option<Arc<Partition>>,
    producer: Option<Sequenced>,
    ack: Result<Ack, Failure>,
}

impl SentBatch {
    fn refused(index: i32, failure: Failure) -> Self {
        SentBatch {
            index,
            partition: None,
            producer: None,
            ack: Err(failure),
        }
    }
}

impl Producing {
    /// Verifies and forwards every batch. Waits while a range is at its in-flight limit, but does
    /// not wait for acks.
    pub async fn send(
        &mut self,
        cx: &Context,
        steer: &mut Steer,
        request: ProduceRequest,
    ) -> Produced {
        let session = &cx.session;
        let id = request.transactional_id.as_ref().map(|id| id.as_str());
        let id = id.filter(|id| !id.is_empty());
        let acks = admit(session, &request, id);
        let verification = Verification::of(cx, id.filter(|_| acks.is_ok()), &request).await;
        let mut pause_ms = 0;
        let mut written = Written::default();
        let mut record_errors_left = MAX_RECORD_ERRORS;
        let mut topics = Vec::with_capacity(request.topic_data.len());
        for topic in request.topic_data {
            let mut batches: Vec<SentBatch> = Vec::with_capacity(topic.partition_data.len());
            for data in topic.partition_data {
                let bytes = data.records.as_ref().map_or(0, |batch| batch.len());
                let mut sent = match &acks {
                    Ok(acks) => {
                        let topic = topic.name.as_str();
                        let transaction = (id, &verification);
                        self.send_batch(session, steer, topic, data, *acks, transaction)
                            .await
                    }
                    Err(failure) => SentBatch::refused(data.index, failure.clone()),
                };
                if let Err(Failure {
                    records, message, ..
                }) = &mut sent.ack
                {
                    // The message would repeat the topic's name for each partition.
                    if acks.is_ok() && sent.partition.is_none() && !batches.is_empty() {
                        *message = String::new();
                    }
                    records.truncate(record_errors_left);
                    records.shrink_to_fit();
                    record_errors_left -= records.len();
                }
                if let Some(partition) = &sent.partition {
                    pause_ms = partition.appender.meter().pause_ms();
                    written.add_batch(bytes);
                }
                batches.push(sent);
                tokio::task::coop::consume_budget().await;
            }
            topics.push((topic.name, batches));
        }
        Produced {
            topics,
            pause_ms,
            written,
        }
    }

    async fn send_batch(
        &mut self,
        session: &Session,
        steer: &mut Steer,
        topic: &str,
        data: PartitionProduceData,
        acks: Acks,
        (transactional_id, verification): (Option<&str>, &Verification),
    ) -> SentBatch {
        let index = data.index;
        let batch = data.records.unwrap_or_default();
        match self.partition(session, topic, index) {
            Ok(partition) => {
                let producer = partition.arrived(&batch);
                let range = partition.appender.range();
                let ack = async {
                    match (producer, acks) {
                        (Some(_), Acks::Quorum { .. }) => steer.check_leader(session, range)?,
                        (Some(_), Acks::None) => {}
                        (None, _) => steer.await_earlier_leader(session, range).await,
                    }
                    let in_transaction = verification.check(&batch, topic, index);
                    partition
                        .send(batch, producer, acks, transactional_id, in_transaction)
                        .await
                };
                let ack = ack.await;
                SentBatch {
                    index,
                    partition: Some(partition),
                    producer,
                    ack,
                }
            }
            Err(failure) => SentBatch::refused(index, failure),
        }
    }

    /// Returns the open partition, or opens it. An open one asks the ACLs only after a change.
    fn partition(
        &mut self,
        session: &Session,
        topic: &str,
        index: i32,
    ) -> Result<Arc<Partition>, Failure> {
        if index < 0 || validate_user_name(topic).is_err() {
            return Err(Failure::new(ResponseError::UnknownTopicOrPartition, ""));
        }
        let key = (topic.to_owned(), index);
        let known = &mut self.partitions;
        if let Some(partition) = known.get(&key)
            && !partition.appender.is_topic_deleted()
        {
            partition.appender.check_grant()?;
            return Ok(partition.clone());
        }
        if topic == super::offsets_topic::OFFSETS_TOPIC {
            let why = "the topic is internal; commit with OffsetCommit";
            return Err(Failure::new(ResponseError::InvalidTopicException, why));
        }
        let range = session.writable(RangeName::new(topic.to_owned(), None, index as u32))?;
        // Sweep only before the table grows, so that opening many partitions takes linear time.
        if known.len() == known.capacity() {
            known.retain(|_, partition| !partition.appender.is_topic_deleted());
        }
        let held = session.keep_open(PARTITION_BYTES)?;
        let partition = Partition::open(range, held);
        known.insert(key, partition.clone());
        Ok(partition)
    }
}

/// Checks what concerns all batches of a request.
fn admit(
    session: &Session,
    request: &ProduceRequest,
    transactional_id: Option<&str>,
) -> Result<Acks, Failure> {
    if let Some(id) = transactional_id
        && let Err(error) = session.check(Operation::Write, Resource::TransactionalId(id))
        && error.code == ErrorCode::NotAuthorized
    {
        let refusal = ResponseError::TransactionalIdAuthorizationFailed;
        return Err(Failure::new(
            refusal,
            "this client may not use the transactional id",
        ));
    }
    let timeout_ms = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0);
    let timeout_ms = timeout_ms.map(|ms| ms.max(MIN_TIMEOUT_MS));
    match request.acks {
        // This client would not resend a batch, so even a stopping router takes it.
        0 => Ok(Acks::None),
        -1 | 1 if session.stop().is_cancelled() => Err(Failure::new(
            ResponseError::NotLeaderOrFollower,
            "this router stops",
        )),
        -1 | 1 => Ok(Acks::Quorum { timeout_ms }),
        _ => Err(Failure::new(
            ResponseError::InvalidRequiredAcks,
            "set acks to all, 1 or 0",
        )),
    }
}

impl Produced {
    /// Waits until every batch is committed or has failed.
    pub async fn response(self, session: &Session) -> ProduceResponse {
        let heads = &mut HeadCheck::new(session);
        let mut topics = Vec::with_capacity(self.topics.len());
        for (name, batches) in self.topics {
            let mut topic = TopicProduceResponse::default().with_name(name);
            for batch in batches {
                topic.partition_responses.push(respond(batch, heads).await);
            }
            topics.push(topic);
        }
        ProduceResponse::default()
            .with_responses(topics)
            .with_throttle_time_ms(self.pause_ms.into())
    }
}

async fn respond(batch: SentBatch, heads: &mut HeadCheck<'_>) -> PartitionProduceResponse {
    let head = batch.ack.as_ref().ok().and_then(|ack| ack.head);
    let mut outcome = match batch.ack {
        Ok(ack) => ack.wait().await,
        Err(failure) => Err(failure),
    };
    if let Some((partition, producer)) = batch.partition.as_ref().zip(batch.producer) {
        partition
            .conclude(producer, head, &mut outcome, heads)
            .await;
    }
    // Only this error makes a producer ask for the leaders, and then avoid the partition.
    if let (Err(failure), Some(partition)) = (&mut outcome, &batch.partition)
        && failure.error == ResponseError::NotEnoughReplicas
        && partition.appender.is_range_dead()
    {
        failure.error = ResponseError::NotLeaderOrFollower;
    }
    // A failure needs the log start too: without it, Java retries UNKNOWN_PRODUCER_ID in vain.
    let start = batch.partition.and_then(|known| known.appender.log_start());
    let response = PartitionProduceResponse::default()
        .with_index(batch.index)
        .with_log_start_offset(start.map_or(-1, |start| start.0 as i64));
    let failure = match outcome {
        Ok((offset, _)) if traps::active(Trap::KafkaAckOffByOne) => {
            return response.with_base_offset(offset.0 as i64 + 1);
        }
        Ok((offset, time_ms)) => {
            let response = response.with_base_offset(offset.0 as i64);
            return response.with_log_append_time_ms(time_ms.unwrap_or(-1));
        }
        Err(failure) => failure,
    };
    let records = failure.records.into_iter().map(|(index, fault)| {
        BatchIndexAndErrorMessage::default()
            .with_batch_index(index as i32)
            .with_batch_index_error_message(Some(StrBytes::from_static_str(fault)))
    });
    let message = StrBytes::from_string(failure.message);
    response
        .with_error_code(failure.error.code())
        .with_base_offset(-1)
        .with_record_errors(records.collect())
        .with_error_message((!message.is_empty()).then_some(message))
}
