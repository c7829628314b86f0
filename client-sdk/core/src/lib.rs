//! The pure core of the client SDK. It has no I/O, clock or randomness: the caller passes the time
//! in and carries out the effects.
//!
//! | module | decides |
//! | --- | --- |
//! | [`partition`] | which range a key belongs to |
//! | [`accumulate`] | which records share a batch, and when the batch is sent |
//! | [`producer`] | sequences, retries, order and outcome of the batches of one range |
//! | [`tail`] | which records a reader gets, and where it resumes after a failure |
//! | [`spread`] | when a connection moves to another router, and to which |
//! | [`group`] | when a member of a consumer group joins, commits, hands over and leaves |

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod accumulate;
#[deny(missing_docs)]
mod code;
#[deny(missing_docs)]
mod error;
pub mod group;
pub mod partition;
pub mod producer;
#[deny(missing_docs)]
mod record;
pub mod spread;
pub mod tail;

pub use code::ErrorCode;
pub use error::SendError;
pub use record::Record;
