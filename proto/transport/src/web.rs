//! A small client of HTTP/1.1 for servers outside the cluster: trace collectors and identity
//! providers. It uses one connection for each request, follows no redirect, and knows no proxy.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use rustls::client::WantsClientCert;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tokio_util::task::AbortOnDropHandle;

pub type Failure = Box<dyn std::error::Error + Send + Sync>;
pub type Stream = TokioIo<Either<TcpStream, TlsStream<TcpStream>>>;

/// Starts a TLS configuration that trusts the CAs in `ca_file`, or else those of the system.
/// `setting` is the name under which the user gives that file.
pub fn trusting(
    ca_file: Option<&Path>,
    setting: &str,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Failure> {
    let trusted = match ca_file {
        Some(path) => certificates(path)?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(trusted).0 == 0 {
        return Err(format!("no CA is known; name its file in {setting}").into());
    }
    let builder = ClientConfig::builder_with_provider(crate::crypto::provider_with_tls12());
    let builder = builder.with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(roots))
}

pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    all.map_err(|why| format!("cannot read {}: {why}", path.display()))
}

/// Connects to the host of `uri`, with TLS if `tls` is set.
pub async fn dial(uri: &Uri, tls: Option<Arc<ClientConfig>>) -> Result<Stream, Failure> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let default_port = if tls.is_some() { 443 } else { 80 };
    let socket = TcpStream::connect((host, uri.port_u16().unwrap_or(default_port))).await?;
    socket.set_nodelay(true)?;
    let Some(config) = tls else {
        return Ok(TokioIo::new(Either::Left(socket)));
    };
    let name = ServerName::try_from(host.to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(config).connect(name, socket);
    Ok(TokioIo::new(Either::Right(stream.await?)))
}

/// Sends `request`, whose URI is absolute. Fails if the answer's body exceeds `max_bytes`.
pub async fn exchange(
    stream: Stream,
    request: Request<Bytes>,
    max_bytes: usize,
) -> Result<Response<Bytes>, Failure> {
    let mut request = request.map(Full::new);
    let uri = std::mem::take(request.uri_mut()).into_parts();
    *request.uri_mut() = uri.path_and_query.map(Into::into).unwrap_or_default();
    let host = uri.authority.as_ref().map_or("", |it| it.as_str());
    request.headers_mut().insert("host", host.parse()?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, max_bytes).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
