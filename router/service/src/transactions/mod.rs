//! Coordinates transactions: the shell around [`router_core::txn`] (ADR 101).
//!
//! `log` finds the ranges of the topic `seam.txn`. Each range that the router uses has a `task`,
//! which appends the waiting requests together, and sends commit and abort markers through
//! `markers`. `requests` and `native` check what clients ask. `verify` refuses the writes that
//! belong to no transaction, and `hanging` aborts those that were on their way when their
//! transaction ended.

mod coordinator;
mod hanging;
mod log;
mod markers;
mod native;
mod requests;
mod task;
mod verify;

pub use coordinator::TxnCoordinator;
pub use requests::Additions;
pub use verify::{TxnWrite, VerifiedId};
