//! Reads the messages of tails and writes them to routers, within one pool of memory (ADR 78).
//!
//! A large message holds its part of the pool from the read until the router has acknowledged it.
//! A reader that pauses would hold it for ever, so its message is dropped, and read again later.

use crate::credit::Credit;
use crate::listen::StreamContext;
use crate::store::{ReadError, SegmentLog};
use bytes::Bytes;
use seam_transport::pool::{Pool, Share};
use seam_transport::stream::FrameWriter;
use seam_wire::frame::{EncodedFrame, Frame};
use seam_wire::msg::FromSegd;
use seam_wire::{Offset, SegmentId, TraceContext};
use segd_core::pace::Lane;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A cached message up to this size needs no room, so a reader that keeps up does not wait.
const SMALL_BYTES: usize = 16 << 10;
/// What a running read of a file counts as. The allocator keeps that much for its thread.
const READ_BYTES: usize = 4 << 20;
/// A router that takes nothing of a message for this long counts as paused.
const STALL: Duration = Duration::from_millis(100);

/// One router's shares of the pool. Its readers of new records never wait behind those of old ones.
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

/// Sends one segment's records on one tail's stream.
pub struct Delivery<'a> {
    pub segment: SegmentId,
    pub log: &'a Arc<SegmentLog>,
    pub credit: &'a Credit,
    pub shares: &'a TailShares,
    pub shared: &'a StreamContext,
}

impl Delivery<'_> {
    /// Sends one message with the first batches of `offsets`, and returns the offset after them.
    /// Returns `None` if the stream can carry no further frame. Not cancel safe.
    ///
    /// # Errors
    /// Fails if this replica cannot read the first batch. It has then sent nothing.
    pub async fn send(
        &self,
        writer: &mut FrameWriter,
        offsets: Range<Offset>,
        trace: Option<TraceContext>,
    ) -> Result<Option<Offset>, ReadError> {
        let (from, is_old) = (offsets.start, !self.log.is_cached(offsets.start));
        let mut max_bytes = self.shared.limits.tail_chunk_bytes as usize;
        if is_old && let Some(credit) = self.credit.for_a_read() {
            max_bytes = max_bytes.min(credit);
        }
        let (next, payload) = self.read(offsets, max_bytes, is_old).await?;
        let (bytes, counters) = (payload.len(), &self.shared.counters);
        counters.tail_bytes.inc_by(bytes as u64);
        self.credit.spend(bytes);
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
            let again = self.read(from..next, 2 * bytes, !self.log.is_cached(from));
            let payload = match again.await {
                Ok((end, all)) if end == next && all.len() == bytes => all.slice(bytes - missing..),
                // Leave the frame unfinished. The router then opens a new tail at `from`.
                Ok(_) | Err(_) => return Ok(None),
            };
            let head = Bytes::new();
            unsent = EncodedFrame { head, payload };
        }
    }

    /// Reads the first batches of `offsets`, and returns the offset after them and their bytes.
    /// Waits for room in the pool, unless the batches are cached and fit into `SMALL_BYTES`.
    async fn read(
        &self,
        offsets: Range<Offset>,
        max_bytes: usize,
        is_old: bool,
    ) -> Result<(Offset, Bytes), ReadError> {
        let (from, end) = (offsets.start, Some(offsets.end));
        let TailShares { cached, old } = self.shares;
        let share = if is_old { old } else { cached };
        if !is_old {
            let (_, next, payload) = self.log.read(from, end, max_bytes)?;
            if payload.len() <= SMALL_BYTES {
                return Ok((next, payload));
            }
            if let Some(held) = share.try_take(payload.len()) {
                return Ok((next, held.attach_to(payload)));
            }
        }
        let (mut held, log) = (share.take(READ_BYTES).await, Arc::clone(self.log));
        // The read owns its room, because it goes on if the router leaves.
        let read = seam_work::blocking(move || {
            let (_, next, payload) = log.read(from, end, max_bytes)?;
            held.resize(payload.len());
            Ok((next, held.attach_to(payload)))
        });
        match read.await {
            Ok(outcome) => outcome,
            Err(panic) => std::panic::resume_unwind(panic.into_panic()),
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
