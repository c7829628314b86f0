//! Bulk connections carry catch-up reads and repairs: streams of frames over HTTP/2 and mutual TLS
//! on TCP (ADR 109). A byte costs less CPU time there than in QUIC, which pays for each packet.
//!
//! A node listens on the TCP port with the number of its QUIC port. The first stream carries the
//! greeting. The `[quic]` settings give the window and the number of streams, and the keep-alive.
//!
//! HTTP/2 holds one lock for all streams of a connection, also during system calls. Only the
//! runtime that has made a connection should therefore use its streams.

#[cfg_attr(feature = "sim", path = "../memory/bulk.rs")]
mod http2;
#[cfg(feature = "tcp-server")]
mod listener;
pub(crate) mod stream;

pub use http2::Connection;
#[cfg(feature = "tcp-server")]
pub use {
    http2::IncomingStreams,
    listener::{Accepted, Listener},
};

use crate::cluster::KnownCluster;
use crate::quic::{GreetingError, QuicConfig, greeting};
use crate::tls::TlsMaterial;
use std::io;
use std::time::Duration;
use thiserror::Error;

/// Why a bulk connection could not be made.
#[derive(Debug, Error)]
pub enum ConnectError {
    #[error(transparent)]
    Connect(#[from] io::Error),
    #[error("the greeting failed; check which process has this TCP port: {0}")]
    Greeting(#[from] GreetingError),
    #[error("the node did not answer in time; check that nothing filters its TCP port")]
    Timeout,
}

/// Makes bulk connections to the nodes of one cluster.
#[derive(Clone)]
pub struct Dialer {
    pub cluster: KnownCluster,
    pub tls: TlsMaterial,
    pub config: QuicConfig,
}

impl Dialer {
    /// Connects to `addr` (`host:port`), whose certificate must carry `server_name` and the role
    /// `segd`. The current runtime drives the connection until it is dropped.
    pub async fn connect(
        &self,
        addr: &str,
        server_name: &str,
        timeout: Duration,
    ) -> Result<Connection, ConnectError> {
        let connect = async {
            let connection = Connection::dial(self, addr, server_name, timeout).await?;
            let (writer, reader) = connection.open().await.map_err(GreetingError::from)?;
            let sent = greeting::write(writer, &self.cluster).await;
            sent.map_err(GreetingError::from)?;
            let (theirs, _) = greeting::read(reader).await?;
            self.cluster.learn(theirs).map_err(GreetingError::from)?;
            Ok(connection)
        };
        let connected = tokio::time::timeout(timeout, connect).await;
        connected.unwrap_or(Err(ConnectError::Timeout))
    }
}
