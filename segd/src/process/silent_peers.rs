//! Finds the other nodes that do not answer this one. Heartbeats name them, so that metad can move
//! the heads of a node that is cut off from its followers.

use seamlog_transport::quic::{Connection, SilenceWatch};
use seamlog_wire::meta::NodeView;
use seamlog_wire::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A node counts as silent once the dials to it have failed for this long.
const DIAL_PATIENCE: Duration = Duration::from_secs(2);

enum Link {
    /// The node has had no connection since then.
    Dialing(Instant),
    Connected(Connection, SilenceWatch),
}

/// The outgoing connection to the current process of each other node.
#[derive(Default)]
pub struct SilentPeers(BTreeMap<NodeId, (Incarnation, Link)>);

impl SilentPeers {
    /// Starts to watch the process of `peer`, unless it is watched already.
    pub fn watch(&mut self, peer: &NodeView) {
        let known = self.0.get(&peer.id).map(|(run, _)| *run);
        if known != Some(peer.incarnation) {
            self.0
                .insert(peer.id, (peer.incarnation, Link::Dialing(Instant::now())));
        }
    }

    /// Records a new connection to `node`, or with `None` its loss.
    pub fn set_connection(&mut self, node: NodeId, connection: Option<Connection>) {
        if let Some((_, link)) = self.0.get_mut(&node) {
            *link = match connection {
                Some(connection) => Link::Connected(connection, SilenceWatch::default()),
                None => Link::Dialing(Instant::now()),
            };
        }
    }

    /// Checks each connection once, and returns the peers that have owed an answer for `patience`
    /// and for three checks.
    pub fn look(&mut self, patience: Duration) -> Vec<(NodeId, Incarnation)> {
        let silent = self.0.iter_mut().filter_map(|(node, (run, link))| {
            let is_silent = match link {
                Link::Dialing(since) => since.elapsed() >= DIAL_PATIENCE,
                Link::Connected(connection, watch) => {
                    watch.is_silent(&connection.stats(), patience)
                }
            };
            is_silent.then_some((*node, *run))
        });
        silent.collect()
    }
}
