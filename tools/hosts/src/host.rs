//! One machine of the plan in `hosts.toml`, and the processes that it runs.

use crate::error::{Result, require};
use crate::{MAX_NODES_PER_HOST, Slot, Tier};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};

/// A machine, with at most one member of metad and one router, and a node for each disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The DNS name or the IP address at which the other machines and the clients reach it.
    pub name: String,
    /// The failure domain of its nodes and its router. Without one, the host is its own zone.
    pub zone: Option<String>,
    /// The number of its process in each tier, from 1.
    pub runs: BTreeMap<Tier, u16>,
    /// Its nodes beside the one in `runs`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) more_nodes: Vec<MoreNode>,
}

/// A further node of a host. It keeps its disk when the operator removes another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoreNode {
    /// Counts the host's disks; the node in `runs` has the first.
    pub disk: u16,
    /// The node's number in the cluster.
    pub segd: u16,
}

/// One server of a plan.
#[derive(Clone, Copy, Debug)]
pub struct Process<'a> {
    pub host: &'a Host,
    pub slot: Slot,
    pub number: u16,
}

impl Process<'_> {
    /// Returns the name in its certificate, such as `segd-3`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.slot.tier, self.number)
    }

    /// Returns the `host:port` that others dial.
    pub fn addr(&self) -> String {
        self.host.addr(self.slot.port())
    }
}

impl Host {
    pub fn processes(&self) -> impl Iterator<Item = Process<'_>> {
        let first = self.runs.iter().map(|(&tier, &number)| (tier, 1, number));
        let more = self
            .more_nodes
            .iter()
            .map(|node| (Tier::Segd, node.disk, node.segd));
        first.chain(more).map(move |(tier, index, number)| Process {
            host: self,
            slot: Slot { tier, index },
            number,
        })
    }

    /// Returns the zone in the settings of its nodes.
    pub fn zone_or_name(&self) -> &str {
        self.zone.as_deref().unwrap_or(&self.name)
    }

    /// Returns the file name of its archive.
    pub fn archive(&self) -> String {
        format!("{}.tar", self.name)
    }

    pub(crate) fn addr(&self, port: u16) -> String {
        match self.is_ipv6() {
            true => format!("[{}]:{port}", self.name),
            false => format!("{}:{port}", self.name),
        }
    }

    pub(crate) fn is_ipv6(&self) -> bool {
        self.name.parse::<Ipv6Addr>().is_ok()
    }

    pub(crate) fn check(&self) -> Result<()> {
        let name = &self.name;
        require(
            is_dialable(name),
            format!(
                "other machines cannot dial {name:?}; give a DNS name or an IP address, without \
                 a user or a port"
            ),
        )?;
        require(
            crate::clients::ALL.iter().all(|client| name != client.stem),
            format!("{name}.tar is a client's archive; give that host's full name or its address"),
        )?;
        require(
            self.zone.as_deref().is_none_or(is_word),
            format!("the zone of {name} is invalid; use 1 to 63 letters, digits, '-', '_' or '.'"),
        )?;
        let mut disks = BTreeSet::new();
        for MoreNode { disk, segd } in &self.more_nodes {
            require(
                (2..=MAX_NODES_PER_HOST).contains(disk) && disks.insert(disk),
                format!("give segd-{segd} a disk of its own, from 2 to {MAX_NODES_PER_HOST}"),
            )?;
        }
        require(
            self.processes().next().is_some(),
            format!("{name} would run nothing; leave it out, or name it for a tier"),
        )
    }
}

fn is_word(text: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=63).contains(&text.len()) && text.chars().all(allowed) && !text.starts_with('-')
}

fn is_dialable(host: &str) -> bool {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return !(ip.is_unspecified() || ip.is_loopback() || ip.is_multicast());
    }
    let is_mistyped_ip = host.chars().all(|c| c.is_ascii_digit() || c == '.');
    // The name of the archive must fit into a file name.
    host.len() <= 240 && host.split('.').all(is_word) && !is_mistyped_ip && host != "localhost"
}
