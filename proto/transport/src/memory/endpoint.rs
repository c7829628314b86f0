//! In-memory endpoints: they listen on an address and dial others.

use super::connection::{Connection, Link};
use crate::quic::QuicConfig;
pub use crate::quic::QuicConfigError as EndpointError;
use crate::{Principal, TlsMaterial};
use quinn::{ConnectError, ConnectionError, VarInt};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{Ready, ready};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};

thread_local! {
    /// The backlog of the newest endpoint at each address.
    static LISTENERS: RefCell<BTreeMap<SocketAddr, mpsc::UnboundedSender<Incoming>>> =
        RefCell::default();
}

#[derive(Clone, Debug)]
pub struct Endpoint {
    addr: SocketAddr,
    principal: Principal,
    /// Connections that were dialed and not yet accepted.
    backlog: Arc<Mutex<mpsc::UnboundedReceiver<Incoming>>>,
}

/// Creates an endpoint that accepts connections at `addr`.
pub fn endpoint(
    addr: SocketAddr,
    tls: &TlsMaterial,
    config: &QuicConfig,
) -> Result<Endpoint, EndpointError> {
    config.validate()?;
    Ok(Endpoint {
        addr,
        principal: tls.principal(),
        backlog: Arc::new(listen(addr).into()),
    })
}

/// Takes over `addr`, and returns the backlog of its connections.
pub(crate) fn listen(addr: SocketAddr) -> mpsc::UnboundedReceiver<Incoming> {
    let (sender, backlog) = mpsc::unbounded_channel();
    LISTENERS.with_borrow_mut(|listeners| listeners.insert(addr, sender));
    backlog
}

/// Creates an endpoint that only dials.
pub fn client_endpoint(tls: &TlsMaterial, config: &QuicConfig) -> Result<Endpoint, EndpointError> {
    endpoint(([0; 4], 0).into(), tls, config)
}

/// Puts a dialed connection into its listener's backlog. Returns false if nobody listens.
pub(super) fn offer(link: &Arc<Link>) -> bool {
    let backlog = LISTENERS.with_borrow(|listeners| listeners.get(&link.target).cloned());
    backlog.is_some_and(|backlog| backlog.send(Incoming(link.clone())).is_ok())
}

impl Endpoint {
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        Ok(self.addr)
    }

    pub fn connect(
        &self,
        target: SocketAddr,
        _server_name: &str,
    ) -> Result<impl Future<Output = Result<Connection, ConnectionError>>, ConnectError> {
        Ok(Connection::dial(target, self.principal.clone()))
    }

    pub async fn accept(&self) -> Option<Incoming> {
        self.backlog.lock().await.recv().await
    }

    /// Stops listening. Unlike quinn's, it leaves the open connections to their owners.
    pub fn close(&self, _code: VarInt, _reason: &[u8]) {
        LISTENERS.with_borrow_mut(|listeners| listeners.remove(&self.addr));
    }
}

/// A dialed connection. Awaiting it accepts it.
#[derive(Debug)]
pub struct Incoming(Arc<Link>);

impl Incoming {
    /// Returns true, because no simulated host forges its address.
    pub fn remote_address_validated(&self) -> bool {
        true
    }

    /// Fails, as quinn's does for an address that has answered a retry.
    pub fn retry(self) -> Result<(), Incoming> {
        Err(self)
    }

    pub fn ignore(self) {}

    pub fn remote_address(&self) -> SocketAddr {
        ([10, 0, 0, self.0.hosts[0] as u8], 0).into()
    }
}

impl IntoFuture for Incoming {
    type Output = Result<Connection, ConnectionError>;
    type IntoFuture = Ready<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        ready(Ok(Connection::accept(self.0)))
    }
}
