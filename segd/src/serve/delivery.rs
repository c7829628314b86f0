//! Reads the messages of tails and writes them to routers, within one pool of memory (ADR 78).
//!
//! A large message holds its part of the pool from the read until the router has acknowledged it.
//! A reader that pauses would hold it for ever, so its message is dropped, and read again later.

use crate::bucket::{ObjectError, ObjectReader};
use crate::serve::context::StreamContext;
use crate::serve::credit::Credit;
use crate::serve::errors::{cannot_get, cannot_read};
use crate::store::{ReadError, SegmentLog};
use bytes::Bytes;
use seamlog_transport::pool::{Pool, Share};
use seamlog_transport::stream::FrameWriter;
use seamlog_wire::frame::{EncodedFrame, Frame};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{Offset, SegmentId, TraceContext, WireError};
use segd_core::pace::Lane;
use segd_core::tail_mode::ModeAdvisor;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A cached message up to this size bypasses the pool, so a reader that keeps up never waits.
const SMALL_BYTES: usize = 16 << 10;
/// The memory that a file read takes from the pool while it runs. The allocator keeps that much for
/// the reading thread.
const READ_BYTES: usize = 4 << 20;
/// A router that takes nothing of a message for this long counts as paused.
const STALL: Duration = Duration::from_millis(100);
/// A router gives up on a node after a second of silence, so a waiting tail says so this often.
const WAITING_PERIOD: Duration = Duration::from_millis(250);

/// One router's two allowances in the pool, for cached and for old records. So its readers of new
/// records never wait for those of old ones.
#[derive(Clone)]
pub struct TailShares {
    cached: Arc<Share>,
    old: Arc<Share>,
}

impl TailShares {
    pub fn new(pool: &Arc<Pool>, router: &str) -> Self {
        let share = |kind: &str| pool.share(&format!("{router}: {kind}").into());
        TailShares {
            cached: share("cached"),
            old: share("old"),
        }
    }
}

/// Where a tail's records come from.
pub enum Records<'a> {
    Log(&'a Arc<SegmentLog>),
    Object(&'a mut ObjectReader),
}

/// Sends one segment's records on one tail's stream.
pub struct Delivery<'a> {
    pub segment: SegmentId,
    pub records: Records<'a>,
    pub advisor: ModeAdvisor,
    pub credit: &'a Credit,
    pub shares: &'a TailShares,
    pub shared: &'a StreamContext,
}

impl Delivery<'_> {
    /// Sends one message with the first batches of `offsets`, and returns the offset after them.
    /// Returns `None` if the stream can carry no further frame. Not cancel safe.
    ///
    /// # Errors
    /// Fails if the node cannot read the first batch. It has then sent no records.
    pub async fn send(
        &mut self,
        writer: &mut FrameWriter,
        offsets: Range<Offset>,
        trace: Option<TraceContext>,
    ) -> Result<Option<Offset>, WireError> {
        let from = offsets.start;
        let is_old = !self.is_cached(offsets.start);
        let mut max_bytes = self.shared.limits.tail_chunk_bytes as usize;
        if is_old && let Some(credit) = self.credit.for_a_read() {
            max_bytes = max_bytes.min(credit);
        }
        let segment = self.segment;
        let waits = matches!(self.records, Records::Object(_));
        let read = self.read(offsets, max_bytes, is_old);
        let (next, payload) = if waits {
            let Some(outcome) = say_waiting(writer, segment, read).await else {
                return Ok(None);
            };
            outcome?
        } else {
            read.await?
        };
        let bytes = payload.len();
        let counters = &*self.shared.counters;
        counters.tail_bytes.inc_by(bytes as u64);
        self.credit.spend(bytes);
        if is_old {
            self.advisor.on_uncached(bytes);
        }
        let records = Frame::new(FromSegd::Records { next }).segment(self.segment);
        let records = records.payload(payload).trace(trace);
        // A read of the file has checked its batches, and one of the cache has not.
        let encoded = if is_old {
            records.encode_checked_batches()
        } else {
            records.encode()
        };
        let Ok(mut unsent) = encoded else {
            return Ok(None);
        };
        loop {
            let pause = |bytes| self.pause(bytes, is_old);
            let written = writer.write_or_release(unsent, pause, || self.stall());
            let missing = match written.await {
                Ok(0) => return Ok(Some(next)),
                Ok(missing) => missing,
                Err(_) => return Ok(None),
            };
            counters.tail_rereads.inc();
            // Ask for twice the size, because a file read may stop at half of `max_bytes`.
            let again = self.read(from..next, 2 * bytes, !self.is_cached(from));
            let payload = match again.await {
                Ok((end, all)) if end == next && all.len() == bytes => all.slice(bytes - missing..),
                // Leave the frame unfinished. The router then opens a new tail at `from`.
                Ok(_) | Err(_) => return Ok(None),
            };
            let head = Bytes::new();
            unsent = EncodedFrame { head, payload };
        }
    }

    /// Tells the router if the other mode suits the tail now. See [`ModeAdvisor::suggest`].
    pub async fn suggest_mode(&mut self, writer: &mut FrameWriter, is_at_end: bool) {
        if let Some(mode) = self.advisor.suggest(is_at_end) {
            let frame = Frame::new(FromSegd::SuggestMode { mode }).segment(self.segment);
            let _ = writer.write(&frame).await; // This fails only if the router has left.
        }
    }

    fn is_cached(&self, offset: Offset) -> bool {
        matches!(self.records, Records::Log(log) if log.is_cached(offset))
    }

    /// Reads the first batches of `offsets`, and returns the offset after them and their bytes.
    async fn read(
        &mut self,
        offsets: Range<Offset>,
        max_bytes: usize,
        is_old: bool,
    ) -> Result<(Offset, Bytes), WireError> {
        let TailShares { cached, old } = self.shares;
        let share = if is_old { old } else { cached };
        match &mut self.records {
            Records::Log(log) => {
                let read = read_log(log, share, offsets, max_bytes, is_old).await;
                read.map_err(|error| cannot_read(self.segment, &error))
            }
            // Few tails read objects, and the others must not carry this large future.
            Records::Object(reader) => {
                Box::pin(read_object(reader, share, offsets, max_bytes)).await
            }
        }
    }

    /// Returns how long `bytes` must wait, so that the node's appends go before old records.
    fn pause(&self, bytes: usize, is_old: bool) -> Duration {
        if !is_old {
            return Duration::ZERO;
        }
        let pause = self.shared.background.pause(Lane::Reads, bytes);
        if !pause.is_zero() {
            self.shared.counters.old_read_pauses.inc();
        }
        pause
    }

    /// Returns after `STALL` if the pool is more than half full, and otherwise never. The caller
    /// then drops its message, so paused readers keep at most half of the pool's limit.
    async fn stall(&self) {
        tokio::time::sleep(STALL).await;
        let pool = &self.shared.tail_pool;
        if pool.used() <= pool.limit() / 2 {
            std::future::pending().await
        }
    }
}

/// Waits for room in the pool, unless the batches are cached and fit into `SMALL_BYTES`.
async fn read_log(
    log: &Arc<SegmentLog>,
    share: &Arc<Share>,
    offsets: Range<Offset>,
    max_bytes: usize,
    is_old: bool,
) -> Result<(Offset, Bytes), ReadError> {
    let from = offsets.start;
    let end = Some(offsets.end);
    if !is_old {
        let (_, next, payload) = log.read(from, end, max_bytes)?;
        if payload.len() <= SMALL_BYTES {
            return Ok((next, payload));
        }
        if let Some(held) = share.try_take(payload.len()) {
            return Ok((next, held.attach_to(payload)));
        }
    }
    let mut held = share.take(READ_BYTES).await;
    let log = Arc::clone(log);
    // The read owns its room, because it goes on if the router leaves.
    let read = seamlog_work::blocking(move || {
        let (_, next, payload) = log.read(from, end, max_bytes)?;
        held.resize(payload.len());
        Ok((next, held.attach_to(payload)))
    });
    match read.await {
        Ok(outcome) => outcome,
        Err(panic) => std::panic::resume_unwind(panic.into_panic()),
    }
}

/// Takes room in the pool only after the read, so a slow bucket holds up no reader of files.
async fn read_object(
    reader: &mut ObjectReader,
    share: &Arc<Share>,
    offsets: Range<Offset>,
    max_bytes: usize,
) -> Result<(Offset, Bytes), WireError> {
    let bucket = Arc::clone(reader.bucket());
    let patience = reader.patience();
    let read = async {
        let _turn = bucket.read_turn().await;
        let (_, next, payload) = reader.read(offsets, max_bytes).await?;
        Ok((next, share.take(payload.len()).await.attach_to(payload)))
    };
    let late = |_| {
        Err(ObjectError::Unreachable(
            "the bucket is too slow".to_owned(),
        ))
    };
    let outcome = tokio::time::timeout(patience, read).await;
    outcome.unwrap_or_else(late).map_err(cannot_get)
}

/// Tells the router now and then that the tail waits for `read`. `None` if the stream has broken.
async fn say_waiting<T>(
    writer: &mut FrameWriter,
    segment: SegmentId,
    read: impl Future<Output = T>,
) -> Option<T> {
    let mut read = std::pin::pin!(read);
    loop {
        if let Ok(outcome) = tokio::time::timeout(WAITING_PERIOD, &mut read).await {
            return Some(outcome);
        }
        let frame = Frame::new(FromSegd::Waiting).segment(segment);
        writer.write(&frame).await.ok()?;
    }
}
