//! Chooses Kafka's error for a batch that failed. The error decides whether a client resends the
//! batch, starts a new epoch or gives up (ADR 59).

use kafka_protocol::ResponseError;
use seamlog_wire::batch::{BatchError, ProducerStamp, is_sequence_after};
use seamlog_wire::{Certainty, ErrorCode, WireError};

/// Why a batch has no offset.
#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    pub error: ResponseError,
    pub message: String,
    /// The positions of the records at fault, counted from 0, each with its fault.
    pub records: Vec<(u32, &'static str)>,
}

impl Failure {
    pub fn new(error: ResponseError, message: impl Into<String>) -> Self {
        Failure {
            error,
            message: message.into(),
            records: Vec::new(),
        }
    }

    /// Returns true if the primary expected another sequence. That can be fatal to a producer.
    pub fn is_sequence_error(&self) -> bool {
        use ResponseError::{OutOfOrderSequenceNumber, UnknownProducerId};
        matches!(self.error, OutOfOrderSequenceNumber | UnknownProducerId)
    }
}

impl From<BatchError> for Failure {
    fn from(cause: BatchError) -> Self {
        let mut failure = Failure::from(WireError::from(cause.clone()));
        if let BatchError::Crc { .. } = cause {
            failure.error = ResponseError::CorruptMessage;
        } else if let BatchError::Record { index, fault } = cause {
            failure.records.push((index, fault));
        } else if let BatchError::MissingKeys(indexes) = cause {
            let with_fault = |index| (index, "a record of a compacted topic needs a key");
            failure.records.extend(indexes.into_iter().map(with_fault));
        }
        failure
    }
}

impl From<WireError> for Failure {
    fn from(cause: WireError) -> Self {
        let error = match cause.code {
            ErrorCode::UnknownTopic | ErrorCode::UnknownRange | ErrorCode::TopicDeleted => {
                ResponseError::UnknownTopicOrPartition
            }
            ErrorCode::NotAuthorized => ResponseError::TopicAuthorizationFailed,
            ErrorCode::BatchTooLarge => ResponseError::MessageTooLarge,
            ErrorCode::BadBatch => ResponseError::InvalidRecord,
            ErrorCode::ProducerFenced => ResponseError::InvalidProducerEpoch,
            ErrorCode::TransactionState => ResponseError::InvalidTxnState,
            // Only this error makes librdkafka abort, and go on in a new epoch.
            ErrorCode::OutOfSequence
                if cause.is_unknown_producer() || cause == WireError::reused_sequence() =>
            {
                ResponseError::UnknownProducerId
            }
            ErrorCode::OutOfSequence => ResponseError::OutOfOrderSequenceNumber,
            // Clients would retry a storage error for minutes, and then report only a timeout.
            ErrorCode::DiskFull if cause == WireError::over_storage_quota() => {
                ResponseError::PolicyViolation
            }
            ErrorCode::DiskFull | ErrorCode::NoCopy { .. } => match cause.certainty {
                Certainty::Definite => ResponseError::KafkaStorageError,
                Certainty::Indeterminate => ResponseError::NotEnoughReplicasAfterAppend,
            },
            ErrorCode::UnknownSegment
            | ErrorCode::NotPrimary
            | ErrorCode::Fenced
            | ErrorCode::BadFrame
            | ErrorCode::TooManyProducers
            | ErrorCode::Overloaded
            | ErrorCode::Unavailable
            | ErrorCode::DeadlineExceeded
            | ErrorCode::Internal => match cause.certainty {
                Certainty::Definite => ResponseError::NotEnoughReplicas,
                Certainty::Indeterminate => ResponseError::NotEnoughReplicasAfterAppend,
            },
            ErrorCode::OffsetOutOfRange
            | ErrorCode::Trimmed { .. }
            | ErrorCode::InvalidArgument
            | ErrorCode::AlreadyExists => ResponseError::UnknownServerError,
        };
        Failure::new(error, cause.detail)
    }
}

/// Remembers the last batch that a connection was told to resend to one partition.
///
/// The batches after it are out of sequence through no fault of the producer. A sequence error can
/// be fatal to a producer, so the router answers them with a retriable error.
#[derive(Clone, Copy, Debug, Default)]
pub struct Resend(Option<ProducerStamp>);

impl Resend {
    /// Notes that the log holds `batch`.
    pub fn acked(&mut self, batch: ProducerStamp) {
        // A client may repeat an earlier batch after the refusal of a later one.
        self.0 = self.0.filter(|failed| follows(*failed, batch));
    }

    /// Notes that `batch` failed, and replaces `failure` if an earlier batch is the cause.
    pub fn failed(&mut self, batch: ProducerStamp, failure: &mut Failure) {
        if failure.is_sequence_error() && self.0.take().is_some_and(|failed| follows(batch, failed))
        {
            *failure = Failure::new(
                ResponseError::NotEnoughReplicas,
                "an earlier batch failed; resend in order",
            );
        }
        if failure.error.is_retriable() {
            self.0 = Some(batch);
        }
    }
}

/// Remembers the last batch of a connection that belonged to no open transaction.
///
/// Its client has given it up, with all batches after it. The next transaction may add their
/// partition meanwhile, and then one of them could follow its first batch in sequence.
#[derive(Clone, Copy, Debug, Default)]
pub struct Abandoned(Option<ProducerStamp>);

impl Abandoned {
    /// Takes the outcome of a batch's verification, and also refuses one after a refused batch.
    pub fn check(
        &mut self,
        batch: ProducerStamp,
        verified: Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.0.is_some_and(|refused| follows(batch, refused)) {
            return Err(WireError::reused_sequence().into());
        }
        let is_late = |it: &Failure| it.error == ResponseError::InvalidTxnState;
        self.0 = verified.as_ref().is_err_and(is_late).then_some(batch);
        verified
    }
}

/// Returns true if both batches have one producer and epoch, and `later` has a later sequence.
fn follows(later: ProducerStamp, earlier: ProducerStamp) -> bool {
    (later.0, later.1) == (earlier.0, earlier.1) && is_sequence_after(later.2, earlier.2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::ProducerId;

    /// Returns the error number that the batch at `sequence` gets for `cause`.
    fn fail(resend: &mut Resend, epoch: i16, sequence: i32, cause: WireError) -> i16 {
        let mut failure = Failure::from(cause);
        resend.failed((ProducerId(5), epoch, sequence), &mut failure);
        failure.error.code()
    }

    fn full() -> WireError {
        WireError::retry(ErrorCode::Overloaded, "")
    }

    fn hole() -> WireError {
        WireError::out_of_sequence(10)
    }

    #[test]
    fn each_cause_has_its_number() {
        // Nodes of every release send these texts.
        let unknown = "expected producer sequence 0; resend from there";
        let quota = "the topic's creator has used up its quota of stored bytes; only whole \
                     segments free space, so delete records up to a segment's end, delete a \
                     topic, or ask an admin to raise the quota with `seam quota set`";
        for (cause, number) in [
            (WireError::retry(ErrorCode::DiskFull, quota), 44),
            (WireError::unknown(ErrorCode::DiskFull, quota), 20),
            (WireError::retry(ErrorCode::OutOfSequence, unknown), 59),
            (WireError::reused_sequence(), 59),
            (hole(), 45),
            (full(), 19),
            (WireError::unknown(ErrorCode::DeadlineExceeded, ""), 20),
            (WireError::retry(ErrorCode::DiskFull, ""), 56),
            (WireError::unknown(ErrorCode::DiskFull, ""), 20),
            (WireError::refused(ErrorCode::ProducerFenced, ""), 47),
        ] {
            assert_eq!(fail(&mut Resend::default(), 0, 20, cause), number);
        }
    }

    #[test]
    fn batches_behind_one_of_no_transaction_are_refused_until_it_is_replaced() {
        let mut abandoned = Abandoned::default();
        let late = Err(Failure::new(ResponseError::InvalidTxnState, ""));
        for (sequence, verified, error) in [
            (4, late, 48),
            (5, Ok(()), 59),
            (6, Ok(()), 59),
            (4, Ok(()), 0),
            (5, Ok(()), 0),
        ] {
            let checked = abandoned.check((ProducerId(5), 0, sequence), verified);
            assert_eq!(checked.map_or_else(|it| it.error.code(), |()| 0), error);
        }
    }

    #[test]
    fn batches_behind_a_failed_one_are_retried_once() {
        let resend = &mut Resend::default();
        assert_eq!(fail(resend, 0, i32::MAX, full()), 19);
        resend.acked((ProducerId(5), 0, i32::MAX - 1));
        for sequence in 0..4 {
            assert_eq!(fail(resend, 0, sequence, hole()), 19);
        }
        // This producer skips the failed batch.
        for sequence in 0..5 {
            assert_eq!(fail(resend, 0, sequence, hole()), 45);
        }
    }

    #[test]
    fn a_hole_is_reported_after_the_resend_and_in_another_epoch() {
        let resend = &mut Resend::default();
        fail(resend, 0, 9, full());
        resend.acked((ProducerId(5), 0, 9));
        assert_eq!(fail(resend, 0, 20, hole()), 45);
        fail(resend, 0, 10, full());
        assert_eq!(fail(resend, 1, 20, hole()), 45);
    }
}
