//! Remembers on which host each node runs. A node names it at the start of each session, so nothing
//! is replicated, and a new leader knows a node's host before it can place a segment there.

use super::Nodes;
use crate::location::HostId;
use crate::planner::Context;
use seamlog_wire::{Incarnation, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Hosts {
    of_node: BTreeMap<NodeId, Host>,
    /// The number that the next new host gets.
    next: u32,
}

/// Nodes share a host only within a zone. The nodes of a local cluster all have one host name, and
/// their zones stand for separate machines.
#[derive(Debug)]
struct Host {
    id: HostId,
    name: String,
    zone: String,
}

impl Hosts {
    pub fn forget(&mut self, node: NodeId) {
        self.of_node.remove(&node);
    }
}

impl Nodes {
    /// Records the host of the node's registered process, and ignores any other process.
    pub fn on_host(&mut self, cx: Context<'_>, node: NodeId, process: Incarnation, name: String) {
        let Some(view) = cx.meta.node(node).filter(|it| it.incarnation == process) else {
            return;
        };
        let Hosts { of_node, next } = &mut self.hosts;
        if name.is_empty() {
            of_node.remove(&node);
            return;
        }
        let zone = view.zone.clone();
        let known = of_node
            .values()
            .find(|it| it.name == name && it.zone == zone);
        let id = known.map_or(HostId(*next), |host| host.id);
        *next = next.wrapping_add(known.is_none().into());
        of_node.insert(node, Host { id, name, zone });
    }

    /// Returns the node's host, if the node has named it to this leader.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.hosts.of_node.get(&node).map(|host| host.id)
    }

    /// Like [`Self::host_of`], but returns the host's name.
    pub fn host_name(&self, node: NodeId) -> Option<&str> {
        self.hosts.of_node.get(&node).map(|host| &*host.name)
    }
}
