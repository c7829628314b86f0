//! Numbers the batches that come without a producer id, so that they can be resent (ADR 84).
//!
//! The forwarder is one idempotent producer for all such batches of its range. A batch keeps its
//! number, so no resend duplicates it. A batch that fails leaves a hole in the sequence. Only the
//! oldest unanswered batch may skip a hole, so none overtakes another.

use super::inflight::{BatchId, Inflight, InflightBatch};
use super::{Context, RangeForwarder};
use seamlog_wire::batch::{ProducerStamp, sequence_after};
use seamlog_wire::producer_id::router_stamp;
use seamlog_wire::table::REMEMBERED_ROUTER_BATCHES;
use seamlog_wire::{Certainty, ErrorCode, Tick, WireError, backoff};
use std::collections::VecDeque;

#[derive(Clone, Debug, Default)]
pub(super) struct Numbering {
    /// The low bits of the producer id.
    random: u64,
    next_sequence: i32,
    /// The numbered batches from the oldest unanswered one on. The range remembers them all.
    window: VecDeque<BatchId>,
    /// A primary has refused a batch, and so refuses those after it. The forwarder sends nothing
    /// until no numbered batch is on an upstream any more, and then resends from the oldest.
    is_rewinding: bool,
    /// The end of the backoff after a primary has refused a batch with a retryable error.
    pub retry_at: Option<Tick>,
    /// Counts those backoffs since the last ack.
    pub backoffs: u32,
    /// The range has lost track of this sequence. The forwarder takes a new producer id once
    /// `window` is empty.
    needs_new_id: bool,
}

impl Numbering {
    pub fn new(random: u64) -> Self {
        Numbering {
            random,
            ..Numbering::default()
        }
    }

    /// Returns the producer fields for the batch `id`, or `None` if that must wait for earlier
    /// answers.
    pub fn next(&mut self, id: BatchId, records: u32) -> Option<ProducerStamp> {
        if self.needs_new_id && self.window.is_empty() {
            *self = Numbering::new(self.random.wrapping_add(1));
        }
        if self.needs_new_id || self.window.len() == REMEMBERED_ROUTER_BATCHES {
            return None;
        }
        let stamp = router_stamp(self.random, self.next_sequence);
        self.next_sequence = sequence_after(self.next_sequence, records);
        self.window.push_back(id);
        Some(stamp)
    }

    /// Moves the window on, and ends a rewind if it can. Returns false while nothing may be sent.
    pub fn advance(&mut self, now: Tick, inflight: &mut Inflight) -> bool {
        while self
            .window
            .front()
            .is_some_and(|id| inflight.find(*id).is_none())
        {
            self.window.pop_front();
        }
        if !self.is_rewinding {
            return true;
        }
        self.retry_at.take_if(|at| *at <= now);
        if self.retry_at.is_some() || self.unanswered(inflight).any(|it| it.sent_on.is_some()) {
            return false;
        }
        self.is_rewinding = false;
        if let Some(oldest) = self.window.front() {
            inflight.get_mut(*oldest).resumes = true;
        }
        true
    }

    /// Returns the numbered batches that have no answer, newest first.
    pub fn unanswered<'a>(
        &'a self,
        inflight: &'a Inflight,
    ) -> impl Iterator<Item = &'a InflightBatch> {
        self.window.iter().rev().filter_map(|id| inflight.find(*id))
    }
}

impl RangeForwarder {
    /// Resends a numbered batch that a primary has refused, unless its client must know the cause.
    pub(super) fn on_numbered_refused(
        &mut self,
        cx: &mut Context<'_>,
        id: BatchId,
        error: WireError,
    ) {
        let batch = self.inflight.get(id);
        let numbering = &mut self.numbering;
        let may_exist = batch.may_exist || error.certainty == Certainty::Indeterminate;
        if error.code == ErrorCode::OutOfSequence {
            if batch.resumes {
                // The range has shortened this router's entry, or the hole is too wide to skip.
                numbering.needs_new_id = true;
                let detail = "the range has lost track of this router's batches; try again";
                return self.fail_batch(cx, id, WireError::retry(ErrorCode::Unavailable, detail));
            }
        } else if !error.retryable || (error.code == ErrorCode::DiskFull && !may_exist) {
            return self.fail_batch(cx, id, error);
        } else if !numbering.is_rewinding {
            let (first, most) = (self.settings.reopen_min_us, self.settings.reopen_max_us);
            numbering.retry_at = Some(cx.now.after_us(backoff(first, most, numbering.backoffs)));
            numbering.backoffs = numbering.backoffs.saturating_add(1);
        }
        numbering.is_rewinding = true;
        self.inflight.requeue(id, may_exist);
    }
}
