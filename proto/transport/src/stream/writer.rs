//! Writes frames from the task that owns the stream, without copying their payloads.

use super::StreamError;
use crate::quic::SendStream;
use quinn::VarInt;
use seam_wire::frame::{EncodedFrame, Frame, Message};
use std::time::Duration;

/// A payload may be megabytes long. Sent at once, it would hold up appends for milliseconds.
const PIECE_BYTES: usize = 128 << 10;

/// The writing end of a stream of frames. Belongs to one task.
///
/// No write is cancel safe: one that is dropped half way leaves half a frame on the stream.
/// Keep writes out of `select!`, or use `spawn_writer`.
#[derive(Debug)]
pub struct FrameWriter {
    stream: SendStream,
}

impl FrameWriter {
    /// Takes over a stream from its current position.
    pub fn new(stream: SendStream) -> FrameWriter {
        FrameWriter { stream }
    }

    /// Writes one frame; waits while the peer's window or our send window is full. Not cancel safe.
    pub async fn write<M: Message>(&mut self, frame: &Frame<M>) -> Result<(), StreamError> {
        self.write_paced(frame, |_| Duration::ZERO).await
    }

    /// Like `write`, but slower. The payload leaves in pieces of at most 128 KiB. `pause_before` is
    /// given the size of each piece, and returns how long that piece must wait.
    pub async fn write_paced<M: Message>(
        &mut self,
        frame: &Frame<M>,
        mut pause_before: impl FnMut(usize) -> Duration,
    ) -> Result<(), StreamError> {
        let EncodedFrame {
            mut head,
            mut payload,
        } = frame.encode()?;
        loop {
            let piece = payload.split_to(payload.len().min(PIECE_BYTES));
            let pause = pause_before(piece.len());
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let mut chunks = [std::mem::take(&mut head), piece];
            self.stream.write_all_chunks(&mut chunks).await?;
            if payload.is_empty() {
                return Ok(());
            }
            // This lets the runtime look at its sockets between the pieces.
            tokio::task::yield_now().await;
        }
    }

    /// Ends the stream without waiting. The peer still receives all written frames, if the
    /// connection stays open. Fails with `Finished` if the stream was already finished or reset.
    pub fn finish(&mut self) -> Result<(), StreamError> {
        self.stream.finish().map_err(|_| StreamError::Finished)
    }

    /// Waits until the peer has received everything after `finish` and returns `None`, or until the
    /// peer stops the stream and returns its code.
    pub async fn stopped(&self) -> Result<Option<VarInt>, StreamError> {
        self.stream.stopped().await.map_err(|error| match error {
            quinn::StoppedError::ConnectionLost(lost) => StreamError::Connection(lost),
            quinn::StoppedError::ZeroRttRejected => StreamError::Finished,
        })
    }

    /// Gives the stream back.
    pub fn into_inner(self) -> SendStream {
        self.stream
    }
}
