//! Accepts TCP connections and runs their TLS handshakes concurrently.

use super::guarded::{Guarded, lease_id};
use crate::Role;
use crate::grpc::Peer;
use crate::handshake::{HandshakeFailures, log_distrust};
use crate::handshake_slots::HandshakeSlots;
use crate::net::{TcpListener, TcpStream};
use crate::pool::Pool;
use crate::tls::{ALPN_RENEWAL, TlsMaterial};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The most concurrent handshakes. A silent socket counts as one.
const MAX_HANDSHAKES: usize = 1024;
/// The pause after a failed accept, which usually means that the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The most verified connections that may wait for their server.
const BACKLOG: usize = 64;

/// A TLS connection with its verified peer.
pub(crate) type VerifiedConnection = Guarded<TlsStream<TcpStream>, Peer>;

/// A bound port that admits peers with a valid certificate.
pub(crate) struct TlsListener {
    /// Names the listener in the log.
    pub protocol: &'static str,
    pub socket: TcpListener,
    pub tls: TlsMaterial,
    /// The deadline of a handshake.
    pub timeout: Duration,
    /// Limits the connections of clients. Those of services do not count.
    pub clients: Arc<Pool>,
    pub failures: Arc<HandshakeFailures>,
}

impl TlsListener {
    /// Accepts connections until the returned queue is dropped. They are cut when the sender of
    /// `killed` is dropped.
    pub fn start(self, killed: watch::Receiver<()>) -> mpsc::Receiver<VerifiedConnection> {
        let (sender, accepted) = mpsc::channel(BACKLOG);
        seamlog_work::spawn(accept_loop(self, killed, sender));
        accepted
    }
}

async fn accept_loop(
    server: TlsListener,
    killed: watch::Receiver<()>,
    sender: mpsc::Sender<VerifiedConnection>,
) {
    let slots = HandshakeSlots::for_sockets(MAX_HANDSHAKES);
    loop {
        let accepted = tokio::select! {
            () = sender.closed() => return,
            accepted = server.socket.accept() => accepted,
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
        let tls = server.tls.clone();
        let failures = server.failures.clone();
        let sender = sender.clone();
        let killed = killed.clone();
        let clients = server.clients.clone();
        let TlsListener {
            protocol, timeout, ..
        } = server;
        seamlog_work::spawn(async move {
            let opening = async {
                if let Some(stream) = handshake(tcp, addr, &tls, &clients, killed).await? {
                    drop(sender.send(stream).await);
                }
                io::Result::Ok(())
            };
            match slot
                .hold(tokio::time::timeout(timeout, Box::pin(opening)))
                .await
            {
                Ok(Ok(Ok(()))) => {}
                Ok(Ok(Err(error))) => failures.record(protocol, addr.ip(), &error),
                Ok(Err(_)) => failures.record(protocol, addr.ip(), &"the handshake timed out"),
                Err(ousted) => failures.record(protocol, addr.ip(), &ousted),
            }
        });
    }
}

/// Returns the verified connection. If the peer has dialed only to renew the certificate of an open
/// connection, it serves that request and returns `None`.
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
