//! Checks those rules of the [producer](super) that show in its own state.

use super::RangeProducer;
use super::link::Link;
use seamlog_wire::batch::sequence_after;

impl<T> RangeProducer<T> {
    /// Panics if the state breaks a rule that must hold between any two steps.
    pub fn assert_invariants(&self) {
        let check = |holds: bool, rule: &str| assert!(holds, "violated: {rule}: {}", self.dump());
        let (mut last_seq, mut last_order, mut sequence_end) = (None, None, None);
        for batch in &self.queue {
            check(last_order < Some(batch.order), "batch numbers rise");
            last_order = Some(batch.order);
            if let Some(seq) = batch.in_flight_seq {
                let on_stream = matches!(&self.link, Link::Open(open) if seq < open.next_seq);
                check(on_stream && last_seq < Some(seq), "sent in stream order");
                check(batch.base_sequence.is_some(), "a sent batch has a sequence");
                last_seq = Some(seq);
            }
            match batch.base_sequence {
                Some(base) => sequence_end = Some(sequence_after(base, batch.record_count())),
                None => check(!batch.may_exist, "a batch in doubt stays in its epoch"),
            }
        }
        // Acknowledged batches have left the queue, so `next_sequence` may be ahead of it.
        if let Some(end) = sequence_end.filter(|_| !self.has_sequence_gap) {
            let acked_since = self.next_sequence.wrapping_sub(end) & i32::MAX;
            check(acked_since < 1 << 30, "sequences are consecutive");
        }
        check(self.outcomes_owed == self.queue.len(), "one outcome each");
    }

    /// Formats the state without the records.
    fn dump(&self) -> String {
        let batches = self
            .queue
            .iter()
            .map(|it| (it.order, it.base_sequence, it.in_flight_seq, it.may_exist));
        let sequences = (self.epoch, self.next_sequence, self.has_sequence_gap);
        format!("{:?}", (sequences, &self.link, Vec::from_iter(batches)))
    }
}
