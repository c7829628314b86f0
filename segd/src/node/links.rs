//! Outgoing connections to other nodes: one for each node, kept open, with a few streams that
//! the segments share. A segment always uses the same stream, so its messages stay in order.
//!
//! A message that cannot be sent at once is dropped. The core repeats important messages, and gets
//! `PeerUp` when a connection is back.

use crate::process::inbox::{Inbox, NodeEvent};
use seamlog_transport::quic::{self, Connection, Dialer};
use seamlog_transport::stream::{FrameSender, WriterLimits, spawn_writer_with};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::meta::NodeView;
use seamlog_wire::msg::Peer;
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The number of streams to each node. With several, a roll rarely waits behind another segment's
/// records.
const STREAMS: u64 = 16;
/// The pause before dialing again.
const RETRY: Duration = Duration::from_millis(100);
/// The limits of the send queues. The core's replication windows normally keep them far below.
const LIMITS: WriterLimits = WriterLimits {
    frames: 65_536,
    bytes: 64 << 20,
};

/// The outgoing connection to one node.
struct PeerLink {
    /// metad's entry for the node, with its address and incarnation, as of the call to `dial`.
    peer: NodeView,
    /// `None` while the node is not connected.
    connection: Option<Connection>,
    /// The open streams, by segment id modulo [`STREAMS`].
    streams: BTreeMap<u64, FrameSender<Peer>>,
    /// The task that dials the node, and dials again after each loss.
    dialer: JoinHandle<()>,
}

/// The outgoing connections to all other nodes. Owned by the node loop.
pub struct PeerLinks {
    nodes: Dialer,
    handshake_timeout: Duration,
    /// Where the dialers send [`NodeEvent::Link`].
    inbox: Inbox,
    links: BTreeMap<NodeId, PeerLink>,
}

impl PeerLinks {
    pub fn new(nodes: Dialer, handshake_timeout: Duration, inbox: Inbox) -> Self {
        PeerLinks {
            nodes,
            handshake_timeout,
            inbox,
            links: BTreeMap::new(),
        }
    }

    /// Starts a task that keeps `peer` connected, unless one runs. A new address or incarnation
    /// replaces the link, because a killed process never closes its connections.
    pub fn dial(&mut self, peer: &NodeView) {
        if let Some(old) = self.links.get(&peer.id) {
            if old.peer.addr == peer.addr && old.peer.incarnation == peer.incarnation {
                return;
            }
            old.dialer.abort();
            if let Some(connection) = &old.connection {
                connection.close(quic::code::SHUTDOWN, b"the peer restarted or moved");
            }
        }
        let nodes = self.nodes.clone();
        let inbox = self.inbox.clone();
        let dialer = keep_connected(peer.clone(), nodes, self.handshake_timeout, inbox);
        let link = PeerLink {
            peer: peer.clone(),
            connection: None,
            streams: BTreeMap::new(),
            dialer: seamlog_work::spawn(dialer),
        };
        self.links.insert(peer.id, link);
    }

    /// Records a new connection to `node`, or with `None` its loss. Drops the old streams. Ignores
    /// a node that was never dialed.
    pub fn set_connection(&mut self, node: NodeId, connection: Option<Connection>) {
        if let Some(link) = self.links.get_mut(&node) {
            link.streams.clear();
            link.connection = connection;
        }
    }

    /// Queues `frame` on its segment's stream to the node `to`, and opens that stream if needed.
    /// Returns false and drops the frame if there is no connection, no stream can open at once, or
    /// the queue is full.
    pub fn send(&mut self, to: NodeId, mut frame: Frame<Peer>) -> bool {
        if frame.msg.has_table() {
            frame.form = Form::Named;
        }
        let link = self.links.get_mut(&to);
        let stream = link.and_then(|link| link.stream(frame.segment));
        stream.is_some_and(|stream| stream.try_send(frame).is_ok())
    }

    /// Returns the address and incarnation of a node that was dialed.
    pub fn peer(&self, node: NodeId) -> Option<NodeView> {
        Some(self.links.get(&node)?.peer.clone())
    }
}

impl PeerLink {
    /// Returns the segment's stream, opening one if needed; `None` if opening would have to wait.
    fn stream(&mut self, segment: SegmentId) -> Option<&FrameSender<Peer>> {
        let number = segment.0 % STREAMS;
        if self.streams.get(&number).is_none_or(FrameSender::is_closed) {
            let opening = std::pin::pin!(self.connection.as_ref()?.open_uni());
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            let std::task::Poll::Ready(Ok(stream)) = opening.poll(&mut context) else {
                return None;
            };
            self.streams
                .insert(number, spawn_writer_with(stream, LIMITS));
        }
        self.streams.get(&number)
    }
}

/// Dials `peer` again and again, and reports each connection and its loss, until the node loop
/// stops.
async fn keep_connected(peer: NodeView, nodes: Dialer, timeout: Duration, inbox: Inbox) {
    let node = peer.id;
    let mut warned = None;
    let report = |connection| {
        inbox
            .internal
            .send(NodeEvent::Link(node, connection))
            .is_ok()
    };
    loop {
        match nodes.connect(&peer.addr, &peer.name, timeout).await {
            Ok((connection, _guard)) => {
                warned = None;
                if !report(Some(connection.clone())) {
                    return;
                }
                let why = connection.closed().await;
                tracing::info!(%node, %why, "lost the connection to a peer; dialing again");
                if !report(None) {
                    return;
                }
            }
            Err(error) => {
                let kind = error.is_other_cluster();
                if warned.replace(kind) != Some(kind) {
                    tracing::warn!(%node, %error, "cannot reach a peer; retrying");
                }
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}
