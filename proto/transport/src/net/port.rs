//! A TCP port that a server binds at its start, and on which it listens only when it is ready.
//! The feature `sim` replaces this module with `memory/port.rs`.

use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket};

pub use tokio::net::TcpStream as ByteStream;

/// A port that does not listen yet. The kernel refuses its clients.
pub struct BoundPort(TcpSocket);

impl BoundPort {
    pub fn bind(addr: SocketAddr) -> io::Result<BoundPort> {
        let socket = match addr {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        socket.set_reuseaddr(true)?;
        // Connections inherit this. It ends a long wait for a client whose machine has gone.
        socket.set_keepalive(true)?;
        socket.bind(addr)?;
        Ok(BoundPort(socket))
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Starts to listen. Fails if another program has taken the port since it was bound.
    pub fn listen(self, backlog: u32) -> io::Result<OpenPort> {
        self.0.listen(backlog).map(OpenPort)
    }
}

/// A port that listens.
pub struct OpenPort(TcpListener);

impl OpenPort {
    /// Returns the next connection and its peer. `ConnectionAborted` concerns only one client.
    pub async fn accept(&mut self) -> io::Result<(ByteStream, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        let aborted = |error| io::Error::new(io::ErrorKind::ConnectionAborted, error);
        stream.set_nodelay(true).map_err(aborted)?;
        Ok((stream, peer))
    }
}
