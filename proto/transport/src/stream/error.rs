//! What can go wrong with a stream of frames.

use quinn::{ConnectionError, ReadError, WriteError};
use seamlog_wire::frame::FrameError;
use thiserror::Error;

/// Why a stream cannot continue. Only `Connection` affects the other streams of its connection.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StreamError {
    /// The bytes received are not a valid frame, or the message to send does not fit into one.
    #[error("bad frame: {0}")]
    Frame(#[from] FrameError),
    #[error(
        "the stream ended {missing} bytes before the end of a frame; the sender died or was reset"
    )]
    Truncated { missing: usize },
    #[error("reading: {0}")]
    Read(ReadError),
    #[error("writing: {0}")]
    Write(WriteError),
    #[error("the connection is lost: {0}")]
    Connection(#[from] ConnectionError),
    #[error(
        "no stream could be opened within {after_ms} ms: the peer is at its limit of open streams; \
         raise quic.max_bidi_streams or quic.max_uni_streams there"
    )]
    OpenTimeout { after_ms: u128 },
    /// The peer has reset a stream of a bulk (TCP) connection, or that connection is lost.
    #[error("the bulk stream broke: {0}")]
    Bulk(String),
    #[error("the stream is finished; open another")]
    Finished,
}

impl From<ReadError> for StreamError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::ConnectionLost(lost) => StreamError::Connection(lost),
            other => StreamError::Read(other),
        }
    }
}

impl From<h2::Error> for StreamError {
    fn from(error: h2::Error) -> Self {
        StreamError::Bulk(error.to_string())
    }
}

impl From<WriteError> for StreamError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::ConnectionLost(lost) => StreamError::Connection(lost),
            other => StreamError::Write(other),
        }
    }
}

/// Why `try_send` did not queue a frame. No part of the frame is sent.
#[derive(Debug, Error)]
pub enum TrySendError<F> {
    /// The queue is at its limit of frames or bytes. The caller gets the frame back.
    #[error("the stream's queue is full; wait, or shed load")]
    Full(F),
    /// The stream has failed, or the frame does not encode.
    #[error(transparent)]
    Stream(StreamError),
}
