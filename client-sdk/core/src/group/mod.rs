//! Consumer groups. Each group has a log, a topic with one range. Members append their actions to
//! the log, and each member folds the log into the same state. No coordinator exists that could
//! fail.
//!
//! | module | contents |
//! | --- | --- |
//! | [`entry`] | the entries of the log |
//! | [`state`] | the folded state: members, generation, owners, committed offsets |
//! | `assign` | the assignment of ranges to members |
//! | [`replay`] | rebuilding the state from a log that retention may have trimmed |
//! | [`liveness`] | detecting members that have stopped sending heartbeats |
//! | [`member`] | one member: joins, commits, hands ranges over, leaves |
//! | [`progress`] | which delivered records of a range the application has finished |

mod assign;
pub mod entry;
mod error;
pub mod liveness;
pub mod member;
pub mod progress;
pub mod replay;
pub mod state;

pub use error::{CommitError, GroupError};

/// The name of a group's log is this prefix followed by the group's name.
pub const TOPIC_PREFIX: &str = "seam.group.";

/// Returns the name of the topic that holds the group's log.
pub fn topic_of(group: &str) -> String {
    format!("{TOPIC_PREFIX}{group}")
}

/// Returns the name of the group whose log is `topic`, or `None` for any other topic.
pub fn group_of(topic: &str) -> Option<&str> {
    topic.strip_prefix(TOPIC_PREFIX)
}
