//! Creates gRPC channels that connect on first use and reconnect after a failure.

use super::GrpcConfig;
use crate::net::TcpStream;
use crate::tls::TlsMaterial;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use std::error::Error;
use std::time::Duration;
use thiserror::Error;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

/// A mistake in the settings that keeps a channel from ever connecting.
#[derive(Debug, Error)]
pub enum ChannelError {
    #[error("{addr:?} is not an address: {source}; write host:port")]
    Address {
        addr: String,
        source: tonic::transport::Error,
    },
    #[error("{0:?} is not a server name; use the name or role in the server's certificate")]
    ServerName(String),
    #[error("no metad member is configured; add one to [[metad]]")]
    NoMembers,
}

/// Why a call got no connection, with a text for people. The request did not reach the peer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NoConnection {
    /// The peer does not listen or does not answer. A retry may succeed.
    #[error("{0}")]
    Unreachable(String),
    /// One side rejects the other's certificate. No retry helps until certificates or settings
    /// change.
    #[error("{0}")]
    Untrusted(String),
}

/// rustls's text when the peer rejects our certificate. The alert arrives after our handshake, and
/// HTTP/2 passes on only its text.
const ALERT: &str = "received fatal alert";

impl NoConnection {
    /// Finds a failed connect, or the peer's rejection of our certificate, among the causes of a
    /// failed call. `None` if there is neither.
    pub fn of(error: &(dyn Error + 'static)) -> Option<NoConnection> {
        let mut causes = std::iter::successors(Some(error), |&error| error.source());
        if let Some(found) = causes.find_map(|cause| cause.downcast_ref::<NoConnection>()) {
            return Some(found.clone());
        }
        let cause = root_cause(error);
        let what = "our certificate was refused; check its dates, and that the peer's CA signed it";
        cause
            .contains(ALERT)
            .then(|| NoConnection::Untrusted(format!("{what}: {cause}")))
    }
}

/// Creates a channel to `addr` (`host:port`), whose certificate must carry `server_name`. Calls
/// fail with `Unavailable` while it cannot connect, and each call tries again. Reloaded
/// certificates apply from the next connection on.
pub fn channel(
    addr: &str,
    server_name: &str,
    tls: &TlsMaterial,
    config: &GrpcConfig,
) -> Result<Channel, ChannelError> {
    let name = ServerName::try_from(server_name.to_owned())
        .map_err(|_| ChannelError::ServerName(server_name.to_owned()))?;
    // The scheme is "http" because the connector below does the TLS.
    let endpoint = Endpoint::from_shared(format!("http://{addr}"))
        .map_err(|source| ChannelError::Address {
            addr: addr.to_owned(),
            source,
        })?
        .http2_keep_alive_interval(Duration::from_millis(config.keep_alive_ms))
        .keep_alive_timeout(Duration::from_millis(config.keep_alive_timeout_ms))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(config.stream_window_bytes)
        .initial_connection_window_size(config.connection_window_bytes);
    let (addr, tls) = (addr.to_owned(), tls.clone());
    let timeout = Duration::from_millis(config.connect_timeout_ms);
    let connector = tower::service_fn(move |_: Uri| {
        let (addr, tls, name) = (addr.clone(), tls.clone(), name.clone());
        async move { dial(&addr, name, &tls, timeout).await.map(TokioIo::new) }
    });
    Ok(endpoint.connect_with_connector_lazy(connector))
}

async fn dial(
    addr: &str,
    name: ServerName<'static>,
    tls: &TlsMaterial,
    timeout: Duration,
) -> Result<TlsStream<TcpStream>, NoConnection> {
    let unreachable = |error| {
        NoConnection::Unreachable(format!(
            "cannot reach {addr}; check that the process listens there: {error}"
        ))
    };
    let connect = async {
        let tcp = TcpStream::connect(addr).await.map_err(unreachable)?;
        tcp.set_nodelay(true).map_err(unreachable)?;
        let handshake = TlsConnector::from(tls.grpc_client()).connect(name.clone(), tcp);
        handshake.await.map_err(|error| {
            let (name, remedy) = (name.to_str(), "check the CA, the dates and the server name");
            let why = format!("TLS with {addr} as {name} failed; {remedy}: {error}");
            match error.downcast::<rustls::Error>() {
                Ok(_) => NoConnection::Untrusted(why),
                // The peer died during the handshake.
                Err(_) => NoConnection::Unreachable(why),
            }
        })
    };
    match tokio::time::timeout(timeout, connect).await {
        Ok(result) => result,
        Err(_) => Err(NoConnection::Unreachable(format!(
            "no connection to {addr} within {} ms; check that the process listens there",
            timeout.as_millis()
        ))),
    }
}

/// Returns the text of an error's innermost cause. tonic itself only says "transport error".
pub fn root_cause(error: &dyn Error) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}
