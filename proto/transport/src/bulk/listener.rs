//! Accepts bulk connections, and admits those of this cluster (invariant H7).

use super::http2::{IncomingStreams, Port, Socket};
use crate::Principal;
use crate::grpc::Peer;
use crate::quic::{Greeter, GreetingError, QuicConfig, greeting};
use crate::tls::TlsMaterial;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

/// Accepts connections until it is dropped, which also cuts all of them.
pub struct Listener {
    port: Port,
    greeter: Greeter,
    config: QuicConfig,
}

impl Listener {
    /// Listens on `addr`. Refused peers count among the failures of `greeter`.
    pub async fn bind(
        addr: SocketAddr,
        tls: &TlsMaterial,
        greeter: &Greeter,
        config: &QuicConfig,
    ) -> io::Result<Listener> {
        Ok(Listener {
            port: Port::bind(addr, tls, Arc::clone(&greeter.failures), config).await?,
            greeter: greeter.clone(),
            config: config.clone(),
        })
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.port.addr
    }

    /// Returns the next peer with a valid certificate. Cancel safe.
    pub async fn accept(&mut self) -> Option<Accepted> {
        let (socket, peer) = self.port.accept().await?;
        Some(Accepted {
            socket,
            peer,
            greeter: self.greeter.clone(),
            config: self.config.clone(),
        })
    }
}

/// A verified peer whose bytes nobody has read yet. Dropping it closes the connection.
pub struct Accepted {
    socket: Socket,
    peer: Peer,
    greeter: Greeter,
    config: QuicConfig,
}

impl Accepted {
    pub fn principal(&self) -> &Principal {
        &self.peer.principal
    }

    /// Waits until this process knows its cluster, and answers the peer's greeting. Returns `None`,
    /// and counts a failed handshake, unless the peer names that cluster in time.
    pub async fn greet(self) -> Option<IncomingStreams> {
        let cluster = self.greeter.cluster();
        let failures = &self.greeter.failures;
        let exchange = async {
            let mut streams = IncomingStreams::start(self.socket, &self.config).await?;
            let (writer, reader) = streams.accept().await.ok_or(GreetingError::Unfinished)?;
            let (theirs, _) = greeting::read(reader).await?;
            cluster.learned().await;
            cluster.check(theirs)?;
            greeting::write(writer, cluster).await?;
            Ok(streams)
        };
        let greeted = tokio::time::timeout(self.config.handshake_timeout(), exchange).await;
        let greeted = greeted.unwrap_or(Err(GreetingError::Unfinished));
        let count = |why: &GreetingError| failures.record("bulk", self.peer.addr.ip(), why);
        greeted.inspect_err(count).ok()
    }
}
