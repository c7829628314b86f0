//! Replaces `bulk::http2` in the simulator. A bulk connection is an in-memory connection to another
//! port, so it meets the same delays, cuts and breaks as all others.

use super::Dialer;
use crate::grpc::Peer;
use crate::handshake::HandshakeFailures;
use crate::memory::{self, Incoming};
use crate::quic::{QuicConfig, code};
use crate::stream::{FrameReader, FrameWriter, StreamError};
use crate::tls::TlsMaterial;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

pub(super) use memory::Connection as Socket;

/// Returns the address that stands for the TCP port with the number of this QUIC port.
fn on_tcp(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip(), addr.port() ^ 0x8000)
}

fn frames((send, recv): (memory::SendStream, memory::RecvStream)) -> (FrameWriter, FrameReader) {
    (FrameWriter::new(send), FrameReader::new(recv))
}

pub struct Connection(memory::Connection);

impl Connection {
    pub(super) async fn dial(
        dialer: &Dialer,
        addr: &str,
        _server_name: &str,
        _timeout: Duration,
    ) -> io::Result<Connection> {
        let addr = on_tcp(addr.parse().map_err(io::Error::other)?);
        let dialed = memory::Connection::dial(addr, dialer.tls.principal()).await;
        Ok(Connection(dialed?))
    }

    pub async fn open(&self) -> Result<(FrameWriter, FrameReader), StreamError> {
        Ok(frames(self.0.open_bi().await?))
    }

    pub fn is_closed(&self) -> bool {
        self.0.close_reason().is_some()
    }

    pub async fn closed(&self) -> String {
        self.0.closed().await.to_string()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.close(code::DONE, b"");
    }
}

pub(super) struct Port {
    pub addr: SocketAddr,
    backlog: mpsc::UnboundedReceiver<Incoming>,
}

impl Port {
    pub async fn bind(
        addr: SocketAddr,
        _: &TlsMaterial,
        _: Arc<HandshakeFailures>,
        _: &QuicConfig,
    ) -> io::Result<Port> {
        let backlog = memory::listen(on_tcp(addr));
        Ok(Port { addr, backlog })
    }

    pub async fn accept(&mut self) -> Option<(Socket, Peer)> {
        let socket = self.backlog.recv().await?.await.ok()?;
        let peer = Peer {
            principal: socket.dialer(),
            addr: socket.remote_address(),
        };
        Some((socket, peer))
    }
}

pub struct IncomingStreams(Connection);

impl IncomingStreams {
    pub(super) async fn start(socket: Socket, _: &QuicConfig) -> Result<Self, StreamError> {
        Ok(IncomingStreams(Connection(socket)))
    }

    pub async fn accept(&mut self) -> Option<(FrameWriter, FrameReader)> {
        self.0.0.accept_bi().await.ok().map(frames)
    }
}
