//! A failed request: an HTTP status, and a sentence that the page shows.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use seamlog::{ErrorCode, GroupAdminError, SendError};

#[derive(Clone, Debug)]
pub struct Failure {
    pub status: StatusCode,
    pub text: String,
}

impl Failure {
    pub fn new(status: StatusCode, why: impl ToString) -> Failure {
        let text = why.to_string();
        Failure { status, text }
    }

    /// The request is wrong, so a repetition fails too.
    pub fn invalid(why: impl ToString) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, why)
    }

    /// The cluster has not served the request, and may do so later.
    pub fn unavailable(why: impl ToString) -> Failure {
        Failure::new(StatusCode::SERVICE_UNAVAILABLE, why)
    }
}

impl From<seamlog::Error> for Failure {
    fn from(error: seamlog::Error) -> Failure {
        let statuses = [
            (ErrorCode::UnknownTopic, StatusCode::NOT_FOUND),
            (ErrorCode::NotAuthorized, StatusCode::FORBIDDEN),
            (ErrorCode::InvalidArgument, StatusCode::BAD_REQUEST),
            (ErrorCode::AlreadyExists, StatusCode::CONFLICT),
        ];
        let code = error.code();
        match statuses.into_iter().find(|row| Some(row.0) == code) {
            Some((_, status)) => Failure::new(status, error),
            None => Failure::unavailable(error),
        }
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Failure {
        match (error.retryable, error.code) {
            (true, _) => Failure::unavailable(error),
            (false, ErrorCode::NotAuthorized) => Failure::new(StatusCode::FORBIDDEN, error),
            (false, _) => Failure::invalid(error),
        }
    }
}

impl From<GroupAdminError> for Failure {
    fn from(error: GroupAdminError) -> Failure {
        match error {
            GroupAdminError::Cluster(cause) => cause.into(),
            GroupAdminError::Unknown { .. } => Failure::new(StatusCode::NOT_FOUND, error),
            GroupAdminError::InUse { .. } => Failure::new(StatusCode::CONFLICT, error),
            GroupAdminError::OutOfRange { .. } => Failure::invalid(error),
            _ => Failure::unavailable(error),
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.status, self.text).into_response()
    }
}
