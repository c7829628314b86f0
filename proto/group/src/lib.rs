//! The log of a consumer group, and the state that every reader derives from it. This crate has no
//! I/O, clock or randomness. It does not depend on the SDK, so a server can use it too.
//!
//! | module | contents |
//! | --- | --- |
//! | [`entry`] | the entries of the log |
//! | [`membership`] | the members whose ranges a router assigns: the SDK's, and those of KIP-848 |
//! | [`member`] | the requests of the SDK's members, and the answers |
//! | [`kafka`] | the rebalances and commits of Kafka's classic protocol |
//! | [`log`] | the name and the settings of the log's topic |
//! | [`ensure`] | the change that gives a log what a member needs |
//! | [`state`] | the state machine: members, generation, owners, committed offsets |
//! | [`admin`] | an operator's requests to a router, and the answers |
//! | [`view`] | what a router tells of a group |
//! | `assign` | the assignment of ranges to members of release 0.3.0 |
//! | [`replay`] | rebuilding the state from a log that retention may have trimmed |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod admin;
mod assign;
pub mod ensure;
pub mod entry;
pub mod kafka;
pub mod log;
pub mod member;
pub mod membership;
pub mod replay;
pub mod state;
pub mod view;

pub use log::{TOPIC_PREFIX, group_of, topic_of};
