//! Runs HTTP/2 on a bulk connection. Each stream is one request, with a body in both directions.
//! The feature `sim` replaces this module with `memory/bulk.rs`.

use super::Dialer;
use super::stream::{RecvStream, SendStream};
use crate::Role;
use crate::quic::QuicConfig;
use crate::stream::{FrameReader, FrameWriter, StreamError};
use crate::tcp::TlsDialer;
use bytes::Bytes;
use h2::client::SendRequest;
use h2::{Ping, PingPong};
use rustls_pki_types::ServerName;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio_util::io::InspectReader;
use tokio_util::task::AbortOnDropHandle;
use tonic::codegen::http;

/// The largest window that HTTP/2 can express. A connection has it, so that streams which nobody
/// reads cannot stall the others.
const MAX_WINDOW_BYTES: u32 = i32::MAX as u32;
/// Streams take turns with frames of this size, and each frame costs a system call.
const FRAME_BYTES: u32 = 64 << 10;
/// rustls reads 4 KiB at a time, so it needs a buffer in front of the socket.
const READ_BUFFER_BYTES: usize = 128 << 10;

/// A dialed connection. Dropping it ends all its streams.
pub struct Connection {
    requests: SendRequest<Bytes>,
    /// Gets the reason when the connection ends.
    ended: watch::Sender<Option<String>>,
    _driver: AbortOnDropHandle<()>,
}

impl Connection {
    pub(super) async fn dial(
        dialer: &Dialer,
        addr: &str,
        server_name: &str,
        timeout: Duration,
    ) -> io::Result<Connection> {
        let tcp = TlsDialer {
            addr: addr.to_owned(),
            name: ServerName::try_from(server_name.to_owned()).map_err(io::Error::other)?,
            role: Role::Segd,
            tls: dialer.tls.clone(),
            timeout,
            read_buffer_bytes: READ_BUFFER_BYTES,
        };
        let socket = tcp.dial().await.map_err(io::Error::other)?;
        let (socket, keep_alive) = KeepAlive::watch(socket, &dialer.config);
        let handshake = h2::client::Builder::new()
            .initial_window_size(stream_window(&dialer.config))
            .initial_connection_window_size(MAX_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES)
            // Records that arrive for a closed tail would count as errors, but are harmless.
            .max_local_error_reset_streams(None)
            .enable_push(false)
            .handshake(socket);
        let (requests, mut connection) = handshake.await.map_err(io::Error::other)?;
        let pings = connection.ping_pong().expect("nobody has taken it");
        let ended = watch::Sender::new(None);
        let report = ended.clone();
        let driver = seamlog_work::spawn(async move {
            let mut closed = report.subscribe();
            let why = tokio::select! {
                biased;
                _ = closed.wait_for(Option::is_some) => return,
                outcome = connection => match outcome {
                    Ok(()) => "the peer has closed it".to_owned(),
                    Err(error) => error.to_string(),
                },
                () = keep_alive.until_silent(pings) => "the peer is silent".to_owned(),
            };
            report.send_replace(Some(why));
        });
        Ok(Connection {
            requests,
            ended,
            _driver: AbortOnDropHandle::new(driver),
        })
    }

    /// Opens a stream. Its first write waits while the peer is at its limit of streams.
    pub async fn open(&self) -> Result<(FrameWriter, FrameReader), StreamError> {
        let request = http::Request::post("https://segd/").body(());
        let request = request.expect("the address is valid");
        let opened = self.requests.clone().send_request(request, false);
        // An error is final, also if the connection has only used up its stream numbers.
        let close = |error: &h2::Error| drop(self.ended.send_replace(Some(error.to_string())));
        let (response, send) = opened.inspect_err(close)?;
        Ok(frames(send, RecvStream::of_response(response)))
    }

    pub fn is_closed(&self) -> bool {
        self.ended.borrow().is_some()
    }

    /// Waits until the connection has ended, and returns the reason.
    pub async fn closed(&self) -> String {
        let mut ended = self.ended.subscribe();
        let why = ended.wait_for(Option::is_some).await;
        why.expect("`self` keeps a sender")
            .clone()
            .unwrap_or_default()
    }
}

fn stream_window(config: &QuicConfig) -> u32 {
    config.stream_window_bytes.min(MAX_WINDOW_BYTES.into()) as u32
}

fn frames(send: h2::SendStream<Bytes>, recv: RecvStream) -> (FrameWriter, FrameReader) {
    let writer = FrameWriter::of_bulk(SendStream::new(send));
    (writer, FrameReader::of_bulk(recv))
}

/// Notices a peer that has gone. Any byte counts as a sign of life, because the answer to a ping
/// may wait behind megabytes of records.
struct KeepAlive {
    has_read: Arc<AtomicBool>,
    period: Duration,
    /// The peer counts as lost after this many periods without a byte.
    max_silent_periods: u64,
}

impl KeepAlive {
    fn watch<S: AsyncRead + AsyncWrite + Unpin>(
        socket: S,
        config: &QuicConfig,
    ) -> (impl AsyncRead + AsyncWrite + Unpin + use<S>, KeepAlive) {
        let has_read = Arc::<AtomicBool>::default();
        let keep_alive = KeepAlive {
            has_read: Arc::clone(&has_read),
            period: Duration::from_millis(config.keep_alive_ms),
            max_silent_periods: config.idle_timeout_ms / config.keep_alive_ms,
        };
        let note = move |_: &[u8]| has_read.store(true, Ordering::Relaxed);
        (InspectReader::new(socket, note), keep_alive)
    }

    async fn until_silent(self, mut pings: PingPong) {
        let mut silent_periods = 0;
        while silent_periods < self.max_silent_periods {
            // This fails while the last ping is unanswered, and then one is under way.
            let _ = pings.send_ping(Ping::opaque());
            tokio::time::sleep(self.period).await;
            futures::FutureExt::now_or_never(std::future::poll_fn(|cx| pings.poll_pong(cx)));
            silent_periods += 1;
            if self.has_read.swap(false, Ordering::Relaxed) {
                silent_periods = 0;
            }
        }
    }
}

#[cfg(feature = "tcp-server")]
pub use server::IncomingStreams;
#[cfg(feature = "tcp-server")]
pub(super) use server::{Port, Socket};

#[cfg(feature = "tcp-server")]
#[path = "server.rs"]
mod server;
