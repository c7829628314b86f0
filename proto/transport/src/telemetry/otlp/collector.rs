//! Dials a trace collector, with TLS if its address or the standard variables ask for that.

use super::{Failure, setting};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::transport::{Channel, Endpoint, Uri};

/// The default of `OTEL_EXPORTER_OTLP_TIMEOUT`.
const TIMEOUT_MS: u64 = 10_000;

type Stream = TokioIo<Either<TcpStream, TlsStream<TcpStream>>>;

#[derive(Clone, Debug)]
pub(super) struct Collector {
    pub uri: Uri,
    /// The limit for one request.
    pub timeout: Duration,
    tls: Option<Arc<ClientConfig>>,
}

impl Collector {
    /// Reads the settings and the certificates, and opens no connection. `alpn` names the protocol.
    pub fn new(endpoint: &str, alpn: &[u8]) -> Result<Collector, Failure> {
        let is_insecure = setting("INSECURE").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let uri = match (endpoint.contains("://"), is_insecure) {
            (true, _) => endpoint.to_owned(),
            (false, true) => format!("http://{endpoint}"),
            (false, false) => format!("https://{endpoint}"),
        };
        let is_web = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https"));
        let uri = uri.parse().ok().filter(is_web);
        let uri = uri.ok_or("write OTEL_EXPORTER_OTLP_ENDPOINT like https://host:4317")?;
        let timeout_ms = setting("TIMEOUT").map_or(Ok(TIMEOUT_MS), |it| it.parse());
        let timeout_ms = timeout_ms.or(Err("OTEL_EXPORTER_OTLP_TIMEOUT needs milliseconds"))?;
        let tls = (uri.scheme_str() == Some("https")).then(|| tls_config(alpn));
        Ok(Collector {
            uri,
            timeout: Duration::from_millis(timeout_ms),
            tls: tls.transpose()?.map(Arc::new),
        })
    }

    pub async fn dial(self) -> Result<Stream, Failure> {
        let host = self.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let default_port = if self.tls.is_some() { 443 } else { 80 };
        let socket =
            TcpStream::connect((host, self.uri.port_u16().unwrap_or(default_port))).await?;
        socket.set_nodelay(true)?;
        let Some(config) = self.tls else {
            return Ok(TokioIo::new(Either::Left(socket)));
        };
        let name = ServerName::try_from(host.to_owned())?;
        let stream = tokio_rustls::TlsConnector::from(config).connect(name, socket);
        Ok(TokioIo::new(Either::Right(stream.await?)))
    }

    /// Returns a gRPC channel that dials at its first request, and again after a failure.
    pub fn into_channel(self) -> Result<Channel, Failure> {
        // For an address with `https`, tonic would add a second layer of TLS.
        let authority = self.uri.authority().map_or("", |it| it.as_str());
        let endpoint = Endpoint::from_shared(format!("http://{authority}"))?
            .origin(self.uri.clone())
            .connect_timeout(self.timeout)
            .timeout(self.timeout);
        let connector = tower::service_fn(move |_: Uri| self.clone().dial());
        Ok(endpoint.connect_with_connector_lazy(connector))
    }
}

/// Trusts the CAs in `OTEL_EXPORTER_OTLP_CERTIFICATE`, or else those of the system.
fn tls_config(alpn: &[u8]) -> Result<ClientConfig, Failure> {
    let trusted = match setting("CERTIFICATE") {
        Some(path) => certificates(&path)?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(trusted).0 == 0 {
        return Err("no CA is known; name its file in OTEL_EXPORTER_OTLP_CERTIFICATE".into());
    }
    let builder = ClientConfig::builder_with_provider(crate::crypto::provider_with_tls12())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    let mut config = match (setting("CLIENT_CERTIFICATE"), setting("CLIENT_KEY")) {
        (None, None) => builder.with_no_client_auth(),
        (Some(chain), Some(path)) => {
            let key = PrivateKeyDer::from_pem_file(&path).map_err(unreadable(&path))?;
            builder.with_client_auth_cert(certificates(&chain)?, key)?
        }
        (Some(_), None) | (None, Some(_)) => {
            return Err("set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and _CLIENT_KEY".into());
        }
    };
    config.alpn_protocols = vec![alpn.to_vec()];
    Ok(config)
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    all.map_err(unreadable(path))
}

fn unreadable(path: &str) -> impl Fn(rustls_pki_types::pem::Error) -> String {
    move |why| format!("cannot read {path}: {why}")
}
