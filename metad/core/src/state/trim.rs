//! Applies `DeleteRecords` and `Trim`. `Trim` both raises the log start and has replicas delete the
//! segments below it, so no reader is sent to deleted data.
//!
//! The newest sealed segment that keeps the producer table, and everything after it, cannot be
//! trimmed: a new primary may need that table from that segment's replicas.

use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::meta::SegmentState;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Offset, RangeId, SegmentId};

impl Meta {
    /// Raises the ranges' floors, the offsets below which clients have deleted the records. The
    /// planner later trims the segments that lie below them.
    pub(super) fn delete_records(&mut self, starts: &[(RangeId, Offset)]) -> CommandResult {
        for (range, _) in starts {
            self.live_config(*range)?;
        }
        for &(range, start) in starts {
            if start > self.ranges[&range].log_start() {
                self.range_mut(range).floor = Some(start);
                self.changed.floors.insert(range);
            }
        }
        Ok(Outcome::Done)
    }

    /// Trims the segments from `first`, which must be the range's oldest, up to but excluding
    /// `keep`. Succeeds without effect if `keep` is the oldest already.
    pub(super) fn trim(
        &mut self,
        range: RangeId,
        first: SegmentId,
        keep: SegmentId,
    ) -> CommandResult {
        self.live_config(range)?;
        let record = &self.ranges[&range];
        if record.first == Some(keep) {
            return Ok(Outcome::Done);
        }
        if record.first != Some(first) {
            return Err(Refusal::WrongFirst { range, first });
        }
        let refusal = |why| Refusal::NotTrimmable { keep, why };
        // If `keep` is not in the chain, this is the whole chain, and the next check refuses.
        let trimmed: Vec<_> = self.chain(range).take_while(|id| *id != keep).collect();
        if record.last_filled.is_none_or(|id| trimmed.contains(&id)) {
            return Err(refusal("one sealed segment with records must stay"));
        }
        let log_start = self.record(keep).state.start();
        let log_start = log_start.expect("every segment of the chain has a start");

        let trimmed_bytes: u64 = trimmed.iter().map(|id| self.record(*id).bytes).sum();
        let record = self.range_mut(range);
        assert!(
            record.start <= log_start,
            "the log start of {range} moves back: {record:?}"
        );
        record.first = Some(keep);
        if !traps::active(Trap::TrimBeforeStart) {
            record.start = log_start;
        }
        record.sealed_bytes -= trimmed_bytes;
        record.last_uploaded.take_if(|id| trimmed.contains(id));
        for id in trimmed {
            if let SegmentState::Sealed { start, end, next } = self.record(id).state {
                let state = SegmentState::Trimmed {
                    start,
                    end,
                    next,
                    log_start,
                };
                self.discard(id, state);
            }
        }
        Ok(Outcome::Done)
    }
}
