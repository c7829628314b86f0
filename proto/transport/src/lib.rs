//! The plumbing that all Seamlog processes share. It makes no decision of the log's protocol.
//!
//! | modules | purpose |
//! | --- | --- |
//! | `quic`, `stream` | QUIC connections, and frames over their streams |
//! | `bulk` | the connections of catch-up reads and repairs, with the same frames over TCP |
//! | `tcp` | mutual TLS for `bulk` and `grpc` |
//! | `grpc`, `meta_client` | gRPC over mutual TLS, and the client of metad |
//! | `tls`, `identity`, `crypto`, `handshake` | certificates, and who a peer is |
//! | `handshake_slots` | the limit on peers that have not proved who they are |
//! | `cluster` | the cluster to which a process belongs |
//! | `pki` | a certificate authority for development and tests |
//! | `scram` | the verifiers of passwords |
//! | `oidc`, `web` | the calls to an identity provider, and the HTTP client below them |
//! | `pool` | divides a server's resources among principals |
//! | `net` | real or simulated sockets |
//! | `memory` | QUIC and TLS replaced by queues, for the simulator |
//! | `runner`, `clock` | the loop around a pure core, and its time |
//! | `config` | reads a TOML file |
//! | `telemetry` | logs and traces |
//!
//! The SDK depends on this crate. What only a server needs is therefore in `seamlog-service`, or
//! behind one of the features `grpc-server`, `otlp` and `pki`.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod bulk;
pub mod clock;
pub mod cluster;
pub mod config;
pub mod crypto;
pub mod grpc;
pub mod handshake;
pub mod handshake_slots;
pub mod identity;
#[cfg(feature = "sim")]
pub mod memory;
pub mod meta_client;
pub mod net;
pub mod oidc;
#[cfg(feature = "pki")]
pub mod pki;
pub mod pool;
pub mod quic;
pub mod runner;
pub mod scram;
pub mod stream;
#[cfg(not(feature = "sim"))]
mod tcp;
pub mod telemetry;
#[cfg_attr(feature = "sim", path = "memory/tls.rs")]
pub mod tls;
mod web;

pub use crypto::{install_default, provider};
pub use identity::IdentityError;
pub use seamlog_wire::access::{Principal, Role};
pub use tls::{CertWatch, TlsError, TlsMaterial, TlsPaths, TlsPem};
