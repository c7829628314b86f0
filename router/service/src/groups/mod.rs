//! Keeps the logs of consumer groups, and serves Kafka's members and the SDK's operators (ADR 87).
//!
//! `find` opens a log, `machine` reads it into the group's state, `log` writes to it, `upkeep`
//! keeps it replicated and from expiring, `shortening` bounds its segments, and `deletion` ends it.
//! `kafka` and `admin` serve the clients, and `transactions` serves the coordinator of
//! transactions.

mod admin;
mod deletion;
mod failure;
mod find;
mod freshness;
mod growth;
pub mod kafka;
mod log;
mod machine;
pub(crate) mod shortening;
pub(crate) mod transactions;
mod upkeep;
