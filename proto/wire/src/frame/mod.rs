//! Encodes and decodes frames, which carry a message of [`crate::msg`] and its payload on a QUIC
//! stream. `seamlog-transport` does the I/O.
//!
//! A header of 72 bytes, little-endian, then the message, then the payload as it is:
//!
//! | at | field | type | meaning |
//! | --- | --- | --- | --- |
//! | 0 | magic | u16 | `0x4C53`, "SL" on the wire |
//! | 2 | version | u8 | [`crate::codec::MESSAGE_VERSION`] |
//! | 3 | family | u8 | see [`Family`] |
//! | 4 | meta length | u32 | bytes of the message, at most [`MAX_META_BYTES`] |
//! | 8 | payload length | u32 | bytes, at most [`MAX_PAYLOAD_BYTES`] |
//! | 12 | range | u64 | 0 where it does not matter |
//! | 20 | segment | u64 | 0 where it does not matter |
//! | 28 | epoch | u64 | the sender's epoch of the segment, 0 for a primary |
//! | 36 | flags | u8 | bit 0: a trace is present; bit 1: the message is named; the others are 0 |
//! | 37 | trace | 25 bytes | trace id u128, span id u64, flags u8; zeroes without a trace |
//! | 62 | padding | 6 bytes | zeroes |
//! | 68 | crc | u32 | CRC-32C of the 68 bytes before, the message and the payload |
//!
//! A reader parses the header first, so it can reject an oversized frame before it allocates. After
//! an error the start of the next frame is unknown, and the stream must be closed.

mod error;
mod header;

pub use error::FrameError;
pub use header::{Family, FrameHeader, HEADER_LEN, MAX_META_BYTES, MAX_PAYLOAD_BYTES};

use crate::message::{Body, Form};
use crate::msg::{FromRouter, FromSegd, Peer, ToRouter, ToSegd};
use crate::{Epoch, RangeId, SegmentId, TraceContext, batch};
use bytes::Bytes;
use header::{AT_CRC, check_lengths};

/// The largest message that a router takes from a client, without header and payload.
pub const MAX_CLIENT_MESSAGE_BYTES: usize = 1 << 10;

/// A message that travels in frames: one enum per family.
pub trait Message: Body {
    const FAMILY: Family;
}

impl Message for ToRouter {
    const FAMILY: Family = Family::ToRouter;
}
impl Message for FromRouter {
    const FAMILY: Family = Family::FromRouter;
}
impl Message for ToSegd {
    const FAMILY: Family = Family::ToSegd;
}
impl Message for FromSegd {
    const FAMILY: Family = Family::FromSegd;
}
impl Message for Peer {
    const FAMILY: Family = Family::Peer;
}

/// A message with its address, trace and payload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame<M> {
    /// The range that the message is about; 0 if the message needs none.
    pub range: RangeId,
    /// The segment that the message is about; 0 if the message needs none.
    pub segment: SegmentId,
    /// The sender's epoch for `segment`.
    pub epoch: Epoch,
    pub trace: Option<TraceContext>,
    pub msg: M,
    /// How `msg` is encoded. The first answer on a stream takes the form of the request.
    pub form: Form,
    /// Record batches, an admin message, or empty. Each message's documentation says which.
    pub payload: Bytes,
}

/// A frame ready to be written: `head`, then `payload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedFrame {
    /// Header and message.
    pub head: Bytes,
    /// Shares its memory with the frame's payload.
    pub payload: Bytes,
}

impl EncodedFrame {
    /// Returns the size of the whole frame in bytes.
    pub fn len(&self) -> usize {
        self.head.len() + self.payload.len()
    }

    /// Returns `false` for every encoded frame, because each has a header.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Both parts in one buffer; copies the payload.
    pub fn to_bytes(&self) -> Bytes {
        [&self.head[..], &self.payload[..]].concat().into()
    }
}

impl<M> Frame<M> {
    /// A positional frame without address, trace and payload.
    pub fn new(msg: M) -> Self {
        Frame {
            range: RangeId::default(),
            segment: SegmentId::default(),
            epoch: Epoch::default(),
            trace: None,
            msg,
            form: Form::Positional,
            payload: Bytes::new(),
        }
    }

    #[must_use]
    pub fn range(mut self, range: RangeId) -> Self {
        self.range = range;
        self
    }

    #[must_use]
    pub fn segment(mut self, segment: SegmentId) -> Self {
        self.segment = segment;
        self
    }

    #[must_use]
    pub fn epoch(mut self, epoch: Epoch) -> Self {
        self.epoch = epoch;
        self
    }

    #[must_use]
    pub fn trace(mut self, trace: impl Into<Option<TraceContext>>) -> Self {
        self.trace = trace.into();
        self
    }

    #[must_use]
    pub fn form(mut self, form: Form) -> Self {
        self.form = form;
        self
    }

    #[must_use]
    pub fn payload(mut self, payload: Bytes) -> Self {
        self.payload = payload;
        self
    }
}

impl<M: Message> Frame<M> {
    /// Encodes the frame. Fails if the message or the payload exceeds its limit.
    pub fn encode(&self) -> Result<EncodedFrame, FrameError> {
        self.encode_with(crc32c::crc32c_append)
    }

    /// Like [`Self::encode`], for a payload of batches whose checksums the caller has just checked.
    /// It saves the pass over their records. The receiver refuses the frame if one is wrong.
    pub fn encode_checked_batches(&self) -> Result<EncodedFrame, FrameError> {
        self.encode_with(batch::append_stated_crc)
    }

    fn encode_with(
        &self,
        append_crc: impl Fn(u32, &[u8]) -> u32,
    ) -> Result<EncodedFrame, FrameError> {
        let mut head = Vec::with_capacity(2 * HEADER_LEN);
        head.resize(HEADER_LEN, 0);
        let form = self.msg.write(self.form, &mut head);
        let (meta_len, payload_len) =
            check_lengths((head.len() - HEADER_LEN) as u64, self.payload.len() as u64)?;
        let mut header = FrameHeader {
            family: M::FAMILY,
            form,
            meta_len,
            payload_len,
            range: self.range,
            segment: self.segment,
            epoch: self.epoch,
            trace: self.trace,
            crc: 0,
        };
        head[..HEADER_LEN].copy_from_slice(&header.to_bytes());
        let crc = crc32c::crc32c(&head[..AT_CRC]);
        let crc = crc32c::crc32c_append(crc, &head[HEADER_LEN..]);
        header.crc = append_crc(crc, &self.payload);
        head[AT_CRC..HEADER_LEN].copy_from_slice(&header.crc.to_le_bytes());
        Ok(EncodedFrame {
            head: Bytes::from(head),
            payload: self.payload.clone(),
        })
    }

    /// Decodes a buffer that holds exactly one frame.
    pub fn from_bytes(mut frame: Bytes) -> Result<Self, FrameError> {
        let need = HEADER_LEN;
        let have = frame.len();
        let Some(&header_bytes) = frame.first_chunk() else {
            return Err(FrameError::Length { need, have });
        };
        let header = FrameHeader::parse(&header_bytes)?;
        decode(&header, &header_bytes, frame.split_off(HEADER_LEN))
    }
}

/// Decodes a frame from its header, parsed and raw, and the [`FrameHeader::body_len`] bytes after
/// it. Checks the length, the checksum and the family. The payload shares `body`'s memory.
pub fn decode<M: Message>(
    header: &FrameHeader,
    header_bytes: &[u8; HEADER_LEN],
    mut body: Bytes,
) -> Result<Frame<M>, FrameError> {
    if body.len() != header.body_len() {
        return Err(FrameError::Length {
            need: HEADER_LEN + header.body_len(),
            have: HEADER_LEN + body.len(),
        });
    }
    let computed = crc32c::crc32c_append(crc32c::crc32c(&header_bytes[..AT_CRC]), &body);
    let stored = header.crc;
    if computed != stored {
        return Err(FrameError::Crc { stored, computed });
    }
    let expected = M::FAMILY;
    let found = header.family;
    if found != expected {
        return Err(FrameError::WrongFamily { expected, found });
    }
    let payload = body.split_off(header.meta_len as usize);
    let msg = M::read(header.form, &body).map_err(|error| FrameError::Message {
        family: found,
        fault: error.to_string(),
    })?;
    Ok(Frame {
        range: header.range,
        segment: header.segment,
        epoch: header.epoch,
        trace: header.trace,
        msg,
        form: header.form,
        payload,
    })
}
