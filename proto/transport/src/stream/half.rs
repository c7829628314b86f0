//! Gives QUIC streams and bulk (TCP) streams one interface for sending, and one for receiving.

use super::StreamError;
use crate::{bulk, quic};
use bytes::{Bytes, BytesMut};
use futures::future::{Either, TryFutureExt};
use quinn::{ReadError, StoppedError, VarInt};
use std::io;
use tokio::io::AsyncReadExt;

#[derive(Debug)]
pub(super) enum SendHalf {
    Quic(quic::SendStream),
    Bulk(bulk::stream::SendStream),
}

impl SendHalf {
    /// Waits until the stream takes some bytes, and removes those from `chunks`. Cancel safe.
    pub async fn write_chunks(&mut self, chunks: &mut [Bytes]) -> Result<(), StreamError> {
        match self {
            SendHalf::Quic(stream) => Ok(stream.write_chunks(chunks).await.map(drop)?),
            SendHalf::Bulk(stream) => stream.write_chunks(chunks).await,
        }
    }

    pub async fn write_all(&mut self, bytes: Bytes) -> Result<(), StreamError> {
        let mut chunks = [bytes];
        while !chunks[0].is_empty() {
            self.write_chunks(&mut chunks).await?;
        }
        Ok(())
    }

    pub fn finish(&mut self) -> Result<(), StreamError> {
        match self {
            SendHalf::Quic(stream) => stream.finish().map_err(|_| StreamError::Finished),
            SendHalf::Bulk(stream) => stream.finish(),
        }
    }

    pub fn stopped(&self) -> impl Future<Output = Result<Option<VarInt>, StreamError>> + use<> {
        let convert = |error| match error {
            StoppedError::ConnectionLost(lost) => StreamError::Connection(lost),
            StoppedError::ZeroRttRejected => StreamError::Finished,
        };
        match self {
            SendHalf::Quic(stream) => Either::Left(stream.stopped().map_err(convert)),
            SendHalf::Bulk(stream) => {
                Either::Right(stream.stopped().map_ok(|()| Some(quic::code::CANCELLED)))
            }
        }
    }
}

#[derive(Debug)]
pub(super) enum RecvHalf {
    Quic(quic::RecvStream),
    Bulk(bulk::stream::RecvStream),
}

impl RecvHalf {
    /// Appends bytes to `buffer`, which must have room. Returns their number, or 0 at the end of
    /// the stream. Cancel safe.
    pub async fn read_buf(&mut self, buffer: &mut BytesMut) -> Result<usize, StreamError> {
        match self {
            RecvHalf::Quic(stream) => stream.read_buf(buffer).await.map_err(read_error),
            RecvHalf::Bulk(stream) => stream.read_buf(buffer).await,
        }
    }

    pub fn stop(&mut self, code: VarInt) {
        match self {
            // This fails only if the stream has already ended.
            RecvHalf::Quic(stream) => drop(stream.stop(code)),
            RecvHalf::Bulk(_) => {}
        }
    }
}

/// Unwraps quinn's error from the `io::Error` of its `AsyncRead` interface.
fn read_error(error: io::Error) -> StreamError {
    match error.downcast::<ReadError>() {
        Ok(read) => read.into(),
        Err(_) => StreamError::Read(ReadError::ClosedStream),
    }
}
