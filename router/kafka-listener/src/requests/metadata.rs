//! Answers Metadata and DescribeCluster: the brokers, the topics, and each partition's leader.
//!
//! Both read the router's own state, so they work while metad is down. Metadata also creates the
//! unknown topics that a client names, if the client and the settings allow it.

use super::context::Context;
use super::offsets_topic::OFFSETS_TOPIC;
use super::rights::authorized_operations;
use super::topics::new_topic;
use crate::refusal::require;
use futures::future::join_all;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    BrokerId, DescribeClusterRequest, DescribeClusterResponse, MetadataRequest, MetadataResponse,
    TopicName,
};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::leaders::Brokers;
use router_kafka_core::steering::zone_in;
use router_service::Session;
use seamlog_wire::ErrorCode;
use seamlog_wire::access::Resource;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::{is_internal, validate_name};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

/// How long one request waits for its new topics. The client asks again for those that take longer.
const CREATE_WAIT: Duration = Duration::from_secs(1);
/// The most topics that one request creates at the same time.
const CREATIONS_AT_ONCE: usize = 16;
/// The first version of Metadata whose clients know `LISTENER_NOT_FOUND`.
const LISTENER_ERROR_VERSION: i16 = 6;
/// The values of DescribeCluster's `endpoint_type`.
const BROKER_ENDPOINTS: i8 = 1;
const CONTROLLER_ENDPOINTS: i8 = 2;

pub async fn metadata(cx: &Context, request: MetadataRequest) -> MetadataResponse {
    let session = &cx.session;
    let brokers = cx.session.brokers();
    let zone = zone_in(&cx.client_id);
    let mut topics = Vec::new();
    // Version 0 has no null, so there an empty list asks for all topics.
    if let Some(mut wanted) = request
        .topics
        .filter(|list| cx.version > 0 || !list.is_empty())
    {
        // A topic that is named many times must not multiply the size of the answer.
        let mut seen = BTreeSet::new();
        wanted.retain(|topic| seen.insert((topic.topic_id, name_of(topic).map(str::to_owned))));
        let may_create = request.allow_auto_topic_creation;
        let by = Instant::now() + CREATE_WAIT;
        for some in wanted.chunks(CREATIONS_AT_ONCE) {
            consume_budget().await;
            let searches = Vec::from_iter(some.iter().map(|topic| find(cx, topic, may_create, by)));
            let found = join_all(searches).await;
            topics.extend(some.iter().zip(found).map(|(asked, found)| match found {
                Ok(topic) => describe(cx, &brokers, topic, zone),
                Err(error) => refuse(asked, error, cx.version),
            }));
        }
    } else {
        let all = session.visible_topics().into_iter();
        topics.extend(all.map(|topic| describe(cx, &brokers, topic, zone)));
    }
    let listed = reachable(cx, &brokers).map(|(id, host, port)| {
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(id as i32))
            .with_host(host)
            .with_port(port)
            .with_rack(rack(&brokers, id))
    });
    let mut response = MetadataResponse::default();
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = authorized_operations(session, Resource::Cluster);
    }
    if request.include_topic_authorized_operations {
        for topic in topics.iter_mut().filter(|it| it.error_code == 0) {
            let name = Resource::Topic(topic.name.as_ref().map_or("", |it| it.as_str()));
            topic.topic_authorized_operations = authorized_operations(session, name);
        }
    }
    response
        .with_brokers(listed.collect())
        .with_cluster_id(Some(cluster_id(session)))
        .with_controller_id(controller(cx, &brokers))
        .with_topics(topics)
}

pub async fn describe_cluster(
    cx: &Context,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    if request.endpoint_type != BROKER_ENDPOINTS {
        let error = match request.endpoint_type {
            CONTROLLER_ENDPOINTS => ResponseError::MismatchedEndpointType,
            _ => ResponseError::UnsupportedEndpointType,
        };
        let why = "a router lists only brokers; give its address as bootstrap.servers";
        return DescribeClusterResponse::default()
            .with_error_code(error.code())
            .with_error_message(Some(StrBytes::from_static_str(why)));
    }
    let brokers = cx.session.brokers();
    let listed = reachable(cx, &brokers).map(|(id, host, port)| {
        DescribeClusterBroker::default()
            .with_broker_id(BrokerId(id as i32))
            .with_host(host)
            .with_port(port)
            .with_rack(rack(&brokers, id))
    });
    let mut response = DescribeClusterResponse::default();
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations =
            authorized_operations(&cx.session, Resource::Cluster);
    }
    response
        .with_brokers(listed.collect())
        .with_cluster_id(cluster_id(&cx.session))
        .with_controller_id(controller(cx, &brokers))
}

/// Returns the id, the host and the port of each live router that has the client's listener.
fn reachable(cx: &Context, brokers: &Brokers) -> impl Iterator<Item = (u32, StrBytes, i32)> {
    brokers.all().iter().filter_map(|router| {
        let (host, port) = cx.endpoint(router)?;
        Some((router.id, host, port))
    })
}

fn controller(cx: &Context, brokers: &Brokers) -> BrokerId {
    let usual = Some(brokers.controller()).filter(|it| cx.endpoint(it).is_some());
    BrokerId(usual.unwrap_or(brokers.own()).id as i32)
}

fn rack(brokers: &Brokers, id: u32) -> Option<StrBytes> {
    brokers.zone(id).map(|zone| zone.to_owned().into())
}

fn cluster_id(session: &Session) -> StrBytes {
    StrBytes::from_string(session.cluster_id().to_string())
}

/// Returns the name by which the client asks for a topic, or `None` if it asks by id.
fn name_of(asked: &MetadataRequestTopic) -> Option<&str> {
    let name = asked.name.as_ref().filter(|_| asked.topic_id.is_nil())?;
    Some(name.0.as_str())
}

/// Looks a topic up. If it is unknown and may be created, tries that until `by`.
async fn find(
    cx: &Context,
    asked: &MetadataRequestTopic,
    may_create: bool,
    by: Instant,
) -> Result<TopicView, ResponseError> {
    let Some(name) = name_of(asked) else {
        let topic = cx.session.topic_by_uuid(asked.topic_id.as_u128());
        return topic.ok_or(ResponseError::UnknownTopicId);
    };
    let may_create = cx.config.auto_create && (may_create || name == OFFSETS_TOPIC);
    if validate_name(name).is_err() || (is_internal(name) && may_create) {
        return Err(ResponseError::InvalidTopicException);
    }
    match cx.session.topic_view(Operation::Describe, name) {
        Ok(topic) if !is_internal(name) => Ok(topic),
        Err(error) if error.code == ErrorCode::NotAuthorized => {
            Err(ResponseError::TopicAuthorizationFailed)
        }
        Err(_) if may_create => Box::pin(create(cx, name, by)).await,
        Ok(_) | Err(_) => Err(ResponseError::UnknownTopicOrPartition),
    }
}

async fn create(cx: &Context, name: &str, by: Instant) -> Result<TopicView, ResponseError> {
    let session = &cx.session;
    require(session, Operation::Create, Resource::Topic(name)).map_err(|refusal| refusal.0)?;
    let mut config = new_topic(cx);
    if name == OFFSETS_TOPIC {
        config.ranges = 1;
    }
    if usize::from(config.replicas) > session.node_count() {
        return Err(ResponseError::InvalidReplicationFactor);
    }
    // A call to a metad that is down outlasts its limit, and would delay the connection's acks.
    let limit = by.saturating_duration_since(Instant::now());
    let created = timeout_at(by, session.create_topic(name, config, limit)).await;
    // The topic may exist even so, because another client was first.
    let topic = session.topic_view(Operation::Describe, name);
    topic.map_err(|_| match created {
        // The router reports a reached quota with this error too, because clients show it at once.
        Ok(Err(error))
            if matches!(
                error.code,
                ErrorCode::NotAuthorized | ErrorCode::InvalidArgument
            ) =>
        {
            ResponseError::TopicAuthorizationFailed
        }
        Ok(_) | Err(_) => ResponseError::LeaderNotAvailable,
    })
}

fn describe(
    cx: &Context,
    brokers: &Brokers,
    topic: TopicView,
    zone: Option<&str>,
) -> MetadataResponseTopic {
    let session = &cx.session;
    let listener = cx.listener.name.as_deref();
    let lacks_listener = |id| {
        let mut all = brokers.all().iter();
        listener.is_some() && all.any(|it| it.id == id && it.endpoint(listener).is_none())
    };
    let partitions = topic.ranges.iter().zip(0..).map(|(range, index)| {
        let view = session.partition_view(brokers, &topic, *range, zone);
        let list = |ids: Vec<u32>| Vec::from_iter(ids.into_iter().map(|id| BrokerId(id as i32)));
        let (error, leader) = match view.leader {
            Some(id) if !lacks_listener(id) => (0, id as i32),
            Some(_) if cx.version >= LISTENER_ERROR_VERSION => {
                (ResponseError::ListenerNotFound.code(), -1)
            }
            Some(_) | None => (ResponseError::LeaderNotAvailable.code(), -1),
        };
        MetadataResponsePartition::default()
            .with_error_code(error)
            .with_partition_index(index)
            .with_leader_id(BrokerId(leader))
            .with_leader_epoch(-1)
            .with_replica_nodes(list(view.replicas))
            .with_isr_nodes(list(view.in_sync))
            .with_offline_replicas(list(view.offline))
    });
    MetadataResponseTopic::default()
        .with_partitions(partitions.collect())
        .with_topic_id(Uuid::from_u128(session.topic_uuid(topic.id)))
        .with_is_internal(topic.name == OFFSETS_TOPIC)
        .with_name(Some(TopicName(StrBytes::from_string(topic.name))))
}

fn refuse(
    asked: &MetadataRequestTopic,
    error: ResponseError,
    version: i16,
) -> MetadataResponseTopic {
    // The name may be null only from version 12 on.
    let has_name = name_of(asked).is_some() || version < 12;
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_topic_id(asked.topic_id)
        .with_name(has_name.then(|| asked.name.clone().unwrap_or_default()))
}
