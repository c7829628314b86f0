//! Producers' retries. A producer that missed an ack from the old primary may resend the record to
//! any successor. The real producer table decides whether the record is a duplicate.

use super::Step;
use crate::ghost::Breach;
use crate::layout::{NEW, OLD, START, boundary, slot};
use crate::message::Records;
use seamlog_wire::{Offset, ProducerId, SegmentId};
use segd_core::table::{Claim, ProducerTable, SequenceCheck};
use segd_core::traps::Trap;

/// The name of a record that has no producer and is never retried.
pub const ANONYMOUS: u8 = 0;

/// Packs a record's identity into one byte: the old primary's restart count (0 or 1), the producer
/// (from 1) and the producer's sequence number (from 0).
pub fn record_name(restarts: u8, producer: u8, sequence: u8) -> u8 {
    restarts << 7 | producer << 4 | sequence
}

fn claim(record: u8) -> Option<Claim> {
    (record != ANONYMOUS).then(|| Claim {
        id: ProducerId(u64::from(record >> 4 & 7)),
        epoch: i16::from(record >> 7),
        base_sequence: i32::from(record & 15),
        records: 1,
    })
}

/// Counts the records of `producer` in `log`.
pub fn sent_by(producer: u8, log: &Records) -> u8 {
    let producers = log.names().iter().map(|record| record >> 4 & 7);
    producers.filter(|of| *of == producer).count() as u8
}

impl Step<'_> {
    /// Returns the records in `START..end`, from which a successor of `prior` builds its table.
    /// They come from the new segment's log if that is `prior`, and otherwise from the old
    /// segment's disks. A record that is on no disk appears as [`ANONYMOUS`].
    pub(super) fn log_below(&self, prior: SegmentId, end: Offset) -> Records {
        if prior == NEW {
            return self.state.logs[slot(NEW)].slice(0, START.until(end));
        }
        // A record that is on no disk any more has no known producer.
        let record = |offset| {
            self.state
                .copies_at(Offset(offset))
                .next()
                .unwrap_or(ANONYMOUS)
        };
        (START.0..end.0).map(record).collect()
    }

    /// Resends `record` to the successor `segment`. It appends the producer's next record, acks a
    /// duplicate from the old segment once it knows that segment to be decided, and ignores all
    /// else. Does nothing before it has begun.
    pub(super) fn retry(&mut self, record: u8, segment: SegmentId) {
        let successor = self.state.successor(segment).expect("retries go to it");
        let (Some(start), Some(claim)) = (successor.start(), claim(record)) else {
            return;
        };
        let committed = successor.committed().unwrap_or_default();
        let is_open = successor.gate().is_open();
        match self.table_of(slot(segment), start).check_sequence(&claim) {
            SequenceCheck::New => self.successor_appends(segment, record),
            // A duplicate is answered only after its original is committed (invariant R14). Records
            // in the successor itself are acked when they commit.
            SequenceCheck::Duplicate { base_offset } if base_offset < start => {
                if (is_open && base_offset < committed) || self.trap == Trap::EarlyDuplicate {
                    if !self.is_decided(OLD, boundary(start, segment)) {
                        self.breaks(Breach::EarlyRetry);
                    }
                    self.ack(base_offset, record, 0);
                }
            }
            // The producer must wait, or resend an earlier record first.
            SequenceCheck::Duplicate { .. }
            | SequenceCheck::OutOfSequence { .. }
            | SequenceCheck::Fenced { .. } => {}
        }
    }

    fn table_of(&self, slot: usize, start: Offset) -> ProducerTable {
        let mut table = ProducerTable::default();
        let is_dropped = |offset: Offset| self.trap == Trap::TableDropped && offset < start;
        for (place, record) in self.state.logs[slot].names().iter().enumerate() {
            let offset = START.plus(place as u64);
            if let Some(claim) = claim(*record).filter(|_| !is_dropped(offset)) {
                table.record(&claim, offset);
            }
        }
        table
    }
}
