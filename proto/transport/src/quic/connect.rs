//! Dials a QUIC peer. It tries all addresses of the host side by side, within one deadline.
//! While it waits, it looks the host up again each second, because the peer may have moved.

use super::greeting::{GreetingError, greet};
use super::guard::{self, Guard};
use crate::Role;
use crate::cluster::KnownCluster;
use crate::net::race;
use crate::quic::{Connection, Endpoint, EndpointError, QuicConfig, client_endpoint, code};
use crate::stream::StreamError;
use crate::tls::{Distrust, TlsMaterial};
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use quinn::{ConnectError as StartError, ConnectionError};
use rustls::AlertDescription;
use seamlog_wire::identity::Levels;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use thiserror::Error;

/// When [`connect_from_new_sockets`] dials from a further socket, in milliseconds after its start.
const SPARE_DIALS_MS: [u64; 4] = [200, 400, 800, 1_600];

/// Why a connection could not be made. `addr` is the address as the caller gave it.
#[derive(Debug, Error)]
pub enum ConnectError {
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    #[error("cannot resolve {addr:?}: {source}; write host:port with a host that resolves here")]
    Resolve { addr: String, source: io::Error },
    #[error("an endpoint bound to {local} cannot reach {addr:?}; bind it to the same IP version")]
    NoAddress { addr: String, local: SocketAddr },
    #[error(
        "no answer from {addr:?} within {after_ms} ms; check that the process listens there on UDP \
         and nothing filters it"
    )]
    Timeout { addr: String, after_ms: u128 },
    /// quinn rejected the address or the server name before it sent a packet.
    #[error(
        "cannot dial {addr:?} as {server_name:?}: {source}; check the address and the server name"
    )]
    Start {
        addr: String,
        server_name: String,
        source: StartError,
    },
    #[error("connection to {addr:?} as {server_name:?} failed: {source}; {}", hint(.source))]
    Handshake {
        addr: String,
        server_name: String,
        source: ConnectionError,
    },
    #[error("cannot trust {addr:?}: {source}; check which process has this address")]
    Distrusted { addr: String, source: Box<Distrust> },
    #[error("cannot greet {addr:?}: {source}; check which process has this address")]
    Greeting { addr: String, source: GreetingError },
}

impl ConnectError {
    /// Returns whether a process of another cluster has the address.
    pub fn is_other_cluster(&self) -> bool {
        if let ConnectError::Greeting { source, .. } = self {
            return matches!(
                source,
                GreetingError::OtherCluster(_) | GreetingError::Retired
            );
        }
        matches!(self, ConnectError::Handshake { source, .. } if refuses_our_cluster(source))
    }
}

fn refuses_our_cluster(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::ApplicationClosed(it) if it.error_code == code::OTHER_CLUSTER)
}

/// Makes the long-lived connections to the processes of one role.
#[derive(Clone)]
pub struct Dialer {
    pub cluster: KnownCluster,
    /// It must come from `tls.with_greetings()`.
    pub endpoint: Endpoint,
    pub tls: TlsMaterial,
    pub role: Role,
}

impl Dialer {
    /// Like [`connect_in`], and also fails unless the peer has the role. While the guard lives, the
    /// connection picks up renewed certificates, and closes when the peer's certificate is no
    /// longer valid.
    pub async fn connect(
        &self,
        addr: &str,
        server_name: &str,
        timeout: Duration,
    ) -> Result<(Connection, Guard), ConnectError> {
        let cluster = Some(&self.cluster);
        let trust = Some((&self.tls, self.role));
        let (connection, guard, _) =
            dial(cluster, trust, &self.endpoint, addr, server_name, timeout).await?;
        Ok((connection, guard.expect("a dial for a role has a guard")))
    }
}

/// Connects to `addr` (`host:port`), whose certificate must carry `server_name` as name or role.
/// Only the handshake checks the certificate, so a long-lived connection needs a [`Dialer`].
///
/// In TLS 1.3 the server checks our certificate after our side of the handshake is complete. If it
/// rejects us, the returned connection closes one round trip later.
pub async fn connect(
    endpoint: &Endpoint,
    addr: &str,
    server_name: &str,
    timeout: Duration,
) -> Result<Connection, ConnectError> {
    let dialed = dial(None, None, endpoint, addr, server_name, timeout).await?;
    Ok(dialed.0)
}

/// Like [`connect`], and also fails unless the peer belongs to `cluster`. If `cluster` is not known
/// yet, it becomes the peer's. `endpoint` must come from `TlsMaterial::with_greetings`.
pub async fn connect_in(
    cluster: &KnownCluster,
    endpoint: &Endpoint,
    addr: &str,
    server_name: &str,
    timeout: Duration,
) -> Result<Connection, ConnectError> {
    let dialed = dial(Some(cluster), None, endpoint, addr, server_name, timeout).await?;
    Ok(dialed.0)
}

/// Like [`Dialer::connect`], for a router that may be behind a load balancer (ADR 51). `tls` must
/// come from `TlsMaterial::with_greetings`. The connection's socket closes with it.
///
/// A load balancer sends all packets from one UDP port to one server, even if that has died. This
/// function therefore dials from a new socket, and from further ones while the first dial waits.
/// The first connection wins. It fails when the first dial fails. It also returns the levels in the
/// router's greeting. A dialer that logs in gives no `cluster`, and calls [`greet_at`] afterwards.
pub async fn connect_from_new_sockets(
    cluster: Option<&KnownCluster>,
    tls: &TlsMaterial,
    config: &QuicConfig,
    addr: &str,
    server_name: &str,
    timeout: Duration,
) -> Result<(Connection, Guard, Levels), ConnectError> {
    let dial_after = |delay_ms: u64| async move {
        if delay_ms > 0 {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
        let endpoint = client_endpoint(tls, config)?;
        let trust = Some((tls, Role::Router));
        let (connection, guard, levels) =
            dial(cluster, trust, &endpoint, addr, server_name, timeout).await?;
        let guard = guard.expect("a dial for a role has a guard");
        Ok::<_, ConnectError>((connection, guard, levels))
    };
    let mut first = dial_after(0).boxed();
    let mut spares = FuturesUnordered::new();
    for delay_ms in SPARE_DIALS_MS {
        spares.push(dial_after(delay_ms).boxed());
    }
    loop {
        tokio::select! {
            biased;
            dialed = &mut first => return dialed,
            Some(dialed) = spares.next() => match dialed {
                Ok(connection) => return Ok(connection),
                Err(error) => tracing::debug!(%error, "a spare dial failed"),
            },
        }
    }
}

/// A new connection, the guard that watches its certificates, and the levels that its peer speaks.
type Dialed = (Connection, Option<Guard>, Levels);

// The future is boxed so that only this crate compiles it.
fn dial<'a>(
    cluster: Option<&'a KnownCluster>,
    trust: Option<(&'a TlsMaterial, Role)>,
    endpoint: &'a Endpoint,
    addr: &'a str,
    server_name: &'a str,
    timeout: Duration,
) -> BoxFuture<'a, Result<Dialed, ConnectError>> {
    Box::pin(async move {
        let deadline = tokio::time::Instant::now() + timeout;
        let unresolved = |source| ConnectError::Resolve {
            addr: addr.to_owned(),
            source,
        };
        let local = endpoint.local_addr().map_err(unresolved)?;
        let reachable = move |mut targets: Vec<SocketAddr>| {
            // An IPv6 socket reaches IPv4 addresses too, but not the reverse.
            targets.retain(|target| local.is_ipv6() || target.is_ipv4());
            targets
        };
        let targets = reachable(race::addresses(addr, deadline).await.map_err(unresolved)?);
        if targets.is_empty() {
            let addr = addr.to_owned();
            return Err(ConnectError::NoAddress { addr, local });
        }
        let attempt = |target| async move {
            // The chain is read first, so that a reload during the handshake causes a renewal.
            let trust = trust.map(|(tls, role)| (tls, role, tls.chain()));
            let started = endpoint.connect(target, server_name);
            let handshake = started.map_err(|source| ConnectError::Start {
                addr: addr.to_owned(),
                server_name: server_name.to_owned(),
                source,
            })?;
            let failed = |source| ConnectError::Handshake {
                addr: addr.to_owned(),
                server_name: server_name.to_owned(),
                source,
            };
            let connection = handshake.await.map_err(failed)?;
            let guard = trust
                .map(|(tls, role, shown)| guard::dialed(endpoint, &connection, tls, role, shown));
            let guard = guard.transpose().map_err(|why| ConnectError::Distrusted {
                addr: addr.to_owned(),
                source: Box::new(why),
            })?;
            let Some(cluster) = cluster else {
                return Ok((connection, guard, Levels::UNNAMED));
            };
            let levels = greet_at(&connection, cluster, addr, server_name).await?;
            Ok((connection, guard, levels))
        };
        // A name may be missing while its host moves, so a later look-up may fail.
        let look_up =
            || async move { reachable(race::addresses(addr, deadline).await.unwrap_or_default()) };
        let connected = race::first_success_with_lookups(targets, look_up, attempt, deadline).await;
        connected.map_err(|mut errors| {
            errors.pop().unwrap_or_else(|| ConnectError::Timeout {
                addr: addr.to_owned(),
                after_ms: timeout.as_millis(),
            })
        })
    })
}

/// Greets the listener that was dialed at `addr` as `server_name`, and returns its levels.
pub async fn greet_at(
    connection: &Connection,
    cluster: &KnownCluster,
    addr: &str,
    server_name: &str,
) -> Result<Levels, ConnectError> {
    let greeted = greet(connection, cluster).await;
    greeted.map_err(|why| match why {
        GreetingError::Stream(StreamError::Connection(source)) => ConnectError::Handshake {
            addr: addr.to_owned(),
            server_name: server_name.to_owned(),
            source,
        },
        source => ConnectError::Greeting {
            addr: addr.to_owned(),
            source,
        },
    })
}

fn hint(error: &ConnectionError) -> &'static str {
    let no_protocol =
        quinn::TransportErrorCode::crypto(AlertDescription::NoApplicationProtocol.into());
    let revoked = quinn::TransportErrorCode::crypto(AlertDescription::CertificateRevoked.into());
    match error {
        ConnectionError::ConnectionClosed(close) if close.error_code == revoked => {
            "our certificate is revoked: ask an admin for a new one"
        }
        ConnectionError::ConnectionClosed(close) if close.error_code == no_protocol => {
            "the router admits only certificates: add \"password\" or \"token\" to its `logins`"
        }
        ConnectionError::TransportError(error) if error.code == revoked => {
            "the server's certificate is revoked: give that server a new one"
        }
        _ if refuses_our_cluster(error) => {
            "check which process has this address, and restart a client whose cluster was replaced"
        }
        ConnectionError::TransportError(_) | ConnectionError::ConnectionClosed(_) => {
            "check that both sides use the same CA, that both certificates are in date, and that \
             the server's certificate has this name"
        }
        ConnectionError::VersionMismatch => "the QUIC versions differ; upgrade the older side",
        ConnectionError::TimedOut | ConnectionError::Reset => "the peer may be restarting",
        ConnectionError::ApplicationClosed(_) => "the peer closed the connection on purpose",
        ConnectionError::LocallyClosed => "this endpoint is closed",
        ConnectionError::CidsExhausted => "too many connections; close some",
    }
}
