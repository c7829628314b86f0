//! Decides at which batch a producer may go on if its partition has forgotten it (ADR 84).
//!
//! A primary cannot tell a forgotten producer from one whose first batch is still on its way. A
//! connection can: it has acknowledged the preceding batch, or it sees the client start over, which
//! a client does from its oldest batch.

use crate::produce::Failure;
use kafka_protocol::ResponseError;
use seamlog_wire::batch::{ProducerStamp, is_sequence_after, sequence_after};
use seamlog_wire::traps::{self, Trap};

/// A client has one producer on a connection, and a proxy may have a few.
const MAX_PRODUCERS: usize = 16;

/// What a connection knows about the producer's batches before the one that has just arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierBatches {
    /// The producer will send none of them again, so it may resume here.
    Done,
    /// The producer's first batch came on this connection, and none has an ack yet.
    FirstIsOpen,
    Unknown,
}

impl EarlierBatches {
    /// Replaces the error for an unknown producer if a resend would show where it may resume.
    pub fn ask_for_resend(self, failure: &mut Failure) {
        if self == EarlierBatches::Unknown && failure.error == ResponseError::UnknownProducerId {
            let message = "the partition does not know this producer; resend from the oldest batch";
            *failure = Failure::new(ResponseError::NotEnoughReplicas, message);
        }
    }
}

#[derive(Debug)]
struct LastBatch {
    stamp: ProducerStamp,
    next_sequence: i32,
    is_acked: bool,
    is_first_open: bool,
}

/// The last batch of each recent producer on one connection and partition, oldest first.
#[derive(Debug, Default)]
pub struct LastBatches(Vec<LastBatch>);

impl LastBatches {
    /// Notes that a batch of `records` records has arrived.
    pub fn arrived(&mut self, stamp: ProducerStamp, records: u32) -> EarlierBatches {
        let last = self.position(stamp).map(|at| self.0.remove(at));
        let sequence = stamp.2;
        let is_first_open = sequence == 0 || last.as_ref().is_some_and(|it| it.is_first_open);
        let is_oldest = last.is_some_and(|last| {
            let starts_over = !is_sequence_after(sequence, last.stamp.2);
            starts_over || (last.is_acked && sequence == last.next_sequence)
        });
        if self.0.len() == MAX_PRODUCERS {
            self.0.remove(0);
        }
        self.0.push(LastBatch {
            stamp,
            next_sequence: sequence_after(sequence, records),
            is_acked: false,
            is_first_open,
        });
        if traps::active(Trap::FirstBatchOvertaken) {
            return EarlierBatches::Done;
        }
        if is_first_open || traps::active(Trap::ForgottenRefused) {
            EarlierBatches::FirstIsOpen
        } else if is_oldest {
            EarlierBatches::Done
        } else {
            EarlierBatches::Unknown
        }
    }

    /// Notes that the log holds the batch with this stamp.
    pub fn acked(&mut self, stamp: ProducerStamp) {
        if let Some(at) = self.position(stamp) {
            let last = &mut self.0[at];
            last.is_first_open = false;
            last.is_acked |= last.stamp == stamp;
        }
    }

    fn position(&self, (id, epoch, _): ProducerStamp) -> Option<usize> {
        self.0
            .iter()
            .position(|it| (it.stamp.0, it.stamp.1) == (id, epoch))
    }
}

#[cfg(test)]
mod tests {
    use super::EarlierBatches::*;
    use super::*;
    use seamlog_wire::ProducerId;

    fn at(sequence: i32) -> ProducerStamp {
        (ProducerId(5), 0, sequence)
    }

    #[test]
    fn a_producer_resumes_where_it_starts_over_or_right_behind_an_ack() {
        let mut last = LastBatches::default();
        let found = [7, 8, 7, 8].map(|it| last.arrived(at(it), 1));
        assert_eq!(found, [Unknown, Unknown, Done, Unknown]);
        last.acked(at(8));
        assert_eq!(last.arrived((ProducerId(6), 0, 9), 1), Unknown);
        assert_eq!(last.arrived(at(9), 1), Done);
        last.acked(at(9));
        assert_eq!(last.arrived(at(11), 1), Unknown);
    }

    #[test]
    fn no_batch_resumes_ahead_of_a_first_one_without_an_ack() {
        let mut last = LastBatches::default();
        assert_eq!(
            [0, 1, 1].map(|it| last.arrived(at(it), 1)),
            [FirstIsOpen; 3]
        );
        last.acked(at(0));
        assert_eq!(last.arrived(at(1), 1), Done);
    }
}
