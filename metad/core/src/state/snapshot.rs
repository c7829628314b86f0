//! Encodes the state as a snapshot and restores it. Equal states give equal bytes on every member.

use super::{BrokenInvariant, Meta};
use seamlog_wire::codec::{self, CodecError, LEVEL_OF_0_4};
use seamlog_wire::mix::Fnv;
use thiserror::Error;

/// Why a snapshot could not be restored.
#[derive(Debug, Error)]
pub enum RestoreError {
    #[error("cannot read the snapshot: {0}")]
    Decode(#[from] CodecError),
    #[error("snapshot breaks an invariant: {0}")]
    Invalid(#[from] BrokenInvariant),
}

impl Meta {
    /// Encodes the whole state.
    pub fn snapshot(&self) -> Vec<u8> {
        codec::store(self)
    }

    /// Decodes a snapshot and checks all invariants.
    pub fn restore(bytes: &[u8]) -> Result<Meta, RestoreError> {
        let mut meta: Meta = codec::load(bytes)?;
        meta.segments.is_terse = meta.format_level().number >= LEVEL_OF_0_4;
        meta.check_invariants()?;
        Ok(meta)
    }

    /// Returns a hash of the snapshot. It is equal on all members that have applied the same log.
    pub fn hash(&self) -> u64 {
        Fnv::default().write(&self.snapshot()).finish()
    }
}
