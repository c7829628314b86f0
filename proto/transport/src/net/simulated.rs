//! The sockets of a simulated host. The network may lose or duplicate datagrams. It never loses
//! bytes of a TCP stream, but a partitioned stream stays silent.

use futures::FutureExt;
use parking_lot::Mutex;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use std::cell::RefCell;
use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc;
use turmoil::net::UdpSocket;

pub use turmoil::net::TcpStream;

/// The largest payload of a UDP datagram.
const MAX_DATAGRAM_BYTES: usize = 65_507;
/// The most unread datagrams of a socket. It drops further ones, as a kernel does.
const RECEIVE_QUEUE: usize = 1024;

/// What the network does with one outgoing datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Luck {
    Sent,
    Lost,
    Doubled,
}

thread_local! {
    static LUCK: RefCell<Box<dyn FnMut() -> Luck>> = RefCell::new(Box::new(|| Luck::Sent));
}

/// Makes `draw` decide the fate of each datagram that this thread sends from now on.
pub fn set_luck(draw: impl FnMut() -> Luck + 'static) {
    LUCK.with_borrow_mut(|luck| *luck = Box::new(draw));
}

/// Keeps only the port of `addr`, because a simulated host has a single IPv4 address.
fn any(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), addr.port())
}

/// A simulated listener with tokio's interface, which axum accepts too.
pub struct TcpListener(turmoil::net::TcpListener);

impl TcpListener {
    /// Listens on the port of `addr` on this simulated host, and ignores the IP address.
    pub async fn bind(addr: SocketAddr) -> io::Result<TcpListener> {
        turmoil::net::TcpListener::bind(any(addr))
            .await
            .map(TcpListener)
    }

    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        self.0.accept().await
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A datagram and its sender.
type Received = (Vec<u8>, SocketAddr);

/// Adapts a simulated socket to quinn, which polls. A task receives the datagrams into a queue.
struct Udp {
    socket: Arc<UdpSocket>,
    received: Mutex<mpsc::Receiver<Received>>,
}

impl fmt::Debug for Udp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.fmt(f)
    }
}

/// Binds a UDP socket to the port of `addr`, or a free one for 0. Must run on a simulated host.
pub fn udp(addr: SocketAddr, _buffer_bytes: usize) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    let bound = UdpSocket::bind(any(addr)).now_or_never();
    let socket = Arc::new(bound.expect("a simulated socket is bound at once")?);
    let (arrived, received) = mpsc::channel(RECEIVE_QUEUE);
    tokio::spawn(receive(Arc::clone(&socket), arrived));
    Ok(Arc::new(Udp {
        socket,
        received: Mutex::new(received),
    }))
}

async fn receive(socket: Arc<UdpSocket>, arrived: mpsc::Sender<Received>) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        let came = tokio::select! {
            biased;
            () = arrived.closed() => return,
            came = socket.recv_from(&mut buffer) => came,
        };
        let Ok((bytes, from)) = came else { return };
        // A full queue drops the datagram.
        let _ = arrived.try_send((buffer[..bytes].to_vec(), from));
    }
}

impl AsyncUdpSocket for Udp {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let times = match LUCK.with_borrow_mut(|draw| draw()) {
            Luck::Sent => 1,
            Luck::Lost => 0,
            Luck::Doubled => 2,
        };
        for _ in 0..times {
            // UDP does not report an unknown host or a closed port to the sender.
            let _ = self
                .socket
                .try_send_to(transmit.contents, transmit.destination);
        }
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Some((datagram, from)) = ready!(self.received.lock().poll_recv(cx)) else {
            return Poll::Pending;
        };
        let len = datagram.len().min(buffers[0].len());
        buffers[0][..len].copy_from_slice(&datagram[..len]);
        meta[0] = RecvMeta {
            addr: from,
            len,
            stride: len,
            ecn: None,
            dst_ip: None,
        };
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
