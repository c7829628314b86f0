//! Adds and removes metad members, segd nodes and routers under load. New services are ready before
//! `client.toml` names them. A node stops only after metad has moved all its copies to other nodes.

use crate::{Lab, LabRole, Progress, Service, Topology, files, ready};
use crate::{files::write_toml, lifecycle::stop_all, topology::COUNT_MAX};
use anyhow::{Context, Result, bail};
use seam_ops::{drain, removal};
use seamlog_transport::pki::DevCa;

/// The desired number of services of one role. Parses from text such as `segd=7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScaleTarget {
    Metad(u32),
    Segd(u32),
    Router(u32),
}

impl std::str::FromStr for ScaleTarget {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let (role, count) = text.split_once('=').context("write ROLE=COUNT: segd=7")?;
        let count = count.parse().context("the count must be a whole number")?;
        match (role, count) {
            ("segd", 1..=COUNT_MAX) => Ok(Self::Segd(count)),
            ("router", 1..=COUNT_MAX) => Ok(Self::Router(count)),
            ("metad", 1..=COUNT_MAX) => Ok(Self::Metad(count)),
            ("metad" | "segd" | "router", _) => {
                bail!("{role} must be 1 to {COUNT_MAX}, not {count}")
            }
            _ => bail!("cannot scale {role:?}: scale metad, segd or router"),
        }
    }
}

/// What [`Lab::scale`] changed.
#[derive(Debug, Default, serde::Serialize)]
pub struct ScaleReport {
    /// The names of the new services.
    pub added: Vec<String>,
    /// The names of the removed services. Their data and certificates are deleted.
    pub removed: Vec<String>,
}

impl Lab {
    /// Applies `targets` in order to the running cluster. Shrinking removes the newest services,
    /// and fails if a topic would have fewer nodes than replicas. A failed growth is undone, except
    /// one of metad. Earlier targets stay applied.
    pub async fn scale(&self, targets: &[ScaleTarget], progress: &Progress) -> Result<ScaleReport> {
        let _lock = self.lock()?;
        let mut report = ScaleReport::default();
        for target in targets {
            let (role, count) = match *target {
                ScaleTarget::Metad(count) => {
                    self.scale_members(count, &mut report, progress).await?;
                    continue;
                }
                ScaleTarget::Segd(count) => (LabRole::Segd, count),
                ScaleTarget::Router(count) => (LabRole::Router, count),
            };
            let old = self.topology()?;
            let mut new = old.clone();
            if count > old.count(role) {
                new.grow(self, role, count)?;
                let added = &new.services[old.services.len()..];
                if let Err(error) = self.add(&new, added, progress).await {
                    stop_all(&self.processes_of(added))?;
                    write_toml(&self.topology_file(), &old)?;
                    return Err(error);
                }
                report.added.extend(added.iter().map(Service::name));
            } else if count < old.count(role) {
                let surplus: Vec<_> = old.of(role).skip(count as usize).cloned().collect();
                if role == LabRole::Segd {
                    self.move_copies_off(&surplus, progress).await?;
                }
                self.delete_services(&surplus)?;
                for router in surplus.iter().filter(|one| one.kafka.is_some()) {
                    self.operator()?.remove_router(&router.name()).await?;
                }
                let names = surplus.iter().rev().map(Service::name);
                report.removed.extend(names);
            }
        }
        Ok(report)
    }

    /// Stores `topology`, starts its `added` services and waits until they are ready.
    async fn add(&self, topology: &Topology, added: &[Service], progress: &Progress) -> Result<()> {
        write_toml(&self.topology_file(), topology)?;
        self.write_service_files(topology)?;
        self.create_network(topology)?;
        let started = self.processes_of(added);
        started.iter().try_for_each(|process| process.start())?;
        let probe = self.probe()?;
        probe
            .await_ready(&started, ready::TIMEOUT, progress)
            .await?;
        self.write_client_file()
    }

    /// Waits until metad has moved all copies off the segd node `name`, running or not. Then stops
    /// it, and deletes its data and certificate. Fails if a topic would have too few nodes.
    pub async fn remove_node(&self, name: &str, progress: &Progress) -> Result<()> {
        let _lock = self.lock()?;
        let topology = self.topology()?;
        let node = topology.of(LabRole::Segd).find(|node| node.name() == name);
        let node = std::slice::from_ref(node.context(format!("there is no node {name:?}"))?);
        self.move_copies_off(node, progress).await?;
        self.delete_services(node)
    }

    /// Waits until metad has removed `nodes`. Fails at once if too few others would stay.
    async fn move_copies_off(&self, nodes: &[Service], progress: &Progress) -> Result<()> {
        let ids: Vec<_> = nodes.iter().map(|node| node.id).collect();
        let admin = self.operator()?;
        let mut staying = admin.list_nodes().await?;
        staying.retain(|node| !node.leaving && !ids.contains(&node.id));
        drain::ensure_enough_nodes(&admin.list_topics().await?, staying.len())?;
        removal::order(&admin, &ids).await?;
        Ok(removal::wait(&admin, &ids, progress).await?)
    }

    /// Takes `services` out of the topology, stops them, and deletes their data and certificates. A
    /// later service of the same name then starts empty, with a certificate of the current CA.
    pub(crate) fn delete_services(&self, services: &[Service]) -> Result<()> {
        let mut topology = self.topology()?;
        topology
            .services
            .retain(|service| !services.contains(service));
        write_toml(&self.topology_file(), &topology)?;
        self.write_client_file()?;
        stop_all(&self.processes_of(services))?;
        let ca = DevCa::load(self.pki_dir())?;
        for name in services.iter().map(Service::name) {
            self.delete_data(&name)?;
            files::remove(&ca.paths(&name).cert)?;
            files::remove(&ca.paths(&name).key)?;
        }
        Ok(())
    }
}
