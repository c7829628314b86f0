//! Consumer groups. A member asks any router's coordinator for its ranges, and commits through it.
//! [`seamlog_group::member`] defines the requests and the answers.
//!
//! | module | contents |
//! | --- | --- |
//! | [`member`] | one member: joins, commits, hands ranges over, leaves |
//! | [`progress`] | which delivered records of a range the application has finished |

mod error;
pub mod member;
pub mod progress;

pub use error::{CommitError, GroupError};
