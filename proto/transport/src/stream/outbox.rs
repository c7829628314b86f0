//! A stream that many senders share, and the frames that it has not taken yet.
//!
//! A sender usually writes its frame to the stream itself. If the stream is full, or many frames
//! come in a row, they wait in a bounded queue. The stream's owner task then writes them together.

use super::StreamError;
use super::coalesce::coalesce;
use crate::pool::{Share, Tally};
use crate::quic::SendStream;
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::frame::EncodedFrame;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::sync::Notify;

/// After this many direct writes, frames wait for the owner task, which joins them. quinn searches
/// all unacknowledged writes for each one that it sends, so a long burst of them takes quadratic
/// time.
const DIRECT_FRAMES: u32 = 32;
/// The most frames in one write of the owner task.
const BATCH_FRAMES: usize = 256;

/// Bounds of a sender's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterLimits {
    /// The most frames that may wait. At least 1.
    pub frames: usize,
    /// The most encoded bytes that may be queued or in a write. A larger frame passes alone.
    pub bytes: u32,
}

/// What became of a frame that was offered to an [`Outbox`].
pub(super) enum Offered {
    Written,
    /// The frame, or its rest, waits. The caller must wake the owner task.
    Queued,
    /// The queue has no room, and no part of the frame is sent.
    Full,
}

#[derive(Debug)]
pub(super) struct Outbox {
    state: Mutex<State>,
    limits: WriterLimits,
    /// Wakes the senders that wait for room in the queue.
    pub room: Notify,
}

#[derive(Debug)]
struct State {
    /// `None` while the owner task writes, and after it has ended.
    stream: Option<SendStream>,
    /// How many more frames senders may write themselves. It is 0 while a frame is queued.
    direct_left: u32,
    /// The oldest frame may lack its beginning, which a sender has written.
    queue: VecDeque<EncodedFrame>,
    /// The size of the queued frames, and of those that the owner task is writing.
    bytes: usize,
    payer: Option<Payer>,
}

/// The principal's account in a memory pool. Written bytes count against it until the peer
/// acknowledges them.
#[derive(Debug)]
struct Payer(Arc<Share>, Tally);

impl Payer {
    fn count(&mut self, chunks: &mut [Bytes]) {
        for chunk in chunks.iter_mut().filter(|it| !it.is_empty()) {
            if let Some(held) = self.1.add(&self.0, chunk.len()) {
                *chunk = held.attach_to(std::mem::take(chunk));
            }
        }
    }
}

impl Outbox {
    pub fn new(stream: SendStream, limits: WriterLimits) -> Self {
        let state = State {
            stream: Some(stream),
            direct_left: DIRECT_FRAMES,
            queue: VecDeque::new(),
            bytes: 0,
            payer: None,
        };
        Outbox {
            state: Mutex::new(state),
            limits,
            room: Notify::new(),
        }
    }

    /// Writes as much of `frame` as is possible without waiting, and queues the rest. It does so
    /// after an error too: the owner task then meets the same error, and reports it.
    pub fn offer(&self, mut frame: EncodedFrame) -> Offered {
        let state = &mut *self.state.lock();
        let fits = state.bytes == 0 || state.bytes + frame.len() <= self.limits.bytes as usize;
        if !fits || state.queue.len() >= self.limits.frames {
            return Offered::Full;
        }
        if state.direct_left > 0
            && let Some(stream) = &mut state.stream
        {
            state.direct_left -= 1;
            // The write removes from `chunks` what the stream has taken.
            let mut chunks = [frame.head, frame.payload];
            if let Some(payer) = &mut state.payer {
                payer.count(&mut chunks);
            }
            let context = &mut Context::from_waker(Waker::noop());
            if let Poll::Ready(Ok(())) = pin!(stream.write_all_chunks(&mut chunks)).poll(context) {
                return Offered::Written;
            }
            [frame.head, frame.payload] = chunks;
        }
        state.direct_left = 0;
        state.bytes += frame.len();
        state.queue.push_back(frame);
        Offered::Queued
    }

    pub fn count_against(&self, share: Arc<Share>) {
        self.state.lock().payer = Some(Payer(share, Tally::default()));
    }

    pub fn queued_bytes(&self) -> usize {
        self.state.lock().bytes
    }

    /// Takes the stream, writes until the queue is empty, and hands the stream back to the senders.
    /// Only the owner task calls this, and not after an error.
    pub async fn write_queued(&self) -> Result<(), StreamError> {
        let stream = self.state.lock().stream.take();
        let mut stream = stream.expect("the last call has handed the stream back");
        let mut written_bytes = 0;
        loop {
            let mut chunks = Vec::new();
            let batch = {
                let mut state = self.state.lock();
                state.bytes -= written_bytes;
                self.room.notify_waiters();
                if state.queue.is_empty() {
                    (state.stream, state.direct_left) = (Some(stream), DIRECT_FRAMES);
                    return Ok(());
                }
                let count = state.queue.len().min(BATCH_FRAMES);
                Vec::from_iter(state.queue.drain(..count))
            };
            written_bytes = batch.iter().map(EncodedFrame::len).sum();
            coalesce(batch, &mut chunks);
            if let Some(payer) = &mut self.state.lock().payer {
                payer.count(&mut chunks);
            }
            stream.write_all_chunks(&mut chunks).await?;
        }
    }

    /// Drops the queued frames and the stream. That finishes a sound stream, and makes quinn
    /// discard the data of one that the peer has stopped.
    pub fn close(&self) {
        let mut state = self.state.lock();
        (state.stream, state.queue) = (None, VecDeque::new());
    }
}
