//! The unanswered batches of a range, indexed by arrival and by deadline.

use super::{ClientAppend, ClientStream, UpstreamId};
use seamlog_wire::Tick;
use seamlog_wire::batch::ProducerStamp;
use std::collections::{BTreeMap, BTreeSet};

/// Numbers the batches in the order of their arrival.
pub(super) type BatchId = u64;

/// An admitted append and its progress.
#[derive(Clone, Debug)]
pub(super) struct InflightBatch {
    pub append: ClientAppend,
    /// The append stream that carries the batch to a primary, and its `seq` there. `None` while the
    /// batch is queued.
    pub sent_on: Option<(UpstreamId, u64)>,
    /// True if an earlier attempt may have put a copy into the log.
    pub may_exist: bool,
    /// True if the client has left, so the batch must not be sent again.
    pub abandoned: bool,
    /// The router's own producer id, epoch and sequence, for a batch that came without them. The
    /// batch gets them when it is first sent, and keeps them.
    pub stamp: Option<ProducerStamp>,
    /// True if the batch travels as `Resume`, which a primary accepts from an unknown producer.
    pub resumes: bool,
}

/// All unanswered batches. Methods panic on the id of a batch that was removed.
#[derive(Clone, Debug, Default)]
pub(super) struct Inflight {
    batches: BTreeMap<BatchId, InflightBatch>,
    next_id: BatchId,
    /// The payload bytes of all `batches`.
    bytes: usize,
    /// The batches that wait to be sent or resent.
    queued: BTreeSet<BatchId>,
    /// The deadline of every batch, earliest first.
    deadlines: BTreeSet<(Tick, BatchId)>,
    /// Counts the batches removed without an answer because their client had left.
    dropped: u64,
}

impl Inflight {
    pub fn len(&self) -> usize {
        self.batches.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Counts the batches that are on an upstream now.
    pub fn sent(&self) -> usize {
        self.batches.len() - self.queued.len()
    }

    /// Returns the id that the next batch gets.
    pub fn next_id(&self) -> BatchId {
        self.next_id
    }

    pub fn dropped(&self) -> u64 {
        self.dropped
    }

    pub fn get(&self, id: BatchId) -> &InflightBatch {
        &self.batches[&id]
    }

    pub fn get_mut(&mut self, id: BatchId) -> &mut InflightBatch {
        self.batches.get_mut(&id).expect("the batch is in flight")
    }

    /// Returns `None` for a batch that was removed.
    pub fn find(&self, id: BatchId) -> Option<&InflightBatch> {
        self.batches.get(&id)
    }

    /// Returns all batches, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (BatchId, &InflightBatch)> {
        self.batches.iter().map(|(id, batch)| (*id, batch))
    }

    /// Adds a new batch at the end of the queue.
    pub fn push(&mut self, append: ClientAppend) {
        let id = self.next_id;
        self.next_id += 1;
        self.bytes += append.payload.len();
        self.queued.insert(id);
        self.deadlines.insert((append.deadline, id));
        let batch = InflightBatch {
            append,
            sent_on: None,
            may_exist: false,
            abandoned: false,
            stamp: None,
            resumes: false,
        };
        self.batches.insert(id, batch);
    }

    /// Removes a queued or sent batch.
    pub fn remove(&mut self, id: BatchId) -> InflightBatch {
        let batch = self.batches.remove(&id).expect("the batch is in flight");
        self.bytes -= batch.append.payload.len();
        self.deadlines.remove(&(batch.append.deadline, id));
        self.queued.remove(&id);
        batch
    }

    /// Takes a batch out of the queue and records that it travels on `up` as `seq`.
    pub fn mark_sent(&mut self, id: BatchId, up: UpstreamId, seq: u64) -> &InflightBatch {
        self.queued.remove(&id);
        let batch = self.batches.get_mut(&id).expect("the batch is in flight");
        batch.sent_on = Some((up, seq));
        batch
    }

    /// Puts a batch back into the queue at its original position, or drops it if its client has
    /// left. `may_exist` says that the last attempt may have stored it; false keeps an earlier
    /// true.
    pub fn requeue(&mut self, id: BatchId, may_exist: bool) {
        let batch = self.batches.get_mut(&id).expect("the batch is in flight");
        if batch.abandoned {
            self.remove(id);
            self.dropped += 1;
        } else {
            batch.sent_on = None;
            batch.may_exist |= may_exist;
            self.queued.insert(id);
        }
    }

    /// Returns the oldest queued batch.
    pub fn first_queued(&self) -> Option<BatchId> {
        self.queued.first().copied()
    }

    pub fn next_deadline(&self) -> Option<Tick> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the batch with the earliest deadline, if that is at or before `now`.
    pub fn first_expired(&self, now: Tick) -> Option<BatchId> {
        let (at, id) = self.deadlines.first()?;
        (*at <= now).then_some(*id)
    }

    /// Drops the queued batches of `client`, and marks its sent batches as abandoned.
    pub fn abandon(&mut self, client: ClientStream) {
        for batch in self.batches.values_mut() {
            batch.abandoned |= batch.append.client == client;
        }
        for id in self.queued.clone() {
            self.requeue(id, false);
        }
    }

    /// Panics if an index or `bytes` disagrees with `batches`.
    pub fn assert_invariants(&self) {
        let mut bytes = 0;
        for (id, batch) in &self.batches {
            assert_eq!(self.queued.contains(id), batch.sent_on.is_none());
            bytes += batch.append.payload.len();
        }
        assert_eq!((bytes, self.len()), (self.bytes, self.deadlines.len()));
    }
}
