//! Closes a connection that can no longer work, so that its users dial again at once.

use super::RouterConnection;
use seamlog_transport::quic::{self, code};
use std::sync::Weak;
use std::time::Duration;

/// How often the client checks a connection for silence, unless it pings rarely.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// A connection, as the task that watches it holds it.
pub(super) struct Watched(pub Weak<RouterConnection>);

impl Watched {
    /// Closes the connection when pings go unanswered, long before QUIC's idle timeout would.
    pub async fn close_when_silent(self, patience: Duration, ping: Duration) {
        let mut watch = quic::SilenceWatch::default();
        loop {
            crate::stall::sleep(CHECK_INTERVAL.max(ping / 3)).await;
            let router = self.0.upgrade();
            let Some(router) = router.filter(|it| it.quic.close_reason().is_none()) else {
                return;
            };
            if watch.is_silent(&router.quic.stats(), patience) {
                tracing::warn!(router = %router.name, "leaving a silent router");
                return quic::close(&router.quic, code::CANCELLED, "no answer to pings");
            }
        }
    }
}

/// Only a runtime that shuts down drops the task of an open connection. QUIC's own tasks end with
/// it, so nothing else would wake the connection's users in other runtimes.
impl Drop for Watched {
    fn drop(&mut self) {
        if let Some(router) = self
            .0
            .upgrade()
            .filter(|it| it.quic.close_reason().is_none())
        {
            quic::close(&router.quic, code::CANCELLED, "its runtime has shut down");
        }
    }
}
