//! The in-memory log of one range, which all router doubles share.

use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::batch::{self, BatchHeader, stamped};
use seamlog_wire::msg::TimeKind;
use seamlog_wire::{ErrorCode, Offset, WireError};
use segd_core::table::{ProducerTable, SequenceCheck, claim};
use tokio::sync::watch;

#[derive(Default)]
pub struct RangeLog {
    /// Recognizes retries, and refuses old epochs and gaps in the sequences.
    table: Mutex<ProducerTable>,
    /// The encoded batches, in offset order.
    batches: Mutex<Vec<Bytes>>,
    /// The time at which batches arrive, in Unix milliseconds; `None` if it is unknown.
    pub clock_ms: Mutex<Option<u64>>,
    /// The offset after the last record. Readers subscribe to it to wait for new records.
    pub end: watch::Sender<Offset>,
}

impl RangeLog {
    /// Writes a batch and returns its base offset. For a retry it only returns the original offset.
    /// Fails if the batch is corrupt, of an old epoch or out of sequence.
    pub fn append(&self, batch: &Bytes) -> Result<Offset, WireError> {
        let header = batch::verify(batch, 64 << 20)?;
        let mut table = self.table.lock();
        let end = *self.end.borrow();
        let claim = claim(&header).expect("the SDK always sends a producer id");
        match table.check_sequence(&claim) {
            SequenceCheck::New => {
                table.record(&claim, end);
                let batch = batch::with_arrival(batch.clone(), *self.clock_ms.lock());
                self.batches.lock().push(stamped(batch, end)?);
                self.end.send_replace(end.plus(header.record_count.into()));
                Ok(end)
            }
            SequenceCheck::Duplicate { base_offset } => Ok(base_offset),
            SequenceCheck::Fenced { .. } => {
                Err(WireError::refused(ErrorCode::ProducerFenced, "old epoch"))
            }
            SequenceCheck::OutOfSequence { .. } => {
                Err(WireError::refused(ErrorCode::OutOfSequence, "gap"))
            }
        }
    }

    /// Returns the batch that holds `offset`, and the offset after that batch. Panics unless
    /// `offset` is below the end.
    pub fn batch_at(&self, offset: Offset) -> (Bytes, Offset) {
        let next = |batch: &Bytes| BatchHeader::parse(batch).unwrap().next_offset();
        let batches = self.batches.lock();
        let batch = &batches[batches.partition_point(|batch| next(batch) <= offset)];
        (batch.clone(), next(batch))
    }

    /// Returns the offset of the first batch whose time is at least `target_ms`, or the end.
    pub fn offset_since(&self, by: TimeKind, target_ms: i64) -> Offset {
        let end = *self.end.borrow();
        let found = self.batches.lock().iter().find_map(|batch| {
            let header = BatchHeader::parse(batch).unwrap();
            let time_ms = match by {
                TimeKind::Arrival => batch::arrived_by_ms(batch),
                TimeKind::Record => header.max_timestamp_ms,
            };
            (time_ms >= target_ms).then_some(header.base_offset)
        });
        found.unwrap_or(end)
    }

    /// Removes the records at the offsets that `keeps` refuses, as compaction does.
    pub fn keep_only(&self, keeps: impl Fn(u64) -> bool) {
        let (mut batches, mut end) = (self.batches.lock(), Offset(0));
        for old in std::mem::take(&mut *batches) {
            for new in batch::thin(&old, |record| keeps(record.offset.0)).unwrap() {
                let header = BatchHeader::parse(&new).unwrap();
                batches.extend(batch::empty(end, end.until(header.base_offset)));
                batches.push(new);
                end = header.next_offset();
            }
        }
    }

    pub fn batch_count(&self) -> usize {
        self.batches.lock().len()
    }

    /// Returns the newest epoch of each producer that has written.
    pub fn epochs(&self) -> Vec<i16> {
        let producers = self.table.lock().snapshot().entries;
        producers.iter().map(|producer| producer.epoch).collect()
    }

    /// Returns the values of all records, in offset order.
    pub fn values(&self) -> Vec<Bytes> {
        let batches = self.batches.lock();
        let records = batches.iter().flat_map(|it| batch::records(it).unwrap());
        records.map(|it| it.value.unwrap_or_default()).collect()
    }
}
