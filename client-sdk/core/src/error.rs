//! The error that an application gets for a record that was not acknowledged.

use seamlog_wire::{Certainty, ErrorCode, WireError};
use std::fmt;
use std::sync::Arc;
use thiserror::Error;

/// Why a record was not acknowledged.
///
/// The producer has already retried where that could help, so the error is final for the record.
/// Sending the record again after a [`Certainty::Indeterminate`] error may write it twice.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub struct SendError {
    /// `Definite`: the record is not in the log and never will be. `Indeterminate`: the record may
    /// be in the log, or may still get there.
    pub certainty: Certainty,
    /// Whether sending the record again later may succeed.
    pub retryable: bool,
    /// What went wrong.
    pub code: crate::ErrorCode,
    /// A human-readable cause and remedy. All records of a batch share the text.
    pub detail: Arc<str>,
}

impl SendError {
    /// Creates the error for a record that was not written and that a retry cannot help.
    #[doc(hidden)]
    pub fn refused(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError::refused(code, detail).into()
    }

    /// Creates the error for a record that was not written but may succeed later.
    #[doc(hidden)]
    pub fn retry(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError::retry(code, detail).into()
    }

    /// Creates the retryable error for a record that may have been written.
    #[doc(hidden)]
    pub fn unknown(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError::unknown(code, detail).into()
    }

    /// Whether the record is certainly not in the log.
    pub fn is_definite(&self) -> bool {
        self.certainty == Certainty::Definite
    }
}

#[doc(hidden)]
impl From<WireError> for SendError {
    fn from(error: WireError) -> Self {
        SendError {
            certainty: error.certainty,
            retryable: error.retryable,
            code: error.code.into(),
            detail: error.detail.into(),
        }
    }
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let certainty = match self.certainty {
            Certainty::Definite => "the record was not written",
            Certainty::Indeterminate => "the record may have been written",
        };
        write!(f, "{:?}: {} ({certainty})", self.code, self.detail)
    }
}
