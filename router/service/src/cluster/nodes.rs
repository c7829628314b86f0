//! Keeps a connection to every live segd node, so that no roll waits for a handshake.
//!
//! The router has two such sets: one for appends and queries, and one for tails. Records that a
//! paused client leaves unread thus use no flow-control window that acks need. The set for tails
//! also has a bulk (TCP) connection to each node, for tails that catch up.

use super::bulk::BulkLink;
use super::metadata::MetadataCache;
use crate::process::error::unavailable;
use crate::process::state::Process;
use parking_lot::Mutex;
use router_core::contacts::AckWatch;
use seamlog_transport::quic::{Connection, Dialer, SendStream};
use seamlog_transport::stream::{FrameReader, FrameWriter, open_bi};
use seamlog_transport::{bulk, quic};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::meta::NodeView;
use seamlog_wire::msg::ToSegd;
use seamlog_wire::{NodeId, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// How long a request waits for its node to be connected.
const CONNECT_WAIT: Duration = Duration::from_secs(2);
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// The first wait between two attempts to connect. It doubles up to `BACKOFF_MAX`.
const BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// One connection to each segd node, all from one QUIC endpoint.
pub struct NodeConnections {
    dialer: Dialer,
    bulk_dialer: Option<bulk::Dialer>,
    links: Mutex<BTreeMap<NodeId, NodeLink>>,
    /// How long a request waits for the node to allow another stream.
    open_timeout: Duration,
}

/// The connection to one run of a node's process. Dropping the link closes it.
struct NodeLink {
    /// The node as metad described it when the link was made.
    node: NodeView,
    /// `None` while the node is not connected.
    connection: watch::Receiver<Option<Connection>>,
    acks: AckWatch,
    bulk: Option<BulkLink>,
    /// Connects, and reconnects after each loss.
    _dialer: AbortOnDropHandle<()>,
}

impl Drop for NodeLink {
    fn drop(&mut self) {
        // A killed process cannot close its connections. Closing ours ends their streams at once.
        if let Some(connection) = self.connection.borrow().as_ref() {
            connection.close(quic::code::SHUTDOWN, b"the router dropped this link");
        }
    }
}

/// One node's entry in `/status`.
#[derive(serde::Serialize)]
pub struct LinkStatus {
    pub id: NodeId,
    name: String,
    /// True while this router has an established connection to the node.
    pub connected: bool,
}

impl NodeConnections {
    /// Creates a set without connections. `update` dials the nodes with the dialers.
    pub fn new(dialer: Dialer, bulk_dialer: Option<bulk::Dialer>, open_timeout: Duration) -> Self {
        NodeConnections {
            dialer,
            bulk_dialer,
            links: Mutex::default(),
            open_timeout,
        }
    }

    /// Opens a bidirectional stream to `node`. Fails with `Unavailable`: at once if the node has no
    /// link, else after `CONNECT_WAIT` without a connection or `open_timeout` without a stream.
    pub async fn open(&self, node: NodeId) -> Result<(SendStream, FrameReader), WireError> {
        let failure = |why: &str| unavailable(format!("{node} {why}"));
        let mut link = match self.links.lock().get(&node) {
            Some(link) => link.connection.clone(),
            None => return Err(failure("is not known yet")),
        };
        let connected = tokio::time::timeout(CONNECT_WAIT, link.wait_for(Option::is_some));
        let connection = match connected.await {
            Ok(Ok(connection)) => connection.clone().expect("waited for `Some`"),
            Ok(Err(_)) => return Err(failure("left the cluster")),
            Err(_) => return Err(failure("cannot be reached")),
        };
        match open_bi(&connection, self.open_timeout).await {
            Ok((send, recv)) => Ok((send, FrameReader::new(recv))),
            Err(error) => Err(failure(&format!("took no new stream: {error}"))),
        }
    }

    /// Sends `frame` to `node` as the only frame of a new stream, and returns the reader for the
    /// answers without waiting for one.
    pub async fn request(
        &self,
        node: NodeId,
        frame: Frame<ToSegd>,
    ) -> Result<FrameReader, WireError> {
        let (mut writer, reader) = self.begin(node, frame).await?;
        writer.finish().map_err(unavailable)?;
        Ok(reader)
    }

    /// Like [`Self::request`], but the caller may send more frames.
    pub async fn begin(
        &self,
        node: NodeId,
        frame: Frame<ToSegd>,
    ) -> Result<(FrameWriter, FrameReader), WireError> {
        let (send, reader) = self.open(node).await?;
        let mut writer = FrameWriter::new(send);
        let frame = frame.form(Form::Named);
        writer.write(&frame).await.map_err(unavailable)?;
        Ok((writer, reader))
    }

    /// Like [`Self::begin`], on the bulk connection. Fails at once if there is none.
    pub async fn begin_bulk(
        &self,
        node: NodeId,
        frame: Frame<ToSegd>,
    ) -> Result<(FrameWriter, FrameReader), WireError> {
        let open = self.with_bulk(node, BulkLink::open);
        let open = open.ok_or_else(|| unavailable(format!("{node} is not known yet")))?;
        let (mut writer, reader) = open.await?;
        writer
            .write(&frame.form(Form::Named))
            .await
            .map_err(unavailable)?;
        Ok((writer, reader))
    }

    /// Returns whether a bulk connection to `node` is established now.
    pub fn has_bulk(&self, node: NodeId) -> bool {
        self.with_bulk(node, BulkLink::is_connected) == Some(true)
    }

    /// Returns whether `node` answers on QUIC, but has not for seconds on its TCP port.
    pub fn lacks_bulk(&self, node: NodeId) -> bool {
        self.answers(node) && self.with_bulk(node, BulkLink::is_unreachable) == Some(true)
    }

    fn with_bulk<T>(&self, node: NodeId, access: impl FnOnce(&BulkLink) -> T) -> Option<T> {
        self.links.lock().get(&node)?.bulk.as_ref().map(access)
    }

    /// Returns whether a connection to `node` is established now.
    pub fn is_connected(&self, node: NodeId) -> bool {
        let links = self.links.lock();
        links
            .get(&node)
            .is_some_and(|link| link.connection.borrow().is_some())
    }

    /// Returns whether `node` is connected and not silent. A killed node stays connected until
    /// QUIC's idle timeout.
    pub fn answers(&self, node: NodeId) -> bool {
        let answers =
            |link: &NodeLink| link.connection.borrow().is_some() && !link.acks.is_silent();
        self.links.lock().get(&node).is_some_and(answers)
    }

    /// Counts the QUIC acks that `node` has sent on its connection. 0 without one.
    pub fn acks(&self, node: NodeId) -> u64 {
        let links = self.links.lock();
        let connection = links
            .get(&node)
            .and_then(|it| it.connection.borrow().clone());
        // The fast simulator sends no packets, and invents acks even across a network split.
        let stats = connection.map(|it| it.stats());
        let real = stats.filter(|it| it.udp_tx.datagrams > 0);
        real.map_or(0, |it| it.frame_rx.acks)
    }

    /// Ends a round for [`Self::answers`], and returns the nodes that the caller must ping.
    pub fn end_round(&self) -> Vec<NodeId> {
        let mut quiet = Vec::new();
        for (id, link) in self.links.lock().iter_mut() {
            let Some(stats) = link.connection.borrow().as_ref().map(Connection::stats) else {
                link.acks = AckWatch::default();
                continue;
            };
            let sent = stats.frame_tx.stream + stats.frame_tx.ping;
            quiet.extend(
                link.acks
                    .end_round(stats.frame_rx.acks, sent)
                    .then_some(*id),
            );
        }
        quiet
    }

    /// Returns an entry for each node that is connected or being dialed, ordered by id.
    pub fn status(&self) -> Vec<LinkStatus> {
        let status = |link: &NodeLink| LinkStatus {
            id: link.node.id,
            name: link.node.name.clone(),
            connected: link.connection.borrow().is_some(),
        };
        self.links.lock().values().map(status).collect()
    }

    /// Closes all connections and the endpoint.
    pub fn close(&self) {
        self.links.lock().clear();
        self.dialer
            .endpoint
            .close(quic::code::SHUTDOWN, b"router stops");
    }

    /// Starts to dial the live or draining nodes that are new, restarted or moved. Drops the link
    /// to a dead node unless it is still connected.
    pub fn update(&self, metadata: &MetadataCache, process: &Arc<Process>) {
        let (chains, mut links) = (metadata.read(), self.links.lock());
        // Keep a working connection to a dead node: it may be cut off from metad only.
        links.retain(|id, link| chains.is_alive(*id) || link.connection.borrow().is_some());
        let identity = |node: &NodeView| (node.name.clone(), node.addr.clone(), node.incarnation);
        for node in chains.live_nodes() {
            if links.get(&node.id).map(|link| identity(&link.node)) != Some(identity(node)) {
                let (sender, connection) = watch::channel(None);
                let dialer = dial(self.dialer.clone(), node.clone(), sender, process.clone());
                let start_bulk = |it| BulkLink::start(it, node, connection.clone(), process);
                let link = NodeLink {
                    node: node.clone(),
                    bulk: self.bulk_dialer.as_ref().map(start_bulk),
                    connection,
                    acks: AckWatch::default(),
                    _dialer: AbortOnDropHandle::new(seamlog_work::spawn(dialer)),
                };
                links.insert(node.id, link);
            }
        }
    }
}

/// Keeps a connection to a node in `current`, until the task is aborted.
async fn dial(
    dialer: Dialer,
    NodeView { name, addr, .. }: NodeView,
    current: watch::Sender<Option<Connection>>,
    process: Arc<Process>,
) {
    let mut backoff = BACKOFF;
    let mut logged = None;
    loop {
        process.metrics.segd_dials.inc();
        backoff = (backoff * 2).min(BACKOFF_MAX);
        match dialer.connect(&addr, &name, DIAL_TIMEOUT).await {
            Ok((connection, _guard)) => {
                tracing::debug!(node = %name, %addr, "connected");
                current.send_replace(Some(connection.clone()));
                let since = tokio::time::Instant::now();
                let why = connection.closed().await;
                current.send_replace(None);
                tracing::info!(node = %name, %why, "lost the connection; reconnecting");
                // Keep backing off from a node that closes each connection at once.
                if since.elapsed() > BACKOFF_MAX {
                    backoff = BACKOFF;
                }
                logged = None;
            }
            Err(error) => {
                process.metrics.segd_dial_failures.inc();
                let kind = error.is_other_cluster();
                if logged.replace(kind) != Some(kind) {
                    tracing::warn!(node = %name, %error, "cannot connect; retrying");
                }
            }
        }
        tokio::time::sleep(backoff).await;
    }
}
