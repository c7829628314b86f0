//! The context of one request.

use crate::auth::Admission;
use crate::config::KafkaConfig;
use kafka_protocol::protocol::StrBytes;
use router_service::coordination::Groups;
use router_service::{Session, TxnCoordinator};
use seamlog_wire::routers::RouterView;
use seamlog_wire::txn::Origin;
use std::net::SocketAddr;
use std::sync::Arc;

/// What a handler knows beside its request.
pub struct Context {
    pub session: Session,
    pub config: Arc<KafkaConfig>,
    /// The listener that the client has dialed.
    pub listener: Arc<Admission>,
    pub groups: Arc<Groups>,
    pub transactions: Arc<TxnCoordinator>,
    /// Names the connection in the logs of transactions and groups.
    pub origin: Origin,
    /// When the connection began, after its handshake.
    pub connected: seamlog_wire::Tick,
    pub peer: SocketAddr,
    /// The version of the request and of its answer.
    pub version: i16,
    /// The name that the client gives itself in the request. It proves nothing.
    pub client_id: String,
}

impl Context {
    /// Returns the host and the port at which this client reaches `router`. Returns `None` if that
    /// has no listener of the same name.
    pub fn endpoint(&self, router: &RouterView) -> Option<(StrBytes, i32)> {
        let (host, port) = router.endpoint(self.listener.name.as_deref())?;
        Some((StrBytes::from_string(host.to_owned()), port.into()))
    }
}
