//! The consumers that read without a group: record by record, or batch by batch.

mod builder;
mod control;
mod last;
mod pausing_clock;
mod range;
mod seek;
mod start;
mod topic;

pub use builder::{ConsumerBuilder, ReadFrom};
pub(crate) use seek::{high_watermark, resolve};
pub(crate) use start::Start;
pub(crate) use topic::{TopicReader, TopicSource};

use crate::error::ConsumeError;
use crate::record::ConsumedRecord;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use seamlog_wire::Offset;
use seamlog_wire::batch::{self, DecodedRecord};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// A whole batch as the log stores it. Its checksum is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumedBatch {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// Index of the range in its topic, from 0.
    pub range: u32,
    /// The first offset to deliver. It is above the batch's base offset only if reading started
    /// inside the batch. In a compacted topic, not every offset has a record.
    pub first: Offset,
    /// The offset after the last record.
    pub next: Offset,
    /// The encoded batch. [`ConsumedBatch::records`] decodes it.
    pub bytes: Bytes,
}

impl ConsumedBatch {
    /// Decodes the records from `first` on.
    ///
    /// # Errors
    /// [`ConsumeError::Corrupt`] if they do not decode.
    pub fn records(&self) -> Result<Vec<ConsumedRecord>, ConsumeError> {
        let records = batch::records(&self.bytes).map_err(|error| ConsumeError::Corrupt {
            range: self.range,
            offset: self.first,
            detail: error.to_string(),
        })?;
        Ok(BatchCursor::new(self.clone(), records).collect())
    }
}

/// A batch, and an iterator over those of its records that are still to be delivered.
pub(crate) struct BatchCursor {
    pub batch: ConsumedBatch,
    /// Empty from the start if the consumer does not decode batches.
    records: std::vec::IntoIter<DecodedRecord>,
}

impl BatchCursor {
    /// Drops the `records` below `batch.first`.
    fn new(batch: ConsumedBatch, mut records: Vec<DecodedRecord>) -> Self {
        records.drain(..records.partition_point(|record| record.offset < batch.first));
        let records = records.into_iter();
        BatchCursor { batch, records }
    }

    /// Returns the offset of the record that the iterator yields next, or `None` if none is left.
    pub fn peek_offset(&self) -> Option<Offset> {
        Some(self.records.as_slice().first()?.offset)
    }
}

impl Iterator for BatchCursor {
    type Item = ConsumedRecord;

    fn next(&mut self) -> Option<ConsumedRecord> {
        self.records.next().map(|record| ConsumedRecord {
            topic: Arc::clone(&self.batch.topic),
            range: self.batch.range,
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            key: record.key,
            value: record.value,
            headers: record.headers,
        })
    }
}

/// Reads a topic batch by batch. This is the fast way for programs that copy or count records.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{ConsumedBatch, ConsumerBuilder, Offset, ReadFrom};
/// let builder: ConsumerBuilder = client.consumer(topic);
/// let mut batches = builder.build_batches().await?;
/// assert_eq!(batches.ranges(), 1);
/// batches.pause(0)?;
/// batches.seek(0, ReadFrom::Offset(Offset(2))).await?;
/// batches.resume(0)?;
/// let batch: ConsumedBatch = batches.next().await.unwrap()?;
/// assert_eq!((batch.first, batch.records()?.len()), (Offset(2), 1));
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct BatchConsumer(TopicReader);

impl BatchConsumer {
    /// Returns the next batch, or `None` at the end. An error ends the consumer unless it
    /// [`is_passing`](ConsumeError::is_passing). Cancel safe.
    pub async fn next(&mut self) -> Option<Result<ConsumedBatch, ConsumeError>> {
        StreamExt::next(self).await
    }
}

impl Stream for BatchConsumer {
    type Item = Result<ConsumedBatch, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next(cx).map_ok(|chunk| chunk.batch)
    }
}

/// Reads a topic record by record: each exactly once and, within a range, in order. After a broken
/// connection it resumes after the last delivered record. Every error ends the consumer except
/// the [passing](ConsumeError::is_passing) ones, which report missed or unavailable records.
///
/// The consumer also implements [`Stream`].
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{ConsumedRecord, Offset, ReadFrom};
/// let mut consumer = client.consumer(topic).build().await?;
/// let record: ConsumedRecord = consumer.next().await.unwrap()?;
/// assert_eq!((&*record.topic, record.range, record.offset), (topic, 0, Offset(0)));
///
/// for range in 0..consumer.ranges() {
///     consumer.pause(range)?;
/// }
/// consumer.resume(0)?;
/// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "b");
/// consumer.seek(0, ReadFrom::Earliest).await?;
/// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "a");
/// # Ok(()) });
/// ```
pub struct Consumer {
    /// Yields the decoded batches of all ranges that the consumer reads.
    pub(crate) reader: TopicReader,
    /// The batch whose records are being delivered. `None` while the consumer waits for a batch.
    chunk: Option<BatchCursor>,
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Consumer({:?})", self.reader)
    }
}

impl Consumer {
    /// Returns the next record, or `None` at the end. An error ends the consumer unless it
    /// [`is_passing`](ConsumeError::is_passing). Cancel safe.
    pub async fn next(&mut self) -> Option<Result<ConsumedRecord, ConsumeError>> {
        StreamExt::next(self).await
    }
}

impl Stream for Consumer {
    type Item = Result<ConsumedRecord, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(record) = self.chunk.as_mut().and_then(BatchCursor::next) {
                return Poll::Ready(Some(Ok(record)));
            }
            // Free the finished batch before waiting for the next one.
            self.chunk = None;
            match ready!(self.reader.poll_next(cx)?) {
                None => return Poll::Ready(None),
                chunk => self.chunk = chunk,
            }
        }
    }
}
