//! The pure core of the client SDK. It has no I/O, clock or randomness: the caller passes the time
//! in and carries out the effects.
//!
//! | module | decides |
//! | --- | --- |
//! | [`partition`] | which range a key belongs to |
//! | [`accumulate`] | which records share a batch, and when the batch is sent |
//! | [`producer`] | sequences, retries, order and outcome of the batches of one range |
//! | [`tail`] | which records a reader gets, and where it resumes after a failure |
//! | [`group`] | who is a member of a consumer group, who owns which range, what is committed |
//! | [`seek`] | which batches to read to find a timestamp |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod accumulate;
mod error;
pub mod group;
pub mod partition;
pub mod producer;
mod record;
pub mod seek;
pub mod tail;

pub use error::SendError;
pub use record::Record;
