//! Reads the frames of one connection within the memory that its principal may hold (ADR 69).

use router_service::Session;
use seamlog_transport::pool::Held;
use seamlog_transport::stream::{FrameReader, StreamError};
use seamlog_wire::frame::{Frame, HEADER_LEN, MAX_CLIENT_MESSAGE_BYTES};
use seamlog_wire::msg::ToRouter;
use seamlog_wire::{ErrorCode, WireError};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::timeout;

/// An estimate of the memory of an idle connection. Most of it is quinn's table of streams.
pub const CONNECTION_BYTES: usize = 256 << 10;
/// An estimate of the memory of a stream, with its task and its buffer.
pub const STREAM_BYTES: usize = 8 << 10;
/// A frame up to this size fits into its stream's buffer, so it never waits for memory.
const SMALL_BYTES: usize = 4 << 10;
/// The router ends a stream after this time without a byte of the frame that it has begun.
const STALL_LIMIT: Duration = Duration::from_secs(10);

/// A frame, and the memory that it holds if it is large.
type HeldFrame = (Frame<ToRouter>, Option<Held>);

/// What the streams of one connection share.
#[derive(Default)]
pub struct Intake {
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

    /// Returns how many bytes the streams have taken from QUIC.
    pub fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Relaxed)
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
