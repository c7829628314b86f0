//! Keeps the logs of consumer groups, and serves their members and operators (ADR 87).
//!
//! `find` opens a log, `machine` reads it into the group's state, `log` writes to it, `upkeep`
//! keeps it replicated and from expiring, `shortening` bounds its segments, and `deletion` ends it.
//! `coordination` and `admin` serve the clients, and `transactions` serves the coordinator of
//! transactions.

mod admin;
pub mod coordination;
mod deletion;
mod failure;
mod find;
mod freshness;
mod growth;
mod log;
mod machine;
pub(crate) mod shortening;
pub(crate) mod transactions;
mod upkeep;
