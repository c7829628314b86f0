//! gRPC settings and their defaults.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The largest gRPC message that a client or server encodes or decodes.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

/// The `[grpc]` settings, for clients and servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct GrpcConfig {
    /// The deadline for the TCP connect and the TLS handshake together.
    pub connect_timeout_ms: u64,
    /// How often each connection is pinged, idle or not.
    pub keep_alive_ms: u64,
    /// How long a stopping server lets running calls finish before it cuts them.
    pub drain_ms: u64,
}

impl GrpcConfig {
    /// Each end closes the connection if its ping stays unanswered for this long.
    pub const PING_TIMEOUT: Duration = Duration::from_secs(5);
    /// The HTTP/2 flow-control window of one call. No call carries records.
    pub const STREAM_WINDOW_BYTES: u32 = 1 << 20;
    /// The HTTP/2 flow-control window of one connection.
    pub const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
}

impl Default for GrpcConfig {
    fn default() -> Self {
        GrpcConfig {
            connect_timeout_ms: 3_000,
            keep_alive_ms: 3_000,
            drain_ms: 1_000,
        }
    }
}
