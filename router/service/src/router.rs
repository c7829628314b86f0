//! The state that all tasks of a router share.

use crate::brokers::BrokerList;
use crate::config::RouterLimits;
use crate::ends::KnownEnds;
use crate::eviction::Evictions;
use crate::feeds::Feeds;
use crate::metadata::MetadataCache;
use crate::metrics::{ErrorMetrics, RouterMetrics};
use crate::nodes::NodeConnections;
use crate::policy_cache::PolicyCache;
use crate::pools::Pools;
use crate::ranges::ActiveRanges;
use crate::shared_call::SharedCalls;
use crate::topic_metrics::TopicLabels;
use seam_service::memory_limit::MemoryLimit;
use seam_transport::clock::Clock;
use seam_transport::cluster::KnownCluster;
use seam_transport::meta_client::MetaClient;
use seam_wire::admin::TopicInfo;
use seam_wire::{ErrorCode, WireError};
use std::sync::{Arc, OnceLock};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub struct Router {
    /// The name in this router's certificate.
    pub name: String,
    /// The router learns it from metad, before it learns of any node.
    pub cluster: KnownCluster,
    pub limits: RouterLimits,
    pub clock: Clock,
    pub memory: MemoryLimit,
    pub pools: Pools,
    pub evictions: Evictions,
    pub metadata: MetadataCache,
    pub access: PolicyCache,
    /// Empty if the updates do not come from metad.
    pub metad: OnceLock<MetaClient>,
    /// `None` if this router has no Kafka listener.
    pub brokers: Option<Arc<BrokerList>>,
    /// The ranges that clients produce to.
    pub ranges: ActiveRanges,
    /// The connections to segd nodes that carry appends and queries.
    pub nodes: NodeConnections,
    /// The connections to segd nodes that carry tails.
    pub tail_nodes: NodeConnections,
    pub feeds: Feeds,
    pub ends: KnownEnds,
    /// Asks metad's leader for the heads of a topic. The answer is `None` if the call fails.
    pub heads: Arc<SharedCalls<Option<Arc<TopicInfo>>>>,
    pub metrics: RouterMetrics,
    pub errors: ErrorMetrics,
    pub topics: TopicLabels,
    /// Cancelled when the router shuts down.
    pub stop: CancellationToken,
    /// Set once the Kafka listener accepts clients.
    pub kafka_listens: std::sync::atomic::AtomicBool,
    /// Set once [`Router::readiness`] has said yes.
    pub was_ready: std::sync::atomic::AtomicBool,
    /// The tasks of all client streams. A shutdown waits for them to send their last answers.
    pub streams: TaskTracker,
}

/// Returns a retryable `Unavailable` error with `cause` as its text.
pub fn unavailable(cause: impl ToString) -> WireError {
    WireError::retry(ErrorCode::Unavailable, cause.to_string())
}
