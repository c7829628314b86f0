//! Mutual TLS on TCP, for gRPC and for bulk connections (catch-up reads and repairs). A connection
//! ends when its peer's certificate is no longer valid.

#[cfg(feature = "tcp-server")]
mod accept;
mod dial;
mod guarded;

#[cfg(feature = "tcp-server")]
pub(crate) use accept::{TlsListener, VerifiedConnection};
pub(crate) use dial::TlsDialer;
