//! The error that peers send each other: what failed, whether the request may have taken effect,
//! and whether a retry can help.

use crate::Offset;
use serde::{Deserialize, Serialize};
use std::fmt;

/// What went wrong. Stable: clients match on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ErrorCode {
    UnknownTopic,
    UnknownRange,
    /// The topic for which a producer or consumer was built is deleted. A new topic of the same
    /// name needs a new producer or consumer.
    TopicDeleted,
    /// This node does not know the segment, has deleted it, or does not serve it.
    UnknownSegment,
    /// This node is not the segment's primary, or no longer takes its appends.
    NotPrimary,
    /// The requested offset lies outside the segment or past the end of the range.
    OffsetOutOfRange,
    /// Retention deleted the requested offset. The log now begins at `start`.
    Trimmed {
        start: Offset,
    },
    /// A frame has a wrong length, checksum or version. The receiver closes the stream.
    BadFrame,
    /// A batch is malformed or corrupt.
    BadBatch,
    BatchTooLarge,
    /// A newer epoch of the same producer exists.
    ProducerFenced,
    /// The batch's sequence is neither the producer's next one nor that of a remembered batch.
    OutOfSequence,
    /// The range has as many open transactions as it can take.
    TooManyProducers,
    /// A queue or window is full; the request was not taken.
    Overloaded,
    /// A recovery fenced the primary while the request was in flight.
    Fenced,
    /// The request cannot be served now, for example for lack of replicas or of a successor.
    Unavailable,
    DeadlineExceeded,
    NotAuthorized,
    InvalidArgument,
    AlreadyExists,
    Internal,
    /// Too few of the nodes that the request needs have room, or the topic's creator has used up
    /// its quota of stored bytes. The detail says which.
    DiskFull,
    /// No live node can serve the offset `from`. Offsets up to `end`, the end of its segment, may
    /// be affected; `None` if that segment is open. The detail names the nodes that had them.
    NoCopy {
        from: Offset,
        end: Option<Offset>,
    },
    /// The request does not fit the state of its producer's transaction.
    TransactionState,
}

impl ErrorCode {
    /// Returns true for `NotPrimary`, `UnknownSegment` and `Fenced`. They are about the addressed
    /// segment and not about the request, which may succeed at the range's current head.
    #[doc(hidden)]
    pub fn refers_to_segment(self) -> bool {
        matches!(self, Self::NotPrimary | Self::UnknownSegment | Self::Fenced)
    }

    #[doc(hidden)]
    pub fn is_unknown_topic_or_range(self) -> bool {
        matches!(self, Self::UnknownTopic | Self::UnknownRange)
    }

    /// Returns the variant's name without its data, for example as a metric label.
    pub fn name(&self) -> &'static str {
        match self {
            ErrorCode::UnknownTopic => "UnknownTopic",
            ErrorCode::UnknownRange => "UnknownRange",
            ErrorCode::TopicDeleted => "TopicDeleted",
            ErrorCode::UnknownSegment => "UnknownSegment",
            ErrorCode::NotPrimary => "NotPrimary",
            ErrorCode::OffsetOutOfRange => "OffsetOutOfRange",
            ErrorCode::Trimmed { .. } => "Trimmed",
            ErrorCode::BadFrame => "BadFrame",
            ErrorCode::BadBatch => "BadBatch",
            ErrorCode::BatchTooLarge => "BatchTooLarge",
            ErrorCode::ProducerFenced => "ProducerFenced",
            ErrorCode::OutOfSequence => "OutOfSequence",
            ErrorCode::TooManyProducers => "TooManyProducers",
            ErrorCode::Overloaded => "Overloaded",
            ErrorCode::Fenced => "Fenced",
            ErrorCode::Unavailable => "Unavailable",
            ErrorCode::DeadlineExceeded => "DeadlineExceeded",
            ErrorCode::NotAuthorized => "NotAuthorized",
            ErrorCode::InvalidArgument => "InvalidArgument",
            ErrorCode::AlreadyExists => "AlreadyExists",
            ErrorCode::Internal => "Internal",
            ErrorCode::DiskFull => "DiskFull",
            ErrorCode::NoCopy { .. } => "NoCopy",
            ErrorCode::TransactionState => "TransactionState",
        }
    }
}

/// Whether the failed request may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Certainty {
    /// The request had no effect and never will.
    Definite,
    /// The request may have taken effect, or may still do so.
    Indeterminate,
}

/// An error in the form in which peers exchange it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WireError {
    pub code: ErrorCode,
    pub certainty: Certainty,
    /// Whether the same request may succeed later or at another peer.
    pub retryable: bool,
    /// The cause and the remedy, for people to read.
    pub detail: String,
}

impl WireError {
    /// Creates an error for a request that had no effect and that a retry cannot help.
    #[doc(hidden)]
    pub fn refused(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError {
            code,
            certainty: Certainty::Definite,
            retryable: false,
            detail: detail.into(),
        }
    }

    /// Creates an error for a request that had no effect and may succeed later or elsewhere.
    #[doc(hidden)]
    pub fn retry(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError {
            retryable: true,
            ..Self::refused(code, detail)
        }
    }

    /// Creates the final error for a read at `wanted`, which lies below the log start `start`.
    #[doc(hidden)]
    pub fn trimmed(wanted: Offset, start: Offset) -> Self {
        let detail = format!(
            "offset {wanted} was deleted by retention; the log starts at {start}, \
             read on from there"
        );
        WireError::refused(ErrorCode::Trimmed { start }, detail)
    }

    /// Creates a primary's error for a batch that does not start at the sequence `expected`. The
    /// text is part of the protocol, because [`Self::is_unknown_producer`] compares it (ADR 59).
    #[doc(hidden)]
    pub fn out_of_sequence(expected: i32) -> Self {
        let detail = format!("expected producer sequence {expected}; resend from there");
        WireError::retry(ErrorCode::OutOfSequence, detail)
    }

    /// Returns true if the primary expected the first batch of a producer's epoch, and got another.
    #[doc(hidden)]
    pub fn is_unknown_producer(&self) -> bool {
        self.code == ErrorCode::OutOfSequence && self.detail == Self::out_of_sequence(0).detail
    }

    /// Creates a primary's error for a batch that may belong to an earlier transaction of its
    /// producer. The text is part of the protocol too (ADR 110).
    #[doc(hidden)]
    pub fn reused_sequence() -> Self {
        let detail = "an earlier transaction has used this sequence; abort, and take a new epoch";
        WireError::refused(ErrorCode::OutOfSequence, detail)
    }

    /// Creates a primary's error for an append to a topic that is over a quota of stored bytes. The
    /// text is part of the protocol too (ADR 130).
    #[doc(hidden)]
    pub fn over_storage_quota() -> Self {
        let detail = "the topic's creator has used up its quota of stored bytes; only whole \
                      segments free space, so delete records up to a segment's end, delete a \
                      topic, or ask an admin to raise the quota with `seam quota set`";
        WireError::retry(ErrorCode::DiskFull, detail)
    }

    /// Creates an error for a request that may have taken effect. It is retryable, because an
    /// idempotent producer cannot write a batch twice.
    #[doc(hidden)]
    pub fn unknown(code: ErrorCode, detail: impl Into<String>) -> Self {
        WireError {
            certainty: Certainty::Indeterminate,
            ..Self::retry(code, detail)
        }
    }
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let certainty = match self.certainty {
            Certainty::Definite => "it did not happen",
            Certainty::Indeterminate => "it may have happened",
        };
        write!(f, "{}: {} ({certainty})", self.code.name(), self.detail)
    }
}

impl std::error::Error for WireError {}
