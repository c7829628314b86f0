//! Applies the two commands that end a compaction: its failure, or its *swap*, which puts the new
//! segments (outputs) into the chain in place of the old ones (inputs).
//!
//! A swap leaves the log start where it is, and deletes nothing (invariant C3).

use super::{CompactedRange, CompactionFailure, Replaced, RunningCompaction};
use crate::state::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::bucket::Object;
use seamlog_wire::compaction::CompactionResult;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{RangeId, SegmentId, backoff};

/// A range remembers this many swaps that kept new tombstones.
const MAX_TOMBSTONE_MARKS: usize = 16;
/// The pause after a failed compaction doubles from the first of these times to the second.
const RETRY_MS: (u64, u64) = (1_000, 600_000);

impl Meta {
    /// Returns why the range's running compaction can never be swapped in, if it cannot.
    pub(crate) fn compaction_obstacle(&self, range: RangeId) -> Option<CompactionFailure> {
        let compaction = self.compaction.running.get(&range)?;
        let failure = |why, node| Some(CompactionFailure { why, node });
        let output = self.record(compaction.order.compaction);
        if output.config_index != self.config_index(output.topic) {
            return failure("the topic's settings changed".to_owned(), None);
        }
        let mut inputs = compaction.inputs();
        if let Some(input) = inputs.find(|it| self.as_input(it.segment).as_ref() != Some(it)) {
            let why = format!("retention or an accepted loss changed {}", input.segment);
            return failure(why, None);
        }
        compaction
            .compactors
            .iter()
            .find_map(|&(node, incarnation)| {
                if self.check_alive(node, incarnation).is_err() {
                    failure(format!("the compactor {node} stopped"), Some(node))
                } else if self.is_departing(node) {
                    let why = format!("the compactor {node} is leaving or reserved");
                    failure(why, Some(node))
                } else {
                    None
                }
            })
    }

    /// Moves the outputs into the chain and the inputs off it. A repetition succeeds.
    pub(super) fn swap(
        &mut self,
        range: RangeId,
        id: SegmentId,
        (built, objects): (&CompactionResult, &[Object]),
        uptime_ms: u64,
    ) -> CommandResult {
        if self.ranges[&range].first == Some(id) || self.sealed(id).is_some_and(|it| it.is_merged) {
            return Ok(Outcome::Done);
        }
        let compaction = self.compaction.running.get(&range);
        let compaction = compaction.filter(|compaction| {
            compaction.order.compaction == id && self.compaction_obstacle(range).is_none()
        });
        let compaction = compaction.ok_or(Refusal::StaleCompaction(
            "the compaction has ended, or must fail",
        ))?;
        let last = compaction.outputs().last().map(|id| &self.record(id).state);
        let end = last.and_then(|state| state.decision()).map(|it| it.end);
        let needs_objects =
            self.ranges[&range].last_uploaded.is_some() && !traps::active(Trap::SwapBeforeUpload);
        if built.outputs.len() != compaction.order.outputs.len()
            || (needs_objects && objects.len() != built.outputs.len())
            || built.clean < compaction.order.rules.clean
            || Some(built.clean) > end
        {
            return Err(Refusal::StaleCompaction(
                "the result does not fit the compaction",
            ));
        }

        let compaction = self.compaction.running.remove(&range).expect("found above");
        let inputs = Vec::from_iter(compaction.inputs().map(|input| input.segment));
        let mut sealed_bytes = self.ranges[&range].sealed_bytes;
        for &input in &inputs {
            self.holdings.remove(&self.segments[&input]);
            let segment = self.change(input);
            segment.off_chain = true;
            sealed_bytes -= segment.bytes;
        }
        for (output, &(digest, bytes)) in compaction.outputs().zip(&built.outputs) {
            let segment = self.change(output);
            (segment.off_chain, segment.digest, segment.bytes) = (false, Some(digest), bytes);
            self.holdings.add(&self.segments[&output]);
            sealed_bytes += bytes;
        }
        self.range_mut(range).sealed_bytes = sealed_bytes;
        let before = compaction.merges_after;
        match before.filter(|it| self.sealed(*it).is_some()) {
            Some(before) => self.change(before).merged_next = Some(id),
            None => self.range_mut(range).first = Some(id),
        }
        self.swap_objects(range, &Vec::from_iter(compaction.outputs()), objects);
        let swaps = self.compaction.replaced.entry(range).or_default();
        swaps.push(Replaced {
            version: self.version,
            uptime_ms,
            inputs,
        });

        // Without this, the next leader could continue from an uptime before the swap.
        self.uptime_ms = self.uptime_ms.max(uptime_ms);
        if !compaction.is_merge() {
            self.note_compacted(range, &compaction, built, uptime_ms);
        }
        if let Some(state) = self.compaction.ranges.get_mut(&range) {
            (state.failures, state.failure) = (0, None);
        }
        Ok(Outcome::Done)
    }

    /// Records what a compaction has removed, and lets the range rest.
    fn note_compacted(
        &mut self,
        range: RangeId,
        compaction: &RunningCompaction,
        built: &CompactionResult,
        uptime_ms: u64,
    ) {
        self.note_requested_end(range);
        let state = self.compaction.ranges.entry(range).or_default();
        state.clean = built.clean;
        state.awaits_marker = built.awaits_marker;
        state.erased = (
            compaction.order.rules.floor.min(built.clean),
            compaction.began_ms,
        );
        state.horizon = state.horizon.max(compaction.order.rules.horizon);
        state.tombstones.retain(|(below, _)| *below > state.horizon);
        if built.has_new_tombstones {
            state.note_tombstones(self.uptime_ms);
        }
        state.rests_until_ms = uptime_ms + uptime_ms.saturating_sub(compaction.began_ms);
    }

    /// Ends the compaction and reclaims its outputs. Succeeds without effect if it has ended
    /// already.
    pub(super) fn fail_compaction(
        &mut self,
        range: RangeId,
        id: SegmentId,
        failure: &CompactionFailure,
        uptime_ms: u64,
    ) -> CommandResult {
        let running = self
            .compaction
            .running
            .get(&range)
            .map(|it| it.order.compaction);
        if running == Some(id)
            && let Some(compaction) = self.drop_compaction(range)
        {
            self.uptime_ms = self.uptime_ms.max(uptime_ms);
            let state = self.compaction.ranges.entry(range).or_default();
            let rest_ms = backoff(RETRY_MS.0, RETRY_MS.1, state.failures);
            state.rests_until_ms =
                uptime_ms + uptime_ms.saturating_sub(compaction.began_ms).max(rest_ms);
            state.failures = state.failures.saturating_add(1);
            state.failure = Some(failure.clone());
        }
        Ok(Outcome::Done)
    }
}

impl CompactedRange {
    /// Starts the retention of the new tombstones below `clean`. If the list is full, the mark with
    /// the closest neighbours goes. Its tombstones then expire with the next mark, and none early.
    fn note_tombstones(&mut self, uptime_ms: u64) {
        let marks = &mut self.tombstones;
        marks.push((self.clean, uptime_ms));
        if marks.len() > MAX_TOMBSTONE_MARKS
            && let Some(at) =
                (1..marks.len() - 1).min_by_key(|at| marks[at + 1].1 - marks[at - 1].1)
        {
            marks.remove(at);
        }
    }
}

#[test]
fn the_marks_of_frequent_compactions_stay_spread_over_time() {
    let mut range = CompactedRange::default();
    (0..1000).for_each(|uptime_ms| range.note_tombstones(uptime_ms));
    let mut gaps = range.tombstones.windows(2).map(|two| two[1].1 - two[0].1);
    assert!(gaps.all(|gap_ms| gap_ms <= 150), "{range:?}");
}
