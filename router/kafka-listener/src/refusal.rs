//! Turns the service's refusals into Kafka's errors.

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, WireError};

/// Why one item of a request failed, with the text for the client.
#[derive(Clone)]
pub struct Refusal(pub ResponseError, pub StrBytes);

impl Refusal {
    pub fn new(error: ResponseError, why: impl Into<StrBytes>) -> Self {
        Refusal(error, why.into())
    }

    /// Converts an error of the service. `invalid` stands for a wrong argument in this request.
    pub fn of(error: WireError, invalid: ResponseError) -> Self {
        use ResponseError as Kafka;
        let known = [
            (ErrorCode::InvalidArgument, invalid),
            (ErrorCode::AlreadyExists, Kafka::TopicAlreadyExists),
            (ErrorCode::UnknownTopic, Kafka::UnknownTopicOrPartition),
            (ErrorCode::UnknownRange, Kafka::UnknownTopicOrPartition),
            (ErrorCode::TopicDeleted, Kafka::UnknownTopicOrPartition),
            (ErrorCode::OffsetOutOfRange, Kafka::OffsetOutOfRange),
            (ErrorCode::NotAuthorized, Kafka::TopicAuthorizationFailed),
            (ErrorCode::Internal, Kafka::UnknownServerError),
        ];
        // In all other cases metad or the nodes could not do it in time.
        let found = known.into_iter().find(|(code, _)| *code == error.code);
        Refusal::new(
            found.map_or(Kafka::RequestTimedOut, |it| it.1),
            error.detail,
        )
    }
}

/// Returns the error code and the message of an answer.
pub fn status<T>(result: &Result<T, Refusal>) -> (i16, Option<StrBytes>) {
    match result {
        Ok(_) => (0, None),
        Err(Refusal(error, why)) => (error.code(), Some(why.clone())),
    }
}

/// Fails unless the client may do `operation` on `resource`. The service audits a refusal.
pub fn require(
    session: &Session,
    operation: Operation,
    resource: Resource<'_>,
) -> Result<(), Refusal> {
    let checked = session.check(operation, resource);
    checked.map_err(|error| forbidden(error, resource))
}

/// Converts the failure of a check on `resource`. A router without current ACLs answers with an
/// error that clients retry.
pub fn forbidden(error: WireError, resource: Resource<'_>) -> Refusal {
    use ResponseError as Kafka;
    let (refused, undecided) = match resource {
        Resource::Topic(_) => (Kafka::TopicAuthorizationFailed, Kafka::RequestTimedOut),
        Resource::Group(_) => (
            Kafka::GroupAuthorizationFailed,
            Kafka::CoordinatorNotAvailable,
        ),
        Resource::TransactionalId(_) => (
            Kafka::TransactionalIdAuthorizationFailed,
            Kafka::CoordinatorNotAvailable,
        ),
        Resource::Cluster | Resource::ProcessName(_) => {
            (Kafka::ClusterAuthorizationFailed, Kafka::RequestTimedOut)
        }
    };
    let is_refused = error.code == ErrorCode::NotAuthorized;
    Refusal::new(if is_refused { refused } else { undecided }, error.detail)
}
