//! Chooses Kafka's errors and words for what the coordinator of transactions says.

use crate::produce::Failure;
use kafka_protocol::ResponseError;
use router_core::txn::Answer;
use seamlog_wire::txn::{Instance, Status};
use seamlog_wire::{ErrorCode, ProducerId, WireError};

/// Kafka's names for the states of a transaction. A router never reports the last two.
pub const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "PrepareEpochFence",
    "Dead",
];

pub fn state_name(status: Status) -> &'static str {
    match status {
        Status::Empty => STATES[0],
        Status::Open => STATES[1],
        Status::Committing => STATES[2],
        Status::Aborting => STATES[3],
        Status::Committed => STATES[4],
        Status::Aborted => STATES[5],
    }
}

/// Returns the instance that a request names, unless a field is negative.
pub fn instance_of(id: i64, epoch: i16) -> Option<Instance> {
    let id = ProducerId(u64::try_from(id).ok()?);
    (epoch >= 0).then_some(Instance { id, epoch })
}

/// Returns the error for `answer`. Older clients do not know the error for a fenced producer.
pub fn error_of(answer: Answer, knows_fenced: bool) -> Option<ResponseError> {
    Some(match answer {
        Answer::Applied | Answer::Initialized(_) => return None,
        Answer::Busy => ResponseError::ConcurrentTransactions,
        Answer::Outdated | Answer::AskAgain => ResponseError::CoordinatorLoadInProgress,
        Answer::Fenced if knows_fenced => ResponseError::ProducerFenced,
        Answer::Fenced => ResponseError::InvalidProducerEpoch,
        Answer::UnknownProducer => ResponseError::InvalidProducerIdMapping,
        Answer::WrongState => ResponseError::InvalidTxnState,
        Answer::Full => ResponseError::PolicyViolation,
    })
}

/// Returns the error for a batch or for offsets that belong to no open transaction.
pub fn write_error_of(answer: Answer) -> ResponseError {
    error_of(answer, false).unwrap_or(ResponseError::InvalidTxnState)
}

/// Explains such an error to a producer.
pub fn not_added(error: ResponseError) -> Failure {
    Failure::new(
        error,
        "no open transaction of this producer has added the partition",
    )
}

/// Returns the error for a request that has got no answer. Unless the client is at fault, that is
/// one after which it retries, because the request may have applied (invariant T1).
pub fn failure_of(error: &WireError) -> ResponseError {
    if error.code == ErrorCode::NotAuthorized {
        ResponseError::TransactionalIdAuthorizationFailed
    } else if error.code == ErrorCode::InvalidArgument {
        ResponseError::InvalidRequest
    } else {
        ResponseError::CoordinatorNotAvailable
    }
}
