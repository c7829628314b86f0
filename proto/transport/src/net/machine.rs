//! The operating system's sockets.

use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub use tokio::net::{TcpListener, TcpStream};

/// Binds a UDP socket to `addr` with send and receive buffers of `buffer_bytes` each, and warns if
/// the kernel grants less. Port 0 picks a free port. An IPv6 socket serves IPv4 too. Must be called
/// inside a tokio runtime.
pub fn udp(addr: SocketAddr, buffer_bytes: usize) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    if addr.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_recv_buffer_size(buffer_bytes)?;
    socket.set_send_buffer_size(buffer_bytes)?;
    let got = socket.recv_buffer_size()?.min(socket.send_buffer_size()?);
    // A client binds a socket for each dial, and one warning is enough.
    static WARNED: AtomicBool = AtomicBool::new(false);
    if got < buffer_bytes && !WARNED.swap(true, Ordering::Relaxed) {
        // The kernel clamps the size silently, and small buffers drop bursts of packets.
        tracing::warn!(
            asked = buffer_bytes,
            got,
            "UDP buffers are below quic.socket_buffer_bytes; raise net.core.rmem_max and wmem_max"
        );
    }
    socket.bind(&addr.into())?;
    hand_to_tokio(socket)
}

#[cfg(not(target_os = "linux"))]
fn hand_to_tokio(socket: Socket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    TokioRuntime.wrap_udp_socket(socket.into())
}

/// Also watches the socket's drops, which only Linux lists.
#[cfg(target_os = "linux")]
fn hand_to_tokio(socket: Socket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    use std::fs::File;
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::MetadataExt;

    // Linux reports twice the granted size, because it adds room for its bookkeeping.
    let granted_bytes = socket.recv_buffer_size()? / 2;
    let file = File::from(OwnedFd::from(socket));
    let inode = file.metadata()?.ino();
    let socket = TokioRuntime.wrap_udp_socket(OwnedFd::from(file).into())?;
    super::buffers::watch(Arc::downgrade(&socket), inode, granted_bytes);
    Ok(socket)
}
