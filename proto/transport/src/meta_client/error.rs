//! The errors of a call to metad, and which of them the client retries.

use seamlog_wire::{Certainty, ErrorCode, WireError};
use thiserror::Error;
use tonic::{Code, Status};

/// Why a call failed.
#[derive(Clone, Debug, Error)]
pub enum MetaError {
    /// A member refused the request. A retry is pointless until something changes.
    #[error("{}", .0.message())]
    Refused(Status),
    /// The leader carried out an admin request, but this process cannot decode the answer.
    #[error("{}", .0.message())]
    Undecodable(Status),
    /// This process and most members reject each other's certificates. `members` describes each
    /// failure. If `unsure` is true, an earlier attempt may have taken effect.
    #[error("no metad member that trusts us and is trusted by us: {members}")]
    Untrusted { members: String, unsure: bool },
    /// No leader answered `call` in time, and a retry is safe. `last` describes each member's last
    /// failure. If `unsure` is true, an attempt may have taken effect.
    #[error(
        "no answer from the metadata cluster to {call} within {timeout_ms} ms ({last}); check that \
         a majority of metad members is up and reachable"
    )]
    Deadline {
        call: &'static str,
        timeout_ms: u64,
        last: String,
        unsure: bool,
    },
}

impl MetaError {
    /// Returns the gRPC code of a refusal, and `None` for the other errors.
    pub fn code(&self) -> Option<Code> {
        match self {
            MetaError::Refused(status) => Some(status.code()),
            _ => None,
        }
    }

    /// Returns true if an attempt may have taken effect. That includes a refusal of a retry,
    /// because metad may refuse it for what the earlier attempt has done.
    pub fn is_unsure(&self) -> bool {
        match self {
            MetaError::Refused(status) => status.metadata().contains_key(UNSURE_KEY),
            MetaError::Undecodable(_) => true,
            MetaError::Untrusted { unsure, .. } | MetaError::Deadline { unsure, .. } => *unsure,
        }
    }

    /// Returns true if a member refused the request only for now, with [`RETRY_KEY`].
    pub fn is_temporary(&self) -> bool {
        matches!(self, MetaError::Refused(status) if status.metadata().contains_key(RETRY_KEY))
    }

    /// Returns true if a member refused the caller or its request for good: as invalid, as existing
    /// already or as not permitted, and without [`RETRY_KEY`].
    pub fn is_final(&self) -> bool {
        let MetaError::Refused(status) = self else {
            return false;
        };
        let is_at_fault = matches!(
            status.code(),
            Code::InvalidArgument | Code::AlreadyExists | Code::PermissionDenied
        );
        is_at_fault && !self.is_temporary()
    }
}

impl From<MetaError> for WireError {
    /// The result is indeterminate if an attempt may have taken effect.
    fn from(error: MetaError) -> WireError {
        let detail = error.to_string();
        let mut converted = match &error {
            MetaError::Deadline { .. } => WireError::retry(ErrorCode::DeadlineExceeded, detail),
            MetaError::Untrusted { .. } => WireError::refused(ErrorCode::NotAuthorized, detail),
            MetaError::Refused(status) => WireError::refused(code_of(status.code()), detail),
            MetaError::Undecodable(_) => WireError::refused(ErrorCode::Internal, detail),
        };
        if error.is_unsure() {
            converted.certainty = Certainty::Indeterminate;
        }
        converted
    }
}

fn code_of(code: Code) -> ErrorCode {
    match code {
        Code::NotFound => ErrorCode::UnknownTopic,
        Code::AlreadyExists => ErrorCode::AlreadyExists,
        Code::InvalidArgument | Code::OutOfRange => ErrorCode::InvalidArgument,
        Code::PermissionDenied | Code::Unauthenticated => ErrorCode::NotAuthorized,
        Code::FailedPrecondition | Code::Unavailable | Code::Aborted | Code::Cancelled => {
            ErrorCode::Unavailable
        }
        Code::ResourceExhausted => ErrorCode::Overloaded,
        Code::DeadlineExceeded => ErrorCode::DeadlineExceeded,
        _ => ErrorCode::Internal,
    }
}

/// The gRPC metadata key that marks a refusal as temporary, for example while nodes register. The
/// client retries for `settle_ms` and then returns the refusal.
pub const RETRY_KEY: &str = "seam-retry";
/// The client adds this key to a refusal if an earlier attempt may have taken effect.
pub(super) const UNSURE_KEY: &str = "seam-unsure";

/// What to do after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterFailure {
    /// Return the error: the request itself is at fault.
    GiveUp,
    /// Ask another member.
    Elsewhere,
    /// Ask the same member again after a pause: it is busy.
    Later,
    /// Ask the same member again until `settle_ms` has passed: the refusal is temporary.
    Settle,
}

/// Returns `Settle` for any status with [`RETRY_KEY`], `Later` for `ResourceExhausted`, `Elsewhere`
/// for failures of the member or the connection, and `GiveUp` for the rest.
pub(super) fn next_after(status: &Status) -> AfterFailure {
    if status.metadata().contains_key(RETRY_KEY) {
        return AfterFailure::Settle;
    }
    match status.code() {
        Code::Unavailable
        | Code::Unknown
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::Internal
        | Code::DataLoss => AfterFailure::Elsewhere,
        Code::ResourceExhausted => AfterFailure::Later,
        _ => AfterFailure::GiveUp,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::metadata::MetadataValue;

    #[test]
    fn only_a_refusal_that_cannot_pass_is_final() {
        let refused = |code| MetaError::Refused(Status::new(code, "no"));
        assert!(
            refused(Code::PermissionDenied).is_final() && refused(Code::AlreadyExists).is_final()
        );
        assert!(
            !refused(Code::Unimplemented).is_final(),
            "members are being upgraded"
        );
        let mut status = Status::already_exists("not yet");
        status
            .metadata_mut()
            .insert(RETRY_KEY, MetadataValue::from_static("1"));
        assert!(!MetaError::Refused(status).is_final());
    }
}
