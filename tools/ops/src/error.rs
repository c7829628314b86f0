//! The ways in which an operation fails.

use seamlog_wire::units::span;
use std::time::Duration;

pub(crate) type Result<T, E = OpsError> = std::result::Result<T, E>;

const DRAIN_UNDONE: &str = "draining failed, so the nodes are back in service";

/// A failed operation. The messages are written for operators.
#[derive(Debug, thiserror::Error)]
pub enum OpsError {
    /// The SDK could not create a client, or a request failed.
    #[error(transparent)]
    Client(#[from] seamlog::Error),
    /// No service of this `kind` answered the first contact.
    #[error(
        "no {kind} answered within {}: {tried}; nothing was changed\n\
         `{status_command}` shows what runs; --wait TIME waits longer",
        span(*.waited)
    )]
    Unreachable {
        kind: &'static str,
        waited: Duration,
        /// The names and addresses, followed by the last error if there was one.
        tried: String,
        status_command: String,
    },
    /// A file or the identity provider has given no password or token. Holds the cause.
    #[error("{0}; check the table [login] and the variables SEAM_LOGIN_*")]
    NoSecret(String),
    /// metad lists no node of this name.
    #[error("there is no node {0:?}; `seam nodes` lists the nodes")]
    UnknownNode(String),
    /// A topic has more replicas than nodes would stay. Nothing was changed.
    #[error("{staying} segd nodes would be left, but {topics}: keep at least {needed}")]
    TooFewNodes {
        staying: usize,
        needed: usize,
        /// The first such topics with their replica counts, in words.
        topics: String,
    },
    /// A drain needs this node for new segments, but an operator has reserved it for a stop or a
    /// wipe. Nothing was changed.
    #[error(
        "too few nodes take new segments while {0} is reserved: finish its maintenance, or run \
         `seam nodes release {0}`"
    )]
    NeededNodeReserved(String),
    /// The cluster cannot get the wanted size. Holds the reason and the remedy.
    #[error("{0}; nothing was changed")]
    CannotScale(String),
    /// A request failed during a drain.
    #[error("{}", DRAIN_UNDONE)]
    DrainFailed(#[source] seamlog::Error),
    /// An unsealed segment stayed on a draining node.
    #[error(
        "{}: segment {segment} of topic {topic} (range {range}) did not move in {waited:?}",
        DRAIN_UNDONE
    )]
    DrainTimedOut {
        segment: u64,
        topic: String,
        range: u32,
        waited: Duration,
    },
    /// The request to remove one node failed, and the removal of `node`, which was requested before
    /// it, could not be cancelled.
    #[error("{refusal}; cannot take {node} back")]
    RemovalNotUndone {
        refusal: String,
        node: String,
        source: Box<seamlog::Error>,
    },
    /// Somebody cancelled the removal of this node.
    #[error("{0} is in use again: its removal was cancelled")]
    RemovalCancelled(String),
    /// The cluster needs an operator, and no copy moves. Holds what is left to move, in words.
    #[error("{0}, but nothing moves: `seam status` says why; the order stays")]
    RemovalStalled(String),
    /// metad stopped answering during a removal.
    #[error("cannot follow the removal, whose order stays")]
    RemovalUnobserved(#[source] seamlog::Error),
    /// No running node has a bucket, and no topic needs one.
    #[error(
        "this cluster has no bucket: set bucket.url for each node, as docs/operating/bucket.md \
         shows, or start a local cluster with `seam dev up --bucket`"
    )]
    NoBucket,
    /// No node has reported a bucket, and metad's leader still waits for some.
    #[error("metad's leader has not heard from all nodes yet: try again, or see `seam status`")]
    BucketUnknown,
    /// The cluster does not write to its bucket. Holds the reason and the remedy.
    #[error("{0}")]
    BucketReadOnly(String),
    /// `seam bucket flush` or `adopt` has not finished in time. The cluster goes on with it.
    #[error("not finished after {} ({doing}): {cause}", span(*.waited))]
    BucketTimedOut {
        waited: Duration,
        /// The step that was not finished.
        doing: String,
        /// What held it up, with the remedy.
        cause: String,
    },
}

impl OpsError {
    /// Returns the code of the SDK's error behind this one, if there is one.
    pub fn code(&self) -> Option<seamlog::ErrorCode> {
        match self {
            Self::Client(error) | Self::DrainFailed(error) | Self::RemovalUnobserved(error) => {
                error.code()
            }
            Self::RemovalNotUndone { source, .. } => source.code(),
            Self::Unreachable { .. }
            | Self::NoSecret(_)
            | Self::UnknownNode(_)
            | Self::CannotScale(_)
            | Self::TooFewNodes { .. }
            | Self::NeededNodeReserved(_)
            | Self::DrainTimedOut { .. }
            | Self::RemovalCancelled(_)
            | Self::RemovalStalled(_)
            | Self::NoBucket
            | Self::BucketReadOnly(_) => None,
            Self::BucketTimedOut { .. } | Self::BucketUnknown => {
                Some(seamlog::ErrorCode::Unavailable)
            }
        }
    }
}
