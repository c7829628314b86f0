//! The QUIC settings, with their defaults and bounds, and their conversion for quinn.

use quinn::{EndpointConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use thiserror::Error;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
/// The smallest packet size that QUIC allows. Every connection starts with it.
const MIN_MTU: u16 = 1200;
/// quinn passes up to ten packets to the kernel in one call, which carries less than 64 KiB. Larger
/// packets fail, and quinn then falls back to 1200 bytes.
const MAX_MTU: u16 = 6500;
/// The largest window that QUIC can express, which means no limit in practice.
const NO_BOUND: u64 = (1 << 62) - 1;
/// A new connection allows this many bidirectional streams. `IncomingStreams` raises the number.
pub(super) const FIRST_STREAMS: u32 = 4096;

/// The `[quic]` settings of an endpoint. Both ends should agree on `max_mtu`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct QuicConfig {
    /// The largest UDP payload that path discovery tries, from 1200 to 6500 bytes. 1452 suits
    /// Ethernet. 6500 is up to twice as fast over loopback and with jumbo frames.
    pub max_mtu: u16,
    /// Whether to use UDP segmentation offload. Switching it off costs more than half of the
    /// throughput, so do that only for network cards that get it wrong.
    pub gso: bool,
    /// The most bytes that a peer may send on one stream ahead of its reader. At least 64 KiB.
    pub stream_window_bytes: u64,
    /// The most unread bytes on all streams of a connection; at least `stream_window_bytes`. When
    /// unread streams use it up, the other streams stall too.
    pub connection_window_bytes: u64,
    /// The most unacknowledged bytes that this process buffers for one connection.
    pub send_window_bytes: u64,
    /// The most bidirectional streams that a peer may have open. Further opens wait. Each range
    /// that the peer writes or reads needs one, and two during a roll.
    pub max_bidi_streams: u32,
    /// The most unidirectional streams that a peer may have open. A router allows its clients two.
    pub max_uni_streams: u32,
    /// How often an idle connection is pinged. At most half of `idle_timeout_ms`.
    pub keep_alive_ms: u64,
    /// A connection counts as lost after this long without a packet from the peer.
    pub idle_timeout_ms: u64,
    /// How long opening a stream may wait while the peer is at its limit of streams.
    pub open_timeout_ms: u64,
    /// The deadline of an incoming handshake.
    pub handshake_timeout_ms: u64,
    /// The size of each of the UDP socket's two kernel buffers. Small buffers drop bursts.
    pub socket_buffer_bytes: usize,
}

impl Default for QuicConfig {
    fn default() -> Self {
        QuicConfig {
            max_mtu: 1452,
            gso: true,
            stream_window_bytes: 8 * MIB,
            connection_window_bytes: 64 * MIB,
            send_window_bytes: 64 * MIB,
            max_bidi_streams: 65_536,
            max_uni_streams: 4096,
            keep_alive_ms: 3_000,
            idle_timeout_ms: 15_000,
            open_timeout_ms: 5_000,
            handshake_timeout_ms: 10_000,
            socket_buffer_bytes: 4 << 20,
        }
    }
}

/// A setting out of its bounds. Each text starts with its key.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum QuicConfigError {
    #[error("quic.max_mtu = {0} must lie in 1200..=6500; use 1452 on Ethernet, 6500 on loopback")]
    MaxMtu(u16),
    #[error("quic.stream_window_bytes = {0} must lie between 65536 and connection_window_bytes")]
    StreamWindow(u64),
    #[error("quic.{0} is too large; keep it below 2^62")]
    TooLarge(&'static str),
    #[error("quic.keep_alive_ms = {0} must be above 0 and at most half of quic.idle_timeout_ms")]
    KeepAlive(u64),
    #[error("quic.{0} must be above 0")]
    Zero(&'static str),
}

impl QuicConfig {
    #[doc(hidden)]
    pub fn open_timeout(&self) -> Duration {
        Duration::from_millis(self.open_timeout_ms)
    }

    #[doc(hidden)]
    pub fn handshake_timeout(&self) -> Duration {
        Duration::from_millis(self.handshake_timeout_ms)
    }

    /// Returns a copy with the given stream window and no connection window. Streams that nobody
    /// reads then cannot stall the others.
    #[must_use]
    #[doc(hidden)]
    pub fn with_independent_streams(&self, stream_window_bytes: u64) -> QuicConfig {
        QuicConfig {
            stream_window_bytes,
            connection_window_bytes: NO_BOUND,
            ..self.clone()
        }
    }

    /// Returns the first setting that is out of its bounds as an error.
    #[doc(hidden)]
    pub fn validate(&self) -> Result<(), QuicConfigError> {
        self.mistakes().into_iter().next().map_or(Ok(()), Err)
    }

    /// Returns all settings that are out of their bounds.
    pub fn mistakes(&self) -> Vec<QuicConfigError> {
        let mut all = Vec::new();
        if !(MIN_MTU..=MAX_MTU).contains(&self.max_mtu) {
            all.push(QuicConfigError::MaxMtu(self.max_mtu));
        }
        if !(64 * KIB..=self.connection_window_bytes).contains(&self.stream_window_bytes) {
            all.push(QuicConfigError::StreamWindow(self.stream_window_bytes));
        }
        if self.keep_alive_ms == 0 || self.keep_alive_ms > self.idle_timeout_ms / 2 {
            all.push(QuicConfigError::KeepAlive(self.keep_alive_ms));
        }
        let positive = [
            ("send_window_bytes", self.send_window_bytes),
            ("max_bidi_streams", u64::from(self.max_bidi_streams)),
            ("max_uni_streams", u64::from(self.max_uni_streams)),
            ("open_timeout_ms", self.open_timeout_ms),
            ("handshake_timeout_ms", self.handshake_timeout_ms),
            ("socket_buffer_bytes", self.socket_buffer_bytes as u64),
        ];
        let zeros = positive.into_iter().filter(|(_, value)| *value == 0);
        all.extend(zeros.map(|(name, _)| QuicConfigError::Zero(name)));
        all
    }

    /// Validates the settings and converts them to quinn's settings for a connection.
    pub(super) fn transport(&self) -> Result<TransportConfig, QuicConfigError> {
        self.validate()?;
        let var =
            |name, value| VarInt::from_u64(value).map_err(|_| QuicConfigError::TooLarge(name));
        let idle = IdleTimeout::try_from(Duration::from_millis(self.idle_timeout_ms))
            .map_err(|_| QuicConfigError::TooLarge("idle_timeout_ms"))?;
        let mut transport = TransportConfig::default();
        transport
            .stream_receive_window(var("stream_window_bytes", self.stream_window_bytes)?)
            .receive_window(var(
                "connection_window_bytes",
                self.connection_window_bytes,
            )?)
            .send_window(self.send_window_bytes)
            .max_concurrent_bidi_streams(self.max_bidi_streams.min(FIRST_STREAMS).into())
            .max_concurrent_uni_streams(self.max_uni_streams.into())
            .keep_alive_interval(Some(Duration::from_millis(self.keep_alive_ms)))
            .max_idle_timeout(Some(idle))
            .enable_segmentation_offload(self.gso)
            // Seamlog sends no QUIC datagrams.
            .datagram_receive_buffer_size(None);
        let discovery = (self.max_mtu > MIN_MTU).then(|| {
            let mut discovery = MtuDiscoveryConfig::default();
            discovery.upper_bound(self.max_mtu);
            discovery
        });
        transport.mtu_discovery_config(discovery);
        super::acks::configure(&mut transport);
        Ok(transport)
    }

    /// Returns quinn's settings for an endpoint that can receive packets of `max_mtu` bytes, and of
    /// 1472 at least.
    pub(super) fn endpoint(&self) -> Result<EndpointConfig, QuicConfigError> {
        let mut config = EndpointConfig::default();
        config
            .max_udp_payload_size(self.max_mtu.max(1472))
            .map_err(|_| QuicConfigError::MaxMtu(self.max_mtu))?;
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validate_names_the_setting_out_of_bounds() {
        QuicConfig::default().validate().unwrap();
        for (name, value) in [
            ("max_mtu", 8900),
            ("max_mtu", 1000),
            ("stream_window_bytes", 65 * MIB),
            ("keep_alive_ms", 15_000),
            ("max_uni_streams", 0),
        ] {
            let config: QuicConfig = toml::from_str(&format!("{name} = {value}")).unwrap();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains(name), "{error}");
        }
    }

    #[test]
    fn omitted_settings_get_defaults_and_misspelt_ones_fail() {
        let config: QuicConfig = toml::from_str("max_mtu = 6500").unwrap();
        assert_eq!(
            config,
            QuicConfig {
                max_mtu: 6500,
                ..QuicConfig::default()
            }
        );
        assert!(toml::from_str::<QuicConfig>("max_mut = 6500").is_err());
    }
}
