//! Answers ListTransactions and DescribeTransactions.

use crate::refusal::require;
use crate::requests::context::Context;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse, ProducerId, TopicName, TransactionalId, list_transactions_response,
};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::txn::{STATES, failure_of, state_name};
use seamlog_transport::clock::unix_ms;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::is_internal;
use seamlog_wire::txn::TransactionInfo;
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::coop::consume_budget;

/// Lists the transactional ids that this router coordinates. A client asks each router.
pub async fn list(cx: &Context, request: ListTransactionsRequest) -> ListTransactionsResponse {
    let response = ListTransactionsResponse::default();
    let mut found = match cx.transactions.list_led(&cx.session).await {
        Ok(found) => found,
        Err(error) => return response.with_error_code(failure_of(&error).code()),
    };
    let states = BTreeSet::from_iter(request.state_filters.iter().map(|it| it.as_str()));
    let producers = BTreeSet::from_iter(request.producer_id_filters.iter().map(|it| it.0 as u64));
    let now_ms = unix_ms() as i64;
    let least_ms = request.duration_filter;
    found.retain(|it| {
        (states.is_empty() || states.contains(state_name(it.status)))
            && (producers.is_empty() || producers.contains(&it.producer.id.0))
            && (least_ms < 0 || it.started_ms.is_some_and(|ms| now_ms - ms > least_ms))
    });
    let listed = found.into_iter().map(|it| {
        list_transactions_response::TransactionState::default()
            .with_producer_id(ProducerId(it.producer.id.0 as i64))
            .with_transaction_state(StrBytes::from_static_str(state_name(it.status)))
            .with_transactional_id(TransactionalId(StrBytes::from_string(it.id)))
    });
    let unknown = states.iter().filter(|it| !STATES.contains(it));
    let unknown = unknown.map(|it| StrBytes::from_string((*it).to_owned()));
    response
        .with_unknown_state_filters(unknown.collect())
        .with_transaction_states(listed.collect())
}

/// An id that the request repeats is answered once, so that the answer cannot be huge.
pub async fn describe(
    cx: &Context,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let ids = BTreeSet::from_iter(request.transactional_ids.iter().map(|id| id.to_string()));
    let found = cx.transactions.describe(&cx.session, ids.clone()).await;
    let found = found.map(|all| BTreeMap::from_iter(all.into_iter().map(|it| (it.id.clone(), it))));
    let mut found = found.map_err(|error| failure_of(&error));
    let mut states = Vec::new();
    for id in ids {
        consume_budget().await;
        let allowed = require(
            &cx.session,
            Operation::Describe,
            Resource::TransactionalId(&id),
        );
        let info = allowed.map_err(|refusal| refusal.0).and_then(|()| {
            let found = found.as_mut().map_err(|error| *error)?;
            found
                .remove(&id)
                .ok_or(ResponseError::TransactionalIdNotFound)
        });
        let failed =
            |error: ResponseError| TransactionState::default().with_error_code(error.code());
        let state = info.map_or_else(failed, described);
        states.push(state.with_transactional_id(TransactionalId(StrBytes::from_string(id))));
    }
    DescribeTransactionsResponse::default().with_transaction_states(states)
}

fn described(info: TransactionInfo) -> TransactionState {
    let topics = info
        .ranges
        .into_iter()
        .filter(|(name, _)| !is_internal(name));
    let topics = topics.map(|(name, indices)| {
        TopicData::default()
            .with_topic(TopicName(StrBytes::from_string(name)))
            .with_partitions(indices.into_iter().map(|it| it as i32).collect())
    });
    TransactionState::default()
        .with_transaction_state(StrBytes::from_static_str(state_name(info.status)))
        .with_transaction_timeout_ms(info.timeout_ms as i32)
        .with_transaction_start_time_ms(info.started_ms.unwrap_or(-1))
        .with_producer_id(ProducerId(info.producer.id.0 as i64))
        .with_producer_epoch(info.producer.epoch)
        .with_topics(topics.collect())
}
