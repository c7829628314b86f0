//! Sends and receives frames on QUIC streams, and on the streams of *bulk* connections: HTTP/2 over
//! TCP, for catch-up reads and repairs.
//!
//! `FrameReader` and `FrameWriter` belong to one task each. Where several tasks send, or one must
//! not wait for the network, `spawn_writer` gives the stream an owner task and hands out
//! `FrameSender`s.
//!
//! A bad frame ends its stream, never the connection: the reader stops a QUIC stream with
//! `code::BAD_FRAME` and the other streams go on.

mod coalesce;
mod error;
mod half;
mod open;
mod outbox;
mod reader;
mod sender;
mod writer;

pub use error::{StreamError, TrySendError};
pub use open::{open_bi, open_uni};
pub use outbox::WriterLimits;
pub use reader::FrameReader;
pub use sender::{FrameSender, spawn_writer, spawn_writer_with};
pub use writer::FrameWriter;
