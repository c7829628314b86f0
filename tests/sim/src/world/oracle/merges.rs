//! Checks each merge against the nodes' files (invariant C1), and against the times of the rolls
//! that metad has committed (C4 and H14). A failed check panics.

use crate::world::World;
use crate::world::coverage::Situation;
use crate::world::files::sealed_offsets;
use metad_core::{Command, CompactionStep, Meta};
use seamlog_wire::batch::{BatchHeader, EntryKind};
use seamlog_wire::{RangeId, SegmentId};
use std::collections::BTreeMap;

/// All times are the cluster's uptime in milliseconds, in which retention counts.
#[derive(Default)]
pub struct Merges {
    /// When each segment became the head. A merged one has the time of its first records.
    begun_ms: BTreeMap<SegmentId, u64>,
    /// When each segment was sealed. A merged one has the time of its last records.
    sealed_ms: BTreeMap<SegmentId, u64>,
    /// When each range's latest compaction was planned.
    planned_ms: BTreeMap<RangeId, u64>,
}

pub fn is_merged(meta: &Meta, id: SegmentId) -> bool {
    meta.seal_info(id).is_some_and(|it| it.is_merged)
}

impl World {
    /// Records the time in a command that metad has accepted in the state `before`.
    pub(super) fn note_times(&mut self, before: &Meta, command: &Command) {
        let times = &mut self.oracle.merges;
        if let Command::CommitRoll(roll) = command {
            let ms = roll.sealed_uptime_ms;
            times.sealed_ms.entry(roll.segment).or_insert(ms);
            times.begun_ms.entry(roll.next).or_insert(ms);
        } else if let Command::Compact { range, step } = command
            && let CompactionStep::Plan(plan) = step
            && !before.is_merging(*range)
        {
            times.planned_ms.insert(*range, plan.uptime_ms);
        }
    }

    /// Checks the swap that has turned the state `before` into the present one.
    pub(super) fn check_merge(
        &mut self,
        before: &Meta,
        range: RangeId,
        inputs: &[SegmentId],
        outputs: &[SegmentId],
    ) {
        let &[output] = outputs else {
            panic!("C1: a merge has the outputs {outputs:?}");
        };
        let new = self.entries_of(&self.meta, output);
        let old = inputs.iter().flat_map(|id| self.entries_of(before, *id));
        assert!(old.eq(new), "C1: {output} lacks the entries of {inputs:?}");
        let mut headers = new.iter().flat_map(|entry| BatchHeader::parse(entry));
        let has_gap = headers.any(|header| header.kind == EntryKind::Gap);
        self.check_span(before, range, inputs, output);

        self.reached(Situation::Merged, true);
        self.reached(Situation::MergedGap, has_gap);
        let is_again = inputs.iter().any(|id| is_merged(before, *id));
        self.reached(Situation::MergedAgain, is_again);
        let is_first = self.meta.chain(range).next() == Some(output);
        self.reached(Situation::MergedAtFront, is_first);
    }

    fn check_span(&mut self, before: &Meta, range: RangeId, inputs: &[SegmentId], id: SegmentId) {
        let offsets = |id: &SegmentId| before.segment(*id).as_ref().and_then(sealed_offsets);
        let has_records = |id: &&SegmentId| offsets(id).is_some_and(|it| !it.is_empty());
        let filled = Vec::from_iter(inputs.iter().filter(has_records));
        let times = &mut self.oracle.merges;
        let begun_ms = times.begun_ms[filled[0]];
        let sealed_ms = times.sealed_ms[filled[filled.len() - 1]];
        let counted_ms = self.meta.seal_info(id).map(|it| it.sealed_uptime_ms);
        assert!(
            counted_ms == Some(sealed_ms),
            "H14: the age of {id} counts from {counted_ms:?}, and it has records of {sealed_ms}"
        );
        let span_ms = sealed_ms - begun_ms;
        let age_ms = times.planned_ms[&range].saturating_sub(sealed_ms);
        assert!(
            10 * span_ms <= age_ms,
            "C4: {id} spans {span_ms} ms at the age of {age_ms} ms"
        );
        times.begun_ms.insert(id, begun_ms);
        times.sealed_ms.insert(id, sealed_ms);
    }
}
