//! Creates gRPC channels that connect on first use and reconnect after a failure.

use super::{ChannelError, GrpcConfig};
use crate::Role;
use crate::tcp::TlsDialer;
use crate::tls::TlsMaterial;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service;

/// Creates a channel to `addr` (`host:port`), whose certificate must carry `server_name` and the
/// role `metad`. Calls fail with `Unavailable` while it cannot connect, and each call tries again.
/// A connection ends when that certificate is no longer valid and the server shows no new one.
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
        .keep_alive_timeout(GrpcConfig::PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(GrpcConfig::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(GrpcConfig::CONNECTION_WINDOW_BYTES);
    let dialer = TlsDialer {
        addr: addr.to_owned(),
        name,
        role: Role::Metad,
        tls: tls.clone(),
        timeout: Duration::from_millis(config.connect_timeout_ms),
        read_buffer_bytes: 0,
    };
    let connector = tower::service_fn(move |_: Uri| {
        let dialer = dialer.clone();
        async move { dialer.dial().await.map(TokioIo::new) }
    });
    Ok(endpoint.connect_with_connector_lazy(connector))
}

/// Whether the channel's task has ended, as it does with the tokio runtime that has created it.
/// All calls on such a channel fail.
pub fn has_lost_its_runtime(channel: &Channel) -> bool {
    let ready = channel
        .clone()
        .poll_ready(&mut Context::from_waker(Waker::noop()));
    matches!(ready, Poll::Ready(Err(_)))
}
