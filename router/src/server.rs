//! Starts a router from its settings, and shuts it down.

use crate::config::RouterConfig;
use crate::native::{Logins, NativeListener, dial_peers};
use futures::stream::{BoxStream, Stream};
use router_kafka_listener::{Connections, KafkaConfig, Listener};
use router_service::{Issuer, LoginMethod, Router, Setup};
use seamlog_service::metrics::{MetricsServer, Registry, serve_health};
use seamlog_service::ready::Readiness;
use seamlog_transport::Role;
use seamlog_transport::bulk;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::meta_client::MetaClient;
use seamlog_transport::quic::{self, Acceptor, Dialer, Greeter, QuicConfig};
use seamlog_transport::tls::{CertWatch, TlsMaterial};
use seamlog_wire::meta::MetaUpdate;
use seamlog_work::{BackgroundRuntime, Runtimes};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// A running router.
pub struct Server {
    router: Arc<Router>,
    /// The QUIC endpoint that clients connect to.
    endpoint: quic::Endpoint,
    /// The tasks that watch metad, accept clients and close idle ranges.
    tasks: JoinSet<()>,
    /// Serves `/metrics`, `/healthz` and `/status` until it is dropped.
    metrics: MetricsServer,
    kafka: Option<KafkaConfig>,
    kafka_connections: Option<Connections>,
    _background: BackgroundRuntime,
}

impl Server {
    /// Binds the sockets and starts serving. It does not wait for metad: clients get `Unavailable`
    /// until the first update arrives. Errors name the setting and the remedy.
    pub async fn start(config: RouterConfig) -> anyhow::Result<Server> {
        let tls = TlsMaterial::load(&config.tls)?;
        let metad = MetaClient::new(&config.metad, &tls, &config.grpc, Default::default())?;
        let updates = Box::pin(metad.watch(0, &config.name));
        let max_age = Duration::from_millis(config.access.max_age_ms);
        let mut server = Server::assemble(config, tls, metad.cluster().clone(), updates).await?;
        server
            .router
            .join_cluster(metad, max_age, &mut server.tasks);
        Ok(server)
    }

    /// Waits until the cluster was bootstrapped again. The chains that this router knows are then
    /// wrong, so the caller must replace it with a new one.
    pub async fn bootstrapped_again(&self) {
        let Some(metad) = self.router.metad() else {
            return std::future::pending().await;
        };
        let lineage = metad.bootstrapped_again().await.lineage;
        tracing::warn!(%lineage, "the cluster was bootstrapped again; starting again");
    }

    /// Waits until metad refuses this release, and returns why. The router must then stop.
    pub async fn refused(&self) -> String {
        match self.router.metad() {
            Some(metad) => metad.release_refused().await,
            None => std::future::pending().await,
        }
    }

    /// Like `start`, with loaded certificates, and with `cluster` and `updates` in place of metad.
    /// For Kafka clients, such a router is the only broker. It evicts no clients when memory is
    /// short, because other services may share its process.
    pub async fn start_with(
        config: RouterConfig,
        tls: TlsMaterial,
        cluster: KnownCluster,
        updates: impl Stream<Item = MetaUpdate> + Send + Unpin + 'static,
    ) -> anyhow::Result<Server> {
        let server = Server::assemble(config, tls, cluster, Box::pin(updates)).await?;
        if let Some(list) = server.router.brokers() {
            list.register_alone();
        }
        Ok(server)
    }

    async fn assemble(
        mut config: RouterConfig,
        tls: TlsMaterial,
        cluster: KnownCluster,
        updates: BoxStream<'static, MetaUpdate>,
    ) -> anyhow::Result<Server> {
        if config.zone.contains([',', ' ']) {
            let remedy = "rename it, or have consumers set `client.rack`";
            let zone = &config.zone;
            tracing::warn!(
                zone,
                "no client id can name a zone with a comma or a space: {remedy}"
            );
        }
        let registry = Registry::new("router");
        let issuer = config.oidc.as_ref().map(|it| Issuer::new(it, &registry));
        let issuer = issuer.transpose().map_err(anyhow::Error::msg)?;
        let bind = |kafka| Listener::bind(kafka, issuer.is_some(), &tls, &config.tls, &registry);
        let kafka_listener = config.kafka.as_mut().map(bind).transpose()?;
        let RouterConfig { quic, limits, .. } = &config;
        let tls = tls.with_greetings();
        // One stream carries the greeting, and one the heartbeats of another router.
        let listening = quic::QuicConfig {
            max_uni_streams: 2,
            ..quic.clone()
        };
        let takes_logins = config
            .logins
            .iter()
            .any(|it| *it != LoginMethod::Certificate);
        let listening_tls = match takes_logins {
            true => tls.taking_logins()?,
            false => tls.clone(),
        };
        let endpoint = quic::endpoint(config.listen, &listening_tls, &listening)?;
        let dialer = |role: Role, config: &QuicConfig| {
            quic::client_endpoint(&tls, config).map(|endpoint| Dialer {
                cluster: cluster.clone(),
                endpoint,
                tls: tls.clone(),
                role,
            })
        };
        let tail_quic = quic.with_independent_streams(limits.tail_window_bytes);
        let (runtimes, _background) = Runtimes::start()?;
        let setup = Setup {
            name: config.name.clone(),
            zone: config.zone.clone(),
            addr: config.addr(),
            limits: limits.clone(),
            registration: config.registration(),
            issuer,
            dialer: dialer(Role::Segd, quic)?,
            tail_dialer: dialer(Role::Segd, &tail_quic)?,
            bulk_dialer: bulk::Dialer {
                cluster: cluster.clone(),
                tls: tls.clone(),
                config: tail_quic,
            },
            runtimes,
            open_timeout: quic.open_timeout(),
        };
        let router = Router::new(setup, &registry);
        let acceptor = Acceptor::guarded(endpoint.clone(), &tls, quic.handshake_timeout());
        registry.show_handshakes(acceptor.failures());
        registry.show_udp();
        registry.show_traces();
        registry.show_certificates(CertWatch::start(&tls, &config.tls));
        let (shown, checked) = (router.clone(), router.clone());
        let health = || Ok("ok".to_owned());
        let ready = move || checked.readiness();
        let describe = move || shown.status();
        let metrics =
            serve_health(config.metrics_listen, registry, health, ready, describe).await?;

        let mut tasks = JoinSet::new();
        router.start(updates, &mut tasks);
        if let Some(list) = router.brokers() {
            tasks.spawn(seamlog_work::task(dial_peers(
                list,
                dialer(Role::Router, quic)?,
            )));
        }
        let kafka_connections = kafka_listener.as_ref().map(Listener::connections);
        if let Some(listener) = kafka_listener {
            tasks.spawn(seamlog_work::task(
                listener.run(router.service(), router.coordinators()),
            ));
        }
        let native = NativeListener {
            greeter: Greeter::new(cluster, &acceptor, quic.handshake_timeout()),
            logins: Logins::new(router.service(), config.logins.clone(), acceptor.failures()),
            coordinators: router.coordinators(),
            config: listening,
        };
        tasks.spawn(seamlog_work::task(native.accept_all(acceptor)));
        let listen = endpoint.local_addr()?;
        tracing::info!(%listen, metrics = %metrics.local_addr(), "serving");
        Ok(Server {
            router,
            endpoint,
            tasks,
            metrics,
            kafka: config.kafka,
            kafka_connections,
            _background,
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
        Some(self.kafka.as_ref()?.listen)
    }

    /// Like [`Self::kafka_addr`], for the further listener `name`.
    pub fn kafka_listener_addr(&self, name: &str) -> Option<SocketAddr> {
        Some(self.kafka.as_ref()?.listeners.get(name)?.listen)
    }

    /// Returns the bound address of `/metrics` and `/status`.
    pub fn metrics_addr(&self) -> SocketAddr {
        self.metrics.local_addr()
    }

    /// Stops taking clients and appends, waits up to `limits.drain_ms` for the outstanding answers,
    /// and closes all connections. Those of Kafka consumers go last.
    pub async fn shutdown(mut self) {
        self.router.shutdown(&mut self.tasks).await;
        self.endpoint.close(quic::code::SHUTDOWN, b"router stops");
        if let Some(connections) = &self.kafka_connections {
            connections.hand_over().await;
        }
    }
}
