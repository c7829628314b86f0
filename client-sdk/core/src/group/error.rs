//! The errors of a group member, as the application sees them.

use seamlog_wire::Offset;
use thiserror::Error;

/// Why a group member has stopped or, with `NoCopy`, has to wait. A member survives evictions and
/// broken connections.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum GroupError {
    #[error("group {group:?} was deleted; build a new consumer to create it again")]
    Deleted { group: String },
    /// Joining would exceed a limit of the group. `what` names the limit, such as "members".
    #[error("group {group:?} has reached its limit of {what}; use a second group")]
    Full { group: String, what: &'static str },
    /// A newer member has joined with the same instance name.
    #[error("group {group:?}: a newer member is {instance:?}; give each process its own name")]
    Replaced { group: String, instance: String },
    /// Kafka clients are members of the group. The two kinds of members do not mix.
    #[error("group {group:?} has Kafka clients as members; stop them first, or use another group")]
    KafkaMembers { group: String },
    /// An open transaction has pending offsets for the group. A member that joined now could start
    /// below them.
    #[error(
        "group {group:?} has offsets in an open transaction; see `seam txn list`, and try again"
    )]
    OpenTransaction { group: String },
    /// No live node can serve the group's log. The member reports this once and keeps trying.
    #[error("the log of group {group:?} is unavailable: {detail}")]
    NoCopy { group: String, detail: String },
    /// The member cannot read the group's log.
    #[error("group {group:?}: {detail}")]
    Log { group: String, detail: String },
}

/// Why a commit did not take effect, or may not have.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CommitError {
    /// The member has lost these ranges (by index). The offsets of its other ranges are committed.
    #[error("ranges {ranges:?} have moved to other members, who get the uncommitted records")]
    Fenced { ranges: Vec<u32> },
    /// The member did not read the commit back from the group's log in time. Commit again.
    #[error("the commit was not confirmed within {waited_ms} ms and may still apply; commit again")]
    Unknown { waited_ms: u64 },
    /// The member left with unacknowledged records. `oldest` has the index of each such range and
    /// the first such offset, from which the next owner reads at the latest.
    #[error("records were not acknowledged and will come again, from (range, offset) {oldest:?}")]
    Unfinished { oldest: Vec<(u32, Offset)> },
    /// The member has stopped for good.
    #[error(transparent)]
    Stopped(GroupError),
}
