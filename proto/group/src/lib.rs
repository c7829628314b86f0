//! The log of a consumer group, and the state that every reader folds from it. This crate has no
//! I/O, clock or randomness. It does not depend on the SDK, so a server can use it too.
//!
//! | module | contents |
//! | --- | --- |
//! | [`entry`] | the entries of the log |
//! | [`state`] | the folded state: members, generation, owners, committed offsets |
//! | `assign` | the assignment of ranges to members |
//! | [`replay`] | rebuilding the state from a log that retention may have trimmed |
//! | [`seek`] | which batches to read to find a timestamp |

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod assign;
pub mod entry;
pub mod replay;
pub mod seek;
pub mod state;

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
