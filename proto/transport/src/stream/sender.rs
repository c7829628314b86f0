//! Lets many tasks send on one stream without waiting for the network.
//!
//! The task that has a frame writes it to the stream itself. Only what the stream cannot take at
//! once waits in a bounded queue, and an owner task writes that later.

use super::{StreamError, TrySendError};
use crate::quic::{SendStream, code};
use bytes::Bytes;
use parking_lot::Mutex;
use seam_wire::frame::{EncodedFrame, Frame, Message};
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::sync::{Notify, mpsc, watch};

const DEFAULT_QUEUE_BYTES: u32 = 32 << 20;

/// Bounds of a sender's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterLimits {
    /// The most frames that may wait behind the one that is being written. At least 1.
    pub frames: usize,
    /// The most encoded bytes of frames that are not yet fully written. A larger frame passes
    /// alone.
    pub bytes: u32,
}

/// A stream with the frames that it has not taken yet.
#[derive(Debug)]
struct Outbox {
    stream: SendStream,
    /// Each frame's full size and its unwritten bytes, oldest first. While there is a frame here,
    /// only the owner task writes: the stream wakes only the task that tried last.
    queue: VecDeque<(usize, [Bytes; 2])>,
    /// The sum of those sizes.
    bytes: usize,
    limits: WriterLimits,
}

impl Outbox {
    fn has_room_for(&self, bytes: usize) -> bool {
        let fits = self.bytes + bytes <= self.limits.bytes as usize;
        self.queue.is_empty() || (fits && self.queue.len() <= self.limits.frames)
    }

    /// Writes the queued frames, and is pending while the stream takes no more.
    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StreamError>> {
        while let Some((size, rest)) = self.queue.front_mut() {
            // The call removes what it has written from `rest`, so the next call goes on there.
            ready!(pin!(self.stream.write_all_chunks(rest)).poll(context))?;
            self.bytes -= *size;
            self.queue.pop_front();
        }
        Poll::Ready(Ok(()))
    }
}

#[derive(Debug)]
struct Shared {
    outbox: Mutex<Outbox>,
    /// Wakes the senders that wait for room in the queue.
    room: Notify,
}

/// Sends frames with messages of type `M` on one stream. Cheap to clone. When the last clone is
/// dropped, the owner task writes the queued frames and finishes the stream.
#[derive(Clone, Debug)]
pub struct FrameSender<M> {
    shared: Arc<Shared>,
    /// Tells the owner task that frames wait. The task closes this channel when the stream fails.
    owner: mpsc::Sender<()>,
    /// The owner task's result. It is `None` while the task runs.
    outcome: watch::Receiver<Option<Result<(), StreamError>>>,
    _family: PhantomData<fn(M)>,
}

/// Spawns an owner task for `stream`, with a queue of `frames` frames and 32 MiB. Must be called
/// inside a tokio runtime.
pub fn spawn_writer<M: Message>(stream: SendStream, frames: usize) -> FrameSender<M> {
    let bytes = DEFAULT_QUEUE_BYTES;
    spawn_writer_with(stream, WriterLimits { frames, bytes })
}

/// Like `spawn_writer`, with both limits given. Panics if a limit is 0.
pub fn spawn_writer_with<M: Message>(stream: SendStream, limits: WriterLimits) -> FrameSender<M> {
    assert!(
        limits.frames > 0 && limits.bytes > 0,
        "a queue without room sends nothing: {limits:?}"
    );
    let outbox = Mutex::new(Outbox {
        stream,
        queue: VecDeque::new(),
        bytes: 0,
        limits,
    });
    let room = Notify::new();
    let shared = Arc::new(Shared { outbox, room });
    let ((owner, mut calls), (report, outcome)) = (mpsc::channel(1), watch::channel(None));
    let owned = Arc::clone(&shared);
    tokio::spawn(async move {
        // Senders must find the error when `calls` closes.
        report.send_replace(Some(write_until_dropped(&owned, &mut calls).await));
        calls.close();
        owned.outbox.lock().queue.clear();
    });
    FrameSender {
        shared,
        owner,
        outcome,
        _family: PhantomData,
    }
}

impl<M: Message> FrameSender<M> {
    /// Writes or queues a frame, and waits for room if needed. `Ok` does not mean that the frame
    /// arrives. The frames of one task leave in order. Cancel safe: a cancelled call sends nothing.
    pub async fn send(&self, mut frame: Frame<M>) -> Result<(), StreamError> {
        loop {
            // `room` is created before the attempt, so that it misses no notification.
            let room = self.shared.room.notified();
            frame = match self.try_send(frame) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Stream(error)) => return Err(error),
                Err(TrySendError::Full(frame)) => frame,
            };
            tokio::select! {
                biased;
                error = self.closed() => return Err(error),
                () = room => {}
            }
        }
    }

    /// Writes or queues a frame if there is room now. After an error no part of the frame is sent.
    pub fn try_send(&self, frame: Frame<M>) -> Result<(), TrySendError<Frame<M>>> {
        if self.is_closed() {
            return Err(TrySendError::Stream(self.failure()));
        }
        let encoded = frame.encode();
        let encoded = encoded.map_err(|error| TrySendError::Stream(error.into()))?;
        let (size, EncodedFrame { head, payload }) = (encoded.len(), encoded);
        let mut outbox = self.shared.outbox.lock();
        if !outbox.has_room_for(size) {
            return Err(TrySendError::Full(frame));
        }
        outbox.queue.push_back((size, [head, payload]));
        outbox.bytes += size;
        let context = &mut Context::from_waker(Waker::noop());
        if outbox.queue.len() == 1 && outbox.poll_flush(context) != Poll::Ready(Ok(())) {
            // The owner task writes the rest, or meets the same error and reports it.
            let _ = self.owner.try_send(());
        }
        Ok(())
    }

    /// Returns true once the peer has stopped the stream or the connection is lost.
    pub fn is_closed(&self) -> bool {
        self.owner.is_closed()
    }

    /// Waits until the stream is closed, and returns the reason. Cancel safe.
    pub async fn closed(&self) -> StreamError {
        self.owner.closed().await;
        self.failure()
    }

    /// Drops this sender and waits until the peer has received all frames. It also waits for all
    /// clones to be dropped. Call it before closing a connection, which discards unsent data.
    pub async fn finish(mut self) -> Result<(), StreamError> {
        drop(self.owner);
        // The outcome stays `None` only if the runtime shuts down.
        let _ = self.outcome.wait_for(Option::is_some).await;
        self.outcome.borrow().clone().unwrap_or(Ok(()))
    }

    fn failure(&self) -> StreamError {
        let error = self.outcome.borrow().clone().and_then(Result::err);
        error.unwrap_or(StreamError::Finished)
    }
}

/// Empties the queue after each of the `calls`. Finishes the stream when all senders are dropped.
async fn write_until_dropped(
    shared: &Shared,
    calls: &mut mpsc::Receiver<()>,
) -> Result<(), StreamError> {
    let mut stopped = pin!(shared.outbox.lock().stream.stopped());
    loop {
        tokio::select! {
            biased;
            why = &mut stopped => return Err(stopped_error(why)),
            call = calls.recv() => if call.is_none() {
                break;
            },
        }
        std::future::poll_fn(|context| {
            let flushed = shared.outbox.lock().poll_flush(context);
            shared.room.notify_waiters();
            flushed
        })
        .await?;
    }
    let finished = shared.outbox.lock().stream.finish();
    finished.map_err(|_| StreamError::Finished)?;
    match stopped.await {
        Ok(None) => Ok(()),
        why => Err(stopped_error(why)),
    }
}

fn stopped_error(why: Result<Option<quinn::VarInt>, quinn::StoppedError>) -> StreamError {
    match why {
        Ok(peer_code) => {
            StreamError::Write(quinn::WriteError::Stopped(peer_code.unwrap_or(code::DONE)))
        }
        Err(quinn::StoppedError::ConnectionLost(lost)) => StreamError::Connection(lost),
        Err(quinn::StoppedError::ZeroRttRejected) => {
            StreamError::Write(quinn::WriteError::ZeroRttRejected)
        }
    }
}
