//! Decides whether this router is ready (ADR 52).

use crate::cluster::nodes::NodeConnections;
use crate::cluster::state::Cluster;
use crate::tenants::state::Tenants;
use seamlog_service::ready::Readiness;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub struct ReadyCheck {
    pub cluster: Arc<Cluster>,
    pub tenants: Arc<Tenants>,
    /// Set once [`Self::readiness`] has said yes.
    pub was_ready: AtomicBool,
}

impl ReadyCheck {
    /// A router is ready from when it has first reached all live nodes until it stops. Otherwise
    /// one lost node would take all routers out of their load balancer. It is not ready while its
    /// ACLs are too old.
    pub fn readiness(&self) -> Readiness {
        if self.cluster.process.stop.is_cancelled() {
            return Err("this router is stopping".to_owned());
        }
        self.tenants
            .access
            .check_age()
            .map_err(|error| error.detail)?;
        if self.was_ready.load(Ordering::Relaxed) {
            return Ok(());
        }
        let chains = self.cluster.metadata.read();
        if chains.live_nodes().next().is_none() {
            return Err("this router waits for metad to name a live node".to_owned());
        }
        for node in chains.live_nodes() {
            let reaches = |links: &NodeConnections| links.is_connected(node.id);
            if !reaches(&self.cluster.nodes) || !reaches(&self.cluster.tail_nodes) {
                let (name, addr) = (&node.name, &node.addr);
                return Err(format!("this router has not reached {name} at {addr} yet"));
            }
        }
        let brokers = self.cluster.brokers.as_ref();
        if brokers.is_some_and(|list| !list.listens.load(Ordering::Relaxed)) {
            return Err("this router does not accept Kafka clients yet".to_owned());
        }
        self.was_ready.store(true, Ordering::Relaxed);
        Ok(())
    }
}
