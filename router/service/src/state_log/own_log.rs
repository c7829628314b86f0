//! Lets the router itself append to a range and read it, on the paths that clients' records take.
//!
//! It checks no permission and does not know what the records mean. Its callers do both.

use crate::append::range::{Answer, AnswerSink, SinkError};
use crate::append::ranges::ActiveRanges;
use crate::process::error::unavailable;
use crate::read::feeds::{FeedItem, FeedReader, Feeds, Position};
use crate::read::relay::join_feed;
use bytes::Bytes;
use router_core::forwarder::{ClientAppend, Input, ProducerSeq, Sequencing};
use seamlog_transport::clock::unix_ms;
use seamlog_transport::pool::Share;
use seamlog_wire::batch::{
    self, BatchBuilder, BatchHeader, BatchLimits, Compression, DecodedRecord, ProducerStamp,
};
use seamlog_wire::{Offset, ProducerId, RangeId, WireError};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// One idempotent producer and one reader of a range.
pub struct OwnLog {
    ranges: Arc<ActiveRanges>,
    feeds: Arc<Feeds>,
    /// The reader counts against this principal's part of the memory pool `feeds`.
    share: Arc<Share>,
    position: Position,
    /// `None` while the reader belongs to no feed.
    feed: Option<FeedReader>,
    /// The next batch's producer id and sequence. They make a resend after a recovery safe.
    producer: ProducerSeq,
}

/// What a reader finds in a range.
pub enum LogItem {
    Record(DecodedRecord),
    /// An operator has accepted the loss of these offsets.
    Gap(Range<Offset>),
}

struct OneAnswer(mpsc::Sender<Answer>);

impl AnswerSink for OneAnswer {
    fn try_send(&self, answer: Answer) -> Result<(), SinkError> {
        self.0.try_send(answer).map_err(|_| SinkError::Closed)
    }
}

impl OwnLog {
    /// The reader starts with the batch that holds `next`. Nothing is sent before the first call.
    pub fn new(
        ranges: Arc<ActiveRanges>,
        feeds: Arc<Feeds>,
        share: Arc<Share>,
        range: RangeId,
        next: Offset,
    ) -> Self {
        let until = None;
        OwnLog {
            ranges,
            feeds,
            share,
            position: Position { range, next, until },
            feed: None,
            producer: ProducerSeq {
                id: ProducerId(rand::random::<u64>() >> 1),
                epoch: 0,
                base_sequence: 0,
            },
        }
    }

    pub fn range(&self) -> RangeId {
        self.position.range
    }

    /// Returns the first offset that the reader has yet to deliver.
    pub fn offset(&self) -> Offset {
        self.position.next
    }

    /// Appends `values` as one batch of at most 8 MiB, and returns the offset after it.
    ///
    /// # Errors
    /// Fails if no ack comes within `limit`. The batch may commit after an error or a cancellation.
    /// If it does not, its sequence numbers are missing and later appends fail.
    pub async fn append(
        &mut self,
        values: &[Vec<u8>],
        limit: Duration,
    ) -> Result<Offset, WireError> {
        let own = self.producer;
        let count = values.len() as u32;
        let payload = batch_of(values, Some((own.id, own.epoch, own.base_sequence)))?;
        self.producer.base_sequence = batch::sequence_after(own.base_sequence, count);
        let base = append_once(&self.ranges, self.position.range, payload, own, limit).await?;
        Ok(base.plus(count.into()))
    }

    /// Waits for the next committed batches, and returns what they hold. Cancel safe.
    pub async fn read(&mut self) -> Result<Vec<LogItem>, WireError> {
        loop {
            let join = || join_feed(&self.feeds, self.position, &self.share);
            match self.feed.get_or_insert_with(join).next().await {
                Some(FeedItem::Records(records)) => {
                    self.position.next = records.next;
                    return decode(records.payload.clone());
                }
                Some(FeedItem::End(Err(error))) => return Err(error),
                Some(FeedItem::End(Ok(_))) => return Err(unavailable("the log's feed has ended")),
                None => self.feed = None,
            }
        }
    }
}

/// Appends an entry that the range may resend, because a repetition of it does no harm. Returns
/// its offset. It may commit after an error or a cancellation.
pub async fn append_once(
    ranges: &ActiveRanges,
    range: RangeId,
    payload: Bytes,
    producer: ProducerSeq,
    limit: Duration,
) -> Result<Offset, WireError> {
    let (sink, mut answers) = mpsc::channel(1);
    let (range, client) = ranges.join(range, Box::new(OneAnswer(sink)));
    let received = range.cluster.process.clock.now();
    let append = ClientAppend {
        client,
        seq: 0,
        producer: Some(producer),
        sequencing: Sequencing::Strict,
        payload,
        received,
        deadline: received.after_us(limit.as_micros() as u64),
        trace: None,
    };
    range.step(Input::Append(append), None);
    range.finish(client);
    let answer = answers.recv().await;
    answer
        .ok_or_else(|| unavailable("the router stops"))?
        .result
}

/// Builds a batch with a record for each of `values`.
pub fn batch_of(values: &[Vec<u8>], stamp: Option<ProducerStamp>) -> Result<Bytes, WireError> {
    let mut builder = BatchBuilder::new(Compression::None, stamp).limits(BatchLimits {
        max_record_bytes: batch::MAX_BATCH_BYTES,
        ..BatchLimits::default()
    });
    let now_ms = unix_ms() as i64;
    for value in values {
        builder.push(now_ms, None, Some(value.as_slice()), &[])?;
    }
    Ok(builder.build()?)
}

fn decode(batches: Bytes) -> Result<Vec<LogItem>, WireError> {
    let mut items = Vec::new();
    for bytes in batch::split(batches) {
        let bytes = bytes?;
        let header = BatchHeader::parse(&bytes)?;
        match header.kind {
            batch::EntryKind::Gap => {
                items.push(LogItem::Gap(header.base_offset..header.next_offset()))
            }
            // Such a log has no compactions and no transactions, so their entries fail here.
            batch::EntryKind::Records | batch::EntryKind::Empty | batch::EntryKind::Marker(_) => {
                items.extend(batch::records(&bytes)?.into_iter().map(LogItem::Record))
            }
        }
    }
    Ok(items)
}
