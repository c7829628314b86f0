//! Answers `IncrementalAlterConfigs`. All edits of one topic apply together, or none does.

use super::{
    DEFAULT_TIMEOUT_MS, Deadline, Named, Refusal, TOPIC_RESOURCE, TOPICS_AT_ONCE, distinct, find,
    status,
};
use crate::requests::context::Context;
use futures::future::join_all;
use kafka_core::configs::{self, Edit};
use kafka_protocol::ResponseError::{InvalidConfig, InvalidRequest};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use router_service::Session;
use seam_wire::policy::Operation;
use seam_wire::topic::AlterTopic;
use std::collections::BTreeMap;
use tokio::task::coop::consume_budget;

pub async fn serve(
    cx: &Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let (by, only_checks) = (Deadline::after(DEFAULT_TIMEOUT_MS), request.validate_only);
    let resources = distinct(request.resources, |it| {
        (it.resource_type, it.resource_name.clone())
    });
    let mut results = Vec::new();
    for some in resources.chunks(TOPICS_AT_ONCE) {
        consume_budget().await;
        let calls = Vec::from_iter(
            some.iter()
                .map(|it| alter(&cx.session, it, only_checks, by)),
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
    IncrementalAlterConfigsResponse::default().with_responses(results)
}

async fn alter(
    session: &Session,
    resource: &Named<AlterConfigsResource>,
    only_checks: bool,
    by: Deadline,
) -> Result<(), Refusal> {
    let resource = resource.once()?;
    if resource.resource_type != TOPIC_RESOURCE {
        let why = "clients can change only topics; a broker's settings are in router.toml";
        return Err(Refusal::new(InvalidRequest, why));
    }
    let topic = find(session, Operation::AlterConfigs, &resource.resource_name)?;
    let patch = configs::patch(&topic.config, &edits(&resource.configs)?);
    let patch = patch.map_err(|why| Refusal::new(InvalidConfig, why))?;
    if only_checks || patch == AlterTopic::default() {
        return Ok(());
    }
    let altered = session.alter_topic(&topic, patch, by.left()).await;
    altered.map_err(|error| Refusal::of(error, InvalidConfig))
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
