//! Accepts TCP connections and runs their TLS handshakes concurrently.

use super::{GrpcServer, Peer};
use crate::identity::principal_of_chain;
use crate::net::TcpStream;
use crate::tls::TlsMaterial;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

/// The most concurrent handshakes. Further connections wait in the kernel's backlog.
const MAX_HANDSHAKES: usize = 256;
/// The pause after a failed accept, which usually means that the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Sends each verified connection to `sender`, until its receiver is dropped. The connections are
/// cut when the sender of `killed` is dropped.
pub(super) async fn accept_loop(
    server: GrpcServer,
    killed: watch::Receiver<()>,
    sender: mpsc::Sender<io::Result<VerifiedConnection>>,
) {
    let slots = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    loop {
        let slot = slots.clone().acquire_owned().await;
        let (tcp, addr) = tokio::select! {
                    () = sender.closed() => return,
        accepted = server.listener.accept() => match accepted {
                        Ok(accepted) => accepted,
                        Err(error) => {
                            tracing::warn!(%error, "accept failed; check the limit of open files");
                            tokio::time::sleep(ACCEPT_PAUSE).await;
                            continue;
                        }
                    },
                };
        let (tls, failures) = (server.tls.clone(), server.failures());
        let (sender, killed) = (sender.clone(), killed.clone());
        let timeout = Duration::from_millis(server.config.connect_timeout_ms);
        tokio::spawn(async move {
            match tokio::time::timeout(timeout, handshake(tcp, addr, &tls, killed)).await {
                Ok(Ok(stream)) => drop(sender.send(Ok(stream)).await),
                Ok(Err(error)) => failures.record("grpc", addr.ip(), &error),
                Err(_) => failures.record("grpc", addr.ip(), &"the handshake timed out"),
            }
            drop(slot);
        });
    }
}

async fn handshake(
    tcp: TcpStream,
    addr: SocketAddr,
    tls: &TlsMaterial,
    mut killed: watch::Receiver<()>,
) -> io::Result<VerifiedConnection> {
    tcp.set_nodelay(true)?;
    let stream = TlsAcceptor::from(tls.grpc_server()).accept(tcp).await?;
    let principal =
        principal_of_chain(stream.get_ref().1.peer_certificates()).map_err(io::Error::other)?;
    let cut = Box::pin(async move { drop(killed.changed().await) });
    Ok(VerifiedConnection {
        stream,
        peer: Peer { principal, addr },
        cut,
    })
}

/// A TLS connection with its verified peer.
pub(super) struct VerifiedConnection {
    stream: TlsStream<TcpStream>,
    peer: Peer,
    /// Completes when the server stops. Reads fail from then on.
    cut: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Connected for VerifiedConnection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for VerifiedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // HTTP/2 always has a read pending, so this is polled in time.
        if self.cut.as_mut().poll(cx).is_ready() {
            // A future that is ready must not be polled again.
            self.cut = Box::pin(std::future::ready(()));
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for VerifiedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
