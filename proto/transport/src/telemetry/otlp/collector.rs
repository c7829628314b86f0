//! Dials a trace collector, with TLS if its address or the standard variables ask for that.

use super::{Failure, setting};
use crate::web::{self, Stream};
use rustls::ClientConfig;
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint, Uri};

/// The default of `OTEL_EXPORTER_OTLP_TIMEOUT`.
const TIMEOUT_MS: u64 = 10_000;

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
        web::dial(&self.uri, self.tls).await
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
    let ca_file = setting("CERTIFICATE");
    let ca_file = ca_file.as_deref().map(Path::new);
    let builder = web::trusting(ca_file, "OTEL_EXPORTER_OTLP_CERTIFICATE")?;
    let mut config = match (setting("CLIENT_CERTIFICATE"), setting("CLIENT_KEY")) {
        (None, None) => builder.with_no_client_auth(),
        (Some(chain), Some(path)) => {
            let key = PrivateKeyDer::from_pem_file(&path);
            let key = key.map_err(|why| format!("cannot read {path}: {why}"))?;
            builder.with_client_auth_cert(web::certificates(chain.as_ref())?, key)?
        }
        (Some(_), None) | (None, Some(_)) => {
            return Err("set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and _CLIENT_KEY".into());
        }
    };
    config.alpn_protocols = vec![alpn.to_vec()];
    Ok(config)
}
