//! What an application gets back: the acknowledgement of a written record, and a consumed record.

use crate::Record;
use bytes::Bytes;
use seamlog_transport::telemetry::{self, TRACEPARENT};
use seamlog_wire::Offset;
use std::sync::Arc;

/// The position of a record that is stored as safely as the topic's `ack` and `ack_quorum` demand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Ack {
    /// Index of the range in its topic, from 0.
    pub range: u32,
    /// The position of the record in its range.
    pub offset: Offset,
}

/// A record read from a topic. To make one in a test, fill the fields of its `default()`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ConsumedRecord {
    /// The name of the topic. All records of a consumer share the text.
    pub topic: Arc<str>,
    /// Index of the range in its topic, from 0.
    pub range: u32,
    /// The position of the record in its range.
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

/// Keeps the key, the value, the headers and the timestamp, to pass the record on to another topic.
impl From<ConsumedRecord> for Record {
    fn from(read: ConsumedRecord) -> Self {
        Record {
            key: read.key,
            value: read.value,
            headers: read.headers,
            timestamp_ms: Some(read.timestamp_ms),
        }
    }
}

impl ConsumedRecord {
    /// Returns the content of the last header with this name.
    pub fn header(&self, name: &str) -> Option<&Bytes> {
        self.headers.iter().rfind(|it| it.0 == name).map(|it| &it.1)
    }

    /// Returns a span for the work on this record, as OpenTelemetry's conventions for messaging
    /// name it. If the record has the header `traceparent`, the span continues its writer's trace.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use tracing::Instrument;
    /// let consumer = client.consumer(topic).from(seamlog::ReadFrom::Earliest);
    /// let record = consumer.build().await?.next().await.unwrap()?;
    /// let work = async { tracing::info!(offset = %record.offset, "billed") };
    /// work.instrument(record.process_span()).await;
    /// # Ok(()) });
    /// ```
    #[must_use = "the span covers only the work that enters it"]
    pub fn process_span(&self) -> tracing::Span {
        let span = tracing::info_span!(
            "process",
            otel.name = %format_args!("process {}", self.topic),
            otel.kind = "consumer",
            messaging.system = "seamlog",
            messaging.operation.name = "process",
            "messaging.operation.type" = "process",
            messaging.destination.name = &*self.topic,
            messaging.destination.partition.id = %self.range,
            seamlog.offset = self.offset.0 as i64,
        );
        let text = self
            .header(TRACEPARENT)
            .and_then(|it| str::from_utf8(it).ok());
        if let Some(writer) = text.and_then(telemetry::from_traceparent) {
            telemetry::set_parent(&span, &writer);
        }
        span
    }
}
