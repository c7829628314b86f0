//! The connections to the sources of fills. They share no flow control and no congestion window
//! with replication, and are dialed on first use.
//!
//! A fill builds a node's copy of a sealed segment from the nodes that have its data, the sources.

use anyhow::Context;
use parking_lot::Mutex;
use seam_transport::quic::{Connection, Dialer, Guard};
use seam_transport::stream::{FrameReader, FrameWriter};
use seam_wire::fetch::{Fetch, Fetched};
use seam_wire::frame::Frame;
use seam_wire::meta::NodeView;
use seam_wire::{Incarnation, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A source that failed counts as silent for this many timeouts, unless a new dial succeeds.
const SILENT_TIMEOUTS: u32 = 10;

enum SourceLink {
    /// A connection to this run of the source's process. It may have closed since.
    Connected {
        incarnation: Incarnation,
        connection: Connection,
        _guard: Guard,
    },
    /// The last request failed at this time.
    Failed(Instant),
}

pub struct SourceLinks {
    nodes: Dialer,
    /// The limit for one request, dialing included.
    timeout: Duration,
    links: Mutex<BTreeMap<NodeId, SourceLink>>,
}

impl SourceLinks {
    pub fn new(nodes: Dialer, timeout: Duration) -> Self {
        SourceLinks {
            nodes,
            timeout,
            links: Mutex::default(),
        }
    }

    /// Returns whether a request to `node` failed within the last `SILENT_TIMEOUTS` timeouts, and
    /// no dial has succeeded since.
    pub fn is_silent(&self, node: NodeId) -> bool {
        let limit = self.timeout.saturating_mul(SILENT_TIMEOUTS);
        matches!(self.links.lock().get(&node), Some(SourceLink::Failed(at)) if at.elapsed() < limit)
    }

    /// Sends one request, even to a silent node, and waits for its answer. After a failure the node
    /// counts as silent, and the next request dials again. [`Fetched::Error`] is no failure.
    pub async fn ask(
        &self,
        node: &NodeView,
        request: Frame<Fetch>,
    ) -> anyhow::Result<Frame<Fetched>> {
        let request = request.form(self.nodes.cluster.form());
        let exchange = async {
            let connection = self.connection(node).await?;
            let (send, recv) = connection.open_bi().await?;
            let mut writer = FrameWriter::new(send);
            writer.write(&request).await?;
            writer.finish()?;
            let answer = FrameReader::new(recv).read().await?;
            answer.context("the stream ended without an answer")
        };
        let answer = tokio::time::timeout(self.timeout, exchange).await;
        let answer = answer
            .context("no answer within limits.repair_timeout_ms")
            .flatten();
        if answer.is_err() {
            self.links
                .lock()
                .insert(node.id, SourceLink::Failed(Instant::now()));
        }
        answer
    }

    async fn connection(&self, node: &NodeView) -> anyhow::Result<Connection> {
        if let Some(SourceLink::Connected {
            incarnation,
            connection,
            ..
        }) = self.links.lock().get(&node.id)
            && *incarnation == node.incarnation
            && connection.close_reason().is_none()
        {
            return Ok(connection.clone());
        }
        let (connection, guard) = self
            .nodes
            .connect(&node.addr, &node.name, self.timeout)
            .await?;
        let link = SourceLink::Connected {
            incarnation: node.incarnation,
            connection: connection.clone(),
            _guard: guard,
        };
        self.links.lock().insert(node.id, link);
        Ok(connection)
    }
}
