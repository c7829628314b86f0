//! The connections to the nodes from which repairs read. They share no flow control and no
//! congestion window with replication, and are dialed on first use. A request takes a bulk (TCP)
//! connection, or QUIC if the source's TCP port is unreachable (ADR 109).

use crate::process::metrics::NodeMetrics;
use anyhow::Context;
use parking_lot::Mutex;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::{bulk, quic};
use seamlog_wire::fetch::{Fetch, Fetched};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::meta::NodeView;
use seamlog_wire::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

/// A source that failed counts as silent for this many timeouts, unless a new dial succeeds. An
/// unreachable TCP port is left alone for as long.
const SILENT_TIMEOUTS: u32 = 10;

/// What a node has of one source.
#[derive(Default)]
struct SourceLink {
    /// The run of the source's process to which the other fields belong.
    incarnation: Option<Incarnation>,
    /// Both connections may have closed since they were made.
    bulk: Option<Arc<bulk::Connection>>,
    quic: Option<(quic::Connection, quic::Guard)>,
    /// When the last dial or request on the TCP port failed, and why.
    bulk_failure: Option<(Instant, String)>,
    /// The log already says that this source is reached by QUIC alone.
    has_warned: bool,
    /// When the last request failed, unless a dial has succeeded since.
    failed_at: Option<Instant>,
}

/// The two ways to dial other nodes.
#[derive(Clone)]
pub struct NodeDialers {
    pub bulk: bulk::Dialer,
    pub quic: quic::Dialer,
    /// The only runtime that may use QUIC, because its endpoint also carries the appends.
    pub foreground: Handle,
}

pub struct SourceLinks {
    dialers: NodeDialers,
    /// The limit for one request, including a dial of QUIC. A dial of TCP gets half as much again.
    timeout: Duration,
    counters: Arc<NodeMetrics>,
    links: Mutex<BTreeMap<NodeId, SourceLink>>,
}

impl SourceLinks {
    pub fn new(dialers: NodeDialers, timeout: Duration, counters: Arc<NodeMetrics>) -> Arc<Self> {
        Arc::new(SourceLinks {
            dialers,
            timeout,
            counters,
            links: Mutex::default(),
        })
    }

    /// Returns whether a request to `node` failed within the last `SILENT_TIMEOUTS` timeouts, and
    /// no dial has succeeded since.
    pub fn is_silent(&self, node: NodeId) -> bool {
        let failed_at = self.links.lock().get(&node).and_then(|it| it.failed_at);
        failed_at.is_some_and(|at| self.is_recent(at))
    }

    fn is_recent(&self, failure: Instant) -> bool {
        failure.elapsed() < self.timeout.saturating_mul(SILENT_TIMEOUTS)
    }

    /// Sends one request, even to a silent node, and waits for its answer. After a failure the node
    /// counts as silent, and the next request dials again. [`Fetched::Error`] is no failure.
    pub async fn ask(
        self: &Arc<Self>,
        node: &NodeView,
        request: Frame<Fetch>,
    ) -> anyhow::Result<Frame<Fetched>> {
        let request = request.form(Form::Named);
        let connection = self.bulk_connection(node).await;
        let is_bulk = connection.is_some();
        let answer = async {
            if let Some(connection) = connection {
                return exchange(connection.open().await?, request).await;
            }
            let links = Arc::clone(self);
            let node = node.clone();
            let ask = async move { links.ask_by_quic(&node, request).await };
            AbortOnDropHandle::new(self.dialers.foreground.spawn(ask)).await?
        };
        let answer = timeout(self.timeout, answer).await;
        let answer = answer
            .context("no answer within limits.repair_timeout_ms")
            .flatten();
        if let Err(error) = &answer {
            let _closed_after_unlock = self.with_link(node, |link| {
                link.failed_at = Some(Instant::now());
                // A network may let a handshake pass, and drop large packets.
                if is_bulk {
                    link.bulk_failure = Some((Instant::now(), error.to_string()));
                }
                (link.bulk.take(), link.quic.take())
            });
        }
        answer
    }

    /// Calls `access` with the link to this run of the source's process.
    fn with_link<T>(&self, node: &NodeView, access: impl FnOnce(&mut SourceLink) -> T) -> T {
        let mut links = self.links.lock();
        let link = links.entry(node.id).or_default();
        if link.incarnation != Some(node.incarnation) {
            *link = SourceLink {
                incarnation: Some(node.incarnation),
                failed_at: link.failed_at,
                ..SourceLink::default()
            };
        }
        access(link)
    }

    /// Returns `None` if the source's TCP port does not answer, or has not lately.
    async fn bulk_connection(&self, node: &NodeView) -> Option<Arc<bulk::Connection>> {
        let (open, failed_at) = self.with_link(node, |link| {
            let failed_at = link.bulk_failure.as_ref().map(|(at, _)| *at);
            (link.bulk.clone().filter(|it| !it.is_closed()), failed_at)
        });
        if open.is_some() || failed_at.is_some_and(|at| self.is_recent(at)) {
            return open;
        }
        let dial = self
            .dialers
            .bulk
            .connect(&node.addr, &node.name, self.timeout / 2);
        let dialed = dial.await.map(Arc::new);
        self.with_link(node, |link| match dialed {
            Ok(connection) => {
                (link.bulk_failure, link.failed_at) = (None, None);
                link.has_warned = false;
                Some(Arc::clone(link.bulk.insert(connection)))
            }
            Err(error) => {
                link.bulk_failure = Some((Instant::now(), error.to_string()));
                None
            }
        })
    }

    async fn ask_by_quic(
        &self,
        node: &NodeView,
        request: Frame<Fetch>,
    ) -> anyhow::Result<Frame<Fetched>> {
        let (send, recv) = self.quic_connection(node).await?.open_bi().await?;
        let answer = exchange((FrameWriter::new(send), FrameReader::new(recv)), request).await?;
        self.counters.repair_fallbacks.inc();
        let unreported = self.with_link(node, |link| {
            let is_first = !std::mem::replace(&mut link.has_warned, true);
            link.bulk_failure.clone().filter(|_| is_first)
        });
        if let Some((_, error)) = unreported {
            tracing::warn!(
                node = %node.name,
                addr = %node.addr,
                %error,
                "repairs use QUIC, which costs more; open this TCP port, or update a node of 0.3.0"
            );
        }
        Ok(answer)
    }

    async fn quic_connection(&self, node: &NodeView) -> anyhow::Result<quic::Connection> {
        let known = self.with_link(node, |link| link.quic.as_ref().map(|(it, _)| it.clone()));
        if let Some(connection) = known.filter(|it| it.close_reason().is_none()) {
            return Ok(connection);
        }
        let dial = self
            .dialers
            .quic
            .connect(&node.addr, &node.name, self.timeout);
        let (connection, guard) = dial.await?;
        self.with_link(node, |link| {
            link.quic = Some((connection.clone(), guard));
            link.failed_at = None;
        });
        Ok(connection)
    }
}

async fn exchange(
    (mut writer, mut reader): (FrameWriter, FrameReader),
    request: Frame<Fetch>,
) -> anyhow::Result<Frame<Fetched>> {
    writer.write(&request).await?;
    let _ = writer.finish(); // This fails if the source has already answered, or has left.
    let answer = reader.read().await?;
    answer.context("the stream ended without an answer")
}
