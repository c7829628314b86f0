//! Decides whether this router is ready (ADR 52).

use crate::nodes::NodeConnections;
use crate::router::Router;
use seam_service::ready::Readiness;
use seam_wire::codec::LEVEL_OF_0_2;
use std::sync::atomic::Ordering;

impl Router {
    /// A router is ready from when it has first reached all live nodes until it stops. Otherwise
    /// one lost node would take all routers out of their load balancer. It is not ready while its
    /// rules are too old.
    pub fn readiness(&self) -> Readiness {
        if self.stop.is_cancelled() {
            return Err("this router is stopping".to_owned());
        }
        self.access.check_age().map_err(|error| error.detail)?;
        if self.was_ready.load(Ordering::Relaxed) {
            return Ok(());
        }
        let chains = self.metadata.read();
        if chains.live_nodes().next().is_none() {
            return Err("this router waits for metad to name a live node".to_owned());
        }
        for node in chains.live_nodes() {
            let reaches = |links: &NodeConnections| links.is_connected(node.id);
            if !reaches(&self.nodes) || !reaches(&self.tail_nodes) {
                let (name, addr) = (&node.name, &node.addr);
                return Err(format!("this router has not reached {name} at {addr} yet"));
            }
        }
        if self.awaits_kafka_listener() {
            return Err("this router does not accept Kafka clients yet".to_owned());
        }
        self.was_ready.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// The listener stays closed below format level 3, and an upgrade must not wait for it.
    fn awaits_kafka_listener(&self) -> bool {
        if self.brokers.is_none() || self.kafka_listens.load(Ordering::Relaxed) {
            return false;
        }
        let metad = self.metad.get();
        metad.is_none_or(|metad| *metad.format_level().borrow() >= LEVEL_OF_0_2)
    }
}
