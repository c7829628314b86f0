//! The error for a temporary failure.

use seamlog_wire::{ErrorCode, WireError};

/// Returns a retryable `Unavailable` error with `cause` as its text.
pub fn unavailable(cause: impl ToString) -> WireError {
    WireError::retry(ErrorCode::Unavailable, cause.to_string())
}
