//! Consumer groups. Each group has a log, a topic with one range. Members append their actions to
//! the log, and each member replays the log into the same state. No coordinator exists that could
//! fail. [`seamlog_group`] defines the entries and the state.
//!
//! | module | contents |
//! | --- | --- |
//! | [`liveness`] | detecting members that have stopped sending heartbeats |
//! | [`member`] | one member: joins, commits, hands ranges over, leaves |
//! | [`progress`] | which delivered records of a range the application has finished |

mod error;
pub mod liveness;
pub mod member;
pub mod progress;

pub use error::{CommitError, GroupError};
