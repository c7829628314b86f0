//! The two halves of an HTTP/2 stream, with the methods that frames need.
//!
//! HTTP/2 cannot stop one direction alone. The stream is reset once both halves are dropped.
#![cfg_attr(
    feature = "sim",
    expect(dead_code, reason = "the simulator has no HTTP/2")
)]

use crate::stream::StreamError;
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::ResponseFuture;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, ready};

/// The writing half. The future of [`Self::stopped`] shares it, and must be in the writer's task.
#[derive(Debug)]
pub(crate) struct SendStream(Arc<Mutex<h2::SendStream<Bytes>>>);

impl SendStream {
    pub fn new(stream: h2::SendStream<Bytes>) -> Self {
        SendStream(Arc::new(Mutex::new(stream)))
    }

    /// Waits until the peer's window has room, and removes what fits from `chunks`. HTTP/2 would
    /// otherwise buffer without a bound. Cancel safe.
    pub async fn write_chunks(&mut self, chunks: &mut [Bytes]) -> Result<(), StreamError> {
        poll_fn(|cx| {
            let mut stream = self.0.lock();
            stream.reserve_capacity(chunks.iter().map(Bytes::len).sum());
            while stream.capacity() == 0 {
                ready!(stream.poll_capacity(cx)).ok_or(StreamError::Finished)??;
            }
            for chunk in chunks.iter_mut() {
                let part = chunk.split_to(chunk.len().min(stream.capacity()));
                if !part.is_empty() {
                    stream.send_data(part, false)?;
                }
                if !chunk.is_empty() {
                    break;
                }
            }
            Poll::Ready(Ok(()))
        })
        .await
    }

    pub fn finish(&mut self) -> Result<(), StreamError> {
        let finished = self.0.lock().send_data(Bytes::new(), true);
        finished.map_err(|_| StreamError::Finished)
    }

    /// Waits until the peer resets the stream. Fails if the connection ends first.
    pub fn stopped(&self) -> impl Future<Output = Result<(), StreamError>> + use<> {
        let stream = Arc::clone(&self.0);
        poll_fn(move |cx| {
            stream
                .lock()
                .poll_reset(cx)
                .map_ok(drop)
                .map_err(Into::into)
        })
    }
}

/// The reading half.
#[derive(Debug)]
pub(crate) struct RecvStream {
    source: Source,
    /// The part of the last piece that did not fit into the reader's buffer.
    rest: Bytes,
}

#[derive(Debug)]
enum Source {
    /// The dialer waits for the head of the response.
    Response(ResponseFuture),
    Body(h2::RecvStream),
}

impl RecvStream {
    pub fn of_response(response: ResponseFuture) -> Self {
        Self::new(Source::Response(response))
    }

    #[cfg(feature = "tcp-server")]
    pub fn of_body(body: h2::RecvStream) -> Self {
        Self::new(Source::Body(body))
    }

    fn new(source: Source) -> Self {
        let rest = Bytes::new();
        RecvStream { source, rest }
    }

    /// Appends bytes to `buffer`, up to its capacity, and returns their number: 0 at the end of the
    /// stream. The peer may send as many again. Cancel safe.
    pub async fn read_buf(&mut self, buffer: &mut BytesMut) -> Result<usize, StreamError> {
        let body = loop {
            match &mut self.source {
                Source::Response(head) => self.source = Source::Body(head.await?.into_body()),
                Source::Body(body) => break body,
            }
        };
        while self.rest.is_empty() {
            match body.data().await {
                Some(piece) => self.rest = piece?,
                None => return Ok(0),
            }
        }
        let bytes = self.rest.len().min(buffer.capacity() - buffer.len());
        buffer.put(self.rest.split_to(bytes));
        if self.rest.is_empty() {
            // Even an empty rest would share the connection's read buffer.
            self.rest = Bytes::new();
        }
        // This fails only after the stream has ended, which the next read finds.
        let _ = body.flow_control().release_capacity(bytes);
        Ok(bytes)
    }
}
