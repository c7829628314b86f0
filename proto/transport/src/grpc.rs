//! gRPC over mutual TLS. This module does the TLS for tonic, so that certificates can be reloaded
//! and every request carries its sender's verified identity.
//!
//! Generated clients and servers decode at most 4 MiB by default. Set
//! `.max_decoding_message_size(MAX_MESSAGE_BYTES)` on both sides.

mod accept;
mod client;
mod config;
mod peer;
mod server;

pub use client::{ChannelError, NoConnection, channel, root_cause};
pub use config::{GrpcConfig, MAX_MESSAGE_BYTES};
pub use peer::{Peer, peer, require_role};
pub use server::{GrpcError, GrpcServer};
