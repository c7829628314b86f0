//! Writes the settings files of the processes and clients. Starting or growing the cluster
//! overwrites them.

use crate::bucket::{BACKUP_MS, SPARE_MS};
use crate::files::{cannot, read_toml, write_toml};
use crate::relay::{LinkConfig, RelayConfig};
use crate::{Lab, LabRole, Service, Topology, access, netns, topology::EtcdTable};
use anyhow::{Context, Result};
use seamlog::unstable::{DevConfig, QuicConfig, TopicConfig};
use seamlog::{ClientConfig, Peer, TlsPaths};
use seamlog_transport::pki::DevCa;
use serde::Serialize;
use std::{net::SocketAddr, path::PathBuf};

/// Loopback carries large packets, which double the throughput.
const LOOPBACK_MTU: u16 = 6500;

/// The settings file of a service; docs/reference/settings.md explains the keys. A key that the
/// service's role does not have is `None` and is left out.
#[derive(Serialize)]
struct ServiceFile {
    /// For metad and segd, as is `data_dir`.
    id: Option<u32>,
    name: String,
    listen: SocketAddr,
    /// For segd and routers: the failure domain.
    zone: Option<String>,
    data_dir: Option<PathBuf>,
    metrics_listen: SocketAddr,
    tls: TlsPaths,
    /// For metad: all members, itself included.
    members: Option<Vec<MetadMember>>,
    /// For metad: the admin and the initial ACLs.
    access: Option<toml::Table>,
    /// For metad, if its log is in etcd.
    etcd: Option<EtcdTable>,
    /// For segd and routers: the metad members to dial.
    metad: Option<Vec<Peer>>,
    /// For segd and routers: a larger packet size.
    quic: Option<QuicConfig>,
    /// For segd on a disk that can fail: a small journal and early syncs.
    limits: Option<toml::Table>,
    /// With a bucket: its URL for segd, and frequent backups for metad.
    bucket: Option<toml::Table>,
    /// For metad with a bucket: nodes soon delete the copies that they need not keep.
    repair: Option<toml::Table>,
    /// For routers.
    kafka: Option<KafkaTable>,
}

#[derive(Serialize)]
struct KafkaTable {
    listen: SocketAddr,
    /// Always `none`: only this machine reaches loopback and the cluster's network namespaces.
    auth: &'static str,
    /// Set only if the cluster has too few nodes for the default.
    replicas: Option<u32>,
}

#[derive(Serialize)]
struct MetadMember {
    id: u32,
    name: String,
    /// The address of the relay, the proxy that delays connections to this member.
    addr: SocketAddr,
}

impl Lab {
    /// Writes the settings of every process, and creates missing certificates and data directories.
    pub(crate) fn write_service_files(&self, topology: &Topology) -> Result<()> {
        let ca = DevCa::open(self.pki_dir())?;
        for (name, role) in topology.certificate_holders() {
            let paths = ca.paths(&name);
            if !(paths.cert.is_file() && paths.key.is_file()) {
                ca.issue(&name, role)?;
            }
        }
        for service in &topology.services {
            let file = self.service_file(topology, service, &ca);
            if let Some(dir) = &file.data_dir {
                std::fs::create_dir_all(dir).context(cannot("create", dir))?;
            }
            write_toml(&self.config_file(&file.name), &file)?;
            self.apply_overrides(topology, service)?;
        }
        if topology.has_relay() {
            let links = topology.of(LabRole::Metad).map(|member| LinkConfig {
                name: member.name(),
                listen: member.dial_addr(),
                target: member.listen,
            });
            let rtt_file = self.rtt_file();
            let links = links.collect();
            write_toml(&self.config_file("relay"), &RelayConfig { rtt_file, links })?;
        }
        Ok(())
    }

    fn service_file(&self, topology: &Topology, service: &Service, ca: &DevCa) -> ServiceFile {
        let is_metad = service.role == LabRole::Metad;
        let has_data = service.role != LabRole::Router;
        let members = topology.of(LabRole::Metad).map(|member| MetadMember {
            id: member.id,
            name: member.name(),
            addr: member.dial_addr(),
        });
        // A 24 MiB journal drops entries within seconds. Faults then test that the segment files
        // survive without it, and a full disk is noticed soon.
        let small_journal = toml::toml! {
            journal_file_bytes = 25_165_824
            sync_age_ms = 500
        };
        let metad_file = || {
            let mut members = topology.of(LabRole::Metad);
            members.find_map(|it| read_toml::<toml::Table>(&self.config_file(&it.name())).ok())
        };
        let nodes = topology.count(LabRole::Segd);
        let table = |key: &str, value| toml::Table::from_iter([(key.to_owned(), value)]);
        let millis = |ms: u64| toml::Value::Integer(ms as i64);
        let url = topology.bucket.clone().filter(|_| has_data);
        ServiceFile {
            id: has_data.then_some(service.id),
            name: service.name(),
            listen: service.listen,
            zone: service.zone.clone(),
            data_dir: has_data.then(|| self.data_dir(&service.name())),
            metrics_listen: service.metrics,
            tls: ca.paths(&service.name()),
            members: is_metad.then(|| members.collect()),
            access: is_metad.then(|| access::settings(metad_file().as_ref())),
            etcd: topology.etcd.clone().filter(|_| is_metad),
            metad: (!is_metad).then(|| peers(topology, LabRole::Metad)),
            quic: (!is_metad).then(quic),
            limits: (service.role == LabRole::Segd && service.disk).then_some(small_journal),
            repair: (is_metad && url.is_some()).then(|| table("spare_ms", millis(SPARE_MS))),
            bucket: url.map(|url| match is_metad {
                true => table("backup_ms", millis(BACKUP_MS)),
                false => table("url", url.into()),
            }),
            kafka: service.kafka.map(|listen| KafkaTable {
                listen,
                auth: "none",
                replicas: (nodes < u32::from(TopicConfig::default().replicas)).then_some(nodes),
            }),
        }
    }

    /// Returns the settings for a client of the cluster, derived from the stored topology.
    pub fn client_config(&self) -> Result<ClientConfig> {
        let topology = self.topology()?;
        let tls = DevCa::load(self.pki_dir())?.paths(access::CLIENT);
        let routers = peers(&topology, LabRole::Router);
        let mut config = ClientConfig::new(routers, peers(&topology, LabRole::Metad), tls);
        config.quic = quic();
        config.dev = Some(DevConfig {
            dir: Some(self.root.clone()),
            metad_rtt_file: topology.has_relay().then(|| self.rtt_file()),
            netns: topology.netns.as_deref().map(netns::hub_path),
        });
        Ok(config)
    }

    /// Writes `client.toml`. Call it only when the services are ready for clients.
    pub(crate) fn write_client_file(&self) -> Result<()> {
        write_toml(&self.client_file(), &self.client_config()?)
    }
}

fn quic() -> QuicConfig {
    QuicConfig {
        max_mtu: LOOPBACK_MTU,
        ..QuicConfig::default()
    }
}

fn peers(topology: &Topology, role: LabRole) -> Vec<Peer> {
    let peer = |service: &Service| Peer {
        name: service.name(),
        addr: service.dial_addr().to_string(),
    };
    topology.of(role).map(peer).collect()
}
