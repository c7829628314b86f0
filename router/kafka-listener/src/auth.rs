//! Runs a new connection's TLS handshake, if the listener has one, and finds out who the client is.

use super::config::KafkaListenerConfig;
use super::end::End;
use super::frames::{self, Reader, Writer};
use router_service::LoginMethod;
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

/// How one listener admits its clients.
pub struct Admission {
    /// `None` for the listener of the section `[kafka]` itself.
    pub name: Option<String>,
    /// The logins that it takes. Without any, it admits everybody.
    pub methods: Vec<LoginMethod>,
    /// Its side of TLS. Each listener that takes a login has one.
    pub acceptor: Option<TlsAcceptor>,
}

impl Admission {
    /// `router` was loaded from `router_files`.
    pub fn new(
        (name, config): (Option<&str>, &KafkaListenerConfig),
        has_oidc: bool,
        router: &TlsMaterial,
        router_files: &TlsPaths,
        registry: &Registry,
    ) -> Result<Admission, TlsError> {
        let methods = config.methods(has_oidc);
        let tls = match config.own_files(router_files) {
            Some(files) => {
                let own = TlsMaterial::load_foreign(&files)?;
                let watch = CertWatch::start(&own, &files);
                let label = name.map_or("kafka".to_owned(), |it| format!("kafka-{it}"));
                registry.show_certificates_with(&[("listener", &label)], watch);
                Some(own)
            }
            None => (!methods.is_empty()).then(|| router.clone()),
        };
        let mut admission = Admission {
            name: name.map(str::to_owned),
            methods,
            acceptor: None,
        };
        let wanted = if !admission.methods.contains(&LoginMethod::Certificate) {
            ClientCert::Unasked
        } else if admission.takes_sasl() {
            ClientCert::Optional
        } else {
            ClientCert::Required
        };
        let server = tls.map(|tls| tls.tcp_server(wanted)).transpose()?;
        admission.acceptor = server.map(TlsAcceptor::from);
        Ok(admission)
    }

    pub fn takes_sasl(&self) -> bool {
        self.methods
            .iter()
            .any(|it| *it != LoginMethod::Certificate)
    }

    /// Returns who the client is, or `None` if it must still log in.
    pub fn identify(&self, lease: Option<&Lease>) -> Option<Principal> {
        if self.methods.is_empty() {
            Some(Principal::anonymous())
        } else {
            lease.map(Lease::principal)
        }
    }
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

/// Waits until the client's certificate is no longer valid, or for ever if it has shown none.
pub async fn until_distrusted(lease: Option<&Lease>) -> End {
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
