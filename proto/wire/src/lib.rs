//! The types that all processes share: ids, topic settings, metadata views, messages, frames,
//! batches and errors.
//!
//! This crate holds plain data and codecs and does no I/O, so the pure cores can depend on it. The
//! names of fields and variants are part of the formats (see [`codec`] and [`message`]).
//! `docs/internals/design/messages.md` lists who sends which message.

pub mod access;
pub mod admin;
mod backoff;
pub mod backup;
pub mod batch;
pub mod bucket;
mod choice;
pub mod codec;
pub mod compaction;
pub mod copies;
pub mod envelope;
pub mod error;
pub mod fetch;
mod field;
pub mod finding;
pub mod frame;
pub mod gauges;
pub mod health;
pub mod identity;
pub mod ids;
pub mod load;
pub mod loss;
mod machine;
pub mod members;
pub mod message;
pub mod meta;
pub mod mix;
pub mod msg;
pub mod pieces;
pub mod policy;
pub mod producer_id;
mod quorum;
pub mod report;
pub mod roll;
pub mod routers;
pub mod space;
pub mod table;
pub mod token_bucket;
pub mod topic;
pub mod traps;
pub mod txn;
mod typed_reader;
pub mod units;

pub use backoff::backoff;
pub use error::{Certainty, ErrorCode, WireError};
pub use ids::{
    Epoch, Incarnation, NodeId, Offset, ProducerId, RangeId, SegmentId, Tick, TopicId, TraceContext,
};
pub use machine::Machine;
pub use quorum::Quorum;
