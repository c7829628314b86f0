//! Lets many tasks send on one stream without waiting for the network.

use super::outbox::{Offered, Outbox, WriterLimits};
use super::{StreamError, TrySendError};
use crate::pool::Share;
use crate::quic::{SendStream, code};
use seamlog_wire::frame::{Frame, Message};
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

const DEFAULT_QUEUE_BYTES: u32 = 32 << 20;

/// The code with which the peer has stopped a stream, or `None` once it has received all of it.
type Stopped = Result<Option<quinn::VarInt>, quinn::StoppedError>;

/// Sends frames with messages of type `M` on one stream. Cheap to clone. When the last clone is
/// dropped, the owner task writes the queued frames and finishes the stream.
#[derive(Clone, Debug)]
pub struct FrameSender<M> {
    outbox: Arc<Outbox>,
    /// Wakes the owner task when a frame is queued. The task closes it when the stream fails.
    owner: mpsc::Sender<()>,
    /// The owner task's result. It is `None` while the task runs.
    outcome: watch::Receiver<Option<Result<(), StreamError>>>,
    _family: PhantomData<fn(M)>,
}

/// Frees the stream when its owner task ends, even if the runtime drops that task. A sender may
/// outlive the runtime, and the stream would keep the UDP port bound.
struct CloseOnDrop(Arc<Outbox>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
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
    let stopped = stream.stopped();
    let outbox = Arc::new(Outbox::new(stream, limits));
    let ((owner, mut wake_ups), (report, outcome)) = (mpsc::channel(1), watch::channel(None));
    let owned = CloseOnDrop(Arc::clone(&outbox));
    seamlog_work::spawn(async move {
        let result = write_until_dropped(&owned.0, &mut wake_ups, stopped).await;
        // Report first: a sender looks for the error as soon as it sees the channel close.
        report.send_replace(Some(result));
        wake_ups.close();
        drop(owned);
    });
    FrameSender {
        outbox,
        owner,
        outcome,
        _family: PhantomData,
    }
}

impl<M: Message> FrameSender<M> {
    /// Writes or queues a frame, and waits for room if needed. `Ok` does not mean that the frame
    /// arrives. The frames of one task leave in order, but other tasks may overtake one that waits.
    /// Cancel safe: a cancelled call sends nothing.
    pub async fn send(&self, mut frame: Frame<M>) -> Result<(), StreamError> {
        tokio::task::coop::consume_budget().await;
        loop {
            // `room` is created before the attempt, so that it misses no notification.
            let room = self.outbox.room.notified();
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
        match self.outbox.offer(encoded) {
            Offered::Written => {}
            Offered::Queued => _ = self.owner.try_send(()), // A full channel wakes the task too.
            Offered::Full => return Err(TrySendError::Full(frame)),
        }
        Ok(())
    }

    /// Counts later frames against `share`, from their write until the peer acknowledges them.
    pub fn count_against(&self, share: Arc<Share>) {
        self.outbox.count_against(share);
    }

    /// Waits until fewer than `bytes` are queued. Fails if the stream closes first. Cancel safe.
    pub async fn until_queue_below(&self, bytes: usize) -> Result<(), StreamError> {
        loop {
            let room = self.outbox.room.notified();
            if self.outbox.queued_bytes() < bytes {
                return Ok(());
            }
            tokio::select! {
                biased;
                error = self.closed() => return Err(error),
                () = room => {}
            }
        }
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

/// Empties the queue after each wake-up. Finishes the stream when all senders are dropped.
async fn write_until_dropped(
    outbox: &Outbox,
    wake_ups: &mut mpsc::Receiver<()>,
    stopped: impl Future<Output = Stopped>,
) -> Result<(), StreamError> {
    let mut stopped = std::pin::pin!(stopped);
    loop {
        tokio::select! {
            biased;
            why = &mut stopped => return Err(stopped_error(why)),
            wake_up = wake_ups.recv() => match wake_up {
                Some(()) => outbox.write_queued().await?,
                None => break,
            },
        }
    }
    outbox.close();
    match stopped.await {
        Ok(None) => Ok(()),
        why => Err(stopped_error(why)),
    }
}

fn stopped_error(why: Stopped) -> StreamError {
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
