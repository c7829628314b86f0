//! Answers `IncrementalAlterConfigs`, and `AlterConfigs`, which also resets each key that it does
//! not name. All edits of one resource apply together, or none does. The broker without a name
//! stands for the cluster's defaults for new topics.

use super::{
    BROKER_RESOURCE, DEFAULT_TIMEOUT_MS, Deadline, Named, Refusal, TOPIC_RESOURCE, TOPICS_AT_ONCE,
    distinct, find, new_topic, require, status,
};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_protocol::ResponseError::{InvalidConfig, InvalidRequest};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, alter_configs_response,
};
use router_kafka_core::configs::{self, Edit};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use std::collections::BTreeMap;
use tokio::task::coop::consume_budget;

pub async fn edit(
    cx: &Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let results = alter_all(cx, request.resources, request.validate_only, false).await;
    IncrementalAlterConfigsResponse::default().with_responses(results)
}

pub async fn replace(cx: &Context, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let resources = Vec::from_iter(request.resources.into_iter().map(|resource| {
        let sets = resource.configs.into_iter();
        let sets = sets.map(|it| {
            AlterableConfig::default()
                .with_name(it.name)
                .with_value(it.value)
        });
        AlterConfigsResource::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
            .with_configs(sets.collect())
    }));
    let results = alter_all(cx, resources, request.validate_only, true).await;
    let results = results.into_iter().map(|it| {
        alter_configs_response::AlterConfigsResourceResponse::default()
            .with_resource_type(it.resource_type)
            .with_resource_name(it.resource_name)
            .with_error_code(it.error_code)
            .with_error_message(it.error_message)
    });
    AlterConfigsResponse::default().with_responses(results.collect())
}

async fn alter_all(
    cx: &Context,
    resources: Vec<AlterConfigsResource>,
    only_checks: bool,
    replaces: bool,
) -> Vec<AlterConfigsResourceResponse> {
    let by = Deadline::after(DEFAULT_TIMEOUT_MS);
    let resources = distinct(resources, |it| (it.resource_type, it.resource_name.clone()));
    let mut results = Vec::new();
    for some in resources.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(
            some.iter()
                .map(|it| alter(cx, it, only_checks, replaces, by)),
        );
        let outcomes = join_all(calls).await;
        for (Named { item, .. }, outcome) in some.iter().zip(outcomes) {
            let (code, message) = status(&outcome);
            let result = AlterConfigsResourceResponse::default()
                .with_resource_type(item.resource_type)
                .with_resource_name(item.resource_name.clone());
            results.push(result.with_error_code(code).with_error_message(message));
        }
    }
    results
}

async fn alter(
    cx: &Context,
    resource: &Named<AlterConfigsResource>,
    only_checks: bool,
    replaces: bool,
    by: Deadline,
) -> Result<(), Refusal> {
    let session = &cx.session;
    let resource = resource.once()?;
    let edits = edits(&resource.configs)?;
    let cluster = session.topic_defaults();
    let invalid = |why: String| Refusal::new(InvalidConfig, why);
    if resource.resource_type == BROKER_RESOURCE && resource.resource_name.is_empty() {
        require(session, Operation::AlterConfigs, Resource::Cluster)?;
        let now = configs::of_cluster(&new_topic(cx), cluster);
        let edits = configs::resolve(&now, &edits, replaces).map_err(invalid)?;
        let change = edits.as_defaults().map_err(invalid)?;
        if only_checks || change == Default::default() {
            return Ok(());
        }
        let altered = session.alter_topic_defaults(change, by.left()).await;
        return altered.map_err(|it| Refusal::of(it, InvalidConfig));
    }
    // No client has set one broker's key. Kafka's tool for reassignments resets some all the same.
    if resource.resource_type == BROKER_RESOURCE && edits.iter().all(|it| it.1 == Edit::Reset) {
        return require(session, Operation::AlterConfigs, Resource::Cluster);
    }
    if resource.resource_type != TOPIC_RESOURCE {
        let why = "clients can change only topics, and with --entity-default the defaults for new \
                   ones; a broker's own settings are in router.toml";
        return Err(Refusal::new(InvalidRequest, why));
    }
    let topic = find(session, Operation::AlterConfigs, &resource.resource_name)?;
    let now = configs::of_topic(&topic.config, cluster);
    let edits = configs::resolve(&now, &edits, replaces).map_err(invalid)?;
    edits.applied_to(&topic.config, cluster).map_err(invalid)?;
    if only_checks || edits.0.is_empty() {
        return Ok(());
    }
    let altered = session.alter_kafka_settings(&topic.name, edits, by.left());
    altered.await.map_err(|it| Refusal::of(it, InvalidConfig))
}

fn edits(entries: &[AlterableConfig]) -> Result<Vec<(&str, Edit<'_>)>, Refusal> {
    let mut edits = BTreeMap::new();
    for entry in entries {
        let key = entry.name.as_str();
        let refusal = |why: &str| Refusal::new(InvalidRequest, format!("{key:.100} {why}"));
        let edit = match (entry.config_operation, entry.value.as_deref()) {
            (0, Some(value)) => Edit::Set(value),
            (1, _) => Edit::Reset,
            (2, Some(value)) => Edit::Append(value),
            (3, Some(value)) => Edit::Subtract(value),
            _ => return Err(refusal("needs a known operation and a value")),
        };
        if edits.insert(key, edit).is_some() {
            return Err(refusal("is named more than once"));
        }
    }
    Ok(edits.into_iter().collect())
}
