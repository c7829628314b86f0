//! Says which segments a merge may take (ADR 128). The planner decides which are worth it.
//!
//! A merge copies neighbours in the middle of a chain into one segment. The segment before them
//! keeps its seal, so no node's file contradicts metad, and gets a second link to the output.

use super::CompactionPlan;
use crate::state::Meta;
use crate::state::records::SegmentRecord;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::{RangeId, SegmentId};

impl Meta {
    /// Returns whether the range's topic offloads its segments, and no compaction rewrites them.
    pub(crate) fn allows_merges(&self, range: RangeId) -> bool {
        let config = self.live_config(range);
        self.format_level().number >= LEVEL_OF_0_4
            && config.is_ok_and(|it| it.offloads() && !it.is_compacted())
    }

    /// Iterates over the segments after `before`, as far as a merge may take each.
    pub(crate) fn mergeable_after(
        &self,
        before: &SegmentRecord,
    ) -> impl Iterator<Item = (SegmentId, &SegmentRecord)> {
        // After a restore, even the segment with the producer table has no holders.
        let kept = self.ranges[&before.range].last_filled;
        let entry = |id| (id, self.record(id));
        let first = before.next_in_chain().map(entry);
        let later = std::iter::successors(first, move |it| it.1.next_in_chain().map(entry));
        later.take_while(move |(id, segment)| {
            // A node may have records that an accepted loss gave up, and only an operator deletes
            // those.
            let has_loss = !segment.holes.is_empty() || segment.last_records_given_up();
            segment.holders().is_empty()
                && segment.has_good_object()
                && !segment.is_compacted()
                && !has_loss
                && Some(*id) != kept
        })
    }

    /// Returns whether the plan has one output, whose inputs follow `before` and may be merged.
    pub(super) fn fits_merge(
        &self,
        range: RangeId,
        before: SegmentId,
        plan: &CompactionPlan,
    ) -> bool {
        let before = self.sealed(before).filter(|it| it.range == range);
        let (Some(before), [inputs]) = (before, &plan.inputs[..]) else {
            return false;
        };
        let later = self.mergeable_after(before).map(|(id, _)| id);
        self.allows_merges(range) && later.take(inputs.len()).eq(inputs.iter().copied())
    }
}
