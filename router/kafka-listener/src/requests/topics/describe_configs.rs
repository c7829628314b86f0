//! Answers `DescribeConfigs` for topics and for this broker, from the router's own metadata.

use super::{BROKER_RESOURCE, Refusal, TOPIC_RESOURCE, distinct, find, new_topic, require, status};
use crate::requests::context::Context;
use kafka_protocol::ResponseError::InvalidRequest;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::configs::{self, Entry, Source};
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use tokio::task::coop::consume_budget;

pub async fn serve(cx: &Context, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let with_synonyms = request.include_synonyms;
    // A repeated resource is answered once, so that a small request cannot cause a huge answer.
    let resources = distinct(request.resources, |it| {
        (it.resource_type, it.resource_name.clone())
    });
    let mut results = Vec::new();
    for named in resources {
        consume_budget().await;
        let resource = named.item;
        let found = entries(cx, resource.resource_type, &resource.resource_name);
        let (code, message) = status(&found);
        let mut found = found.unwrap_or_default();
        let keys = resource.configuration_keys;
        if let Some(keys) = keys.filter(|keys| !keys.is_empty() && !named.is_repeated) {
            found.retain(|entry| keys.iter().any(|key| key.as_str() == entry.key));
        }
        let described = found.into_iter().map(|it| describe(it, with_synonyms));
        let result = DescribeConfigsResult::default()
            .with_error_code(code)
            .with_error_message(message)
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
            .with_configs(described.collect());
        results.push(result);
    }
    DescribeConfigsResponse::default().with_results(results)
}

fn entries(cx: &Context, kind: i8, name: &str) -> Result<Vec<Entry>, Refusal> {
    let (session, kafka) = (&cx.session, &cx.config);
    let brokers = session.brokers();
    let own = brokers.own();
    let cluster = session.topic_defaults();
    if kind == BROKER_RESOURCE {
        require(session, Operation::DescribeConfigs, Resource::Cluster)?;
    }
    match kind {
        TOPIC_RESOURCE => Ok(configs::of_topic(
            &find(session, Operation::DescribeConfigs, name)?.config,
            cluster,
        )),
        // The empty name asks for what clients have set for all brokers.
        BROKER_RESOURCE if name.is_empty() => {
            let mut all = configs::of_cluster(&new_topic(cx), cluster);
            all.retain(|it| it.source == Source::Cluster);
            Ok(all)
        }
        BROKER_RESOURCE if name == own.id.to_string() => {
            let protocol = if session.has_logged_in() {
                "SASL_SSL"
            } else if cx.listener.acceptor.is_some() {
                "SSL"
            } else {
                "PLAINTEXT"
            };
            let name = cx.listener.name.as_ref();
            let further = own.listeners.iter().find(|it| Some(&it.name) == name);
            let addr = further.map_or_else(|| own.kafka_addr(), |it| it.addr());
            let listener = format!("{protocol}://{addr}");
            let mut all = configs::of_broker(own.id, listener, kafka.auto_create);
            all.extend(configs::of_cluster(&new_topic(cx), cluster));
            Ok(all)
        }
        _ => {
            let why = "a broker describes only topics and itself";
            Err(Refusal::new(InvalidRequest, why))
        }
    }
}

/// The only synonym of a setting is the setting itself.
fn describe(entry: Entry, with_synonyms: bool) -> DescribeConfigsResourceResult {
    let value = Some(StrBytes::from(entry.value));
    let synonym = DescribeConfigsSynonym::default()
        .with_name(entry.key.into())
        .with_value(value.clone())
        .with_source(entry.source as i8);
    DescribeConfigsResourceResult::default()
        .with_name(entry.key.into())
        .with_value(value)
        .with_read_only(entry.source == Source::Broker)
        .with_config_source(entry.source as i8)
        .with_config_type(entry.value_type as i8)
        .with_synonyms(Vec::from_iter(with_synonyms.then_some(synonym)))
        .with_documentation(None)
}
