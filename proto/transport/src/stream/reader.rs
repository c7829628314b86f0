//! Reads frames. The reader reads ahead, so that many small frames cost one poll. It allocates for
//! a large frame only after it has checked the header.

use super::StreamError;
use super::half::RecvHalf;
use crate::bulk;
use crate::quic::{RecvStream, code};
use bytes::{Bytes, BytesMut};
use quinn::VarInt;
use seamlog_wire::frame::{self, Frame, FrameError, FrameHeader, HEADER_LEN, Message};

/// The size of the buffer that small frames share, and all that an idle stream holds. A larger
/// frame gets a buffer of exactly its size, so that its payload keeps no other memory alive.
/// The simulator has many short streams of tiny frames, so it uses small buffers.
const READ_AHEAD: usize = if cfg!(feature = "sim") { 960 } else { 4 << 10 };

/// The reading end of a stream of frames. Belongs to one task.
#[derive(Debug)]
pub struct FrameReader {
    stream: RecvHalf,
    /// The bytes that were received and not yet returned as a frame.
    buffer: BytesMut,
    /// The parsed and the raw header of the frame whose body is still arriving.
    header: Option<(FrameHeader, [u8; HEADER_LEN])>,
    /// The first error, which every later read returns again.
    failed: Option<StreamError>,
}

impl FrameReader {
    /// Takes over a stream from its current position.
    pub fn new(stream: RecvStream) -> FrameReader {
        FrameReader::of(RecvHalf::Quic(stream))
    }

    #[cfg_attr(feature = "sim", expect(dead_code))]
    pub(crate) fn of_bulk(stream: bulk::stream::RecvStream) -> FrameReader {
        FrameReader::of(RecvHalf::Bulk(stream))
    }

    fn of(stream: RecvHalf) -> FrameReader {
        FrameReader {
            stream,
            buffer: BytesMut::new(),
            header: None,
            failed: None,
        }
    }

    /// Returns the next frame, or `None` if the sender finished the stream after a whole frame.
    /// Every error is final. After `StreamError::Frame` the reader also tells the peer to stop
    /// sending.
    ///
    /// Cancel safe: the bytes already read stay in the buffer.
    pub async fn read<M: Message>(&mut self) -> Result<Option<Frame<M>>, StreamError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let result = self.read_frame().await;
        if let Err(error) = &result {
            self.fail(error.clone());
        }
        result
    }

    /// Returns the header of the next frame, which `read` still returns whole. It allocates nothing
    /// for the body, so call it first if the peer is not trusted. Fails as `read` does, and if the
    /// message or the payload exceeds the given size. Cancel safe.
    pub async fn peek(
        &mut self,
        max_message_bytes: usize,
        max_payload_bytes: usize,
    ) -> Result<Option<FrameHeader>, StreamError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        if self.header.is_none() {
            let header = self.read_header().await;
            self.header = header.inspect_err(|error| self.fail(error.clone()))?;
        }
        let Some((header, _)) = self.header else {
            return Ok(None);
        };
        for (what, len, limit) in [
            ("message", header.meta_len, max_message_bytes),
            ("payload", header.payload_len, max_payload_bytes),
        ] {
            let len = u64::from(len);
            let limit = limit as u64;
            if len > limit {
                let error = StreamError::Frame(FrameError::TooLarge { what, len, limit });
                self.fail(error.clone());
                return Err(error);
            }
        }
        Ok(Some(header))
    }

    /// Returns how many received bytes wait in the buffer. It grows while a large frame arrives.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    async fn read_frame<M: Message>(&mut self) -> Result<Option<Frame<M>>, StreamError> {
        let (header, header_bytes) = match self.header {
            Some(header) => header,
            None => match self.read_header().await? {
                Some(header) => *self.header.insert(header),
                None => return Ok(None),
            },
        };
        let need = header.body_len();
        if !self.fill(need).await? {
            return Err(StreamError::Truncated {
                missing: need - self.buffer.len(),
            });
        }
        self.header = None;
        let body: Bytes = self.buffer.split_to(need).freeze();
        if self.buffer.capacity() == 0 {
            // Even an empty rest would share the body's memory.
            self.buffer = BytesMut::new();
        }
        Ok(Some(frame::decode(&header, &header_bytes, body)?))
    }

    async fn read_header(
        &mut self,
    ) -> Result<Option<(FrameHeader, [u8; HEADER_LEN])>, StreamError> {
        if !self.fill(HEADER_LEN).await? {
            return match self.buffer.len() {
                0 => Ok(None),
                have => Err(StreamError::Truncated {
                    missing: HEADER_LEN - have,
                }),
            };
        }
        let bytes: [u8; HEADER_LEN] = self.buffer.split_to(HEADER_LEN)[..]
            .try_into()
            .expect("fill gave at least a header");
        Ok(Some((FrameHeader::parse(&bytes)?, bytes)))
    }

    /// Reads until `need` bytes are buffered. Returns false if the stream ends first.
    async fn fill(&mut self, need: usize) -> Result<bool, StreamError> {
        if self.buffer.capacity() < need {
            let mut larger = BytesMut::with_capacity(need.max(READ_AHEAD));
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
        while self.buffer.len() < need {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn fail(&mut self, error: StreamError) {
        if matches!(error, StreamError::Frame(_)) {
            self.stop(code::BAD_FRAME);
        }
        self.failed = Some(error);
    }

    /// Tells the peer to stop sending. Dropping the reader does the same with code 0. On a bulk
    /// connection the peer learns it only when the reader and the writer are dropped.
    pub fn stop(&mut self, code: VarInt) {
        self.stream.stop(code);
    }
}
