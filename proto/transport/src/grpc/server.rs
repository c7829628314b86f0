//! Serves tonic routes to peers with a verified certificate.

use super::{GrpcConfig, GrpcError, Peer};
use crate::handshake::HandshakeFailures;
use crate::net::TcpListener;
use crate::pool::Pool;
use crate::tcp::{TlsListener, VerifiedConnection};
use crate::tls::TlsMaterial;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;

/// The most calls that run on one connection. Further ones wait at their sender.
const MAX_CALLS: u32 = 256;
/// The default of the most connections of one client principal.
const MAX_CLIENT_CONNECTIONS: usize = 4096;

/// A bound listener that serves once `serve` is called.
pub struct GrpcServer {
    listener: TlsListener,
    config: GrpcConfig,
}

impl GrpcServer {
    /// Listens on `addr`. Port 0 picks a free port.
    pub async fn bind(
        addr: SocketAddr,
        tls: &TlsMaterial,
        config: GrpcConfig,
    ) -> Result<GrpcServer, GrpcError> {
        let bound = TcpListener::bind(addr).await;
        let listener = TlsListener {
            protocol: "grpc",
            socket: bound.map_err(|source| GrpcError::Bind { addr, source })?,
            tls: tls.clone(),
            timeout: Duration::from_millis(config.connect_timeout_ms),
            clients: Pool::new(MAX_CLIENT_CONNECTIONS),
            failures: Arc::default(),
        };
        Ok(GrpcServer { listener, config })
    }

    /// Counts each client's connections in the pool `clients`, and closes those beyond its limit.
    #[must_use]
    pub fn with_clients_in(mut self, clients: Arc<Pool>) -> GrpcServer {
        self.listener.clients = clients;
        self
    }

    /// Returns the bound address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.socket.local_addr()
    }

    /// Returns this listener's counter of failed TLS handshakes.
    pub fn failures(&self) -> Arc<HandshakeFailures> {
        Arc::clone(&self.listener.failures)
    }

    /// Serves until `shutdown` completes. Running calls then get `drain_ms` to finish, and the rest
    /// are cut. Dropping the future cuts all connections at once.
    pub async fn serve(
        self,
        routes: Routes,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), GrpcError> {
        let config = self.config;
        // Dropping `_kill` cuts all connections, however this function ends.
        let (_kill, killed) = watch::channel(());
        let accepted = ReceiverStream::new(self.listener.start(killed)).map(io::Result::Ok);

        let (draining, drain) = oneshot::channel();
        let serving = Server::builder()
            .http2_keepalive_interval(Some(Duration::from_millis(config.keep_alive_ms)))
            .http2_keepalive_timeout(Some(GrpcConfig::PING_TIMEOUT))
            .initial_stream_window_size(GrpcConfig::STREAM_WINDOW_BYTES)
            .initial_connection_window_size(GrpcConfig::CONNECTION_WINDOW_BYTES)
            .max_concurrent_streams(MAX_CALLS)
            // Many calls of a router can reach their deadline together.
            .http2_max_pending_accept_reset_streams(Some(MAX_CALLS as usize))
            .add_routes(routes)
            .serve_with_incoming_shutdown(accepted, async move {
                shutdown.await;
                let _ = draining.send(());
            });
        let drained = async {
            match drain.await {
                Ok(()) => tokio::time::sleep(Duration::from_millis(config.drain_ms)).await,
                // The server failed before the shutdown; `serving` has the error.
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            result = serving => Ok(result?),
            () = drained => Ok(()),
        }
    }
}

impl Connected for VerifiedConnection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}
