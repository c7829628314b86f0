//! The requests that change topics or show their settings, and what they share (ADR 61).
//!
//! Each topic of a request succeeds or fails alone.

pub mod alter_configs;
pub mod create;
pub mod create_partitions;
pub mod delete;
pub mod delete_records;
pub mod describe_configs;
pub mod log_dirs;
pub mod reassign;

use super::context::Context;
use crate::config::default_topic;
use crate::refusal::{Refusal, require, status};
use kafka_protocol::ResponseError;
use router_service::Session;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::{TopicConfig, kafka, validate_user_name};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The router works on this many topics of a request at a time.
const TOPICS_AT_ONCE: usize = 16;
/// The time for a request that names none. Clients wait 30 s by default.
const DEFAULT_TIMEOUT_MS: i32 = 25_000;
const MAX_TIMEOUT_MS: i32 = 60_000;
/// Kafka's numbers for the kinds of resources that have settings.
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

/// The deadline that all topics of a request share.
#[derive(Clone, Copy)]
struct Deadline(Instant);

impl Deadline {
    /// A client that asks not to wait, with 0 or less, gets the outcome all the same.
    fn after(timeout_ms: i32) -> Self {
        let ms = if timeout_ms > 0 {
            timeout_ms.min(MAX_TIMEOUT_MS)
        } else {
            DEFAULT_TIMEOUT_MS
        };
        Deadline(Instant::now() + Duration::from_millis(ms as u64))
    }

    fn left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

/// An item of a request, which the answer names once.
struct Named<T> {
    item: T,
    is_repeated: bool,
}

impl<T> Named<T> {
    /// Returns the item, unless the request names it several times and so may contradict itself.
    fn once(&self) -> Result<&T, Refusal> {
        if self.is_repeated {
            let why = "the request names this more than once";
            return Err(Refusal::new(ResponseError::InvalidRequest, why));
        }
        Ok(&self.item)
    }
}

/// Returns the first of the `items` with each key, in their order.
fn distinct<T, K: Ord>(items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<Named<T>> {
    let mut places = BTreeMap::new();
    let mut named = Vec::<Named<T>>::new();
    for item in items {
        let place: usize = *places.entry(key(&item)).or_insert(named.len());
        match named.get_mut(place) {
            Some(first) => first.is_repeated = true,
            None => named.push(Named {
                item,
                is_repeated: false,
            }),
        }
    }
    named
}

/// Fails for a name that no topic of a Kafka client can have, such as that of a group's log.
fn require_visible(name: &str) -> Result<(), Refusal> {
    let unknown = ResponseError::UnknownTopicOrPartition;
    validate_user_name(name).map_err(|_| Refusal::new(unknown, "there is no such topic"))
}

/// Returns the topic `name`, if the client may do `operation` on it.
fn find(session: &Session, operation: Operation, name: &str) -> Result<TopicView, Refusal> {
    require_visible(name)?;
    let found = session.topic_view(operation, name);
    found.map_err(|error| Refusal::of(error, ResponseError::InvalidRequest))
}

/// Returns the settings of a new topic whose creator chooses nothing.
pub fn new_topic(cx: &Context) -> TopicConfig {
    let cluster = cx.session.topic_defaults();
    let own = default_topic(&cx.config);
    TopicConfig {
        ranges: cluster.ranges.unwrap_or(own.ranges),
        ..kafka::new_topic(cluster, cluster.replicas.unwrap_or(own.replicas))
    }
}
