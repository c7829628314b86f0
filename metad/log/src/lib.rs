//! The replicated command log under metad's state. The log does not know what the commands mean.
//!
//! [`MetaLog`] and [`StateMachine`] are the interface. [`raft::RaftLog`] is the embedded Raft
//! implementation, [`memory`] has one for tests, and the crate `metad-etcd` has one for etcd.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod contract;
mod limits;
pub mod memory;
pub mod raft;

pub use contract::{Leadership, LogStatus, MetaLog, ProposeError, RestoreError, StateMachine};
pub use limits::LogLimits;
