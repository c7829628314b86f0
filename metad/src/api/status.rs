//! Converts refusals into gRPC statuses that tell a client where to go and whether to retry.

use crate::engine::Engine;
use metad_core::Answer;
use metad_log::ProposeError;
use seamlog_transport::meta_client::{LEADER_KEY, MEMBERS_KEY, RETRY_KEY};
use seamlog_wire::error::{Certainty, ErrorCode, WireError};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

/// Adds the leader's name and the list of members to a response's metadata, if a leader is known.
/// Also names their cluster.
pub fn name_leader(engine: &Engine, metadata: &mut MetadataMap) {
    engine.cluster.name_in(metadata);
    let leader = engine.log().leadership().borrow().leader.clone();
    if let Some(value) = leader.and_then(|name| MetadataValue::try_from(name).ok()) {
        metadata.insert(LEADER_KEY, value);
        if let Some(Ok(members)) =
            crate::api::member_list::list_for_clients(engine).map(MetadataValue::try_from)
        {
            metadata.insert(MEMBERS_KEY, members);
        }
    }
}

/// Returns `Unavailable`, which sends the caller to another member. Names the leader if known.
pub fn not_leader(engine: &Engine) -> Status {
    let mut status = Status::unavailable("not the metadata leader; ask the leader");
    name_leader(engine, status.metadata_mut());
    status
}

/// Returns the status for a read whose barrier failed, so that this member cannot prove that its
/// state is the newest. Only `NotLeader` names the leader.
pub fn read_failed(engine: &Engine, why: &ProposeError) -> Status {
    match why {
        ProposeError::NotLeader { .. } => not_leader(engine),
        why => log_unavailable(why),
    }
}

/// Names no leader, because the leader may be this member, and the caller should try another.
fn log_unavailable(why: &ProposeError) -> Status {
    match why {
        ProposeError::Overloaded => Status::resource_exhausted(why.to_string()),
        ProposeError::NotLeader { .. } | ProposeError::ShuttingDown => {
            Status::unavailable(why.to_string())
        }
        ProposeError::Unknown(why) => Status::unavailable(format!(
            "cannot tell whether this is the newest state: {why}"
        )),
        ProposeError::TooLarge { .. } => Status::internal(format!(
            "the log treated a read as a command ({why}): this is a bug"
        )),
    }
}

/// Counts a bad request and returns `InvalidArgument`.
pub fn bad_request(engine: &Engine, why: impl Into<String>) -> Status {
    engine.metrics.bad_requests.inc();
    Status::invalid_argument(why)
}

/// Returns the status for any answer of the planner other than the success that the caller expects.
/// `NotLeader` redirects, `Failed` gets the code that fits its error, and anything else is
/// `Internal`.
pub fn rejection(engine: &Engine, answer: Answer) -> Status {
    match answer {
        Answer::NotLeader => not_leader(engine),
        Answer::Failed(error) => failed(error),
        answer => Status::internal(format!("unexpected answer {answer:?}: this is a bug")),
    }
}

/// Adds the flag `key` to the status.
pub fn marked(mut status: Status, key: &'static str) -> Status {
    status
        .metadata_mut()
        .insert(key, MetadataValue::from_static("1"));
    status
}

/// Converts an error of the planner. Invites a retry only if the request certainly had no effect.
fn failed(error: WireError) -> Status {
    use ErrorCode::*;
    let code = match error.code {
        _ if error.certainty == Certainty::Indeterminate => Code::Aborted,
        UnknownTopic | UnknownRange | UnknownSegment => Code::NotFound,
        AlreadyExists => Code::AlreadyExists,
        InvalidArgument | OffsetOutOfRange | Trimmed { .. } => Code::InvalidArgument,
        NotAuthorized => Code::PermissionDenied,
        Overloaded => Code::ResourceExhausted,
        Internal => Code::Internal,
        // Includes `Unavailable`: gRPC's code of that name would send the caller to another member.
        _ => Code::FailedPrecondition,
    };
    let status = Status::new(code, error.detail);
    if error.retryable && error.certainty == Certainty::Definite {
        return marked(status, RETRY_KEY);
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: these errors all said "not the leader", which sent clients from member to
    /// member.
    #[test]
    fn a_leader_that_cannot_answer_does_not_redirect() {
        assert_eq!(
            log_unavailable(&ProposeError::Overloaded).code(),
            Code::ResourceExhausted
        );
        for why in [
            ProposeError::ShuttingDown,
            ProposeError::Unknown("no quorum in time".to_owned()),
        ] {
            let status = log_unavailable(&why);
            assert!(
                status.code() == Code::Unavailable && !status.message().contains("not the"),
                "{status}"
            );
        }
    }

    #[test]
    fn only_a_temporary_failure_invites_a_retry() {
        let full = failed(WireError::retry(ErrorCode::Unavailable, "no place"));
        assert_eq!(full.code(), Code::FailedPrecondition);
        assert!(full.metadata().contains_key(RETRY_KEY));
        let there = failed(WireError::refused(ErrorCode::AlreadyExists, "there"));
        assert_eq!(there.code(), Code::AlreadyExists);
        assert!(!there.metadata().contains_key(RETRY_KEY));
        assert_eq!(
            failed(WireError::unknown(ErrorCode::Unavailable, "lost")).code(),
            Code::Aborted
        );
    }
}
