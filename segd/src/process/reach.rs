//! Notices that other nodes cannot connect to this node's advertised address.
//!
//! Each node dials all others as soon as metad names them. So the address is wrong or blocked if
//! this node has registered and reaches another node, but none has a connection to it. An earlier
//! connection proves nothing: it may have come to the address of the process before.

use crate::process::config::SegdConfig;
use seamlog_wire::NodeId;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The connections between this node and the others.
#[derive(Default)]
pub struct Reach {
    /// Cancelled once metad has accepted a heartbeat.
    pub registered: CancellationToken,
    /// The number of open connections from other nodes.
    pub incoming: watch::Sender<usize>,
    /// The nodes to which this one is connected.
    outgoing: watch::Sender<BTreeSet<NodeId>>,
    unreached: AtomicBool,
}

impl Reach {
    /// Notes whether this node is connected to `node` now.
    pub fn set_outgoing(&self, node: NodeId, is_open: bool) {
        self.outgoing.send_if_modified(|nodes| {
            if is_open {
                nodes.insert(node)
            } else {
                nodes.remove(&node)
            }
        });
    }

    /// Returns whether other nodes should have connected by now, and none has.
    pub fn is_unreached(&self) -> bool {
        self.unreached.load(Ordering::Relaxed)
    }
}

/// Logs an error whenever no node has been connected for `limits.reach_wait_ms`. The node keeps
/// running, because the operator may only have to open a firewall.
pub async fn check(reach: &Reach, config: &SegdConfig) {
    let advertised = config.advertised();
    let listen = config.listen;
    let mut incoming = reach.incoming.subscribe();
    let mut outgoing = reach.outgoing.subscribe();
    reach.registered.cancelled().await;
    loop {
        drop(incoming.wait_for(|open| *open == 0).await);
        drop(outgoing.wait_for(|nodes| !nodes.is_empty()).await);
        tokio::time::sleep(Duration::from_millis(config.limits.reach_wait_ms)).await;
        if *incoming.borrow() > 0 || outgoing.borrow().is_empty() {
            continue;
        }
        reach.unreached.store(true, Ordering::Relaxed);
        tracing::error!(
            "no other node reaches this one at its advertised address {advertised}; set \
             `advertise` to an address that leads to {listen}, and let UDP through to it"
        );
        drop(incoming.wait_for(|open| *open > 0).await);
        reach.unreached.store(false, Ordering::Relaxed);
        tracing::info!("another node has now reached this one at {advertised}");
    }
}
