//! Writes frames from the task that owns the stream, without copying their payloads.

use super::StreamError;
use crate::quic::SendStream;
use quinn::VarInt;
use seam_wire::frame::{EncodedFrame, Frame, Message};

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
        let EncodedFrame { head, payload } = frame.encode()?;
        self.write_chunks(&mut [head, payload]).await
    }

    /// Writes encoded frames as they are.
    pub(super) async fn write_chunks(
        &mut self,
        chunks: &mut [bytes::Bytes],
    ) -> Result<(), StreamError> {
        Ok(self.stream.write_all_chunks(chunks).await?)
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

    /// Returns the underlying QUIC stream.
    pub fn stream(&self) -> &SendStream {
        &self.stream
    }
}
