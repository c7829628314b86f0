//! Answers `CreatePartitions`. metad places the new ranges, whichever brokers the client assigns.

use super::{Deadline, Named, Refusal, TOPICS_AT_ONCE, distinct, find, status};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{InvalidPartitions, InvalidReplicaAssignment};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use router_service::Session;
use seamlog_wire::policy::Operation;
use tokio::task::coop::consume_budget;

pub async fn serve(cx: &Context, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let by = Deadline::after(request.timeout_ms);
    let only_checks = request.validate_only;
    let topics = distinct(request.topics, |topic| topic.name.clone());
    let mut results = Vec::new();
    for some in topics.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(some.iter().map(|it| grow(&cx.session, it, only_checks, by)));
        let outcomes = join_all(calls).await;
        for (topic, outcome) in some.iter().zip(outcomes) {
            let (code, message) = status(&outcome);
            let result = CreatePartitionsTopicResult::default().with_name(topic.item.name.clone());
            results.push(result.with_error_code(code).with_error_message(message));
        }
    }
    CreatePartitionsResponse::default().with_results(results)
}

async fn grow(
    session: &Session,
    topic: &Named<CreatePartitionsTopic>,
    only_checks: bool,
    by: Deadline,
) -> Result<(), Refusal> {
    let topic = topic.once()?;
    let mut config = find(session, Operation::Alter, &topic.name)?.config;
    let old = config.ranges;
    let total = u32::try_from(topic.count).unwrap_or(0);
    if total <= old {
        let why = format!("the topic has {old} partitions already; give a higher number");
        return Err(Refusal::new(InvalidPartitions, why));
    }
    config.ranges = total;
    let checked = config.validate();
    checked.map_err(|why| Refusal::new(InvalidPartitions, why.to_string()))?;
    let assigned = topic.assignments.as_ref().map_or(0, Vec::len);
    let added = (total - old) as usize;
    if assigned > 0 && assigned != added {
        let why = format!("the request adds {added} partitions, but assigns {assigned}");
        return Err(Refusal::new(InvalidReplicaAssignment, why));
    }
    if only_checks {
        return Ok(());
    }
    let grown = session.add_ranges(&topic.name, total, by.left()).await;
    grown.map_err(|error| Refusal::of(error, InvalidPartitions))
}
