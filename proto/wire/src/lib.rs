//! The words every tier shares: ids, topic settings, metadata views, messages, frames, batches,
//! errors.
//!
//! Plain data and codecs, no I/O: the pure cores depend on this crate and on nothing else of the
//! protocol. See `docs/` and `ARCHITECTURE.md` for the message table.

mod backoff;
pub mod batch;
pub mod envelope;
pub mod error;
mod field;
pub mod frame;
pub mod ids;
mod machine;
pub mod meta;
pub mod mix;
pub mod msg;
mod quorum;
pub mod report;
pub mod table;
pub mod topic;
pub mod traps;

pub use backoff::backoff;
pub use error::{Certainty, ErrorCode, WireError};
pub use ids::{
    Epoch, Incarnation, NodeId, Offset, ProducerId, RangeId, SegmentId, Tick, TopicId, TraceContext,
};
pub use machine::Machine;
pub use quorum::Quorum;
