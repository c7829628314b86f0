//! The services of a local cluster, with their addresses and failure domains. The topology is
//! stored in `cluster.toml`, and all settings files derive from it. It does not say what runs.

use crate::{Lab, SettingOverride, files, netns, ports};
use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use std::{fmt, net::SocketAddr};

/// The version of `cluster.toml`. Other versions are refused.
const FORMAT: u32 = 1;
/// Most services of one role, and most failure domains.
pub const COUNT_MAX: u32 = 64;

/// The program that a process runs. Processes start in this order and stop in reverse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LabRole {
    /// Serves one service's data directory as a disk that can be made to fail.
    Baddisk,
    /// Delays the connections to metad.
    Relay,
    Metad,
    Segd,
    Router,
    /// `seam console`, which is a client of the cluster.
    Console,
}

impl fmt::Display for LabRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// One metad member, segd node or router.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// Unique within the role, from 1.
    pub id: u32,
    pub role: LabRole,
    /// metad only: the address that peers dial, which the relay (a delaying proxy) forwards to
    /// `listen`. Equal to `listen` in a cluster without a relay.
    pub relay: Option<SocketAddr>,
    /// segd and routers only: the failure domain.
    pub zone: Option<String>,
    /// The gRPC address of metad, or the QUIC address of segd and routers.
    pub listen: SocketAddr,
    /// The HTTP address of `/metrics`.
    pub metrics: SocketAddr,
    /// Routers only: the address for Kafka clients. Release 0.1.0 made clusters without it.
    pub kafka: Option<SocketAddr>,
    /// The name of the service's own network namespace, if it has one.
    pub netns: Option<String>,
    /// Whether a baddisk process serves the data directory.
    #[serde(default)]
    pub disk: bool,
}

impl Service {
    /// The name of the process and of its certificate, such as `segd-3`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.role, self.id)
    }

    /// The address that peers dial: the relay's for metad, otherwise `listen`.
    pub(crate) fn dial_addr(&self) -> SocketAddr {
        self.relay.unwrap_or(self.listen)
    }
}

/// What to create. An unset option means the default for a new cluster, and "as it is" for an
/// existing one.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ClusterOptions {
    /// Number of metad members; must be odd [default: 3].
    #[arg(long, value_name = "N")]
    pub metad: Option<u32>,
    /// Number of segd nodes [default: 5].
    #[arg(long, value_name = "N")]
    pub segd: Option<u32>,
    /// Number of routers [default: 3].
    #[arg(long, value_name = "N")]
    pub router: Option<u32>,
    /// Number of failure domains that nodes and routers are spread over [default: 3].
    #[arg(long, value_name = "N")]
    pub zones: Option<u32>,
    /// Let a new cluster serve Kafka clients on any free port, and leave port 9092 to others.
    #[arg(long)]
    pub any_kafka_port: bool,
    /// Give each service its own network namespace, for `seam dev cut` and `loss`. Needs root.
    #[arg(long)]
    pub netns: bool,
    /// Put each data directory on a disk that can fail, for `seam dev disk` and `power-loss`. Needs
    /// root.
    #[arg(long)]
    pub disks: bool,
    /// Keep metad's log in the etcd cluster with these comma-separated endpoints, under a new key
    /// prefix. `seam dev down --wipe` does not delete the keys.
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub etcd: Vec<String>,
    /// Give the nodes a bucket: a folder, or a URL such as s3://NAME with credentials from the
    /// environment [default: the folder `bucket` in the cluster's directory]. The cluster keeps it.
    #[arg(long, value_name = "FOLDER|URL")]
    pub bucket: Option<Option<String>>,
    /// Change a setting of all services of a role, such as segd.limits.cache_bytes=16MiB. Can be
    /// repeated. For a stopped cluster, these flags replace all earlier changes.
    #[arg(long, value_name = "ROLE.KEY=VALUE")]
    pub set: Vec<SettingOverride>,
}

/// The contents of `cluster.toml`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topology {
    /// The version of the file's format.
    format: u32,
    /// The number of failure domains, which are named `rack-1`, `rack-2` and so on.
    zones: u32,
    /// The name prefix of the cluster's network namespaces. `None` if it runs on loopback.
    pub netns: Option<String>,
    /// Whether metad and segd store their data on disks that can be made to fail.
    #[serde(default)]
    pub disks: bool,
    /// The URL of the nodes' bucket, if they have one.
    pub bucket: Option<String>,
    /// `None` if the metad members replicate their log themselves.
    pub(crate) etcd: Option<EtcdTable>,
    /// Changes to the services' settings, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) overrides: Vec<SettingOverride>,
    /// In order of creation. The relay and the disks are not services.
    #[serde(rename = "node")]
    pub services: Vec<Service>,
}

/// The `[etcd]` table of metad's settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct EtcdTable {
    endpoints: Vec<String>,
    /// A random key prefix, so that clusters can share one etcd.
    prefix: String,
}

impl Lab {
    /// Reads `cluster.toml`. Fails if the directory holds no cluster.
    pub fn topology(&self) -> Result<Topology> {
        let path = self.topology_file();
        ensure!(path.try_exists().unwrap_or(true), self.no_cluster());
        let topology @ Topology { format, .. } = files::read_toml(&path)?;
        ensure!(
            format == FORMAT,
            "{path:?} has format {format}, not {FORMAT}: `seam dev down --wipe`, then `seam dev up`"
        );
        Ok(topology)
    }
}

impl Topology {
    /// Validates `options` and lays out a new cluster on free ports, which it reserves for `lab`.
    pub(crate) fn plan(lab: &Lab, options: &ClusterOptions) -> Result<Self> {
        let count = |flag: &str, option: Option<u32>, default| match option.unwrap_or(default) {
            count @ 1..=COUNT_MAX => Ok(count),
            count => bail!("--{flag} must be 1 to {COUNT_MAX}, not {count}"),
        };
        let members = count("metad", options.metad, 3)?;
        ensure!(
            members % 2 == 1,
            "--metad must be odd: {members} members survive no more failures than one fewer"
        );
        let hub = format!("//{}:", netns::CLIENT_IP);
        ensure!(
            !options.netns || options.etcd.iter().all(|url| url.contains(&hub)),
            "with --netns, etcd must run in the cluster's network: pass --etcd http:{hub}2379, \
             and start etcd with `seam dev exec` while this command waits"
        );
        let mut topology = Topology {
            format: FORMAT,
            zones: count("zones", options.zones, 3)?,
            netns: options.netns.then(netns::new_prefix),
            disks: options.disks,
            bucket: None,
            etcd: (!options.etcd.is_empty()).then(|| EtcdTable {
                endpoints: options.etcd.clone(),
                prefix: format!("/seamlog/dev-{:016x}", rand::random::<u64>()),
            }),
            overrides: options.set.clone(),
            services: Vec::new(),
        };
        topology.grow(lab, LabRole::Metad, members)?;
        topology.grow(lab, LabRole::Segd, count("segd", options.segd, 5)?)?;
        topology.grow(lab, LabRole::Router, count("router", options.router, 3)?)?;
        topology.add_kafka_addrs(lab, !options.any_kafka_port)?;
        Ok(topology)
    }

    /// Says how this cluster was made if that contradicts `options`, such as "with --segd 4".
    pub(crate) fn conflict_with(&self, options: &ClusterOptions) -> Option<String> {
        for (flag, option, count) in [
            ("metad", options.metad, self.count(LabRole::Metad)),
            ("segd", options.segd, self.count(LabRole::Segd)),
            ("router", options.router, self.count(LabRole::Router)),
            ("zones", options.zones, self.zones),
        ] {
            if option.is_some_and(|option| option != count) {
                return Some(format!("with --{flag} {count}"));
            }
        }
        let same_etcd = self.etcd.iter().any(|etcd| etcd.endpoints == options.etcd);
        let features = [
            ("--netns", options.netns && self.netns.is_none()),
            ("--disks", options.disks && !self.disks),
            ("this --etcd", !options.etcd.is_empty() && !same_etcd),
        ];
        let (flag, _) = features.iter().find(|(_, is_missing)| *is_missing)?;
        Some(format!("without {flag}"))
    }

    /// Appends services of `role`, each with the lowest free id, until the role has `total`.
    pub(crate) fn grow(&mut self, lab: &Lab, role: LabRole, total: u32) -> Result<()> {
        let mut taken = self.addresses();
        while self.count(role) < total {
            let id = (1..=COUNT_MAX).find(|id| self.of(role).all(|service| service.id != *id));
            let id = id.context(format!("more than {COUNT_MAX} {role} services"))?;
            let prefix = self.netns.as_ref();
            let mut address = |port| match prefix {
                Some(_) => Ok(netns::address(role, id, port)),
                None => ports::take(lab, &mut taken),
            };
            let relay = (role == LabRole::Metad).then(|| address(netns::LISTEN_PORT));
            self.services.push(Service {
                id,
                role,
                relay: relay.transpose()?,
                zone: matches!(role, LabRole::Segd | LabRole::Router)
                    .then(|| format!("rack-{}", (id - 1) % self.zones + 1)),
                listen: address(netns::LISTEN_PORT)?,
                metrics: address(netns::METRICS_PORT)?,
                kafka: None,
                netns: prefix.map(|prefix| format!("{prefix}-{role}-{id}")),
                disk: self.disks && role != LabRole::Router,
            });
        }
        if !self.kafka_addrs().is_empty() {
            self.add_kafka_addrs(lab, false)?;
        }
        Ok(())
    }

    /// The services of one role, oldest first.
    pub fn of(&self, role: LabRole) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(move |one| one.role == role)
    }

    /// The number of services of one role.
    pub(crate) fn count(&self, role: LabRole) -> u32 {
        self.of(role).count() as u32
    }

    /// Every address that a service or the relay listens on, except Kafka's usual one, which
    /// the cluster gives up if it is taken.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        let of = |one: &Service| {
            let kafka = one.kafka.filter(|addr| *addr != crate::kafka::USUAL_ADDR);
            [one.relay, Some(one.listen), Some(one.metrics), kafka]
        };
        self.services.iter().flat_map(of).flatten().collect()
    }

    /// Whether peers reach metad through the relay. With network namespaces they dial it directly.
    pub(crate) fn has_relay(&self) -> bool {
        self.netns.is_none()
    }
}
