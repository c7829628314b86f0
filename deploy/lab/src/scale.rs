//! Adds and removes segd nodes and routers under load. New services are ready before `client.toml`
//! names them. Nodes are drained before they stop, and the last copy of a segment is never removed.

use crate::{Lab, LabRole, Progress, Service, Topology, drain, ready};
use crate::{files::write_toml, lifecycle::stop_all, topology::COUNT_MAX};
use anyhow::{Context, Result, bail};

/// The desired number of services of one role. Parses from text such as `segd=7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScaleTarget {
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
            ("segd" | "router", _) => bail!("{role} must be 1 to {COUNT_MAX}, not {count}"),
            ("metad", _) => bail!(
                "the number of metad members is fixed when a cluster is made: run \
                 `seam dev down --wipe`, then `seam dev up --metad {count}`"
            ),
            _ => bail!("cannot scale {role:?}: scale segd or router"),
        }
    }
}

/// What [`Lab::scale`] changed.
#[derive(Debug, Default, serde::Serialize)]
pub struct ScaleReport {
    /// The names of the new services.
    pub added: Vec<String>,
    /// The names of the removed services. Their data directories stay.
    pub removed: Vec<String>,
    /// The number of segments that lost a replica with the removed nodes.
    #[serde(rename = "thinned_segments")]
    pub under_replicated_segments: usize,
}

impl Lab {
    /// Applies `targets` in order to the running cluster. Shrinking removes the newest services,
    /// and fails if a topic would have fewer nodes than replicas. A failed growth is undone, but
    /// earlier targets stay applied.
    pub async fn scale(&self, targets: &[ScaleTarget], progress: &Progress) -> Result<ScaleReport> {
        let _lock = self.lock()?;
        let mut report = ScaleReport::default();
        for target in targets {
            let (role, count) = match *target {
                ScaleTarget::Segd(count) => (LabRole::Segd, count),
                ScaleTarget::Router(count) => (LabRole::Router, count),
            };
            let old = self.topology()?;
            let mut new = old.clone();
            if count > old.count(role) {
                new.grow(role, count)?;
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
                    report.under_replicated_segments +=
                        self.drain(&surplus, count, progress).await?;
                }
                new.services.retain(|service| !surplus.contains(service));
                write_toml(&self.topology_file(), &new)?;
                self.write_client_file()?;
                stop_all(&self.processes_of(&surplus))?;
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
        let admin = probe.client.admin();
        // metad still lists a node as draining if an earlier node with the same id was removed.
        for node in added.iter().filter(|service| service.role == LabRole::Segd) {
            let known = admin.list_nodes().await?;
            if known.iter().any(|known| known.id == node.id) {
                admin.drain_node(node.id, false).await?;
            }
        }
        probe
            .await_ready(&started, ready::TIMEOUT, progress)
            .await?;
        self.write_client_file()
    }

    /// Drains `nodes` if `staying` other nodes are enough. Returns how many segments keep a replica
    /// on the drained nodes.
    async fn drain(&self, nodes: &[Service], staying: u32, progress: &Progress) -> Result<usize> {
        let ids: Vec<_> = nodes.iter().map(|node| node.id).collect();
        let admin = self.probe()?.client.admin();
        let topics = admin.list_topics().await?;
        drain::ensure_enough_nodes(&topics, staying as usize)?;
        drain::ensure_copies_stay(&topics, &ids)?;
        drain::run(&admin, &ids, progress).await?;
        Ok(drain::segments_on(&admin.list_topics().await?, &ids))
    }
}
