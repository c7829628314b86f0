//! Decides whether the forwarder queues a client's append or refuses it.

use super::{ClientAppend, Context, ProducerSeq, RangeForwarder};
use seamlog_wire::batch::is_sequence_after;
use seamlog_wire::{ErrorCode, WireError};

/// Remembers that a client's batch was refused as `Overloaded`.
///
/// The forwarder also refuses the batches that the client had already sent after it, because segd
/// would reject them as out of sequence. This ends when the client starts to resend.
#[derive(Clone, Copy, Debug)]
pub(super) struct RefusedBatch {
    /// The batch that found the range full.
    first: ProducerSeq,
    /// The base sequence of the newest refused batch.
    last_sequence: i32,
}

impl RangeForwarder {
    /// Changes the limit on the bytes in flight. Batches that were admitted stay.
    pub fn limit_inflight_bytes(&mut self, bytes: usize) {
        self.settings.max_inflight_bytes = bytes;
    }

    /// Returns true if only the in-flight limits keep `append` from being admitted.
    pub fn needs_room_for(&self, append: &ClientAppend) -> bool {
        !self.has_room(append.payload.len())
            && !self.follows_refused(append)
            && !self.refuses_for_quorum(append.client)
    }

    /// Returns true if a batch of `bytes` bytes fits within the in-flight limits of batches and
    /// bytes. Always true while nothing is in flight.
    fn has_room(&self, bytes: usize) -> bool {
        self.inflight.len() == 0
            || (self.inflight.len() < self.settings.max_inflight_batches
                && self.inflight.bytes() + bytes <= self.settings.max_inflight_bytes)
    }

    /// Returns true if `append` has the producer and epoch of its client's last refused batch, and
    /// a later sequence. The forwarder then refuses it even if there is room. False without a
    /// producer id.
    fn follows_refused(&self, append: &ClientAppend) -> bool {
        let both = self.refused.get(&append.client).zip(append.producer);
        both.is_some_and(|(refusal, this)| {
            (refusal.first.id, refusal.first.epoch) == (this.id, this.epoch)
                && is_sequence_after(this.base_sequence, refusal.last_sequence)
        })
    }

    /// Queues `append` and forgets its client's refusal. Fails it instead if the topic is deleted
    /// or the quorum is missing, and as `Overloaded` if it has no room or follows a refused batch.
    pub(super) fn admit(&mut self, cx: &mut Context<'_>, append: ClientAppend) {
        self.counters.appends += 1;
        if cx.chains.deleted(self.range) {
            let error = cx.chains.topic_deleted(self.range);
            return self.fail(cx, &append, error);
        }
        if self.refuses_for_quorum(append.client) {
            let error = self.count_no_quorum(cx);
            return self.fail(cx, &append, error);
        }
        let (first, detail) = if self.follows_refused(&append) {
            let first = self.refused[&append.client].first;
            let number = first.base_sequence;
            let detail =
                format!("sequence {number} was refused before this one; send that one first");
            (Some(first), detail)
        } else if !self.has_room(append.payload.len()) {
            let range = self.range;
            let batches = self.inflight.len();
            let bytes = self.inflight.bytes();
            let detail = format!(
                "{range} has {batches} batches of {bytes} bytes in flight; try again later"
            );
            (append.producer, detail)
        } else {
            self.refused.remove(&append.client);
            return self.inflight.push(append);
        };
        if let Some((first, this)) = first.zip(append.producer) {
            let refusal = RefusedBatch {
                first,
                last_sequence: this.base_sequence,
            };
            self.refused.insert(append.client, refusal);
        }
        self.counters.overloaded += 1;
        self.fail(cx, &append, WireError::retry(ErrorCode::Overloaded, detail));
    }
}
