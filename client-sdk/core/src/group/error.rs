//! The errors of a group member, as the application sees them.

#![deny(missing_docs)]

use seamlog_wire::Offset;
use thiserror::Error;

/// Why a group member has stopped or, with `NoCopy` and `OldMembers`, has to wait. A member
/// survives evictions and broken connections.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum GroupError {
    /// Somebody has deleted the group.
    #[error("group {group:?} was deleted; build a new consumer to create it again")]
    Deleted {
        /// The name of the group.
        group: String,
    },
    /// A join or a commit would exceed a limit of the group.
    #[error("group {group:?} has reached its limit of {what}; use a second group")]
    Full {
        /// The name of the group.
        group: String,
        /// The limit, such as "members".
        what: String,
    },
    /// A newer member has joined with the same instance name.
    #[error("group {group:?}: a newer member is {instance:?}; give each process its own name")]
    Replaced {
        /// The name of the group.
        group: String,
        /// The instance name that both members have.
        instance: String,
    },
    /// Kafka clients with the classic protocol are members of the group, and mix with no others.
    #[error(
        "group {group:?} has Kafka clients as members that use the classic protocol; stop them \
         first, or use another group"
    )]
    KafkaMembers {
        /// The name of the group.
        group: String,
    },
    /// Members of release 0.3.0 or earlier are in the group. The member reports this once, and
    /// takes the group over with its offsets when the last of them has left.
    #[error(
        "group {group:?} has members of release 0.3.0 or earlier; a new member gets ranges only \
         after they have all stopped"
    )]
    OldMembers {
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
    /// A router has refused the member for another reason.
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
        /// The topic and the index of each such range.
        ranges: Vec<(String, u32)>,
    },
    /// No router has confirmed the commit in time. Commit again.
    #[error("the commit was not confirmed within {waited_ms} ms and may still apply; commit again")]
    Unknown {
        /// How long the member has waited, in milliseconds.
        waited_ms: u64,
    },
    /// The member left with unacknowledged records. The next owner reads from the first of them at
    /// the latest.
    #[error("unacknowledged records will come again, from (topic, range, offset) {oldest:?}")]
    Unfinished {
        /// The topic and the index of each such range, with its first such offset.
        oldest: Vec<(String, u32, Offset)>,
    },
    /// The member has stopped for good.
    #[error(transparent)]
    Stopped(GroupError),
}
