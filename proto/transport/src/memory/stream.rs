//! The two halves of an in-memory stream. Each holds its connection and the stream's number.

use super::connection::{Connection, Signal, StreamEnd, wake};
use bytes::Bytes;
use quinn::{ConnectionError, ReadError, StoppedError, VarInt, WriteError};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The writing half. Dropping it finishes the stream.
#[derive(Debug)]
pub struct SendStream(pub(super) Connection, pub(super) usize);

/// The reading half. Dropping it stops the peer's writes.
#[derive(Debug)]
pub struct RecvStream(pub(super) Connection, pub(super) usize);

impl Connection {
    /// Calls `access` with this side's end of a stream, and with `Err` if the connection has ended.
    fn with_end<T>(
        &self,
        id: usize,
        access: impl FnOnce(&mut StreamEnd, Result<(), ConnectionError>) -> T,
    ) -> T {
        let mut state = self.link.state.lock();
        let open = state.sides[self.side].closed.clone().map_or(Ok(()), Err);
        access(&mut state.streams[id][self.side], open)
    }
}

impl SendStream {
    fn check_open(&self) -> Result<(), WriteError> {
        self.0.with_end(self.1, |end, open| match end.write_closed {
            Some(code) => Err(code.map_or(WriteError::ClosedStream, WriteError::Stopped)),
            None => Ok(open?),
        })
    }

    /// Sends `bytes` as one packet.
    pub fn send(&mut self, bytes: Bytes) -> Result<(), WriteError> {
        self.check_open()?;
        self.0.send(Signal::Data(self.1, bytes));
        Ok(())
    }

    pub async fn write_all_chunks(&mut self, chunks: &mut [Bytes]) -> Result<(), WriteError> {
        match chunks {
            [only] => self.send(std::mem::take(only)),
            _ => self.send(chunks.concat().into()),
        }
    }

    /// Writes all of `chunks` and leaves them empty, because these streams have no window.
    pub async fn write_chunks(&mut self, chunks: &mut [Bytes]) -> Result<(), WriteError> {
        self.write_all_chunks(chunks).await?;
        chunks.fill(Bytes::new());
        Ok(())
    }

    pub fn finish(&mut self) -> Result<(), WriteError> {
        self.check_open()?;
        self.0.send(Signal::Finish(self.1));
        self.0.with_end(self.1, |end, _| {
            end.write_closed = Some(None);
            wake(&mut end.writer);
        });
        Ok(())
    }

    /// Waits until the peer stops the stream (`Some` code) or this side finishes it (`None`).
    pub fn stopped(&self) -> impl Future<Output = Result<Option<VarInt>, StoppedError>> + use<> {
        let connection = self.0.clone();
        let id = self.1;
        std::future::poll_fn(move |context| {
            connection.with_end(id, |end, open| {
                open?;
                end.writer = Some(context.waker().clone());
                end.write_closed.map(Ok).map_or(Poll::Pending, Poll::Ready)
            })
        })
    }
}

impl AsyncWrite for SendStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        // The reader would take an empty packet for the end of the stream.
        if !bytes.is_empty() {
            self.send(Bytes::copy_from_slice(bytes))?;
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(self.finish()?))
    }
}

impl Drop for SendStream {
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

impl RecvStream {
    /// Polls for the bytes of the peer's next write; `None` at the end of the stream.
    pub fn poll_message(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, ReadError>> {
        self.0.with_end(self.1, |end, open| {
            if end.read_closed || !end.received.is_empty() {
                return Poll::Ready(Ok(end.received.pop_front()));
            }
            open?;
            end.reader = Some(context.waker().clone());
            Poll::Pending
        })
    }

    pub fn stop(&mut self, code: VarInt) -> Result<(), ConnectionError> {
        self.0.with_end(self.1, |end, open| {
            open?;
            end.received.clear();
            if !std::mem::replace(&mut end.read_closed, true) {
                self.0.send(Signal::Stop(self.1, code));
            }
            Ok(())
        })
    }
}

impl AsyncRead for RecvStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut rest = ready!(self.poll_message(context))?.unwrap_or_default();
        buffer.put_slice(&rest.split_to(rest.len().min(buffer.remaining())));
        if !rest.is_empty() {
            self.0
                .with_end(self.1, |end, _| end.received.push_front(rest));
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for RecvStream {
    fn drop(&mut self) {
        let _ = self.stop(crate::quic::code::DONE);
    }
}
