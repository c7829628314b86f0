//! Keeps the logs of consumer groups for their coordinators (ADR 63).
//!
//! `find` opens a log, `fold` reads it into the group's state, `log` writes to it, and `upkeep`
//! adds what the log itself needs. What a coordinator decides is not here.

pub mod failure;
mod find;
mod fold;
mod growth;
pub mod log;
mod own_log;
mod upkeep;
