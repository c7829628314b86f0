//! The settings in `router.toml`, with their defaults and bounds.

use router_kafka_listener::KafkaConfig;
use router_service::{LoginMethod, OidcConfig, RouterLimits};
use seamlog_service::memory_limit::MIN_MEMORY_BYTES;
use seamlog_service::settings::{Mistakes, Settings};
use seamlog_transport::Role;
use seamlog_transport::config::{ROUTER_PORT, advertised};
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::meta_client::MetaMember;
use seamlog_transport::quic::QuicConfig;
use seamlog_transport::tls::TlsPaths;
use seamlog_wire::batch::MAX_BATCH_BYTES;
use seamlog_wire::routers::{KafkaListener, RouterRegistration};
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};

/// The longest name of a router's zone.
const MAX_ZONE_BYTES: usize = 255;

/// Settings of one router.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RouterConfig {
    /// The name in the router's certificate, such as `router-1`.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the certificate")))]
    pub name: String,
    /// The UDP address on which the router accepts QUIC connections from clients.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// The address for clients that do not list this router, and for other routers if this one
    /// serves Kafka clients: `host:port`, or a bare host or IP, which gets the port of `listen`. If
    /// unset, they dial `listen`, or the host of the Kafka address if `listen` is 0.0.0.0.
    pub advertise: Option<String>,
    /// Which of `"certificate"`, `"password"` and `"token"` the router takes from the clients at
    /// `listen`. A token needs the section `[oidc]`.
    #[serde(default = "default_logins")]
    pub logins: Vec<LoginMethod>,
    /// The zone in which the router runs, named as the nodes there name it. Clients can prefer the
    /// routers of their zone, and a router reads sealed segments from nodes in its own.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "the host name")))]
    pub zone: String,
    /// The TCP address that serves `/metrics`, `/healthz` and `/status` over plain HTTP.
    pub metrics_listen: SocketAddr,
    /// The router's certificate files.
    pub tls: TlsPaths,
    /// All members of the metadata cluster.
    pub metad: Vec<MetaMember>,
    /// The QUIC connections to clients and to segd nodes.
    #[serde(default)]
    pub quic: QuicConfig,
    /// The gRPC connections to metad.
    #[serde(default)]
    pub grpc: GrpcConfig,
    /// The router's size limits and timeouts.
    #[serde(default)]
    pub limits: RouterLimits,
    /// The listener for Kafka clients. If unset, there is none.
    pub kafka: Option<KafkaConfig>,
    /// The identity provider whose tokens log clients in. If unset, no listener takes a token.
    pub oidc: Option<OidcConfig>,
    /// How the router uses the cluster's ACLs.
    #[serde(default)]
    pub access: RouterAccess,
}

/// A router's table `[access]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RouterAccess {
    /// The router closes its clients while metad's leader has not confirmed its ACLs for this
    /// long: 1,000 to 86,400,000. With 0 it goes on with its last ACLs.
    pub max_age_ms: u64,
}

impl RouterConfig {
    /// Returns the address of the QUIC listener, or `None` if no setting names a host.
    pub(crate) fn addr(&self) -> Option<String> {
        if self.advertise.is_none() && self.listen.ip().is_unspecified() {
            return self.registration().map(|it| it.addr);
        }
        Some(advertised(self.advertise.as_deref(), self.listen))
    }

    /// Returns what the router tells metad, or `None` if it has no Kafka address.
    pub(crate) fn registration(&self) -> Option<RouterRegistration> {
        let mut listeners = Vec::new();
        for (name, listener) in self.kafka.as_ref()?.all_listeners() {
            let addr = listener.advertised();
            let (host, port) = addr.rsplit_once(':')?;
            listeners.push(KafkaListener {
                name: name.unwrap_or_default().to_owned(),
                host: host.trim_matches(['[', ']']).to_owned(),
                port: port.parse().ok()?,
            });
        }
        let first = listeners.remove(0);
        let first_addr = first.addr();
        let (host, _) = first_addr.rsplit_once(':')?;
        let default = self.listen.ip().is_unspecified().then_some(host);
        Some(RouterRegistration {
            name: self.name.clone(),
            addr: advertised(self.advertise.as_deref().or(default), self.listen),
            kafka_host: first.host,
            kafka_port: first.port,
            listeners,
        })
    }
}

fn default_logins() -> Vec<LoginMethod> {
    vec![LoginMethod::Certificate]
}

fn default_listen() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, ROUTER_PORT).into()
}

impl Settings for RouterConfig {
    const PLACEHOLDERS: &'static str = r#"
        name = "router-1"
        zone = "rack-1"
        listen = "0.0.0.0:7000"
        metrics_listen = "10.0.0.1:7200"
        metad = [{ name = "metad-1", addr = "10.0.0.1:7100" }]
        tls = { ca = "ca.crt", cert = "router-1.crt", key = "router-1.key" }
        oidc = { issuer = "https://id.example.com/realms/shop", audience = "seamlog" }
        [kafka]
        listen = "127.0.0.1:9092"
        tls = { cert = "kafka.crt", key = "kafka.key" }
        [kafka.listeners."*"]
        listen = "127.0.0.1:9094"
        tls = { cert = "kafka.crt", key = "kafka.key" }
    "#;

    const RETIRED: &'static [&'static str] = &[
        "limits.client_acks",
        "limits.node_wait_ms",
        "limits.tail_patience_ms",
        "limits.range_idle_ms",
    ];

    fn default_memory_bytes() -> usize {
        RouterLimits::default().memory_bytes
    }

    fn check(&self, mistakes: &mut Mistakes) {
        mistakes.require(
            "zone",
            (1..=MAX_ZONE_BYTES).contains(&self.zone.len()),
            "it must have 1 to 255 bytes; name the router's zone as the nodes there do",
        );
        mistakes.listen("listen", self.listen);
        mistakes.listen("metrics_listen", self.metrics_listen);
        if let Some(host) = self.advertise.as_deref() {
            mistakes.dialable("advertise", &advertised(Some(host), self.listen));
        }
        mistakes.tls(&self.tls, &self.name, Role::Router);
        mistakes.metad(&self.metad);
        mistakes.quic(&self.quic);
        mistakes.grpc(&self.grpc);
        LoginMethod::check(&self.logins, "logins", self.oidc.is_some(), mistakes);
        if let Some(kafka) = &self.kafka {
            kafka.check(&self.tls, self.oidc.is_some(), mistakes);
        }
        if let Some(oidc) = &self.oidc {
            oidc.check(mistakes);
        }
        if self.access.max_age_ms > 0 {
            mistakes.within(
                "access.max_age_ms",
                self.access.max_age_ms,
                1_000..=86_400_000,
            );
        }
        let limits = &self.limits;
        let (batch, window) = (limits.max_batch_bytes, limits.tail_window_bytes);
        let (batches, bytes) = (limits.range_inflight_batches, limits.memory_bytes);
        mistakes.within("limits.max_batch_bytes", batch, 1..=MAX_BATCH_BYTES);
        mistakes.within("limits.threads", limits.threads, 0..=1024);
        mistakes.within("limits.memory_bytes", bytes, MIN_MEMORY_BYTES..=1 << 50);
        mistakes.within("limits.tail_window_bytes", window, 64 << 10..=1 << 30);
        mistakes.positive("limits.range_inflight_batches", batches as u64);
        mistakes.positive("limits.append_deadline_ms", limits.append_deadline_ms);
        mistakes.positive("limits.query_ms", limits.query_ms);
        mistakes.positive("limits.tails", limits.tails as u64);
        mistakes.positive("limits.tail_stall_ms", limits.tail_stall_ms);
        mistakes.positive("limits.tail_silence_ms", limits.tail_silence_ms);
    }
}
