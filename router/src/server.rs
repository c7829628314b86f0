//! Starts a router from its settings, and shuts it down.

use crate::brokers::BrokerList;
use crate::config::RouterConfig;
use crate::kafka;
use crate::metrics::{ErrorMetrics, RouterMetrics};
use crate::native::{accept_loop, dial_peers};
use crate::nodes::NodeConnections;
use crate::policy_cache::PolicyCache;
use crate::pools::Pools;
use crate::range::RangeStatus;
use crate::router::Router;
use crate::service::Service;
use crate::topic_metrics::TopicLabels;
use seam_service::memory_limit::MemoryLimit;
use seam_service::metrics::{MetricsServer, Registry, serve_health};
use seam_service::ready::Readiness;
use seam_transport::Role;
use seam_transport::clock::Clock;
use seam_transport::cluster::KnownCluster;
use seam_transport::meta_client::MetaClient;
use seam_transport::quic::{self, Acceptor, Dialer, Greeter, QuicConfig};
use seam_transport::tls::{CertWatch, TlsMaterial};
use seam_wire::meta::MetaUpdate;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;

/// A running router.
pub struct Server {
    router: Arc<Router>,
    /// The QUIC endpoint that clients connect to.
    endpoint: quic::Endpoint,
    /// The tasks that watch metad, accept clients and close idle ranges.
    tasks: JoinSet<()>,
    /// Serves `/metrics`, `/healthz` and `/status` until it is dropped.
    metrics: MetricsServer,
    kafka_addr: Option<SocketAddr>,
}

impl Server {
    /// Binds the sockets and starts serving. It does not wait for metad: clients get `Unavailable`
    /// until the first update arrives. Errors name the setting and the remedy.
    pub async fn start(config: RouterConfig) -> anyhow::Result<Server> {
        let tls = TlsMaterial::load(&config.tls)?;
        let metad = MetaClient::new(&config.metad, &tls, &config.grpc, Default::default())?;
        let updates = metad.watch(0, &config.name);
        let max_age = Duration::from_millis(config.access.max_age_ms);
        let mut server = Server::assemble(config, tls, metad.cluster().clone(), updates).await?;
        let pings = crate::pings::run(server.router.clone(), metad.clone());
        let reports = crate::access_report::run(server.router.clone(), metad.clone());
        server.tasks.spawn(pings);
        server.tasks.spawn(reports);
        let evictions = crate::eviction::run(server.router.clone());
        server.tasks.spawn(evictions);
        if let Some(list) = server.router.brokers.clone() {
            server.tasks.spawn(list.keep_registered(metad.clone()));
        }
        if !max_age.is_zero() {
            let aging = crate::policy_age::run(server.router.clone(), metad.clone(), max_age);
            server.tasks.spawn(aging);
        }
        server.router.metad.get_or_init(|| metad);
        Ok(server)
    }

    /// Waits until the cluster was founded again. The chains that this router knows are then wrong,
    /// so the caller must replace it with a new one.
    pub async fn founded_again(&self) {
        let Some(metad) = self.router.metad.get() else {
            return std::future::pending().await;
        };
        let lineage = metad.founded_again().await.lineage;
        tracing::warn!(%lineage, "the cluster was founded again; starting again");
    }

    /// Waits until metad refuses this release, and returns why. The router must then stop.
    pub async fn refused(&self) -> String {
        match self.router.metad.get() {
            Some(metad) => metad.release_refused().await,
            None => std::future::pending().await,
        }
    }

    /// Like `start`, with loaded certificates, and with `cluster` and `updates` in place of metad.
    /// For Kafka clients, such a router is the only broker. It evicts nobody, because the memory of
    /// its process may be that of other services.
    pub async fn start_with(
        config: RouterConfig,
        tls: TlsMaterial,
        cluster: KnownCluster,
        updates: impl Stream<Item = MetaUpdate> + Send + Unpin + 'static,
    ) -> anyhow::Result<Server> {
        let server = Server::assemble(config, tls, cluster, updates).await?;
        if let Some(list) = &server.router.brokers {
            list.register_alone();
        }
        Ok(server)
    }

    async fn assemble(
        mut config: RouterConfig,
        tls: TlsMaterial,
        cluster: KnownCluster,
        updates: impl Stream<Item = MetaUpdate> + Send + Unpin + 'static,
    ) -> anyhow::Result<Server> {
        let registry = Registry::new("router");
        let kafka_listener = match &mut config.kafka {
            Some(section) => Some(kafka::Listener::bind(
                section,
                &tls,
                &config.tls,
                &registry,
            )?),
            None => None,
        };
        let RouterConfig { quic, limits, .. } = &config;
        let tls = tls.with_greetings();
        // One stream carries the greeting, and one the heartbeats of another router.
        let listening = quic::QuicConfig {
            max_uni_streams: 2,
            ..quic.clone()
        };
        let endpoint = quic::endpoint(config.listen, &tls, &listening)?;
        let dialer = |role: Role, config: &QuicConfig| {
            quic::client_endpoint(&tls, config).map(|endpoint| Dialer {
                cluster: cluster.clone(),
                endpoint,
                tls: tls.clone(),
                role,
            })
        };
        let tail_quic = quic.with_independent_streams(limits.tail_window_bytes);
        let reaction = "this router reads nothing ahead for slow readers";
        let stop = CancellationToken::new();
        let brokers = config
            .registration()
            .map(|own| Arc::new(BrokerList::new(own, stop.clone())));
        let router = Arc::new(Router {
            name: config.name.clone(),
            cluster: cluster.clone(),
            limits: limits.clone(),
            clock: Clock::new(),
            memory: MemoryLimit::start(limits.memory_bytes, reaction, &registry),
            pools: Pools::new(limits, &registry),
            evictions: Default::default(),
            metadata: Default::default(),
            access: PolicyCache::new(limits),
            metad: Default::default(),
            brokers,
            ranges: Default::default(),
            nodes: NodeConnections::new(dialer(Role::Segd, quic)?, &config),
            tail_nodes: NodeConnections::new(dialer(Role::Segd, &tail_quic)?, &config),
            feeds: Default::default(),
            ends: Default::default(),
            heads: Default::default(),
            metrics: RouterMetrics::new(&registry),
            errors: ErrorMetrics {
                registry: registry.clone(),
                logged_peers: Default::default(),
            },
            topics: TopicLabels::new(&registry, limits.metric_topics),
            stop,
            kafka_listens: Default::default(),
            was_ready: Default::default(),
            streams: Default::default(),
        });
        let acceptor = Acceptor::guarded(endpoint.clone(), &tls, quic.handshake_timeout());
        registry.show_handshakes(acceptor.failures());
        registry.show_udp();
        registry.show_certificates(CertWatch::start(&tls, &config.tls));
        // The router owns the registry, so the registry must not own the router.
        let weak = Arc::downgrade(&router);
        registry.on_scrape(move || weak.upgrade().iter().for_each(refresh_gauges));
        let (shown, checked) = (router.clone(), router.clone());
        let (health, ready) = (|| Ok("ok".to_owned()), move || checked.readiness());
        let describe = move || status(&shown);
        let metrics =
            serve_health(config.metrics_listen, registry, health, ready, describe).await?;

        let mut tasks = JoinSet::new();
        tasks.spawn(apply_updates(router.clone(), updates));
        let audited = router.clone();
        tasks.spawn(async move {
            audited.access.audit.run().await;
        });
        if let Some(list) = router.brokers.clone() {
            tasks.spawn(dial_peers(list, dialer(Role::Router, quic)?));
        }
        if let Some(listener) = kafka_listener {
            tasks.spawn(listener.run(Service::new(router.clone())));
        }
        let service = Service::new(router.clone());
        let greeter = Greeter::new(cluster, &acceptor, quic.handshake_timeout());
        tasks.spawn(accept_loop(acceptor, greeter, service, listening));
        let (swept, idle) = (router.clone(), Duration::from_millis(limits.range_idle_ms));
        tasks.spawn(async move { swept.ranges.sweep(idle).await });
        let listen = endpoint.local_addr()?;
        tracing::info!(%listen, metrics = %metrics.local_addr(), "serving");
        Ok(Server {
            router,
            endpoint,
            tasks,
            metrics,
            kafka_addr: config.kafka.as_ref().map(|section| section.listen),
        })
    }

    /// Returns the check behind `/readyz`.
    pub fn ready_check(&self) -> impl Fn() -> Readiness + use<> {
        let router = self.router.clone();
        move || router.readiness()
    }

    /// Returns the bound address for clients.
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.endpoint.local_addr()
    }

    /// Returns the bound address for Kafka clients, if the router has one. It may not listen yet.
    pub fn kafka_addr(&self) -> Option<SocketAddr> {
        self.kafka_addr
    }

    /// Returns the bound address of `/metrics` and `/status`.
    pub fn metrics_addr(&self) -> SocketAddr {
        self.metrics.local_addr()
    }

    /// Stops taking clients and appends, waits up to `limits.drain_ms` for the outstanding answers,
    /// and closes all connections.
    pub async fn shutdown(mut self) {
        let router = &self.router;
        router.stop.cancel();
        self.tasks.shutdown().await;
        router.streams.close();
        let drain = Duration::from_millis(router.limits.drain_ms);
        let drained = tokio::time::timeout(drain, router.streams.wait()).await;
        if drained.is_err() {
            let streams = router.streams.len();
            tracing::info!(streams, "closing streams that did not drain in time");
        }
        router.ranges.close_if(|_| true);
        router.nodes.close();
        router.tail_nodes.close();
        self.endpoint.close(quic::code::SHUTDOWN, b"router stops");
    }
}

async fn apply_updates(router: Arc<Router>, mut updates: impl Stream<Item = MetaUpdate> + Unpin) {
    while let Some(update) = updates.next().await {
        // The rules go first, so that no client meets a new topic under older rules.
        if update.version > router.metadata.read().version() {
            router.access.follow(&update);
        }
        let changes = router.metadata.apply(update, &router.metrics);
        if changes.nodes {
            router.nodes.update(&router);
            router.tail_nodes.update(&router);
        }
        router.metadata.notify(&changes);
        if let (Some(list), Some(routers)) = (&router.brokers, changes.routers) {
            list.set_registry(routers);
        }
    }
}

fn refresh_gauges(router: &Arc<Router>) {
    let (metrics, ranges) = (&router.metrics, router.ranges.status());
    let sum = |count: fn(&RangeStatus) -> usize| ranges.iter().map(count).sum::<usize>() as i64;
    metrics.ranges.set(ranges.len() as i64);
    metrics.warm_streams.set(sum(|range| range.warm_streams));
    metrics.upstreams.set(sum(|range| range.upstreams));
    metrics
        .inflight_batches
        .set(sum(|range| range.inflight_batches));
    metrics
        .inflight_bytes
        .set(sum(|range| range.inflight_bytes));
    let links = [router.nodes.status(), router.tail_nodes.status()];
    let connected = links.iter().flatten().filter(|link| link.connected);
    metrics.segd_connections.set(connected.count() as i64);
}

/// Returns the JSON document of `/status`.
fn status(router: &Router) -> String {
    let meta_version = router.metadata.read().version();
    let status = json!({
        "name": router.name,
        "meta_version": meta_version,
        "nodes": router.nodes.status(),
        "ranges": router.ranges.status(),
        "tails": router.metrics.tails.get(),
    });
    status.to_string()
}
