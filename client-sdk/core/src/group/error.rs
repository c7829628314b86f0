//! The errors of a group member, as the application sees them.

#![deny(missing_docs)]

use seamlog_wire::Offset;
use thiserror::Error;

/// Why a group member has stopped or, with `NoCopy`, has to wait. A member survives evictions and
/// broken connections.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum GroupError {
    /// Somebody has deleted the group.
    #[error("group {group:?} was deleted; build a new consumer to create it again")]
    Deleted {
        /// The name of the group.
        group: String,
    },
    /// Joining would exceed a limit of the group.
    #[error("group {group:?} has reached its limit of {what}; use a second group")]
    Full {
        /// The name of the group.
        group: String,
        /// The limit, such as "members".
        what: &'static str,
    },
    /// A newer member has joined with the same instance name.
    #[error("group {group:?}: a newer member is {instance:?}; give each process its own name")]
    Replaced {
        /// The name of the group.
        group: String,
        /// The instance name that both members have.
        instance: String,
    },
    /// Kafka clients are members of the group. The two kinds of members do not mix.
    #[error("group {group:?} has Kafka clients as members; stop them first, or use another group")]
    KafkaMembers {
        /// The name of the group.
        group: String,
    },
    /// An open transaction has pending offsets for the group. A member that joined now could start
    /// below them.
    #[error(
        "group {group:?} has offsets in an open transaction; see `seam txn list`, and try again"
    )]
    OpenTransaction {
        /// The name of the group.
        group: String,
    },
    /// No live node can serve the group's log. The member reports this once and keeps trying.
    #[error("the log of group {group:?} is unavailable: {detail}")]
    NoCopy {
        /// The name of the group.
        group: String,
        /// The cause, for people to read.
        detail: String,
    },
    /// The member cannot read the group's log.
    #[error("group {group:?}: {detail}")]
    Log {
        /// The name of the group.
        group: String,
        /// The cause, for people to read.
        detail: String,
    },
}

/// Why a commit did not take effect, or may not have.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CommitError {
    /// The member has lost some ranges. The offsets of its other ranges are committed.
    #[error("ranges {ranges:?} have moved to other members, who get the uncommitted records")]
    Fenced {
        /// The indices of those ranges.
        ranges: Vec<u32>,
    },
    /// The member did not read the commit back from the group's log in time. Commit again.
    #[error("the commit was not confirmed within {waited_ms} ms and may still apply; commit again")]
    Unknown {
        /// How long the member has waited, in milliseconds.
        waited_ms: u64,
    },
    /// The member left with unacknowledged records. The next owner reads from the first of them at
    /// the latest.
    #[error("records were not acknowledged and will come again, from (range, offset) {oldest:?}")]
    Unfinished {
        /// The index of each such range, with its first such offset.
        oldest: Vec<(u32, Offset)>,
    },
    /// The member has stopped for good.
    #[error(transparent)]
    Stopped(GroupError),
}
