//! Replaces `net::port` in the simulator. A TCP connection is an in-memory connection with one
//! stream, so it meets the same delays, cuts and breaks as all others.

use crate::Principal;
use crate::memory::{Connection, Incoming, RecvStream, SendStream, listen};
use std::io;
use std::net::SocketAddr;
use tokio::io::{Join, join};
use tokio::sync::mpsc;

pub type ByteStream = Join<RecvStream, SendStream>;

pub struct BoundPort(SocketAddr);

impl BoundPort {
    pub fn bind(addr: SocketAddr) -> io::Result<BoundPort> {
        Ok(BoundPort(addr))
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0)
    }

    pub fn listen(self, _backlog: u32) -> io::Result<OpenPort> {
        Ok(OpenPort(listen(self.0)))
    }
}

pub struct OpenPort(mpsc::UnboundedReceiver<Incoming>);

impl OpenPort {
    pub async fn accept(&mut self) -> io::Result<(ByteStream, SocketAddr)> {
        let incoming = self.0.recv().await.ok_or(io::ErrorKind::AddrInUse)?;
        let connection = incoming.await?;
        Ok((stream_of(&connection), connection.remote_address()))
    }
}

/// Dials a port. Fails if nobody listens there.
pub async fn connect(addr: SocketAddr) -> io::Result<ByteStream> {
    let connection = Connection::dial(addr, Principal::anonymous()).await?;
    Ok(stream_of(&connection))
}

fn stream_of(connection: &Connection) -> ByteStream {
    let (send, recv) = connection.only_stream();
    join(recv, send)
}
