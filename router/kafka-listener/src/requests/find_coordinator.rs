//! Answers FindCoordinator with the router of each group or transactional id.

use super::context::Context;
use crate::refusal::{Refusal, require};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::leaders::Brokers;
use router_kafka_core::txn::failure_of;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::routers::RouterView;
use tokio::task::coop::consume_budget;

/// The values of `key_type`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// From this version on, a request has a list of keys.
const FIRST_BATCHED_VERSION: i16 = 4;

pub async fn find_coordinator(
    cx: &Context,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let brokers = cx.session.brokers();
    let key_type = request.key_type;
    if cx.version >= FIRST_BATCHED_VERSION {
        let mut found = Vec::new();
        for key in request.coordinator_keys {
            consume_budget().await;
            found.push(find(cx, &brokers, key_type, key).await);
        }
        return FindCoordinatorResponse::default().with_coordinators(found);
    }
    let found = find(cx, &brokers, key_type, request.key).await;
    FindCoordinatorResponse::default()
        .with_error_code(found.error_code)
        .with_error_message(found.error_message)
        .with_node_id(found.node_id)
        .with_host(found.host)
        .with_port(found.port)
}

async fn find(cx: &Context, brokers: &Brokers, key_type: i8, key: StrBytes) -> Coordinator {
    let found = match key_type {
        GROUP => {
            let allowed = require(
                &cx.session,
                Operation::Describe,
                Resource::Group(key.as_str()),
            );
            if let Err(Refusal(error, why)) = allowed {
                let why = format!("{why}; a member needs `read` in place of `describe`");
                return refuse(error, why).with_key(key);
            }
            name(cx, brokers.coordinator(key.as_str()))
        }
        TRANSACTION => {
            let range = cx
                .transactions
                .range_of(&cx.session, Operation::Describe, key.as_str());
            match range.await {
                Ok(range) => {
                    let leader = brokers.leader(range, None);
                    let router = brokers.all().iter().find(|it| it.id == leader);
                    name(cx, router.expect("the leader is live"))
                }
                Err(error) => refuse(failure_of(&error), error.detail),
            }
        }
        _ => refuse(
            ResponseError::InvalidRequest,
            "only groups and transactional ids have a coordinator",
        ),
    };
    found.with_key(key)
}

fn name(cx: &Context, router: &RouterView) -> Coordinator {
    let Some((host, port)) = cx.endpoint(router) else {
        let why = format!(
            "{} lacks this listener; give all routers the same",
            router.name
        );
        return refuse(ResponseError::CoordinatorNotAvailable, why);
    };
    Coordinator::default()
        .with_node_id(BrokerId(router.id as i32))
        .with_host(host)
        .with_port(port)
}

fn refuse(error: ResponseError, why: impl Into<StrBytes>) -> Coordinator {
    Coordinator::default()
        .with_error_code(error.code())
        .with_error_message(Some(why.into()))
        .with_node_id(BrokerId(-1))
        .with_port(-1)
}
