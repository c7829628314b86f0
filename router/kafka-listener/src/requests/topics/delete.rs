//! Answers `DeleteTopics`, which names each topic by its name or, from version 6 on, by its id.

use super::{Deadline, Named, Refusal, TOPICS_AT_ONCE, distinct, require, require_visible, status};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{InvalidRequest, UnknownTopicId};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName};
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use tokio::task::coop::consume_budget;
use uuid::Uuid;

pub async fn serve(cx: &Context, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let by = Deadline::after(request.timeout_ms);
    let mut topics = request.topics;
    for name in request.topic_names {
        topics.push(DeleteTopicState::default().with_name(Some(name)));
    }
    let topics = distinct(topics, |topic| (topic.name.clone(), topic.topic_id));
    let mut results = Vec::new();
    for some in topics.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(some.iter().map(|topic| delete(&cx.session, topic, by)));
        let outcomes = join_all(calls).await;
        for (Named { item, .. }, outcome) in some.iter().zip(outcomes) {
            let (code, message) = status(&outcome);
            let (name, id) = match outcome {
                Ok((name, id)) => (Some(name), id),
                Err(_) => (item.name.clone(), item.topic_id),
            };
            let result = DeletableTopicResult::default()
                .with_name(name)
                .with_topic_id(id);
            results.push(result.with_error_code(code).with_error_message(message));
        }
    }
    DeleteTopicsResponse::default().with_responses(results)
}

/// Returns the name and the id of the deleted topic. The id is nil if this router lags.
async fn delete(
    session: &Session,
    topic: &Named<DeleteTopicState>,
    by: Deadline,
) -> Result<(TopicName, Uuid), Refusal> {
    let topic = topic.once()?;
    let (name, id) = match (&topic.name, topic.topic_id.is_nil()) {
        (Some(name), true) => {
            require_visible(name)?;
            require(session, Operation::Delete, Resource::Topic(name.as_str()))?;
            let id = session
                .find_topic(name)
                .map_or(0, |(id, _)| session.topic_uuid(id));
            (name.clone(), Uuid::from_u128(id))
        }
        (None, false) => {
            let found = session.topic_by_uuid(topic.topic_id.as_u128());
            let found =
                found.ok_or_else(|| Refusal::new(UnknownTopicId, "no topic has this id"))?;
            (TopicName(found.name.into()), topic.topic_id)
        }
        (Some(_), false) | (None, true) => {
            return Err(Refusal::new(InvalidRequest, "give either a name or an id"));
        }
    };
    let deleted = session.delete_topic(&name, by.left()).await;
    deleted.map_err(|error| Refusal::of(error, InvalidRequest))?;
    Ok((name, id))
}
