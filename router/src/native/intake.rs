//! Reads the frames of one connection within its principal's shares of memory (ADR 69).

use crate::service::Session;
use seam_transport::net::IS_SIMULATED;
use seam_transport::pool::Held;
use seam_transport::quic::{self, Connection, code};
use seam_transport::stream::{FrameReader, StreamError};
use seam_wire::frame::{Frame, HEADER_LEN, MAX_CLIENT_MESSAGE_BYTES};
use seam_wire::msg::ToRouter;
use seam_wire::{ErrorCode, WireError};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// An estimate of the memory of an idle connection. Most of it is quinn's table of streams.
pub const CONNECTION_BYTES: usize = 256 << 10;
/// An estimate of the memory of a stream, with its task and its buffer.
pub const STREAM_BYTES: usize = 8 << 10;
/// A frame up to this size fits into its stream's buffer, so it never waits for memory.
const SMALL_BYTES: usize = 4 << 10;
/// The router ends a stream after this time without a byte of the frame that it has begun.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// How often the router estimates a connection's unread bytes.
const ESTIMATE_EVERY: Duration = Duration::from_millis(250);
/// The router closes no connection that has fewer unread bytes.
const FEW_UNREAD_BYTES: u64 = 64 << 10;
/// Generous sizes of QUIC's own headers. With them, an error of the estimate fades.
const PACKET_HEADER_BYTES: u64 = 48;
const STREAM_HEADER_BYTES: u64 = 16;

/// A frame, and the memory that it holds if it is large.
type HeldFrame = (Frame<ToRouter>, Option<Held>);

/// What the streams of one connection share.
#[derive(Default)]
pub struct Intake {
    /// The bytes that they have taken from QUIC since the last estimate.
    read_bytes: AtomicU64,
}

impl Intake {
    /// Returns the next frame, or `None` at the end of the stream. Fails with the error to send,
    /// or with `None` if the stream has broken. The stream must end after a cancelled call.
    pub async fn read(
        &self,
        session: &Session,
        reader: &mut FrameReader,
        max_payload_bytes: usize,
    ) -> Result<Option<HeldFrame>, Option<WireError>> {
        let count = |error| count_read_error(session, error);
        let header = reader
            .peek(MAX_CLIENT_MESSAGE_BYTES, max_payload_bytes)
            .await;
        let Some(bytes) = header.map_err(count)?.map(|it| it.body_len()) else {
            return Ok(None);
        };
        let held = if bytes > SMALL_BYTES {
            Some(reserve(session, bytes).await.map_err(Some)?)
        } else {
            None
        };
        let frame = loop {
            let arrived = reader.buffered_bytes();
            if arrived >= bytes {
                break reader.read::<ToRouter>().await;
            }
            if let Ok(frame) = timeout(STALL_LIMIT, reader.read::<ToRouter>()).await {
                break frame;
            }
            if reader.buffered_bytes() == arrived {
                let detail = "the client stalls within a frame; check it and its network";
                session.count_violation("stalled", &detail);
                return Err(Some(WireError::retry(ErrorCode::DeadlineExceeded, detail)));
            }
        };
        let frame = frame.map_err(count)?;
        self.read_bytes
            .fetch_add((HEADER_LEN + bytes) as u64, Relaxed);
        Ok(frame.map(|frame| (frame, held)))
    }

    /// Counts the bytes that wait in QUIC's buffers, at most `window_bytes`, against the principal.
    /// Returns after it has closed a connection that has some while the principal has no room.
    ///
    /// A client can make QUIC keep a whole window, by leaving a gap in each stream. quinn does not
    /// tell what it keeps, so this compares what has arrived with what the streams have read.
    pub async fn watch_unread(
        &self,
        session: &Session,
        connection: &Connection,
        window_bytes: u64,
    ) {
        if IS_SIMULATED {
            return std::future::pending().await;
        }
        let share = &session.shares().connections;
        let (mut held, mut unread, mut before) = (share.force(0), 0u64, (0u64, 0u64));
        while unread < FEW_UNREAD_BYTES || share.room() > 0 {
            sleep(ESTIMATE_EVERY).await;
            let (read, stats) = (self.read_bytes.swap(0, Relaxed), connection.stats());
            let headers = stats.udp_rx.datagrams * PACKET_HEADER_BYTES
                + stats.frame_rx.stream * STREAM_HEADER_BYTES;
            let arrived = (stats.udp_rx.bytes - before.0).saturating_sub(headers - before.1);
            before = (stats.udp_rx.bytes, headers);
            unread = (unread + arrived).saturating_sub(read).min(window_bytes);
            held.resize(unread as usize);
        }
        session.count_error(ErrorCode::Overloaded);
        quic::close(connection, code::OVERLOADED, &session.overloaded().detail);
    }
}

/// Waits for `limits.room_wait_ms` at most. Streams that wait can fill their connection's window,
/// and then keep the frames that hold the memory from arriving.
async fn reserve(session: &Session, bytes: usize) -> Result<Held, WireError> {
    let limit = Duration::from_millis(session.limits().room_wait_ms);
    let held = timeout(limit, session.shares().frames.take(bytes)).await;
    held.map_err(|_| session.overloaded())
}

/// Counts an invalid or truncated frame. Returns the error to send back if the frame
/// was invalid, and `None` if the stream just ended or broke.
fn count_read_error(session: &Session, error: StreamError) -> Option<WireError> {
    if let StreamError::Truncated { .. } = error {
        session.count_violation("truncated", &error);
    } else if let StreamError::Frame(error) = error {
        session.count_violation("frame", &error);
        return Some(error.into());
    }
    None
}
