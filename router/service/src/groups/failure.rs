//! When and how the work on a group's log fails.

use crate::process::error::unavailable;
use seamlog_wire::{ErrorCode, WireError};

/// Why a coordinator cannot go on with a log. It must drop its state and open the log again.
#[derive(Clone, Debug, thiserror::Error)]
pub enum GroupLogError {
    #[error("another router or an operator has changed or deleted the group")]
    Superseded,
    /// A write that fails with this error may still apply.
    #[error("the group's log is unavailable: {0}")]
    Unavailable(WireError),
}

impl From<WireError> for GroupLogError {
    fn from(error: WireError) -> Self {
        if error.code == ErrorCode::TopicDeleted {
            return GroupLogError::Superseded;
        }
        GroupLogError::Unavailable(error)
    }
}

impl From<GroupLogError> for WireError {
    fn from(error: GroupLogError) -> Self {
        match error {
            GroupLogError::Superseded => unavailable(error),
            GroupLogError::Unavailable(cause) => cause,
        }
    }
}

/// Tells the SDK not to repeat a request for a log without a copy: no other router has one either.
pub fn final_without_copy(mut error: WireError) -> WireError {
    error.retryable &= !matches!(error.code, ErrorCode::NoCopy { .. });
    error
}
