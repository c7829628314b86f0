//! What an application gets back: the acknowledgement of a written record, and a consumed record.

use bytes::Bytes;
use seamlog_wire::Offset;
use std::sync::Arc;

/// The position of a record that is stored as safely as the topic's `ack` and `ack_quorum` demand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ack {
    /// Index of the range in its topic, from 0.
    pub range: u32,
    pub offset: Offset,
}

/// A record read from a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The name of the topic. All records of a consumer share the text.
    pub topic: Arc<str>,
    /// Index of the range in its topic, from 0.
    pub range: u32,
    pub offset: Offset,
    /// The time that the producer set, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The key, the value and the header contents point into their batch and keep it in memory.
    pub key: Option<Bytes>,
    /// `None` if the record was written without a value, which differs from an empty value.
    pub value: Option<Bytes>,
    /// Pairs of name and content, in the order in which they were written.
    pub headers: Vec<(String, Bytes)>,
}
