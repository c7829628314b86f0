//! A batch that waits for its outcome, and its encoding under the current producer id and epoch.

use crate::accumulate::ClosedBatch;
use bytes::{Bytes, BytesMut};
use seamlog_wire::batch::{BatchBuilder, BatchError, in_transaction, stamp_producer};
use seamlog_wire::{ProducerId, Tick};

/// The producer id, epoch and base sequence in a batch's header.
type Stamp = (ProducerId, i16, i32);

/// A [`ClosedBatch`] with its send state.
#[derive(Debug)]
pub(super) struct PendingBatch<T> {
    /// The batch's number. The batches of a range count from 0 in the order of their creation.
    pub order: u64,
    /// Holds the records until the first send encodes them.
    builder: Option<BatchBuilder>,
    /// The bytes that were last sent, and the stamp in them.
    encoded: Option<(Bytes, Stamp)>,
    /// The receiver of each record's outcome, in record order.
    pub waiters: Vec<T>,
    /// The bytes that the batch takes of the producer's buffer.
    pub cost: usize,
    /// The batch fails at this time unless it is acknowledged.
    pub deadline: Tick,
    /// The sequence of the first record. `None` until the batch is sent, and again while a refused
    /// batch waits for the next epoch.
    pub base_sequence: Option<i32>,
    /// The `seq` of the unanswered append that carries the batch on the open stream. `None` while
    /// the batch waits to be sent or resent.
    pub in_flight_seq: Option<u64>,
    /// An earlier send got no definite answer, so segd may have written the batch or may still.
    pub may_exist: bool,
}

impl<T> PendingBatch<T> {
    pub fn new(batch: ClosedBatch<T>) -> Self {
        PendingBatch {
            order: batch.order,
            builder: Some(batch.builder),
            encoded: None,
            waiters: batch.waiters,
            cost: batch.cost,
            deadline: batch.deadline,
            base_sequence: None,
            in_flight_seq: None,
            may_exist: false,
        }
    }

    pub fn record_count(&self) -> u32 {
        u32::try_from(self.waiters.len()).expect("a batch limits its record count")
    }

    pub fn is_in_flight(&self) -> bool {
        self.in_flight_seq.is_some()
    }

    /// Returns the encoded batch with `stamp` in its header. Encodes the records only once. After
    /// an error the caller must drop the batch.
    pub fn stamped(&mut self, stamp: Stamp, is_transactional: bool) -> Result<Bytes, BatchError> {
        let bytes = match self.encoded.take() {
            None => {
                let builder = self.builder.take().expect("a failed batch is dropped");
                let bytes = builder.producer(Some(stamp)).build()?;
                if is_transactional {
                    in_transaction(bytes)
                } else {
                    bytes
                }
            }
            Some((bytes, old)) if old == stamp => bytes,
            Some((bytes, _)) => {
                let mut bytes = BytesMut::from(bytes);
                stamp_producer(&mut bytes, stamp)?;
                bytes.freeze()
            }
        };
        self.encoded = Some((bytes.clone(), stamp));
        Ok(bytes)
    }
}
