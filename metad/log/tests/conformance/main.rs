//! Runs the conformance suite against the Raft log and the in-memory log, and tests Raft further.

#![allow(clippy::unwrap_used)]

mod bounded;
mod members;
mod memory;
mod raft;
mod slow;
