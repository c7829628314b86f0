//! The error codes that an application sees. The wire has its own, which our crates match without
//! a wildcard (ADR 123).

use seamlog_wire::{ErrorCode as Wire, Offset};
use strum::{Display, IntoStaticStr};

/// What went wrong. It prints as its [name](Self::name).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Display, IntoStaticStr)]
#[non_exhaustive]
pub enum ErrorCode {
    /// No topic has this name.
    UnknownTopic,
    /// The topic has no range with this index.
    UnknownRange,
    /// The topic for which a producer or consumer was built is deleted. A new topic of the same
    /// name needs a new producer or consumer.
    TopicDeleted,
    /// The offset lies past the end of the range.
    OffsetOutOfRange,
    /// Retention has deleted the offset.
    Trimmed {
        /// The offset at which the log now begins.
        start: Offset,
    },
    /// A batch is malformed or corrupt.
    BadBatch,
    /// A record or a batch exceeds a limit of the producer or the topic.
    BatchTooLarge,
    /// A newer instance of the same producer exists.
    ProducerFenced,
    /// The range has expected another batch of this producer.
    OutOfSequence,
    /// The range has as many open transactions as it can take.
    TooManyProducers,
    /// A queue or a window is full.
    Overloaded,
    /// The cluster cannot serve the request now, for example for lack of replicas.
    Unavailable,
    /// The time for the request has passed.
    DeadlineExceeded,
    /// The ACLs do not allow the request, or one side does not accept the other's certificate.
    NotAuthorized,
    /// A name, a setting or an argument is invalid.
    InvalidArgument,
    /// The name is taken.
    AlreadyExists,
    /// A service has failed, or the client and the service do not understand each other.
    Internal,
    /// Too few of the nodes that the request needs have room, or the topic's creator has used up
    /// its quota of stored bytes. The detail says which.
    DiskFull,
    /// No live node can serve some records. The detail names the nodes that had them.
    NoCopy {
        /// The first such offset.
        from: Offset,
        /// The end of the offsets that may be affected. `None` if the newest ones may be.
        end: Option<Offset>,
    },
    /// The request does not fit the state of its producer's transaction. For example, the group
    /// has given the ranges of the transaction's input to another member.
    TransactionState,
}

impl ErrorCode {
    /// Returns the variant's name without its data, for example as a metric label.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

#[doc(hidden)]
impl From<Wire> for ErrorCode {
    fn from(code: Wire) -> Self {
        match code {
            Wire::UnknownTopic => Self::UnknownTopic,
            Wire::UnknownRange => Self::UnknownRange,
            Wire::TopicDeleted => Self::TopicDeleted,
            Wire::OffsetOutOfRange => Self::OffsetOutOfRange,
            Wire::Trimmed { start } => Self::Trimmed { start },
            Wire::BadBatch => Self::BadBatch,
            Wire::BatchTooLarge => Self::BatchTooLarge,
            Wire::ProducerFenced => Self::ProducerFenced,
            Wire::OutOfSequence => Self::OutOfSequence,
            Wire::TooManyProducers => Self::TooManyProducers,
            Wire::Overloaded => Self::Overloaded,
            Wire::Unavailable => Self::Unavailable,
            // An application knows nothing of segments.
            Wire::UnknownSegment | Wire::NotPrimary | Wire::Fenced => Self::Unavailable,
            Wire::DeadlineExceeded => Self::DeadlineExceeded,
            Wire::NotAuthorized => Self::NotAuthorized,
            Wire::InvalidArgument => Self::InvalidArgument,
            Wire::AlreadyExists => Self::AlreadyExists,
            Wire::Internal | Wire::BadFrame => Self::Internal,
            Wire::DiskFull => Self::DiskFull,
            Wire::NoCopy { from, end } => Self::NoCopy { from, end },
            Wire::TransactionState => Self::TransactionState,
        }
    }
}
