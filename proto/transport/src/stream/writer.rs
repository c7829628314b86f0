//! Writes frames from the task that owns the stream, without copying their payloads.

use super::StreamError;
use super::half::SendHalf;
use crate::bulk;
use crate::pool::Held;
use crate::quic::SendStream;
use quinn::VarInt;
use seamlog_wire::frame::{EncodedFrame, Frame, Message};
use std::time::Duration;

/// The most bytes of a payload that leave in one piece. Megabytes at once would hold up the other
/// streams of the process for milliseconds.
const PIECE_BYTES: usize = 128 << 10;

/// The writing end of a stream of frames. Belongs to one task.
///
/// No write is cancel safe: one that is dropped half way leaves half a frame on the stream.
/// Where the stream must go on after a cancelled write, use `spawn_writer`.
#[derive(Debug)]
pub struct FrameWriter {
    stream: SendHalf,
}

impl FrameWriter {
    /// The limit on the sum of all pauses within one frame, because readers give up on a silent
    /// peer.
    pub const MAX_PAUSE: Duration = Duration::from_millis(200);

    /// Takes over a stream from its current position.
    pub fn new(stream: SendStream) -> FrameWriter {
        let stream = SendHalf::Quic(stream);
        FrameWriter { stream }
    }

    #[cfg_attr(feature = "sim", expect(dead_code))]
    pub(crate) fn of_bulk(stream: bulk::stream::SendStream) -> FrameWriter {
        let stream = SendHalf::Bulk(stream);
        FrameWriter { stream }
    }

    /// Writes one frame; waits while the peer's window or our send window is full. Other tasks run
    /// between the pieces of a large payload. Not cancel safe.
    pub async fn write<M: Message>(&mut self, frame: &Frame<M>) -> Result<(), StreamError> {
        self.write_paced(frame, |_| Duration::ZERO).await
    }

    /// Like `write`, for a frame without a payload. QUIC keeps `held` until the peer has
    /// acknowledged the frame.
    pub async fn write_holding<M: Message>(
        &mut self,
        frame: &Frame<M>,
        held: Held,
    ) -> Result<(), StreamError> {
        let head = held.attach_to(frame.encode()?.head);
        self.stream.write_all(head).await
    }

    /// Like `write`, with a pause before each piece. `pause_before` is given the piece's size, at
    /// most 128 KiB, and returns the pause. Pauses beyond [`Self::MAX_PAUSE`] are left out.
    pub async fn write_paced<M: Message>(
        &mut self,
        frame: &Frame<M>,
        pause_before: impl FnMut(usize) -> Duration,
    ) -> Result<(), StreamError> {
        let written = self.write_or_release(frame.encode()?, pause_before, std::future::pending);
        written.await.map(drop)
    }

    /// Like `write_paced`, but drops the payload if the peer takes nothing until `stall` ends. It
    /// then waits until the peer reads again, and returns how many bytes at the payload's end are
    /// missing. The caller must write those next, with an empty head.
    pub async fn write_or_release<Stall: Future<Output = ()>>(
        &mut self,
        frame: EncodedFrame,
        mut pause_before: impl FnMut(usize) -> Duration,
        stall: impl Fn() -> Stall,
    ) -> Result<usize, StreamError> {
        let EncodedFrame {
            mut head,
            mut payload,
        } = frame;
        let mut pause_left = Self::MAX_PAUSE;
        loop {
            let piece = payload.split_to(payload.len().min(PIECE_BYTES));
            let pause = pause_before(piece.len()).min(pause_left);
            pause_left -= pause;
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let mut chunks = [std::mem::take(&mut head), piece];
            while chunks.iter().any(|chunk| !chunk.is_empty()) {
                tokio::select! {
                    biased;
                    written = self.stream.write_chunks(&mut chunks) => written?,
                    () = stall() => {
                        // Keep one byte to write: that write returns when the peer reads again.
                        let [head, piece] = chunks;
                        let kept = piece.len().min(1);
                        let probe = [&head[..], &piece[..kept]].concat();
                        let missing = piece.len() - kept + payload.len();
                        drop((piece, payload));
                        self.stream.write_all(probe.into()).await?;
                        return Ok(missing);
                    }
                }
            }
            if payload.is_empty() {
                return Ok(0);
            }
            // This lets the runtime look at its sockets between the pieces.
            tokio::task::yield_now().await;
        }
    }

    /// Ends the stream without waiting. The peer still receives all written frames, if the
    /// connection stays open. Fails with `Finished` if the stream was already finished or reset.
    pub fn finish(&mut self) -> Result<(), StreamError> {
        self.stream.finish()
    }

    /// Waits until the peer has received everything after `finish` and returns `None`, or until the
    /// peer stops the stream and returns its code. A bulk stream reports only the second.
    pub fn stopped(&self) -> impl Future<Output = Result<Option<VarInt>, StreamError>> + use<> {
        self.stream.stopped()
    }

    /// Gives back the stream that [`Self::new`] has taken. Panics for a bulk stream.
    pub fn into_inner(self) -> SendStream {
        match self.stream {
            SendHalf::Quic(stream) => stream,
            SendHalf::Bulk(_) => panic!("a bulk stream carries only frames"),
        }
    }
}
