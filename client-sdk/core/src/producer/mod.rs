//! Sends the batches of one range: assigns sequences, retries, and decides each batch's outcome.
//!
//! segd writes each (producer id, epoch, sequence) once, and only after the sequence before it. The
//! producer builds these rules on that:
//!
//! 1. Every batch gets exactly one outcome, by its deadline. Waiting for a quota postpones that.
//! 2. Within an epoch, batches get consecutive sequences and are first sent in that order.
//! 3. At most `max_in_flight` batches lie between the oldest without an outcome and the newest.
//!    segd remembers that many, so it recognizes every retry.
//! 4. A batch that may have been written is never resent in another epoch.
//! 5. An error is definite only if every copy that was sent got a definite error.
//!
//! A batch that fails leaves a gap in the sequences of its epoch. The producer then sends nothing
//! new until each batch of that epoch is acknowledged, has failed, or was definitely refused as out
//! of sequence. The refused batches and all newer ones restart at sequence 0 of the next epoch,
//! which fences the old epoch.
//!
//! A transactional producer gets its id and its epoch from the coordinator. It stops at a gap.

mod answer;
mod batch;
mod invariants;
mod io;
mod link;

pub use io::{Effect, Input, ProduceStreamId, ProducerSettings};

use crate::error::SendError;
use batch::PendingBatch;
use link::Link;
use seamlog_wire::batch::sequence_after;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::txn::Instance;
use seamlog_wire::{ErrorCode, Machine, Offset, ProducerId, Tick, WireError};
use std::collections::VecDeque;

/// The idempotent producer of one range. `T` receives a record's outcome.
#[derive(Debug)]
pub struct RangeProducer<T> {
    settings: ProducerSettings,
    /// The producer id in the batch headers. It changes when segd fences it or the epochs run out.
    id: ProducerId,
    /// The producer epoch in the batch headers. Raising it restarts the sequences.
    epoch: i16,
    /// The batches belong to transactions, and `id` and `epoch` are the coordinator's.
    is_transactional: bool,
    /// The sequence for the first record of the next new batch.
    next_sequence: i32,
    /// A sequence of this epoch may never be written, so new batches wait for the next epoch.
    has_sequence_gap: bool,
    /// segd has fenced `id`, so the next epoch starts under a new id.
    needs_new_id: bool,
    /// With `stop_on_failure`: the number of the oldest batch that has failed. Otherwise
    /// `u64::MAX`.
    stopped_at: u64,
    /// The batches without an outcome, oldest first.
    queue: VecDeque<PendingBatch<T>>,
    /// The number of the newest accepted batch, plus one. That batch may have left `queue`.
    next_order: u64,
    /// Batches accepted minus outcomes reported. Only the invariant check reads it.
    outcomes_owed: usize,
    /// The state of the stream to the router.
    link: Link,
    /// The id for the next stream.
    next_stream: u64,
    /// Broken streams and refusals since the last ack. Each doubles the backoff.
    failures: u32,
    /// Stalled streams since the last ack. Each doubles the stall timeout.
    stalls: u32,
    /// How many open streams the producer has ever given up because appends went unanswered.
    pub stalls_total: u64,
    /// Since when routers answer that the topic or range is unknown. An opened stream clears it.
    unknown_since: Option<Tick>,
    /// The times of the first and the latest `DiskFull` in a row. An ack clears them.
    disk_full: Option<(Tick, Tick)>,
    /// The latest failure since the last ack, for the error text of an expired batch.
    pub last_failure: Option<String>,
    /// The routers that the shell dials, for the same error text.
    pub router_names: String,
}

impl<T> Machine for RangeProducer<T> {
    type Input = Input<T>;
    type Effect = Effect<T>;
    type Shared = ();

    fn take(&mut self, now: Tick, input: Input<T>, _: &(), out: &mut Vec<Effect<T>>) {
        match input {
            Input::Connect => self.open_link(now, out),
            Input::Batch(batch) => {
                assert!(self.next_order <= batch.order, "batch numbers must rise");
                assert!(self.room() > 0, "the window has no room for the batch");
                self.outcomes_owed += 1;
                self.next_order = batch.order + 1;
                self.queue.push_back(PendingBatch::new(batch));
            }
            Input::Opened { stream } => self.on_opened(now, stream),
            Input::Refused { stream, .. } | Input::Broken { stream, .. }
                if self.link.stream() != Some(stream) => {}
            Input::Refused { error, .. } => self.on_refused(now, error, out),
            Input::Broken { detail, .. } => self.break_link(now, detail),
            Input::Ack {
                stream,
                seq,
                base_offset,
            } => self.on_answer(now, stream, seq, Ok(base_offset), out),
            Input::Failed { stream, seq, error } => {
                self.on_answer(now, stream, seq, Err(error), out)
            }
            Input::Leave { stream } => self.on_leave(stream),
            Input::Throttled { waited_us } => self.on_throttled(now, waited_us),
            Input::Tick => {
                self.expire(now, out);
                if self.link_deadline().is_some_and(|due| due <= now) {
                    self.on_link_deadline(now, out);
                }
            }
        }
    }

    fn settle(&mut self, now: Tick, _: &(), out: &mut Vec<Effect<T>>) {
        self.fail_stopped(out);
        self.finish_leaving(now, out);
        let has_in_flight = self.has_in_flight();
        match &mut self.link {
            _ if self.queue.is_empty() => self.renew_epoch(),
            Link::Idle => self.open_link(now, out),
            Link::Open(open) if open.is_leaving => {}
            // After a refusal all answers must be in, so that the resends leave in order.
            Link::Open(open) if open.resume_at.is_none_or(|at| at <= now && !has_in_flight) => {
                open.resume_at = None;
                if !has_in_flight {
                    open.silent_since = now;
                }
                self.renew_epoch();
                self.send_waiting(out);
            }
            Link::Open(_) | Link::Opening { .. } | Link::Backoff { .. } => {}
        }
        #[cfg(debug_assertions)]
        self.assert_invariants();
    }

    fn next_deadline(&self) -> Option<Tick> {
        let batches = self.queue.iter().map(|batch| batch.deadline);
        batches.chain(self.link_deadline()).min()
    }
}

impl<T> RangeProducer<T> {
    /// `id` must be random, so that no other producer has ever used it. The high bit is ignored.
    pub fn new(id: ProducerId, settings: ProducerSettings) -> Self {
        RangeProducer {
            settings,
            id: ProducerId(id.0 & i64::MAX as u64),
            epoch: 0,
            is_transactional: false,
            next_sequence: 0,
            has_sequence_gap: false,
            needs_new_id: false,
            stopped_at: u64::MAX,
            queue: VecDeque::new(),
            next_order: 0,
            outcomes_owed: 0,
            link: Link::Idle,
            next_stream: 0,
            failures: 0,
            stalls: 0,
            stalls_total: 0,
            unknown_since: None,
            disk_full: None,
            last_failure: None,
            router_names: "a router".to_owned(),
        }
    }

    /// Creates the producer for the transactions of `instance`. It always stops on a failure.
    pub fn transactional(instance: Instance, mut settings: ProducerSettings) -> Self {
        settings.stop_on_failure = true;
        RangeProducer {
            epoch: instance.epoch,
            is_transactional: true,
            ..RangeProducer::new(instance.id, settings)
        }
    }

    /// Returns how many more batches fit into the window of `max_in_flight`. Completed batches
    /// still count while an older batch has no outcome.
    pub fn room(&self) -> usize {
        let span = self.next_order - self.first_order().unwrap_or(self.next_order);
        self.settings.max_in_flight.saturating_sub(span as usize)
    }

    /// Returns the number of the oldest batch without an outcome, or `None` if all have one.
    pub fn first_order(&self) -> Option<u64> {
        self.queue.front().map(|batch| batch.order)
    }

    /// Returns the number of batches without an outcome.
    pub fn unanswered(&self) -> usize {
        self.queue.len()
    }

    /// Whether every batch has its outcome.
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }

    fn has_in_flight(&self) -> bool {
        self.queue.iter().any(PendingBatch::is_in_flight)
    }

    /// Starts the next epoch if this one has a gap and no batch is bound to it any more.
    fn renew_epoch(&mut self) {
        let is_bound = |batch: &PendingBatch<T>| batch.base_sequence.is_some();
        if !self.has_sequence_gap || self.is_transactional || self.queue.iter().any(is_bound) {
            return;
        }
        self.has_sequence_gap = false;
        self.next_sequence = 0;
        if std::mem::take(&mut self.needs_new_id) || self.epoch == i16::MAX {
            self.id = self.id.redrawn(SplitMix64(self.id.0).next_u64());
            self.epoch = 0;
        } else {
            self.epoch += 1;
        }
    }

    /// Returns the waiters of the batch that travels as `seq`, one for each record.
    pub fn waiters_of(&self, seq: u64) -> &[T] {
        let batch = self.queue.iter().find(|it| it.in_flight_seq == Some(seq));
        batch.map_or(&[], |it| &it.waiters)
    }

    /// Sends the waiting batches in order. Fails a batch that cannot be encoded.
    fn send_waiting(&mut self, out: &mut Vec<Effect<T>>) {
        let mut index = 0;
        while let (Some(batch), Link::Open(open)) = (self.queue.get_mut(index), &mut self.link) {
            if batch.is_in_flight() || (batch.base_sequence.is_none() && self.has_sequence_gap) {
                index += 1;
                continue;
            }
            let base_sequence = batch.base_sequence.unwrap_or(self.next_sequence);
            match batch.stamped((self.id, self.epoch, base_sequence), self.is_transactional) {
                Ok(payload) => {
                    if batch.base_sequence.replace(base_sequence).is_none() {
                        self.next_sequence = sequence_after(base_sequence, batch.record_count());
                    }
                    batch.in_flight_seq = Some(open.next_seq);
                    out.push(Effect::Send {
                        stream: open.stream,
                        seq: open.next_seq,
                        payload,
                    });
                    open.next_seq += 1;
                }
                Err(error) => {
                    self.fail(index, WireError::from(error), out);
                    self.fail_stopped(out);
                }
            }
        }
    }

    /// Fails the batches after `stopped_at`. Those in flight await their answer first: by their
    /// sequences, segd writes them only if it wrote the failed batch after all.
    fn fail_stopped(&mut self, out: &mut Vec<Effect<T>>) {
        let at = self.stopped_at;
        let is_stopped = |batch: &PendingBatch<T>| batch.order > at && !batch.is_in_flight();
        while let Some(index) = self.queue.iter().position(is_stopped) {
            let detail = "an earlier record of this range has failed; build a new producer";
            self.fail(
                index,
                WireError::refused(ErrorCode::OutOfSequence, detail),
                out,
            );
        }
    }

    /// Fails the batches whose deadline has passed.
    fn expire(&mut self, now: Tick, out: &mut Vec<Effect<T>>) {
        while let Some(index) = self.queue.iter().position(|batch| batch.deadline <= now) {
            let batch = &self.queue[index];
            let cause = match (&self.last_failure, &self.link) {
                (Some(failure), _) => failure.clone(),
                (None, Link::Opening { .. }) => format!("still dialing {}", self.router_names),
                (None, _) => "no answer came".to_owned(),
            };
            let error = if batch.may_exist || batch.is_in_flight() {
                let detail = format!("sent, but not acknowledged within the deadline: {cause}");
                SendError::unknown(ErrorCode::DeadlineExceeded, detail)
            } else {
                let detail = format!("the record could not be sent within the deadline: {cause}");
                SendError::retry(ErrorCode::DeadlineExceeded, detail)
            };
            self.complete(index, Err(error), out);
        }
    }

    /// Removes the batch at `at` in the queue and reports its outcome.
    fn complete(&mut self, at: usize, result: Result<Offset, SendError>, out: &mut Vec<Effect<T>>) {
        let batch = self.queue.remove(at).expect("the index is in the queue");
        self.has_sequence_gap |= result.is_err() && batch.base_sequence.is_some();
        if result.is_err() && self.settings.stop_on_failure {
            self.stopped_at = self.stopped_at.min(batch.order);
        }
        self.outcomes_owed -= 1;
        out.push(Effect::Done {
            waiters: batch.waiters,
            cost: batch.cost,
            result,
        });
    }
}
