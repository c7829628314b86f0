//! gRPC over mutual TLS. This module does the TLS for tonic, so that certificates can be reloaded
//! and every request carries its sender's verified principal.
//!
//! Generated clients and servers decode at most 4 MiB by default. Set
//! `.max_decoding_message_size(MAX_MESSAGE_BYTES)` on both sides.

#[cfg(not(feature = "sim"))]
mod client;
mod config;
mod error;
#[cfg(feature = "sim")]
mod memory;
mod peer;
#[cfg(all(feature = "grpc-server", not(feature = "sim")))]
mod server;

pub use config::{GrpcConfig, MAX_MESSAGE_BYTES};
pub use error::{ChannelError, GrpcError, NoConnection, root_cause};
#[cfg(feature = "sim")]
pub use memory::{Channel, GrpcServer, channel, has_lost_its_runtime};
pub use peer::{Peer, authorize, peer};
#[cfg(all(feature = "grpc-server", not(feature = "sim")))]
pub use server::GrpcServer;
#[cfg(not(feature = "sim"))]
pub use {client::channel, client::has_lost_its_runtime, tonic::transport::Channel};
