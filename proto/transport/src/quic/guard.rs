//! Closes a QUIC connection when its peer's certificate is no longer valid. A [`Lease`] tracks that
//! validity, and a *renewal* is a second handshake that gives the lease a newer certificate.

use super::{Connection, Endpoint, close, code};
use crate::Role;
use crate::tls::lease::{Chain, LEASE_LABEL, LeaseId, Redial, ask_renewal};
use crate::tls::{ALPN_QUIC_LOGIN, ALPN_RENEWAL, Distrust, Lease, Side, TlsMaterial};
use futures::FutureExt;
use quinn::crypto::rustls::{HandshakeData, QuicClientConfig};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::task::JoinHandle;

/// Watches the certificate of a dialed peer until it is dropped. Keep it beside the connection.
#[derive(Debug)]
pub struct Guard(JoinHandle<()>);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Guards a connection on which this process has `shown` its chain, if the listener has `role`.
pub(super) fn dialed(
    endpoint: &Endpoint,
    connection: &Connection,
    tls: &TlsMaterial,
    role: Role,
    shown: Chain,
) -> Result<Guard, Distrust> {
    let lease = Lease::new(tls, Side::Listener(role), peer_chain(connection))?;
    let endpoint = endpoint.clone();
    let tls = tls.clone();
    let addr = connection.remote_address();
    let id = lease_id(connection);
    let redial: Redial =
        Box::new(move || renew(endpoint.clone(), tls.clone(), addr, role, id).boxed());
    let ended = lease.ended_unrenewed(shown, redial);
    Ok(Guard(seamlog_work::spawn(close_after(
        connection.clone(),
        ended,
    ))))
}

/// Dials from the open connection's socket, so that a load balancer picks the same server.
async fn renew(
    endpoint: Endpoint,
    tls: TlsMaterial,
    addr: SocketAddr,
    role: Role,
    id: LeaseId,
) -> io::Result<Chain> {
    let crypto = QuicClientConfig::try_from(tls.renewal_client()).map_err(io::Error::other)?;
    let config = quinn::ClientConfig::new(Arc::new(crypto));
    let started = endpoint.connect_with(config, addr, role.as_str());
    let second = started.map_err(io::Error::other)?.await?;
    // The listener has no lease of a dialer without a certificate.
    if !tls.chain().is_empty() {
        let (send, recv) = second.open_bi().await?;
        ask_renewal(tokio::io::join(recv, send), id).await?;
    }
    Ok(peer_chain(&second))
}

/// Returns the lease of an accepted connection. Serves a renewal itself, and returns `None` then.
/// A dialer that wants to log in and shows no certificate has no lease either.
pub(super) async fn admit(
    connection: &Connection,
    tls: &TlsMaterial,
) -> Result<Option<Lease>, Distrust> {
    let chain = peer_chain(connection);
    if chain.is_empty() && (wants_login(connection) || is_renewal(connection)) {
        return Ok(None);
    }
    let lease = Lease::new(tls, Side::Dialer, chain)?;
    if !is_renewal(connection) {
        return Ok(Some(lease.renewable(lease_id(connection))));
    }
    if let Ok((send, recv)) = connection.accept_bi().await
        && lease
            .answer_renewal(tokio::io::join(recv, send))
            .await
            .is_ok()
    {
        // A close from this end could drop the answer.
        connection.closed().await;
    }
    Ok(None)
}

/// Guards an accepted connection until it is closed.
pub(super) fn accepted(connection: Connection, lease: Lease) {
    seamlog_work::spawn(close_after(connection, async move { lease.ended().await }));
}

async fn close_after(connection: Connection, ended: impl Future<Output = Distrust>) {
    let why = tokio::select! {
        biased;
        _ = connection.closed() => return,
        why = ended => why,
    };
    crate::handshake::log_distrust(connection.remote_address(), &why);
    close(&connection, code::DISTRUSTED, &why.to_string());
}

pub(super) fn peer_chain(connection: &Connection) -> Chain {
    let chain = connection
        .peer_identity()
        .and_then(|any| any.downcast::<Chain>().ok());
    chain.map(|chain| *chain).unwrap_or_default()
}

pub(super) fn is_renewal(connection: &Connection) -> bool {
    speaks(connection, ALPN_RENEWAL)
}

pub(super) fn wants_login(connection: &Connection) -> bool {
    speaks(connection, ALPN_QUIC_LOGIN)
}

pub(super) fn speaks(connection: &Connection, protocol: &[u8]) -> bool {
    let data = connection
        .handshake_data()
        .and_then(|any| any.downcast::<HandshakeData>().ok());
    data.is_some_and(|data| data.protocol.as_deref() == Some(protocol))
}

fn lease_id(connection: &Connection) -> LeaseId {
    let mut id = LeaseId::default();
    let exported = connection.export_keying_material(&mut id, LEASE_LABEL, &[]);
    exported.expect("the handshake is complete, and TLS can export 32 bytes");
    id
}
