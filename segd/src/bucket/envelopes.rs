//! Reads the envelopes and the footer of an object, and checks each as a read of a file does.

use super::ObjectError;
use crate::store::entry::{Content, EntryError};
use crate::store::{Summary, TRAILER_BYTES, decode_checked};
use bytes::{Buf, Bytes};
use seamlog_wire::envelope::{self, ENVELOPE_HEADER_LEN, ENVELOPE_MAGIC, EnvelopeError};
use seamlog_wire::{Offset, SegmentId, codec};
use serde::de::DeserializeOwned;

/// Supplies the bytes of one object.
pub trait Source: Send {
    /// Returns at least one byte from `position` on, which lies inside the object.
    fn bytes_at(
        &mut self,
        position: u64,
    ) -> impl Future<Output = Result<Bytes, ObjectError>> + Send;
}

pub struct Envelopes<S> {
    pub source: S,
    segment: SegmentId,
    /// The size of the object.
    bytes: u64,
    /// The byte position of the next envelope.
    position: u64,
    /// The bytes from `position` on that are at hand.
    buffer: Bytes,
}

/// One batch with the offsets `base..next`.
pub struct Batch {
    pub base: Offset,
    pub next: Offset,
    pub bytes: Bytes,
    /// The byte position of its envelope.
    pub position: u64,
}

impl<S: Source> Envelopes<S> {
    pub fn new(source: S, segment: SegmentId, bytes: u64) -> Self {
        Envelopes {
            source,
            segment,
            bytes,
            position: 0,
            buffer: Bytes::new(),
        }
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    /// Goes on at `position`, where an envelope must start.
    pub fn seek(&mut self, position: u64) {
        (self.position, self.buffer) = (position, Bytes::new());
    }

    /// Returns the size of the next envelope, and reads only its header.
    pub async fn next_len(&mut self) -> Result<usize, ObjectError> {
        self.repair(ENVELOPE_HEADER_LEN).await?;
        match envelope::decode(&self.buffer[..ENVELOPE_HEADER_LEN]) {
            Ok((_, _, len)) | Err(EnvelopeError::Truncated { need: len, .. }) => Ok(len),
            Err(why) => Err(self.refuse(why.into())),
        }
    }

    async fn next(&mut self) -> Result<Content, ObjectError> {
        let len = self.next_len().await?;
        self.repair(len).await?;
        let decoded = decode_checked(self.segment, &self.buffer);
        let (content, _) = decoded.map_err(|why| self.refuse(why))?;
        self.buffer.advance(len);
        self.position += len as u64;
        Ok(content)
    }

    /// Returns the next batch. The caller must know that one follows.
    pub async fn next_batch(&mut self) -> Result<Batch, ObjectError> {
        loop {
            let position = self.position;
            match self.next().await? {
                Content::Batch {
                    base, next, batch, ..
                } => {
                    return Ok(Batch {
                        base,
                        next,
                        bytes: batch,
                        position,
                    });
                }
                // The file of a repair or of a compaction begins with a note of this kind.
                Content::Footer(_) if position == 0 => {}
                Content::Footer(_) => return Err(ObjectError::corrupt("it ends too early")),
                Content::Header(_)
                | Content::Start { .. }
                | Content::Seal(_)
                | Content::Promise(_)
                | Content::Decided(_)
                | Content::Reclaimed => {}
            }
        }
    }

    /// Steps over corruption to the next sound batch that starts at the offset `from` or later, and
    /// before the byte `end`. Returns its first offset and its byte position.
    pub async fn find_sound_batch(
        &mut self,
        from: Offset,
        end: u64,
    ) -> Result<Option<(Offset, u64)>, ObjectError> {
        while self.position < end {
            let position = self.position;
            match self.next().await {
                Ok(Content::Batch { base, .. }) if base >= from => {
                    return Ok(Some((base, position)));
                }
                Ok(_) => {}
                Err(ObjectError::Corrupt(_)) => self.skip_corrupt(position).await?,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Goes past the envelope at `position`. If its header is corrupt too, goes to the next byte at
    /// which an envelope may start.
    async fn skip_corrupt(&mut self, position: u64) -> Result<(), ObjectError> {
        self.seek(position);
        let len = match self.next_len().await {
            Err(ObjectError::Corrupt(_)) => {
                let rest = self.source.bytes_at(position + 1).await?;
                let start = rest.iter().position(|byte| *byte == ENVELOPE_MAGIC[0]);
                1 + start.unwrap_or(rest.len())
            }
            len => len?,
        };
        self.seek(position + len as u64);
        Ok(())
    }

    /// Reads the footer's summary.
    pub async fn summary(&mut self) -> Result<Summary, ObjectError> {
        let trailer_at = self.bytes.saturating_sub(TRAILER_BYTES as u64);
        let trailer = self.footer_body(trailer_at).await?;
        let summary_at = trailer.first_chunk().copied().map(u64::from_le_bytes);
        self.piece(summary_at.ok_or_else(|| ObjectError::corrupt("it has no trailer"))?)
            .await
    }

    /// Decodes the piece of the footer at the byte `position`.
    pub async fn piece<T: DeserializeOwned>(&mut self, position: u64) -> Result<T, ObjectError> {
        codec::load(&self.footer_body(position).await?).map_err(ObjectError::corrupt)
    }

    async fn footer_body(&mut self, position: u64) -> Result<Bytes, ObjectError> {
        self.seek(position);
        let Content::Footer(body) = self.next().await? else {
            return Err(ObjectError::corrupt("it does not match its footer"));
        };
        Ok(body)
    }

    /// Makes the buffer hold at least `need` bytes. Only an envelope across two blocks is copied.
    async fn repair(&mut self, need: usize) -> Result<(), ObjectError> {
        if self.position.saturating_add(need as u64) > self.bytes {
            return Err(ObjectError::corrupt("an envelope goes beyond its end"));
        }
        if self.buffer.is_empty() {
            self.buffer = self.source.bytes_at(self.position).await?;
        }
        if self.buffer.len() < need {
            let mut joined = Vec::with_capacity(need);
            joined.extend_from_slice(&std::mem::take(&mut self.buffer));
            while joined.len() < need {
                let more = self
                    .source
                    .bytes_at(self.position + joined.len() as u64)
                    .await?;
                joined.extend_from_slice(&more[..more.len().min(need - joined.len())]);
            }
            self.buffer = joined.into();
        }
        Ok(())
    }

    fn refuse(&self, why: EntryError) -> ObjectError {
        let text = format!("at byte {}, {why}", self.position);
        if why.is_newer() {
            ObjectError::Unreachable(text)
        } else {
            ObjectError::Corrupt(text)
        }
    }
}
