//! Applies the commands that request a roll, record its decision and store its measurements.
//!
//! Rolls are recorded in chain order, and a recorded decision never changes (invariants R3 and R5).

use super::{CommandResult, Meta};
use crate::{Outcome, Refusal, RollBy, RollDecision, RollRecord};
use seamlog_wire::meta::{BeginRight, RollReason};
use seamlog_wire::report::GateStats;
use seamlog_wire::roll::RollPause;
use seamlog_wire::{Epoch, Offset, SegmentId, TraceContext};

/// All ranges together keep about this many roll records, and each at least [`MIN_ROLL_RECORDS`].
pub(super) const CLUSTER_ROLL_RECORDS: usize = 1 << 17;
const MIN_ROLL_RECORDS: usize = 8;

impl Meta {
    /// Checks that the segment is its range's head, and returns its start offset.
    pub(super) fn check_is_head(&self, id: SegmentId) -> Result<Offset, Refusal> {
        let segment = self.try_record(id)?;
        let refusal = || match segment.state.decision() {
            Some(decision) => Refusal::Decided(id, decision),
            None if segment.state.is_candidate() => Refusal::NotInChain(id),
            None => self.wrong_state(id),
        };
        segment.open_start().ok_or_else(refusal)
    }

    /// Seals the head, makes its successor the new head, reclaims the other candidates, and adds
    /// the roll to the range's history. The successor must be a ready candidate that `roll.by` may
    /// choose. Repeating the recorded decision succeeds; any other is refused.
    pub(super) fn commit_roll(&mut self, roll: &RollDecision) -> CommandResult {
        let (segment, end, next) = (roll.segment, roll.end, roll.next);
        let old = self.try_record(segment)?;
        if old.state.decision() == Some(roll.decision()) {
            return Ok(Outcome::Done);
        }
        let start = self.check_is_head(segment)?;
        if end < start {
            return Err(Refusal::EndBelowStart { start, end });
        }
        let new = self.try_record(next)?;
        if new.prior != Some(segment) {
            return Err(Refusal::NotACandidate { segment, next });
        }
        if !new.state.is_candidate() {
            return Err(self.wrong_state(next));
        }
        if !may_choose(roll.by, new.begin_right, old.epoch()) {
            return Err(Refusal::NoBeginRight(next));
        }
        // If its headers never reached a disk, no replica could answer a recovery of the new head.
        if !new.is_ready() {
            return Err(Refusal::NotReady(next));
        }

        let record = RollRecord {
            range: old.range,
            segment,
            next,
            start,
            end,
            by_recovery: roll.by != RollBy::Planned,
            stats: *roll.stats,
            opening: new.opening,
            ready_us: roll.ready_us,
            record_us: 0,
            gate: new.gate,
            recovery: roll.recovery.as_deref().copied(),
            pause: None,
        };
        self.seal(roll);
        self.make_head(next, end);
        let share = (CLUSTER_ROLL_RECORDS / self.ranges.len()).max(MIN_ROLL_RECORDS);
        let limit = share.min(self.limits.history as usize);
        self.range_mut(record.range).history.push(record, limit);
        Ok(Outcome::Done)
    }

    /// Raises the head's count of roll requests by one, if the count is `given`. `trace` is used
    /// only if the roll has no trace yet. A count of `given + 1` means a repetition, which succeeds
    /// without effect.
    pub(super) fn request_roll(
        &mut self,
        id: SegmentId,
        given: u32,
        reason: RollReason,
        trace: Option<TraceContext>,
    ) -> CommandResult {
        let segment = self.try_record(id)?;
        let current = segment.roll_requested;
        if current == given.wrapping_add(1) {
            return Ok(Outcome::Done);
        }
        segment.open_start().ok_or_else(|| self.wrong_state(id))?;
        if current != given {
            return Err(Refusal::StaleRollRequest { current, given });
        }
        let segment = self.change(id);
        segment.roll_requested = given.wrapping_add(1);
        segment.roll_reason = Some(reason);
        segment.trace = segment.trace.or(trace);
        Ok(Outcome::Done)
    }

    /// Stores how long segment `id` waited for the old segment's end to be decided: in the record
    /// of the roll into `id`, or in the segment if there is no such record. Refuses an unknown
    /// segment.
    pub(super) fn gate_opened(&mut self, id: SegmentId, gate: GateStats) -> CommandResult {
        match self.roll_into(id)? {
            Some(roll) => roll.gate = gate,
            None => self.record_mut(id).gate = gate,
        }
        Ok(Outcome::Done)
    }

    /// Stores how long the roll into `id` took to commit, if the history still has that roll.
    /// Refuses an unknown segment.
    pub(super) fn roll_recorded(&mut self, id: SegmentId, record_us: u64) -> CommandResult {
        if let Some(roll) = self.roll_into(id)? {
            roll.record_us = record_us;
        }
        Ok(Outcome::Done)
    }

    /// Stores the measurements of many rolls. Skips the segments that were removed meanwhile.
    pub(super) fn record_timings(
        &mut self,
        gates: &[(SegmentId, GateStats)],
        commits_us: &[(SegmentId, u64)],
        pauses: &[(SegmentId, RollPause)],
    ) -> CommandResult {
        for &(id, gate) in gates {
            if self.segments.contains_key(&id) {
                self.gate_opened(id, gate)?;
            }
        }
        for &(id, record_us) in commits_us {
            if self.segments.contains_key(&id) {
                self.roll_recorded(id, record_us)?;
            }
        }
        for &(id, pause) in pauses {
            if let Ok(Some(roll)) = self.roll_into(id) {
                roll.pause = Some(pause.longer(roll.pause));
            }
        }
        Ok(Outcome::Done)
    }

    fn roll_into(&mut self, next: SegmentId) -> Result<Option<&mut RollRecord>, Refusal> {
        let history = &mut self.range_mut(self.try_record(next)?.range).history;
        Ok(history.get_mut(next))
    }
}

/// A primary may choose only its own candidates. An agent may choose its own, or the primary's
/// candidate that it found in a seal entry (invariant R13).
fn may_choose(by: RollBy, right: BeginRight, current: Epoch) -> bool {
    match by {
        RollBy::Planned => right == BeginRight::Primary,
        RollBy::Recovery(epoch) => {
            let was_appointed = Epoch::PRIMARY < epoch && epoch <= current;
            was_appointed && (right == BeginRight::Primary || right.epoch() == Some(epoch))
        }
    }
}
