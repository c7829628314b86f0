//! Answers ConsumerGroupHeartbeat, the one request of a member with KIP-848.

use crate::refusal::{Refusal, require};
use crate::requests::context::Context;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use router_kafka_core::consumer::{Failure, Heartbeat, Sender, answer_heartbeat, failed_heartbeat};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use tokio::task::coop::consume_budget;

pub async fn consumer_heartbeat(
    cx: &Context,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    serve(cx, request).await.unwrap_or_else(failed_heartbeat)
}

async fn serve(
    cx: &Context,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
    let group = request.group_id.as_str();
    require(&cx.session, Operation::Read, Resource::Group(group)).map_err(failure)?;
    for name in request.subscribed_topic_names.iter().flatten() {
        consume_budget().await;
        require(&cx.session, Operation::Describe, Resource::Topic(name)).map_err(failure)?;
    }
    let sender = Sender {
        client_id: &cx.client_id,
        host: &cx.peer.ip().to_string(),
        session_timeout_ms: cx.config.session_timeout_ms,
        nonce: (cx.version == 0).then(rand::random),
    };
    let heartbeat = Heartbeat::new(&request, &sender)?;
    let answer = answer_heartbeat(&heartbeat, |id| cx.session.topic_uuid(id));
    answer(cx.groups.heartbeat(&cx.session, group, heartbeat).await??)
}

/// Java's client stops at the error that other requests get from a router without current ACLs.
fn failure(Refusal(error, why): Refusal) -> Failure {
    match error {
        ResponseError::RequestTimedOut => ResponseError::CoordinatorNotAvailable.into(),
        error => Failure(error, why.to_string()),
    }
}
