//! Keeps a bulk (TCP) connection to one node, for the tails that catch up (ADR 109). While it has
//! none, those tails use QUIC.

use crate::process::error::unavailable;
use crate::process::state::Process;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::{bulk, quic};
use seamlog_wire::WireError;
use seamlog_wire::meta::NodeView;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
const DIAL_PAUSE: Duration = Duration::from_secs(1);
/// The port counts as unreachable after this many failed dials in a row. A restart causes fewer.
const MAX_FAILURES: u32 = 5;

#[derive(Clone, Default)]
enum State {
    #[default]
    Connecting,
    Connected(Arc<bulk::Connection>),
    /// The node answers on QUIC, but not on TCP.
    Unreachable,
}

/// The bulk connection to one run of a node's process. Dropping the link closes it.
pub struct BulkLink {
    state: watch::Receiver<State>,
    _dialer: AbortOnDropHandle<()>,
}

impl BulkLink {
    /// Dials from the background runtime, whenever `quic` has a connection to the node.
    pub fn start(
        dialer: &bulk::Dialer,
        node: &NodeView,
        quic: watch::Receiver<Option<quic::Connection>>,
        process: &Process,
    ) -> BulkLink {
        let (sender, state) = watch::channel(State::default());
        let dial = seamlog_work::task(dial(dialer.clone(), node.clone(), quic, sender));
        let _dialer = AbortOnDropHandle::new(process.runtimes.background.spawn(dial));
        BulkLink { state, _dialer }
    }

    pub fn is_connected(&self) -> bool {
        matches!(*self.state.borrow(), State::Connected(_))
    }

    pub fn is_unreachable(&self) -> bool {
        matches!(*self.state.borrow(), State::Unreachable)
    }

    /// Opens a stream, and fails at once without a connection. Await it in the background runtime.
    pub fn open(
        &self,
    ) -> impl Future<Output = Result<(FrameWriter, FrameReader), WireError>> + use<> {
        let state = self.state.borrow().clone();
        async move {
            match state {
                State::Connected(connection) => connection.open().await.map_err(unavailable),
                State::Connecting | State::Unreachable => {
                    Err(unavailable("the node has no bulk connection"))
                }
            }
        }
    }
}

/// Keeps a connection in `state`, until the task is aborted.
async fn dial(
    dialer: bulk::Dialer,
    NodeView { name, addr, .. }: NodeView,
    mut quic: watch::Receiver<Option<quic::Connection>>,
    state: watch::Sender<State>,
) {
    let mut failures = 0_u32;
    while quic.wait_for(Option::is_some).await.is_ok() {
        match dialer.connect(&addr, &name, DIAL_TIMEOUT).await {
            Ok(connection) => {
                if std::mem::take(&mut failures) >= MAX_FAILURES {
                    tracing::info!(node = %name, "catch-up reads use the node's TCP port again");
                }
                let connection = Arc::new(connection);
                state.send_replace(State::Connected(Arc::clone(&connection)));
                let why = connection.closed().await;
                state.send_replace(State::Connecting);
                tracing::debug!(node = %name, %why, "lost the bulk connection; reconnecting");
            }
            Err(error) => {
                failures = failures.saturating_add(1);
                if failures == MAX_FAILURES {
                    state.send_replace(State::Unreachable);
                    tracing::warn!(
                        node = %name,
                        %addr,
                        %error,
                        "catch-up reads use QUIC, which costs more; open this TCP port, or update \
                         a node of 0.3.0"
                    );
                }
            }
        }
        tokio::time::sleep(DIAL_PAUSE).await;
    }
}
