//! Handles the router's answer to an append, for the batch itself and for those after it.

use super::link::Link;
use super::{Effect, ProduceStreamId, RangeProducer};
use seamlog_wire::error::{Certainty, ErrorCode, WireError};
use seamlog_wire::{Offset, Tick};

impl<T> RangeProducer<T> {
    /// Completes the batch that was sent as `seq` on `stream`, or queues it for a resend. `Ok`
    /// holds the offset of its first record, and resets the backoff. Ignores answers on old
    /// streams. Every other answer restarts the stall timer, even if its batch has expired.
    pub(super) fn on_answer(
        &mut self,
        now: Tick,
        stream: ProduceStreamId,
        seq: u64,
        answer: Result<Offset, WireError>,
        out: &mut Vec<Effect<T>>,
    ) {
        match &mut self.link {
            Link::Open(open) if open.stream == stream => open.silent_since = now,
            _ => return,
        }
        let mut batches = self.queue.iter();
        let Some(index) = batches.position(|batch| batch.in_flight_seq == Some(seq)) else {
            return;
        };
        match answer {
            Ok(base_offset) => {
                self.failures = 0;
                self.stalls = 0;
                self.disk_full = None;
                self.last_failure = None;
                self.complete(index, Ok(base_offset), out);
            }
            Err(error) => self.on_error(now, index, error, out),
        }
    }

    /// Restarts the stall timer, and postpones the deadline of every batch.
    pub(super) fn on_throttled(&mut self, now: Tick, waited_us: u64) {
        if let Link::Open(open) = &mut self.link {
            open.silent_since = now;
        }
        for batch in &mut self.queue {
            batch.deadline = batch.deadline.after_us(waited_us);
        }
    }

    fn on_error(&mut self, now: Tick, index: usize, error: WireError, out: &mut Vec<Effect<T>>) {
        let gives_up = error.code == ErrorCode::DiskFull && self.note_disk_full(now);
        let mut older = self.queue.iter().take(index);
        let older_is_pending = older.any(|batch| batch.base_sequence.is_some());
        let batch = &mut self.queue[index];
        batch.in_flight_seq = None;
        batch.may_exist |= error.certainty == Certainty::Indeterminate;
        self.last_failure = Some(error.to_string());
        match error.code {
            // The older batch is resent first, and then this one fits.
            ErrorCode::OutOfSequence if older_is_pending => self.pause_sending(now),
            // The epoch is unusable: no batch can fill the gap, segd has forgotten this producer,
            // or another producer drew the same id.
            ErrorCode::OutOfSequence | ErrorCode::ProducerFenced => {
                self.has_sequence_gap = true;
                self.needs_new_id |= error.code == ErrorCode::ProducerFenced;
                if batch.may_exist || self.is_transactional {
                    // A resend in the next epoch could write the batch twice, or in the next
                    // transaction.
                    self.fail(index, error, out);
                } else {
                    batch.base_sequence = None;
                }
            }
            _ if error.retryable && !gives_up => self.pause_sending(now),
            _ => self.fail(index, error, out),
        }
    }

    /// Returns whether disks have been full for too long. The wait starts again if the previous
    /// `DiskFull` is more than `stall_us` old.
    fn note_disk_full(&mut self, now: Tick) -> bool {
        let recent = |(_, last): &(Tick, Tick)| now.since(*last) <= self.settings.stall_us;
        let since = self
            .disk_full
            .filter(recent)
            .map_or(now, |(first, _)| first);
        self.disk_full = Some((since, now));
        now.since(since) >= self.settings.disk_full_patience_us
    }

    /// Starts a backoff, unless one runs: the refusals after the first one count as one failure.
    fn pause_sending(&mut self, now: Tick) {
        if let Link::Open(open) = &mut self.link
            && open.resume_at.is_none()
        {
            open.resume_at = Some(now.after_us(self.settings.backoff_us(self.failures)));
            self.failures = self.failures.saturating_add(1);
        }
    }

    /// Removes the batch at `index` of the queue and reports `error`, as indeterminate if a copy
    /// may have been written. If the batch had a sequence, new batches wait for the next epoch.
    pub(super) fn fail(&mut self, index: usize, mut error: WireError, out: &mut Vec<Effect<T>>) {
        if self.queue[index].may_exist {
            error.certainty = Certainty::Indeterminate;
        }
        self.complete(index, Err(error.into()), out);
    }
}
