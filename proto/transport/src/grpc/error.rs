//! The errors of gRPC clients and servers.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use thiserror::Error;

/// Why a server could not start, or stopped early.
#[derive(Debug, Error)]
pub enum GrpcError {
    #[error(
        "cannot listen on {addr}: {source}; check that the address is ours and the port is free"
    )]
    Bind { addr: SocketAddr, source: io::Error },
    #[error("the gRPC server failed: {0}")]
    Server(#[from] tonic::transport::Error),
}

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
    /// Finds a connection failure among the causes of a failed call. `None` if there is none.
    pub fn of(error: &(dyn Error + 'static)) -> Option<NoConnection> {
        let mut causes = std::iter::successors(Some(error), |&error| error.source());
        if let Some(found) = causes.find_map(|cause| cause.downcast_ref::<NoConnection>()) {
            return Some(found.clone());
        }
        let cause = root_cause(error);
        let what = if cause.contains("CertificateRevoked") {
            "our certificate is revoked; ask an admin for a new one"
        } else {
            "our certificate was refused; check its dates, and that the peer's CA signed it"
        };
        cause
            .contains(ALERT)
            .then(|| NoConnection::Untrusted(format!("{what}: {cause}")))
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
