//! Creates gRPC channels that connect on first use and reconnect after a failure.

use super::guarded::{Guarded, lease_id};
use super::{ChannelError, GrpcConfig, NoConnection};
use crate::Role;
use crate::handshake::log_distrust;
use crate::net::{TcpStream, race};
use crate::tls::lease::{Chain, LeaseId, Redial, ask_renewal};
use crate::tls::{Lease, Side, TlsMaterial};
use futures::FutureExt;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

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
) -> Result<Guarded<TlsStream<TcpStream>, ()>, NoConnection> {
    let unreachable = |error: io::Error| {
        NoConnection::Unreachable(format!(
            "cannot reach {addr}; check that the process listens there: {error}"
        ))
    };
    let (name, deadline) = (&name, tokio::time::Instant::now() + timeout);
    let attempt = |target: SocketAddr| async move {
        let tcp = TcpStream::connect(target).await.map_err(unreachable)?;
        tcp.set_nodelay(true).map_err(unreachable)?;
        // The chain is read first, so that a reload during the handshake causes a renewal.
        let shown = tls.chain();
        let handshake = TlsConnector::from(tls.grpc_client()).connect(name.clone(), tcp);
        let stream = handshake.await.map_err(|error| {
            let (name, remedy) = (name.to_str(), "check the CA, the dates and the server name");
            let why = format!("TLS with {addr} as {name} failed; {remedy}: {error}");
            match error.downcast::<rustls::Error>() {
                Ok(_) => NoConnection::Untrusted(why),
                // The peer died during the handshake.
                Err(error) => unreachable(error),
            }
        })?;
        guard(stream, target, name.clone(), tls.clone(), shown).map_err(|why| {
            let remedy = "check which process has this address";
            NoConnection::Untrusted(format!("cannot trust {addr}; {remedy}: {why}"))
        })
    };
    let targets = race::addresses(addr, deadline).await.map_err(unreachable)?;
    let attempts = targets.into_iter().map(attempt).collect();
    let connected = race::first_success(attempts, deadline).await;
    connected.map_err(|errors| {
        // A rejected certificate explains more than an address at which nobody listens.
        let is_untrusted = |error: &NoConnection| matches!(error, NoConnection::Untrusted(_));
        errors
            .into_iter()
            .max_by_key(is_untrusted)
            .unwrap_or_else(|| {
                NoConnection::Unreachable(format!(
                    "no connection to {addr} within {} ms; check that the process listens there",
                    timeout.as_millis()
                ))
            })
    })
}

/// Guards a connection on which this process has `shown` its chain, if the server is metad.
fn guard(
    stream: TlsStream<TcpStream>,
    addr: SocketAddr,
    name: ServerName<'static>,
    tls: TlsMaterial,
    shown: Chain,
) -> io::Result<Guarded<TlsStream<TcpStream>, ()>> {
    let lease = Lease::new(&tls, Side::Listener(Role::Metad), peer_chain(&stream))
        .map_err(io::Error::other)?;
    let id = lease_id(stream.get_ref().1)?;
    let redial: Redial = Box::new(move || renew(addr, name.clone(), tls.clone(), id).boxed());
    let cut = async move {
        let why = lease.ended_unrenewed(shown, redial).await;
        log_distrust(addr, &why);
    };
    Ok(Guarded::new(stream, (), cut.boxed()))
}

async fn renew(
    addr: SocketAddr,
    name: ServerName<'static>,
    tls: TlsMaterial,
    id: LeaseId,
) -> io::Result<Chain> {
    let tcp = TcpStream::connect(addr).await?;
    tcp.set_nodelay(true)?;
    let mut second = TlsConnector::from(tls.renewal_client())
        .connect(name, tcp)
        .await?;
    ask_renewal(&mut second, id).await?;
    Ok(peer_chain(&second))
}

fn peer_chain(stream: &TlsStream<TcpStream>) -> Chain {
    stream
        .get_ref()
        .1
        .peer_certificates()
        .unwrap_or_default()
        .to_vec()
}
