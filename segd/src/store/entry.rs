//! Encodes the core's writes for the disk. Each goes into an envelope, a checksummed header that
//! names its segment, offset and epoch.
//!
//! A segment file is a sequence of envelopes. A journal entry is one envelope followed by its
//! position in the segment file.

use bytes::Bytes;
use seamlog_wire::batch;
use seamlog_wire::codec::{self, CodecError};
use seamlog_wire::envelope::{Envelope, EnvelopeError, EnvelopeKind};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Epoch, Offset, SegmentId};
use segd_core::io::Write;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// An encoded envelope. Header and body stay separate, so that batches are not copied.
#[derive(Clone, Debug)]
pub struct RawEnvelope {
    pub header: Bytes,
    pub body: Bytes,
    /// The first offset and the end (exclusive) of the batch in the body; `None` for other
    /// contents.
    pub records: Option<(Offset, Offset)>,
}

impl RawEnvelope {
    /// Returns the bytes of header and body together.
    pub fn size(&self) -> usize {
        self.header.len() + self.body.len()
    }
}

/// The decoded content of an envelope.
#[derive(Clone, Debug)]
pub enum Content {
    /// The first envelope of a replica: the segment's placement and settings.
    Header(SegmentSpec),
    /// The segment's start offset, and the producer table at that offset.
    Start { start: Offset, table: TableSnapshot },
    /// One batch with the offsets `base..next`. When the node stored it, it knew the records below
    /// `committed` as acknowledged.
    Batch {
        committed: Offset,
        base: Offset,
        next: Offset,
        batch: Bytes,
    },
    /// The primary's seal entry, which fixes the end and names the successor.
    Seal(SealEntry),
    /// The replica promised to refuse writers below this epoch.
    Promise(Epoch),
    /// The segment's end and successor are final.
    Decided(Decision),
    /// A tombstone: the replica was deleted. It occurs only in the journal.
    Reclaimed,
    /// A note of the store about the file. Its place in the file says what it holds.
    Footer(Bytes),
}

/// An envelope that cannot be read.
#[derive(Debug, Error)]
pub enum EntryError {
    /// The envelope is cut short, its header or checksum is wrong, or it belongs to another
    /// segment.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    #[error("cannot decode the {kind:?} envelope of {segment}: {why}")]
    Body {
        segment: SegmentId,
        kind: EnvelopeKind,
        why: CodecError,
    },
    #[error("a batch of {segment} at {base}: {why}")]
    Batch {
        segment: SegmentId,
        base: Offset,
        why: batch::BatchError,
    },
    #[error("an envelope of {segment} has offset {base}, but its batch has offset {found}")]
    Misplaced {
        segment: SegmentId,
        base: Offset,
        found: Offset,
    },
}

impl EntryError {
    /// Returns whether a later release wrote the envelope. It is not corrupt then.
    pub fn is_newer(&self) -> bool {
        matches!(
            self,
            EntryError::Envelope(EnvelopeError::Newer { .. })
                | EntryError::Body {
                    why: CodecError::Newer { .. },
                    ..
                }
        )
    }
}

/// Encodes one write. `Write::Records` yields an envelope for each batch, any other write yields
/// one. Panics on a malformed batch.
pub fn encode(segment: SegmentId, write: &Write) -> Vec<RawEnvelope> {
    let (kind, offset, body) = match write {
        Write::Header { spec } => (EnvelopeKind::Header, Offset(0), serialize(spec)),
        Write::Start { start, table } => (EnvelopeKind::Begun, *start, serialize(&(start, table))),
        Write::Seal(seal) => (EnvelopeKind::Seal, seal.end, serialize(seal)),
        Write::Decided(decision) => (EnvelopeKind::Decided, decision.end, serialize(decision)),
        Write::Promise(epoch) => {
            let kind = EnvelopeKind::Fence;
            return vec![wrap(kind, segment, Offset(0), *epoch, Bytes::new())];
        }
        Write::Records {
            committed, payload, ..
        } => {
            let envelopes = batch::split(payload.clone()).map(|batch| {
                let batch = batch.expect("R2: the core has checked these batches");
                let header = batch::BatchHeader::parse(&batch).expect("`split` has parsed it");
                let base = header.base_offset;
                RawEnvelope {
                    records: Some((base, header.next_offset())),
                    ..wrap(
                        EnvelopeKind::Batch,
                        segment,
                        base,
                        Epoch(committed.0),
                        batch,
                    )
                }
            });
            return envelopes.collect();
        }
    };
    vec![wrap(kind, segment, offset, Epoch::PRIMARY, body.into())]
}

/// Encodes the suffix of a journal entry: the envelope's byte position in its segment file. A
/// restart uses it to find gaps between the file and the journal.
pub fn encode_position(position: u64) -> Bytes {
    Bytes::copy_from_slice(&position.to_le_bytes())
}

/// Decodes the suffix of a journal entry; `None` unless it has exactly eight bytes.
pub fn decode_position(suffix: &[u8]) -> Option<u64> {
    suffix.try_into().ok().map(u64::from_le_bytes)
}

/// Returns the envelope that makes a restart discard all earlier data of `segment`.
pub fn tombstone(segment: SegmentId) -> RawEnvelope {
    let kind = EnvelopeKind::Reclaimed;
    wrap(kind, segment, Offset(0), Epoch::PRIMARY, Bytes::new())
}

/// Returns a `Footer` envelope with this body.
pub fn footer(segment: SegmentId, body: Vec<u8>) -> RawEnvelope {
    wrap(
        EnvelopeKind::Footer,
        segment,
        Offset(0),
        Epoch::PRIMARY,
        body.into(),
    )
}

/// Puts the time in nanoseconds, which no client knows, into the unused offset field of a file's
/// first envelope. The file's footer will repeat it.
pub fn with_tag(first: RawEnvelope) -> RawEnvelope {
    let bytes = [&first.header[..], &first.body].concat();
    let (envelope, ..) = seamlog_wire::envelope::decode(&bytes).expect("`wrap` has made it");
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let tag = Offset(now.as_nanos() as u64);
    wrap(
        envelope.kind,
        envelope.segment,
        tag,
        envelope.epoch,
        first.body,
    )
}

fn wrap(
    kind: EnvelopeKind,
    segment: SegmentId,
    base: Offset,
    epoch: Epoch,
    body: Bytes,
) -> RawEnvelope {
    let envelope = Envelope {
        kind,
        segment,
        base_offset: base,
        epoch,
    };
    let header = envelope.header_for(&body);
    RawEnvelope {
        header: Bytes::copy_from_slice(&header.expect("every frame fits in an envelope")),
        body,
        records: None,
    }
}

fn serialize<T: Serialize>(value: &T) -> Vec<u8> {
    codec::store(value)
}

/// Decodes the envelope at the start of `bytes`. Returns its segment, its content and its size in
/// bytes.
pub fn decode(bytes: &Bytes) -> Result<(SegmentId, Content, usize), EntryError> {
    let (envelope, body, len) = seamlog_wire::envelope::decode(bytes)?;
    let body = bytes.slice(body);
    let segment = envelope.segment;
    let item = match envelope.kind {
        EnvelopeKind::Header => Content::Header(read(&envelope, &body)?),
        EnvelopeKind::Begun => {
            let (start, table) = read(&envelope, &body)?;
            Content::Start { start, table }
        }
        EnvelopeKind::Batch => {
            let base = envelope.base_offset;
            let header = batch::BatchHeader::parse(&body);
            let header = header.map_err(|why| EntryError::Batch { segment, base, why })?;
            if header.base_offset != base {
                return Err(EntryError::Misplaced {
                    segment,
                    base,
                    found: header.base_offset,
                });
            }
            Content::Batch {
                committed: Offset(envelope.epoch.0),
                base,
                next: header.next_offset(),
                batch: body,
            }
        }
        EnvelopeKind::Seal => Content::Seal(read(&envelope, &body)?),
        EnvelopeKind::Fence => Content::Promise(envelope.epoch),
        EnvelopeKind::Decided => Content::Decided(read(&envelope, &body)?),
        EnvelopeKind::Reclaimed => Content::Reclaimed,
        EnvelopeKind::Footer => Content::Footer(body),
    };
    Ok((segment, item, len))
}

fn read<T: DeserializeOwned>(envelope: &Envelope, body: &[u8]) -> Result<T, EntryError> {
    codec::load(body).map_err(|why| EntryError::Body {
        segment: envelope.segment,
        kind: envelope.kind,
        why,
    })
}
