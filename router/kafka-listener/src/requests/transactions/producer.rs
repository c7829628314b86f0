//! Answers a producer: gives it its id, adds partitions and groups to its transaction, and ends the
//! transaction.

use crate::config::default_topic;
use crate::refusal::forbidden;
use crate::requests::context::Context;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse, InitProducerIdRequest,
    InitProducerIdResponse, ProducerId,
};
use router_core::txn::Answer;
use router_kafka_core::txn::{error_of, failure_of, instance_of};
use router_service::Additions;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::txn::{Instance, Outcome};
use seamlog_wire::{ErrorCode, WireError};
use tokio::task::coop::consume_budget;

/// The first versions whose clients know the error for a fenced producer.
const FENCED_VERSION: i16 = 2;
const FENCED_INIT_VERSION: i16 = 4;

/// Fails unless the client may use `id`, and has come to the router that coordinates it.
async fn admit(cx: &Context, id: &str) -> Result<(), ResponseError> {
    let range = cx.transactions.range_of(&cx.session, Operation::Write, id);
    let range = range.await.map_err(|error| failure_of(&error))?;
    let brokers = cx.session.brokers();
    if cx.session.stop().is_cancelled() || brokers.leader(range, None) != brokers.own().id {
        return Err(ResponseError::NotCoordinator);
    }
    Ok(())
}

/// Like [`admit`], and returns the producer id and epoch that the request names.
async fn admit_instance(
    cx: &Context,
    id: &str,
    producer: ProducerId,
    epoch: i16,
) -> Result<Instance, ResponseError> {
    admit(cx, id).await?;
    instance_of(producer.0, epoch).ok_or(ResponseError::InvalidProducerIdMapping)
}

fn applied(cx: &Context, answer: Result<Answer, WireError>) -> Result<(), ResponseError> {
    let answer = answer.map_err(|error| failure_of(&error))?;
    error_of(answer, cx.version >= FENCED_VERSION).map_or(Ok(()), Err)
}

fn code(outcome: Result<(), ResponseError>) -> i16 {
    outcome.err().map_or(0, |error| error.code())
}

/// Without a transactional id, a client that names its old producer id gets a new one too.
pub async fn init_producer_id(
    cx: &Context,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let started = match &request.transactional_id {
        Some(id) => start(cx, id.as_str(), &request).await,
        None => match cx.session.new_producer_id() {
            Ok(id) => Ok(Instance { id, epoch: 0 }),
            Err(error) => Err(forbidden(error, Resource::Cluster).0),
        },
    };
    let (id, epoch) = started.map_or((-1, -1), |it| (it.id.0 as i64, it.epoch));
    InitProducerIdResponse::default()
        .with_error_code(code(started.map(drop)))
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(epoch)
}

async fn start(
    cx: &Context,
    id: &str,
    request: &InitProducerIdRequest,
) -> Result<Instance, ResponseError> {
    admit(cx, id).await?;
    let producer = request.producer_id.0;
    let epoch = request.producer_epoch;
    let current = instance_of(producer, epoch);
    if current.is_none() && (producer, epoch) != (-1, -1) {
        return Err(ResponseError::InvalidRequest);
    }
    let timeout_ms = u32::try_from(request.transaction_timeout_ms).unwrap_or(0);
    match cx
        .transactions
        .init(&cx.session, id, timeout_ms, current)
        .await
    {
        Ok(Answer::Initialized(instance)) => Ok(instance),
        Ok(answer) => {
            let error = error_of(answer, cx.version >= FENCED_INIT_VERSION);
            Err(error.unwrap_or(ResponseError::UnknownServerError))
        }
        Err(error) if error.code == ErrorCode::InvalidArgument => {
            Err(ResponseError::InvalidTransactionTimeout)
        }
        Err(error) => Err(failure_of(&error)),
    }
}

/// Adds all partitions or none, as Kafka does.
pub async fn add_partitions(
    cx: &Context,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let id = request.v3_and_below_transactional_id.as_str();
    let (producer, epoch) = (
        request.v3_and_below_producer_id,
        request.v3_and_below_producer_epoch,
    );
    let mut admitted = admit_instance(cx, id, producer, epoch).await;
    let mut added = Additions::default();
    let mut topics = Vec::new();
    let mut has_refusal = false;
    for topic in request.v3_and_below_topics {
        let mut results = Vec::new();
        for index in topic.partitions {
            consume_budget().await;
            let result = AddPartitionsToTxnPartitionResult::default().with_partition_index(index);
            let add = |_| add_partition(cx, &mut added, topic.name.as_str(), index);
            let outcome = admitted.and_then(add);
            has_refusal |= outcome.is_err();
            results.push(result.with_partition_error_code(code(outcome)));
        }
        let result = AddPartitionsToTxnTopicResult::default().with_name(topic.name);
        topics.push(result.with_results_by_partition(results));
    }
    if has_refusal {
        admitted = Err(ResponseError::OperationNotAttempted);
    }
    let adding = async {
        let adding = cx
            .transactions
            .add(&cx.session, id, admitted?, cx.origin, added);
        applied(cx, adding.await)
    };
    let error_code = code(adding.await);
    let results = topics
        .iter_mut()
        .flat_map(|it| &mut it.results_by_partition);
    for result in results.filter(|it| it.partition_error_code == 0) {
        result.partition_error_code = error_code;
    }
    AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics)
}

fn add_partition(
    cx: &Context,
    added: &mut Additions,
    topic: &str,
    index: i32,
) -> Result<(), ResponseError> {
    let index = u32::try_from(index).unwrap_or(u32::MAX);
    added.add_range(&cx.session, topic, index).map_err(|error| {
        if error.code == ErrorCode::NotAuthorized {
            ResponseError::TopicAuthorizationFailed
        } else if error.code.is_unknown_topic_or_range() {
            ResponseError::UnknownTopicOrPartition
        } else {
            ResponseError::CoordinatorNotAvailable
        }
    })
}

pub async fn add_offsets(cx: &Context, request: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    let id = request.transactional_id.as_str();
    let group = request.group_id.as_str();
    let adding = async {
        let by = admit_instance(cx, id, request.producer_id, request.producer_epoch).await?;
        let mut added = Additions::default();
        let model = default_topic(&cx.config);
        match added.add_group(&cx.session, group, &model).await {
            Ok(()) => applied(
                cx,
                cx.transactions
                    .add(&cx.session, id, by, cx.origin, added)
                    .await,
            ),
            Err(error) if error.code == ErrorCode::InvalidArgument => {
                Err(ResponseError::PolicyViolation)
            }
            Err(error) => Err(forbidden(error, Resource::Group(group)).0),
        }
    };
    AddOffsetsToTxnResponse::default().with_error_code(code(adding.await))
}

pub async fn end(cx: &Context, request: EndTxnRequest) -> EndTxnResponse {
    let id = request.transactional_id.as_str();
    let outcome = if request.committed {
        Outcome::Commit
    } else {
        Outcome::Abort
    };
    let ending = async {
        let by = admit_instance(cx, id, request.producer_id, request.producer_epoch).await?;
        applied(
            cx,
            cx.transactions
                .end(&cx.session, id, by, cx.origin, Some(cx.connected), outcome)
                .await,
        )
    };
    EndTxnResponse::default().with_error_code(code(ending.await))
}
