//! Lets many tasks send on one stream. An owner task takes frames from a bounded queue, and writes
//! all that have queued up in one call.

use super::coalesce::coalesce;
use super::{FrameWriter, StreamError, TrySendError};
use crate::quic::{SendStream, code};
use bytes::Bytes;
use seam_wire::frame::{EncodedFrame, Frame, Message};
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, mpsc, watch};

/// The most frames in one write.
const BATCH_FRAMES: usize = 256;
const DEFAULT_QUEUE_BYTES: u32 = 32 << 20;

/// Bounds of a sender's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriterLimits {
    /// The most frames that may wait. At least 1.
    pub frames: usize,
    /// The most encoded bytes that may be queued or in a write. A larger frame passes alone.
    pub bytes: u32,
}

/// The owner task's result. It is `None` while the task writes.
type Outcome = Option<Result<(), StreamError>>;

/// A frame in the queue, and its share of the byte budget. Dropping it returns the share.
type Queued = (EncodedFrame, OwnedSemaphorePermit);

/// Queues frames with messages of type `M` for a stream's owner task. Cheap to clone. When the last
/// clone is dropped, the owner writes the queued frames and finishes the stream.
#[derive(Clone, Debug)]
pub struct FrameSender<M> {
    queue: mpsc::Sender<Queued>,
    /// Holds one permit for each byte that may still be queued.
    budget: Arc<Semaphore>,
    limits: WriterLimits,
    outcome: watch::Receiver<Outcome>,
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
    let (queue, mut waiting) = mpsc::channel(limits.frames);
    let (report, outcome) = watch::channel(None);
    tokio::spawn(async move {
        let mut batch = Vec::new();
        let result = write_until_dropped(FrameWriter::new(stream), &mut waiting, &mut batch).await;
        // The order matters. Senders must find the error when the queue closes. The queue must
        // close before `batch` returns its budget, or a waiting sender would queue a lost frame.
        report.send_replace(Some(result));
        waiting.close();
    });
    FrameSender {
        queue,
        budget: Arc::new(Semaphore::new(limits.bytes as usize)),
        limits,
        outcome,
        _family: PhantomData,
    }
}

impl<M: Message> FrameSender<M> {
    /// Queues a frame, and waits for room if needed. `Ok` means queued, not sent. The frames of one
    /// task leave in order. Cancel safe: a cancelled call queues nothing.
    pub async fn send(&self, frame: Frame<M>) -> Result<(), StreamError> {
        let encoded = frame.encode()?;
        let permit = Arc::clone(&self.budget).acquire_many_owned(self.cost(&encoded));
        let budget = tokio::select! {
            biased;
            error = self.closed() => return Err(error),
            budget = permit => budget.expect("the budget is never closed"),
        };
        let place = self.queue.reserve().await.map_err(|_| self.failure())?;
        place.send((encoded, budget));
        Ok(())
    }

    /// Queues a frame if there is room now. After an error no part of the frame is sent.
    pub fn try_send(&self, frame: Frame<M>) -> Result<(), TrySendError<Frame<M>>> {
        let encoded = match frame.encode() {
            Ok(encoded) => encoded,
            Err(error) => return Err(TrySendError::Stream(error.into())),
        };
        let place = match self.queue.try_reserve() {
            Ok(place) => place,
            Err(mpsc::error::TrySendError::Full(())) => return Err(TrySendError::Full(frame)),
            Err(mpsc::error::TrySendError::Closed(())) => {
                return Err(TrySendError::Stream(self.failure()));
            }
        };
        match Arc::clone(&self.budget).try_acquire_many_owned(self.cost(&encoded)) {
            Ok(budget) => place.send((encoded, budget)),
            Err(TryAcquireError::NoPermits) => return Err(TrySendError::Full(frame)),
            Err(TryAcquireError::Closed) => unreachable!("the budget is never closed"),
        }
        Ok(())
    }

    /// Returns a frame's share of the byte budget. A frame larger than the budget takes all of it.
    fn cost(&self, frame: &EncodedFrame) -> u32 {
        u32::try_from(frame.len())
            .unwrap_or(u32::MAX)
            .min(self.limits.bytes)
    }

    /// Returns true once the peer has stopped the stream or the connection is lost.
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Waits until the stream is closed, and returns the reason. Cancel safe.
    pub async fn closed(&self) -> StreamError {
        self.queue.closed().await;
        self.failure()
    }

    /// Drops this sender and waits until the peer has received all queued frames. It also waits for
    /// all clones to be dropped. Call it before closing a connection, which discards unsent data.
    pub async fn finish(mut self) -> Result<(), StreamError> {
        drop(self.queue);
        // The outcome stays `None` only if the runtime shuts down.
        let _ = self.outcome.wait_for(Option::is_some).await;
        self.outcome.borrow().clone().unwrap_or(Ok(()))
    }

    fn failure(&self) -> StreamError {
        let error = self.outcome.borrow().clone().and_then(Result::err);
        error.unwrap_or(StreamError::Finished)
    }
}

/// Writes the frames from `waiting` until all senders are dropped, then finishes the stream.
/// `batch` holds the frames of the write in progress.
async fn write_until_dropped(
    mut writer: FrameWriter,
    waiting: &mut mpsc::Receiver<Queued>,
    batch: &mut Vec<Queued>,
) -> Result<(), StreamError> {
    let mut stopped = std::pin::pin!(writer.stream().stopped());
    let mut chunks: Vec<Bytes> = Vec::new();
    loop {
        // The write stays outside `select!` because it is not cancel safe.
        let taken = tokio::select! {
            taken = waiting.recv_many(batch, BATCH_FRAMES) => taken,
            why = &mut stopped => return Err(stopped_error(why)),
        };
        if taken == 0 {
            break;
        }
        chunks.clear();
        coalesce(batch.iter().map(|(frame, _)| frame.clone()), &mut chunks);
        writer.write_chunks(&mut chunks).await?;
        batch.clear();
    }
    writer.finish()?;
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
