//! Accepts TCP connections and runs their TLS handshakes concurrently.

use super::guarded::{Guarded, lease_id};
use super::{GrpcServer, Peer};
use crate::Role;
use crate::handshake::log_distrust;
use crate::handshake_slots::HandshakeSlots;
use crate::net::TcpStream;
use crate::pool::Pool;
use crate::tls::{ALPN_RENEWAL, TlsMaterial};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

/// The most concurrent handshakes. A silent socket counts as one.
const MAX_HANDSHAKES: usize = 1024;
/// The pause after a failed accept, which usually means that the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Sends each verified connection to `sender`, until its receiver is dropped. The connections are
/// cut when the sender of `killed` is dropped.
pub(super) async fn accept_loop(
    server: GrpcServer,
    killed: watch::Receiver<()>,
    sender: mpsc::Sender<io::Result<VerifiedConnection>>,
) {
    let slots = HandshakeSlots::for_sockets(MAX_HANDSHAKES);
    loop {
        let accepted = tokio::select! {
            () = sender.closed() => return,
            accepted = server.listener.accept() => accepted,
        };
        let (tcp, addr) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "accept failed; check the limit of open files");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let slot = slots.enter(addr.ip());
        let (tls, failures) = (server.tls.clone(), server.failures());
        let (sender, killed, clients) = (sender.clone(), killed.clone(), server.clients.clone());
        let timeout = Duration::from_millis(server.config.connect_timeout_ms);
        seam_work::spawn(async move {
            let opening = async {
                if let Some(stream) = handshake(tcp, addr, &tls, &clients, killed).await? {
                    drop(sender.send(Ok(stream)).await);
                }
                io::Result::Ok(())
            };
            match slot
                .hold(tokio::time::timeout(timeout, Box::pin(opening)))
                .await
            {
                Ok(Ok(Ok(()))) => {}
                Ok(Ok(Err(error))) => failures.record("grpc", addr.ip(), &error),
                Ok(Err(_)) => failures.record("grpc", addr.ip(), &"the handshake timed out"),
                Err(ousted) => failures.record("grpc", addr.ip(), &ousted),
            }
        });
    }
}

/// Returns the verified connection. Serves a renewal itself, and returns `None` then.
async fn handshake(
    tcp: TcpStream,
    addr: SocketAddr,
    tls: &TlsMaterial,
    clients: &Arc<Pool>,
    mut killed: watch::Receiver<()>,
) -> io::Result<Option<VerifiedConnection>> {
    tcp.set_nodelay(true)?;
    let stream = TlsAcceptor::from(tls.grpc_server()).accept(tcp).await?;
    let session = stream.get_ref().1;
    let lease = tls
        .lease(session.peer_certificates().unwrap_or_default())
        .map_err(io::Error::other)?;
    if session.alpn_protocol() == Some(ALPN_RENEWAL) {
        lease.answer_renewal(stream).await?;
        return Ok(None);
    }
    let lease = lease.renewable(lease_id(session)?);
    let principal = lease.principal();
    let full = || io::Error::other(format!("{principal} has too many connections; close some"));
    let take = || clients.share(&principal.user).try_take(1).ok_or_else(full);
    let held = (principal.role == Role::Client).then(take).transpose()?;
    let cut = Box::pin(async move {
        let _held = held;
        tokio::select! {
            biased;
            _ = killed.changed() => {}
            why = lease.ended() => log_distrust(addr, &why),
        }
    });
    Ok(Some(Guarded::new(stream, Peer { principal, addr }, cut)))
}

/// A TLS connection with its verified peer.
pub(super) type VerifiedConnection = Guarded<TlsStream<TcpStream>, Peer>;

impl Connected for VerifiedConnection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}
