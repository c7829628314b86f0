//! What a listener calls. `service` admits a client, `handle` is its session, and each other file
//! adds the calls of one kind.

pub mod admin;
mod describe;
mod gauges;
pub mod handle;
pub mod login;
mod records;
pub mod service;
mod sizes;
mod topics;
mod withdrawal;
