//! Notices that other nodes cannot connect to this node's advertised address.
//!
//! Each node dials all others as soon as metad names them. So the address is wrong or blocked if
//! this node has registered and reaches another node, but none ever connects to it.

use crate::meta::MetadLink;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// What has happened since the process started. Each token is cancelled when its event happens.
#[derive(Default)]
pub struct Reach {
    /// metad has accepted a heartbeat.
    pub registered: CancellationToken,
    /// This node has connected to another.
    pub dialed_out: CancellationToken,
    /// Another node has connected to this one.
    pub dialed_in: CancellationToken,
    overdue: AtomicBool,
}

impl Reach {
    /// Returns whether other nodes should have connected by now, and none has.
    pub fn is_unreached(&self) -> bool {
        self.overdue.load(Ordering::Relaxed) && !self.dialed_in.is_cancelled()
    }
}

/// Logs an error if no node connects within `limits.reach_wait_ms`. The node keeps running, because
/// the operator may only have to open a firewall.
pub async fn check(link: Arc<MetadLink>) {
    let (reach, config) = (&link.health.reach, &link.config);
    reach.registered.cancelled().await;
    reach.dialed_out.cancelled().await;
    tokio::time::sleep(Duration::from_millis(config.limits.reach_wait_ms)).await;
    reach.overdue.store(true, Ordering::Relaxed);
    if reach.is_unreached() {
        let (advertised, listen) = (config.advertised(), config.listen);
        tracing::error!(
            "no other node reaches this one at its advertised address {advertised}; set \
             `advertise` to an address that leads to {listen}, and let UDP through to it"
        );
        reach.dialed_in.cancelled().await;
        tracing::info!("another node has now reached this one at {advertised}");
    }
}
