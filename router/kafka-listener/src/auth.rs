//! Runs a new connection's TLS handshake, if the listener has one, and finds out who the client is.

use super::config::KafkaConfig;
use super::end::End;
use super::frames::{self, Reader, Writer};
use seamlog_service::metrics::Registry;
use seamlog_transport::tls::{ClientCert, Lease};
use seamlog_transport::{CertWatch, Principal, TlsError, TlsMaterial, TlsPaths};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// Returns the listener's side of TLS, if it has one. `router` was loaded from `router_files`.
pub fn acceptor(
    config: &KafkaConfig,
    router: &TlsMaterial,
    router_files: &TlsPaths,
    registry: &Registry,
) -> Result<Option<TlsAcceptor>, TlsError> {
    let tls = match config.own_files(router_files) {
        Some(files) => {
            let own = TlsMaterial::load_foreign(&files)?;
            let watch = CertWatch::start(&own, &files);
            registry.show_certificates_with(&[("listener", "kafka")], watch);
            own
        }
        None if config.uses_tls() => router.clone(),
        None => return Ok(None),
    };
    let wanted = if config.takes_passwords() {
        ClientCert::Optional
    } else if config.is_mutual() {
        ClientCert::Required
    } else {
        ClientCert::Unasked
    };
    Ok(Some(TlsAcceptor::from(tls.tcp_server(wanted)?)))
}

/// Runs the handshake. Returns the two directions of the connection and, if the client has shown a
/// certificate, a `Lease`, which tells when that certificate is no longer valid.
pub async fn open(
    router: &TlsMaterial,
    acceptor: Option<&TlsAcceptor>,
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<(Option<Lease>, (Reader, Writer)), End> {
    let Some(acceptor) = acceptor else {
        return Ok((None, frames::split(stream)));
    };
    let stream = timeout(HANDSHAKE_LIMIT, Box::pin(handshake(acceptor, stream))).await;
    let stream = stream.map_err(|_| End::cut("tls", "the handshake timed out"))??;
    let chain = stream.get_ref().1.peer_certificates();
    let lease = chain.map(|chain| router.lease(chain)).transpose();
    let lease = lease.map_err(|why| End::cut("tls", why))?;
    Ok((lease, frames::split(stream)))
}

/// Returns who the client is, or `None` if it must still log in with a password.
pub fn identify(config: &KafkaConfig, lease: Option<&Lease>) -> Option<Principal> {
    if config.is_mutual() {
        lease.map(Lease::principal)
    } else {
        Some(Principal::anonymous())
    }
}

/// Waits until the client's certificate is no longer valid, or for ever if it has shown none.
pub async fn until_distrusted(lease: Option<Lease>) -> End {
    let Some(lease) = lease else {
        return std::future::pending().await;
    };
    let why = lease.ended().await;
    End::cut("revoked", format!("{}: {why}", lease.principal().user))
}

async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    acceptor: &TlsAcceptor,
    stream: S,
) -> Result<TlsStream<BufReader<S>>, End> {
    // The buffer shows the first byte. All later reads are larger, and bypass it.
    let mut stream = BufReader::with_capacity(1, stream);
    let first = stream.fill_buf().await?;
    // A load balancer's health check connects and leaves, which is no fault.
    if first.is_empty() {
        return Err(End::Quiet);
    }
    if first != [TLS_HANDSHAKE] {
        let detail = "the client does not speak TLS; set its security.protocol to SSL or SASL_SSL";
        return Err(End::cut("tls", detail));
    }
    acceptor.accept(stream).await.map_err(|why| {
        let remedy = "check both certificates and their CAs; the client needs TLS 1.2 or 1.3, and \
                      its certificate must be X.509 version 3";
        End::cut("tls", format!("the handshake failed: {why}; {remedy}"))
    })
}
