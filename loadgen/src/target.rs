//! The system under test. `cluster` implements these traits with the SDK, and the tests implement
//! them with a log in memory. Every method works on the first range of its topic.

use crate::rolls::Roll;
use bytes::Bytes;
use loadgen_history::ChainSegment;
use seamlog::Certainty;
use seamlog::unstable::TopicConfig;
use std::{ops::Range, time::Duration};
use thiserror::Error;

/// A failed call to the target, as a message for people.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct TargetError(pub String);

/// The error of an append that was not acked.
#[derive(Debug, Error)]
#[error("{detail}")]
pub struct AppendError {
    /// Whether the record is definitely not in the log, or may be.
    pub certainty: Certainty,
    pub detail: String,
}

/// The offset of an acked record, or the append's error.
pub type AppendResult = Result<u64, AppendError>;

/// Shorthand for the future that a call to the target returns.
pub trait Call<T>: Future<Output = Result<T, TargetError>> + Send {}
impl<T, F: Future<Output = Result<T, TargetError>> + Send> Call<T> for F {}

/// A handle to a log service. Clones refer to the same service.
pub trait Target: Clone + Send + Sync + 'static {
    type Producer: TargetProducer;
    type Consumer: TargetConsumer;

    /// Creates a topic. Fails if it exists.
    fn create_topic(&self, topic: &str, config: &TopicConfig) -> impl Call<()>;

    fn topic_exists(&self, topic: &str) -> impl Call<bool>;

    /// Opens a producer whose appends return within `deadline`; `None` uses the target's default.
    fn producer(&self, topic: &str, deadline: Option<Duration>) -> impl Call<Self::Producer>;

    /// Opens a consumer at the offset `from`. Without `follow` it ends at the high watermark that
    /// it finds when it opens.
    fn consumer(&self, topic: &str, from: u64, follow: bool) -> impl Call<Self::Consumer>;

    /// Returns the offsets from the log start to the high watermark.
    fn offsets(&self, topic: &str) -> impl Call<Range<u64>>;

    /// Returns the open and sealed segments, in order.
    fn chain(&self, topic: &str) -> impl Call<Vec<ChainSegment>>;

    /// Asks the head segment to roll now, and waits until metad has recorded that roll.
    fn roll(&self, topic: &str) -> impl Call<()>;

    /// Returns the rolls that metad still has a record of, oldest first.
    fn roll_history(&self, topic: &str) -> impl Call<Vec<Roll>>;

    /// Times one metadata call that commits, and so takes at least one metadata round trip.
    fn metadata_round_trip(&self, topic: &str) -> impl Call<Duration>;

    /// Times one query from the client through a router to segd and back: two round trips.
    fn offset_query_time(&self, topic: &str) -> impl Call<Duration>;
}

/// Appends records to one topic.
pub trait TargetProducer: Send + Sync + 'static {
    type Ack: Future<Output = AppendResult> + Send + 'static;

    /// Queues a record, in the order of the calls. It never blocks: any waiting happens in the
    /// returned future. It may be called from a thread that is not a runtime worker.
    fn submit(&self, value: Bytes) -> Self::Ack;
}

/// Reads the records of one topic in offset order.
pub trait TargetConsumer: Send + 'static {
    /// Returns the next record's offset and value, or `None` when the consumer has ended.
    fn next(&mut self) -> impl Call<Option<(u64, Bytes)>>;
}
