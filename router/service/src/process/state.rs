//! What every part of a router may use. It knows no client and no node.

use super::busy::BusyConnections;
use super::limits::RouterLimits;
use super::metrics::{ErrorMetrics, RouterMetrics};
use super::topic_metrics::TopicLabels;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_service::metrics::Registry;
use seamlog_transport::clock::Clock;
use seamlog_work::Runtimes;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub struct Process {
    /// The name in this router's certificate.
    pub name: String,
    /// The zone in which this router runs.
    pub zone: String,
    pub limits: RouterLimits,
    pub clock: Clock,
    pub runtimes: Runtimes,
    pub memory: MemoryLimit,
    pub metrics: RouterMetrics,
    pub busy: Arc<BusyConnections>,
    pub errors: ErrorMetrics,
    pub topics: TopicLabels,
    /// Cancelled when the router shuts down.
    pub stop: CancellationToken,
    /// The tasks of all client streams. A shutdown waits for them to send their last answers.
    pub streams: TaskTracker,
}

impl Process {
    pub fn new(
        name: String,
        zone: String,
        limits: RouterLimits,
        runtimes: Runtimes,
        registry: &Registry,
    ) -> Self {
        let reaction = "this router reads nothing ahead for slow readers";
        let metrics = RouterMetrics::new(registry);
        Process {
            name,
            zone,
            clock: Clock::new(),
            runtimes,
            memory: MemoryLimit::start(limits.memory_bytes, reaction, registry),
            busy: BusyConnections::new(metrics.busy_connections.clone()),
            metrics,
            errors: ErrorMetrics {
                registry: registry.clone(),
                logged_peers: Default::default(),
            },
            topics: TopicLabels::new(registry, limits.metric_topics),
            stop: CancellationToken::new(),
            streams: TaskTracker::new(),
            limits,
        }
    }
}
