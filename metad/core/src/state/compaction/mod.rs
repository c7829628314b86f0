//! What the state knows about compaction (ADR 98): how far each range is compacted, the running
//! compactions, and the segments that compactions have replaced.
//!
//! A compaction replaces the sealed segments at the front of a chain, its inputs, with new ones,
//! its outputs. The *swap* is the command that exchanges them. An output is off the chain until the
//! swap, and an input after it. No new read goes to a segment that is off the chain, and nobody
//! repairs it. A `merge` is a compaction that removes nothing, and whose inputs lie anywhere.

mod merge;
mod plan;
mod swap;

pub use plan::CompactionPlan;

use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::bucket::Object;
use seamlog_wire::compaction::{CompactionInput, CompactionOrder, CompactionResult};
use seamlog_wire::{Incarnation, NodeId, Offset, RangeId, SegmentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a [`Command::Compact`](crate::Command::Compact) does to its range. `compaction` is the id
/// of the compaction's first output, and `uptime_ms` is the cluster's uptime at the proposal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CompactionStep {
    /// Starts a compaction, and creates its outputs off the chain.
    Plan(CompactionPlan),
    /// Puts the outputs in the place of the inputs. All compactors have reported `built`. metad
    /// refuses it if the topic's settings, an input or a compactor has changed since the plan.
    Swap {
        #[serde(rename = "pass")]
        compaction: SegmentId,
        built: CompactionResult,
        uptime_ms: u64,
        /// The object of each output. A range that has objects needs them, or a restore would lose
        /// all that the inputs have kept.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        objects: Vec<Object>,
    },
    /// Ends the compaction without a swap, and reclaims its outputs.
    Fail {
        #[serde(rename = "pass")]
        compaction: SegmentId,
        failure: CompactionFailure,
        uptime_ms: u64,
    },
    /// Reclaims the inputs of the swaps up to this version of the state. Most nodes have a backup
    /// of that version or a later one (invariant C3).
    DeleteInputs { through_version: u64 },
}

/// Why a compaction has ended without a swap.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionFailure {
    pub why: String,
    /// The compactor (a node that builds the outputs) at fault, if one is. The next compaction
    /// avoids it.
    pub node: Option<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Compaction {
    /// The ranges that have had a compaction or a request.
    ranges: BTreeMap<RangeId, CompactedRange>,
    #[serde(rename = "passes")]
    pub running: BTreeMap<RangeId, RunningCompaction>,
    /// Each range's swaps whose inputs are not reclaimed yet, oldest first.
    pub replaced: BTreeMap<RangeId, Vec<Replaced>>,
}

/// The inputs of one swap.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Replaced {
    /// The version of the state that the swap made.
    pub version: u64,
    /// The cluster's uptime at the swap.
    pub uptime_ms: u64,
    pub inputs: Vec<SegmentId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct CompactedRange {
    /// The chain has at most one record of each key below this offset.
    pub clean: Offset,
    /// The outputs lack the marker of a transaction that begins at `clean`.
    #[serde(default)]
    pub awaits_marker: bool,
    /// The tombstones below this offset have expired.
    pub horizon: Offset,
    /// The clean offset and the uptime of each swap that kept new tombstones above `horizon`.
    pub tombstones: Vec<(Offset, u64)>,
    /// The offset below which the outputs of the last swap have no records, and the uptime at the
    /// plan of that compaction.
    pub erased: (Offset, u64),
    /// The head at the latest request for compaction.
    pub requested: Option<SegmentId>,
    /// The request covers the offsets below this one, and the rest of the segment `requested`.
    pub requested_end: Offset,
    /// The next compaction starts at this uptime at the earliest.
    pub rests_until_ms: u64,
    /// Number of compactions that have failed since the last swap.
    pub failures: u32,
    /// Why the latest of them failed.
    pub failure: Option<CompactionFailure>,
}

impl CompactedRange {
    fn cut(&mut self, end: Offset) {
        self.awaits_marker &= self.clean < end;
        let marks = self.tombstones.iter_mut().map(|(below, _)| below);
        for offset in marks.chain([&mut self.clean, &mut self.horizon, &mut self.erased.0]) {
            *offset = end.min(*offset);
        }
        self.tombstones.retain(|(below, _)| *below > self.horizon);
    }
}

static NEVER_COMPACTED: CompactedRange = CompactedRange {
    clean: Offset(0),
    awaits_marker: false,
    horizon: Offset(0),
    tombstones: Vec::new(),
    erased: (Offset(0), 0),
    requested: None,
    requested_end: Offset(0),
    rests_until_ms: 0,
    failures: 0,
    failure: None,
};

/// A running compaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct RunningCompaction {
    /// What each compactor must do.
    pub order: CompactionOrder,
    #[serde(rename = "builders")]
    pub compactors: Vec<(NodeId, Incarnation)>,
    /// The cluster's uptime at the plan.
    pub began_ms: u64,
    /// Set for a merge: the segment before its inputs. Retention may have trimmed it since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merges_after: Option<SegmentId>,
}

impl RunningCompaction {
    pub fn is_merge(&self) -> bool {
        self.merges_after.is_some()
    }

    pub fn inputs(&self) -> impl Iterator<Item = &CompactionInput> {
        self.order.outputs.iter().flat_map(|(_, inputs)| inputs)
    }

    pub fn outputs(&self) -> impl Iterator<Item = SegmentId> {
        self.order.outputs.iter().map(|(id, _)| *id)
    }
}

impl Compaction {
    /// Returns whether a snapshot can leave this out, so that release 0.2 reads the same state.
    pub(super) fn is_unused(&self) -> bool {
        self.ranges.is_empty() && self.running.is_empty() && self.replaced.is_empty()
    }

    pub fn of(&self, range: RangeId) -> &CompactedRange {
        self.ranges.get(&range).unwrap_or(&NEVER_COMPACTED)
    }

    /// Returns the compaction that `node` runs, and its range.
    pub fn built_by(&self, node: NodeId) -> Option<(RangeId, &RunningCompaction)> {
        let mut running = self.running.iter().map(|(range, it)| (*range, it));
        running.find(|(_, it)| it.compactors.iter().any(|(id, _)| *id == node))
    }

    /// Iterates over the segments that the swaps of `range` have replaced, and nodes still keep.
    pub fn replaced_in(&self, range: RangeId) -> impl Iterator<Item = SegmentId> {
        let swaps = self.replaced.get(&range).into_iter().flatten();
        swaps.flat_map(|swap| &swap.inputs).copied()
    }

    /// Iterates over all segments that are off the chain and not being deleted.
    pub(super) fn off_chain(&self) -> impl Iterator<Item = SegmentId> {
        let replaced = self.replaced.keys().flat_map(|id| self.replaced_in(*id));
        replaced.chain(self.running.values().flat_map(RunningCompaction::outputs))
    }
}

impl Meta {
    /// Returns the offset below which the range has at most one record of each key.
    pub fn clean_offset(&self, range: RangeId) -> Offset {
        self.compaction.of(range).clean
    }

    /// Returns whether a merge runs in the range.
    pub fn is_merging(&self, range: RangeId) -> bool {
        let running = self.compaction.running.get(&range);
        running.is_some_and(RunningCompaction::is_merge)
    }

    pub(super) fn compact(&mut self, range: RangeId, step: &CompactionStep) -> CommandResult {
        self.live_config(range)?;
        match step {
            CompactionStep::Plan(plan) => self.plan_compaction(range, plan),
            CompactionStep::Swap {
                compaction,
                built,
                uptime_ms,
                objects,
            } => self.swap(range, *compaction, (built, objects), *uptime_ms),
            CompactionStep::Fail {
                compaction,
                failure,
                uptime_ms,
            } => self.fail_compaction(range, *compaction, failure, *uptime_ms),
            CompactionStep::DeleteInputs { through_version } => {
                self.delete_inputs(range, *through_version);
                Ok(Outcome::Done)
            }
        }
    }

    /// Records that each range must be compacted through this segment of it.
    pub(super) fn request_compaction(&mut self, heads: &[(RangeId, SegmentId)]) -> CommandResult {
        for (range, _) in heads {
            self.live_config(*range)?;
        }
        for &(range, head) in heads {
            let requested = &mut self.compaction.ranges.entry(range).or_default().requested;
            *requested = Some(head).max(*requested);
            self.note_requested_end(range);
        }
        Ok(Outcome::Done)
    }

    /// Remembers how far the requested segment is known to reach, because a swap replaces it.
    fn note_requested_end(&mut self, range: RangeId) {
        let state = self.compaction.ranges.entry(range).or_default();
        if let Some(segment) = state.requested.and_then(|id| self.segments.get(&id)) {
            let end = segment.state.decision().map(|it| it.end);
            let end = end.or(segment.state.start()).unwrap_or_default();
            state.requested_end = state.requested_end.max(end);
        }
    }

    /// Reclaims the off-chain segments of a range whose topic is deleted, and forgets its state.
    pub(super) fn forget_compaction(&mut self, range: RangeId) {
        self.drop_compaction(range);
        self.delete_inputs(range, u64::MAX);
        self.compaction.ranges.remove(&range);
    }

    /// Lowers what the range knows of its compactions to `end`, where a restore has cut its chain.
    pub(super) fn cut_compaction(&mut self, range: RangeId, end: Offset) {
        if let Some(state) = self.compaction.ranges.get_mut(&range) {
            state.cut(end);
        }
    }

    /// Ends the range's compaction, if it has one, and reclaims its outputs.
    pub(super) fn drop_compaction(&mut self, range: RangeId) -> Option<RunningCompaction> {
        let compaction = self.compaction.running.remove(&range)?;
        self.reclaim_trees(compaction.outputs().collect());
        Some(compaction)
    }

    fn delete_inputs(&mut self, range: RangeId, through_version: u64) {
        let mut swaps = self.compaction.replaced.remove(&range).unwrap_or_default();
        for swap in swaps.extract_if(.., |swap| swap.version <= through_version) {
            self.reclaim_trees(swap.inputs);
        }
        if !swaps.is_empty() {
            self.compaction.replaced.insert(range, swaps);
        }
    }
}

/// A clean offset beyond the cut once made the leader propose a swap that the state always refused.
#[test]
fn a_cut_between_two_outputs_leaves_no_offset_beyond_it() {
    let with = |clean, awaits_marker| CompactedRange {
        clean: Offset(clean),
        awaits_marker,
        horizon: Offset(3),
        tombstones: vec![(Offset(5), 1), (Offset(clean), 2)],
        ..CompactedRange::default()
    };
    let mut state = with(20, true);
    state.cut(Offset(30));
    assert_eq!(state, with(20, true));
    state.cut(Offset(10));
    assert_eq!(state, with(10, false));
}
