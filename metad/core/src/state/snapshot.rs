//! Encodes the state as a snapshot and restores it. Equal states give equal bytes on every member.

use super::{BrokenInvariant, Meta};
use seam_wire::mix::Fnv;
use thiserror::Error;

/// The first byte of a snapshot. Raise it when the layout changes.
const FORMAT: u8 = 4;

/// Why a snapshot could not be restored.
#[derive(Debug, Error)]
pub enum RestoreError {
    /// The snapshot starts with this unknown format byte. `None` if the snapshot is empty.
    #[error("snapshot of format {0:?}, this build reads {FORMAT}: use the build that wrote it")]
    Format(Option<u8>),
    #[error("snapshot does not parse: {0}")]
    Decode(#[from] postcard::Error),
    #[error("snapshot has {0} extra bytes after its end")]
    Trailing(usize),
    #[error("snapshot breaks an invariant: {0}")]
    Invalid(#[from] BrokenInvariant),
}

impl Meta {
    /// Encodes the whole state.
    pub fn snapshot(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).expect("plain data in memory always encodes")
    }

    /// Decodes a snapshot and checks all invariants.
    pub fn restore(bytes: &[u8]) -> Result<Meta, RestoreError> {
        let (format, body) = bytes.split_first().ok_or(RestoreError::Format(None))?;
        if *format != FORMAT {
            return Err(RestoreError::Format(Some(*format)));
        }
        let (meta, rest) = postcard::take_from_bytes::<Meta>(body)?;
        if !rest.is_empty() {
            return Err(RestoreError::Trailing(rest.len()));
        }
        meta.check_invariants()?;
        Ok(meta)
    }

    /// Returns a hash of the snapshot. It is equal on all members that have applied the same log.
    pub fn hash(&self) -> u64 {
        Fnv::default().write(&self.snapshot()).finish()
    }
}
