//! Accepts a connection's bidirectional streams, and allows the peer more as it uses them.
//!
//! quinn keeps an entry for every stream that a peer may open. A high limit from the start would
//! cost each connection megabytes.

use super::config::FIRST_STREAMS;
use super::{Connection, QuicConfig, RecvStream, SendStream};
use std::sync::Arc;

/// Gives a dialer that has proved who it is the streams and the window of `config`.
#[cfg_attr(feature = "sim", expect(unused_variables))]
pub fn open_up(connection: &Connection, config: &QuicConfig) {
    #[cfg(not(feature = "sim"))]
    {
        let window = quinn::VarInt::from_u64(config.connection_window_bytes);
        connection.set_receive_window(window.expect("the endpoint has checked its settings"));
        connection.set_max_concurrent_bi_streams(FIRST_STREAMS.min(config.max_bidi_streams).into());
    }
}

/// The streams that the peer opens on one connection.
pub struct IncomingStreams {
    connection: Connection,
    /// The number of streams that the peer may have open now.
    allowed: u32,
    most: u32,
    /// Each open stream has a clone.
    open: Arc<()>,
}

impl IncomingStreams {
    /// `most` is the endpoint's `max_bidi_streams`.
    pub fn new(connection: Connection, most: u32) -> Self {
        IncomingStreams {
            connection,
            allowed: FIRST_STREAMS.min(most),
            most,
            open: Arc::new(()),
        }
    }

    /// Returns the next stream, and a token to keep while the stream is served. Returns `None` once
    /// the connection is closed.
    pub async fn accept(&mut self) -> Option<(SendStream, RecvStream, Arc<()>)> {
        let (send, recv) = self.connection.accept_bi().await.ok()?;
        if self.allowed < self.most && Arc::strong_count(&self.open) > self.allowed as usize / 2 {
            self.allowed = self.allowed.saturating_mul(2).min(self.most);
            #[cfg(not(feature = "sim"))]
            self.connection
                .set_max_concurrent_bi_streams(self.allowed.into());
        }
        Some((send, recv, Arc::clone(&self.open)))
    }
}
