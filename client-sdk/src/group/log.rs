//! Creates and opens a group's log, an internal topic with one range. `log` is that topic's name.

use crate::error::{Error, require};
use crate::query::{self, RangeQuery};
use crate::{Client, Consumer, Producer};
use client_core::group::entry::Subscription;
use client_core::group::topic_of;
use seam_wire::error::ErrorCode;
use seam_wire::topic::{TopicConfig, validate_name};
use std::time::Duration;

/// The segment size of a group's log. Small segments let retention trim it early.
const SEGMENT_BYTES: u64 = 1 << 20;
/// The retention of a group's log. It spans many snapshots.
const RETENTION_BYTES: u64 = 8 << 20;
/// A snapshot of the group's state is due once the log has grown by this many records.
pub const SNAPSHOT_RECORDS: u64 = 1_000;
/// A snapshot is also due once the log has grown by this many bytes of record values.
pub const SNAPSHOT_BYTES: u64 = 256 << 10;

/// Checks the group's name and returns the name of its log.
pub fn topic(group: &str) -> Result<String, Error> {
    let topic = topic_of(group);
    validate_name(&topic)?;
    let message = "a group needs a name of 1 to 117 of the characters a-z A-Z 0-9 . _ -";
    require(!group.is_empty(), message)?;
    Ok(topic)
}

/// Looks up the range count and the first range id of the topic to consume.
pub async fn subscription(client: &Client, topic: &str) -> Result<Subscription, Error> {
    Ok(Subscription {
        topic: topic.to_owned(),
        ranges: query::find_topic(client, topic).await?.ranges,
        first_range: client.find_range(topic, 0).await?.0,
    })
}

/// Asks metad, or else a router, whether the log exists. Fails if neither answers.
pub async fn exists(client: &Client, log: &str) -> Result<bool, Error> {
    match query::find_topic(client, log).await {
        Ok(_) => Ok(true),
        Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Creates the log if it is missing, with the replication and placement of the topic `consumed`.
/// Then waits for up to `request_timeout_ms` until a router knows the log.
pub async fn ensure(client: &Client, log: &str, consumed: &str) -> Result<(), Error> {
    if !exists(client, log).await? {
        let model = client.admin().describe_topic(consumed).await?.config;
        let config = TopicConfig {
            replicas: model.replicas,
            ack_quorum: model.ack_quorum,
            placement: model.placement,
            segment_bytes: SEGMENT_BYTES,
            retention_bytes: RETENTION_BYTES,
            ..TopicConfig::default()
        };
        match client.admin().create_internal_topic(log, config).await {
            Ok(_) => tracing::info!(topic = log, "created the log of a new consumer group"),
            Err(error) if error.code() == Some(ErrorCode::AlreadyExists) => {}
            Err(error) => return Err(error),
        }
    }
    let mut query = RangeQuery::new(log, None, 0, client.request_timeout());
    query.unknown_patience = client.request_timeout();
    let found = async { query.run(client.connector()?).await.map(drop) }.await;
    found.map_err(Error::during(format!("find topic {log:?}")))
}

/// Returns a consumer that reads the log from its start and follows it.
pub async fn reader(client: &Client, log: &str) -> Result<Consumer, Error> {
    client.consumer(log).range(0).build().await
}

/// Returns a producer for the log that does not linger and gives each entry `deadline`.
pub async fn writer(client: &Client, log: &str, deadline: Duration) -> Result<Producer, Error> {
    let builder = client.producer(log).linger(Duration::ZERO);
    builder.deadline(deadline).build_internal().await
}
