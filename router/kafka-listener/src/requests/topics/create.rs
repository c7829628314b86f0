//! Answers `CreateTopics`. metad places the replicas, so an assignment gives only their number.

use super::{Deadline, Named, Refusal, TOPICS_AT_ONCE, distinct, new_topic, require, status};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{
    InvalidConfig, InvalidPartitions, InvalidReplicaAssignment, InvalidReplicationFactor,
    InvalidRequest, InvalidTopicException, TopicAlreadyExists,
};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use router_kafka_core::configs::{self, Edit};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::{
    MAX_NAME_LEN, MAX_RANGES, TopicConfig, TopicOptions, kafka, validate_user_name,
};
use tokio::task::coop::consume_budget;
use uuid::Uuid;

/// The most topics in one request, because the answer lists the settings of each.
const MAX_TOPICS: usize = 10_000;

pub async fn serve(cx: &Context, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let by = Deadline::after(request.timeout_ms);
    let only_checks = request.validate_only;
    let topics = distinct(request.topics, |topic| topic.name.clone());
    let (taken, rest) = topics.split_at(topics.len().min(MAX_TOPICS));
    let mut outcomes = Vec::new();
    for some in taken.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(some.iter().map(|topic| create(cx, topic, only_checks, by)));
        outcomes.extend(join_all(calls).await);
    }
    let why = "the request has too many topics; create this one in another";
    outcomes.extend(rest.iter().map(|_| Err(Refusal::new(InvalidRequest, why))));
    let results = topics.into_iter().zip(outcomes);
    let cluster = cx.session.topic_defaults();
    let results = results.map(|(topic, it)| describe(it, cluster).with_name(topic.item.name));
    CreateTopicsResponse::default().with_topics(results.collect())
}

async fn create(
    cx: &Context,
    topic: &Named<CreatableTopic>,
    only_checks: bool,
    by: Deadline,
) -> Result<(Uuid, TopicConfig), Refusal> {
    let session = &cx.session;
    let topic = topic.once()?;
    let name = topic.name.as_str();
    if validate_user_name(name).is_err() {
        let why = format!(
            "a name has 1 to {MAX_NAME_LEN} of the characters a-z A-Z 0-9 . _ -, and begins with \
             none of `.`, `-` and `seam.`"
        );
        return Err(Refusal::new(InvalidTopicException, why));
    }
    require(session, Operation::Create, Resource::Topic(name))?;
    let config = settings(
        topic,
        &new_topic(cx),
        session.topic_defaults(),
        session.node_count(),
    );
    // Programs that create their topics at each start expect this answer before any other.
    if (only_checks || config.is_err()) && session.topic_view(Operation::Create, name).is_ok() {
        return Err(Refusal::new(
            TopicAlreadyExists,
            format!("topic {name:?} exists already"),
        ));
    }
    let config = config?;
    if only_checks {
        return Ok((Uuid::nil(), config));
    }
    let created = session.create_topic(name, config.clone(), by.left()).await;
    let id = created.map_err(|error| Refusal::of(error, InvalidRequest))?;
    Ok((Uuid::from_u128(session.topic_uuid(id)), config))
}

/// Returns the checked settings of `topic` in a cluster with this many `nodes`.
fn settings(
    topic: &CreatableTopic,
    default: &TopicConfig,
    cluster: TopicOptions,
    nodes: usize,
) -> Result<TopicConfig, Refusal> {
    let (partitions, factor) = shape(topic)?;
    let ranges = match u32::try_from(partitions) {
        Ok(ranges @ 1..=MAX_RANGES) => ranges,
        Err(_) if partitions == -1 => default.ranges,
        Ok(_) | Err(_) => {
            let why = format!("a topic has 1 to {MAX_RANGES} partitions, not {partitions}");
            return Err(Refusal::new(InvalidPartitions, why));
        }
    };
    let factor = if factor == -1 {
        i32::from(default.replicas)
    } else {
        factor
    };
    let replicas = u8::try_from(factor).ok();
    let Some(replicas) = replicas.filter(|it| (1..=nodes).contains(&usize::from(*it))) else {
        let why = format!("the cluster has nodes for 1 to {nodes} replicas, not {factor}");
        return Err(Refusal::new(InvalidReplicationFactor, why));
    };
    let config = TopicConfig {
        ranges,
        ..kafka::new_topic(cluster, replicas)
    };
    let checked = config.validate();
    checked.map_err(|why| Refusal::new(InvalidReplicationFactor, why.to_string()))?;
    let mut edits = Vec::new();
    for entry in &topic.configs {
        let key = entry.name.as_str();
        let missing = || Refusal::new(InvalidConfig, format!("{key:.100} needs a value"));
        edits.push((key, Edit::Set(entry.value.as_deref().ok_or_else(missing)?)));
    }
    let edited = configs::resolve(&configs::of_topic(&config, cluster), &edits, false);
    let edited = edited.and_then(|it| it.applied_to(&config, cluster));
    edited.map_err(|why| Refusal::new(InvalidConfig, why))
}

/// Returns the numbers of partitions and of replicas that `topic` asks for; -1 is the default.
fn shape(topic: &CreatableTopic) -> Result<(i32, i32), Refusal> {
    let given = (topic.num_partitions, i32::from(topic.replication_factor));
    let Some(replicas) = topic.assignments.first().map(|it| it.broker_ids.len()) else {
        return Ok(given);
    };
    if given != (-1, -1) {
        let why = "give either an assignment, or the numbers of partitions and replicas";
        return Err(Refusal::new(InvalidRequest, why));
    }
    let count = topic.assignments.len() as i32;
    let assigned = topic.assignments.iter();
    let mut assigned = Vec::from_iter(assigned.map(|it| (it.partition_index, it.broker_ids.len())));
    assigned.sort_unstable();
    if !(0..count).map(|index| (index, replicas)).eq(assigned) {
        let why = "an assignment numbers its partitions from 0, each with equally many replicas";
        return Err(Refusal::new(InvalidReplicaAssignment, why));
    }
    Ok((count, replicas as i32))
}

fn describe(
    outcome: Result<(Uuid, TopicConfig), Refusal>,
    cluster: TopicOptions,
) -> CreatableTopicResult {
    let (code, message) = status(&outcome);
    let result = CreatableTopicResult::default()
        .with_error_code(code)
        .with_error_message(message);
    let Ok((id, config)) = outcome else {
        return result;
    };
    let entries = configs::of_topic(&config, cluster)
        .into_iter()
        .map(|entry| {
            CreatableTopicConfigs::default()
                .with_name(entry.key.into())
                .with_value(Some(entry.value.into()))
                .with_config_source(entry.source as i8)
        });
    result
        .with_topic_id(id)
        .with_num_partitions(config.ranges as i32)
        .with_replication_factor(config.replicas.into())
        .with_configs(Some(entries.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_take_their_defaults_and_have_their_own_errors() {
        let ask = |partitions, replicas| {
            let topic = CreatableTopic::default()
                .with_num_partitions(partitions)
                .with_replication_factor(replicas);
            let config = settings(&topic, &TopicConfig::default(), TopicOptions::default(), 5);
            config
                .map(|it| (it.ranges, it.replicas, it.ack_quorum))
                .map_err(|refusal| refusal.0)
        };
        assert_eq!(ask(-1, -1), Ok((1, 3, 2)));
        assert_eq!(ask(1024, 1), Ok((1024, 1, 1)));
        for wrong in [-2, 0, 1025] {
            assert_eq!(ask(wrong, 1), Err(InvalidPartitions));
        }
        for wrong in [-2, 0, 6, 259] {
            assert_eq!(ask(1, wrong), Err(InvalidReplicationFactor));
        }
    }
}
