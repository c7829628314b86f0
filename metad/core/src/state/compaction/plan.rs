//! Applies the command that starts a compaction.
//!
//! The inputs begin at the front of the chain, unless they are those of a merge. They end before
//! the segment that keeps the producer table.

use super::RunningCompaction;
use crate::state::records::SegmentRecord;
use crate::state::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::compaction::{CompactionInput, CompactionOrder, CompactionRules};
use seamlog_wire::meta::{BeginRight, SegmentState};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId, Offset, RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// The leader's choices for a compaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionPlan {
    /// The inputs of each output, in offset order.
    pub inputs: Vec<Vec<SegmentId>>,
    /// The nodes that build the outputs and then hold them, as many as the topic has replicas.
    #[serde(rename = "builders")]
    pub compactors: Vec<(NodeId, Incarnation)>,
    /// The most keys for which each compactor has memory; 0 if the compaction only erases deleted
    /// records.
    pub max_keys: u64,
    /// The tombstones below this offset have expired.
    pub horizon: Offset,
    /// The version of the topic's settings by which the leader has planned.
    pub config_index: u32,
    /// The cluster's uptime at the proposal.
    pub uptime_ms: u64,
    /// Makes the compaction a merge of the segments after this one, which ignores `max_keys` and
    /// `horizon`. It needs format level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merges_after: Option<SegmentId>,
}

impl Meta {
    /// Starts a compaction. A repetition succeeds without effect.
    pub(super) fn plan_compaction(
        &mut self,
        range: RangeId,
        plan: &CompactionPlan,
    ) -> CommandResult {
        if let Some(compaction) = self.compaction.running.get(&range) {
            let is_same =
                (&compaction.compactors, compaction.began_ms) == (&plan.compactors, plan.uptime_ms);
            let refusal = Refusal::StaleCompaction("another compaction is running");
            return is_same.then_some(Outcome::Done).ok_or(refusal);
        }
        let compactors = Vec::from_iter(plan.compactors.iter().map(|(node, _)| *node));
        let config = self.live_config(range)?;
        self.check_replicas(&compactors, config, compactors.len())?;
        self.check_plan(range, plan)
            .map_err(Refusal::StaleCompaction)?;

        let ids = Vec::from_iter(plan.inputs.iter().map(|_| self.allocate_id()));
        let mut outputs = Vec::new();
        for (index, (&id, inputs)) in ids.iter().zip(&plan.inputs).enumerate() {
            let next = ids.get(index + 1).copied();
            let mut output = self.new_output(range, inputs, next, &compactors);
            output.is_merged = plan.merges_after.is_some();
            if output.is_merged && traps::active(Trap::MergeAgesByOldest) {
                output.sealed_uptime_ms = self.record(inputs[0]).sealed_uptime_ms;
            }
            self.segments.insert(id, output);
            self.changed.segments.insert(id, None);
            let inputs = inputs.iter().filter_map(|input| self.as_input(*input));
            outputs.push((id, inputs.collect()));
        }
        let compaction = RunningCompaction {
            order: CompactionOrder {
                compaction: ids[0],
                rules: self.rules_of(range, plan),
                outputs,
            },
            compactors: plan.compactors.clone(),
            began_ms: plan.uptime_ms,
            merges_after: plan.merges_after,
        };
        self.compaction.running.insert(range, compaction);
        Ok(Outcome::Done)
    }

    fn rules_of(&self, range: RangeId, plan: &CompactionPlan) -> CompactionRules {
        match plan.merges_after {
            Some(_) if traps::active(Trap::MergeErases) => {
                let first = self.record(plan.inputs[0][0]).state.decision();
                CompactionRules {
                    floor: first.map(|it| it.end).unwrap_or_default(),
                    ..CompactionRules::KEEP_ALL
                }
            }
            Some(_) => CompactionRules::KEEP_ALL,
            None => CompactionRules {
                floor: self.ranges[&range].log_start(),
                clean: self.clean_offset(range),
                horizon: plan.horizon,
                max_keys: plan.max_keys,
            },
        }
    }

    /// Returns whether the inputs are the front of the chain, with all outputs of the compaction
    /// before.
    fn fits_front(&self, range: RangeId, plan: &CompactionPlan) -> bool {
        let kept = self.ranges[&range].last_filled;
        let mut chain = self.chain(range);
        let is_next =
            |id: &SegmentId| chain.next() == Some(*id) && kept.is_some_and(|kept| kept != *id);
        let is_front = plan.inputs.iter().flatten().all(is_next);
        let rest = chain.next();
        is_front && rest.is_some_and(|id| !self.record(id).is_compacted())
    }

    fn check_plan(&self, range: RangeId, plan: &CompactionPlan) -> Result<(), &'static str> {
        let require = |holds: bool, otherwise| holds.then_some(()).ok_or(otherwise);
        let record = &self.ranges[&range];
        let is_current = plan.config_index == self.config_index(record.topic);
        require(is_current, "the topic's settings have changed")?;

        let fits = match plan.merges_after {
            Some(before) => self.fits_merge(range, before, plan),
            None => self.fits_front(range, plan),
        };
        require(fits, "the chain has changed")?;

        let has_offsets = |ids: &Vec<_>| ids.iter().any(|id| self.record(*id).has_sealed_records());
        let is_valid = !plan.inputs.is_empty()
            && plan.inputs.iter().all(has_offsets)
            && plan
                .inputs
                .iter()
                .flatten()
                .all(|id| self.digest(*id).is_some())
            && plan.horizon <= self.clean_offset(range);
        require(is_valid, "the plan is invalid")?;

        let is_free = |&(node, incarnation): &(NodeId, Incarnation)| {
            self.check_alive(node, incarnation).is_ok()
                && !self.is_departing(node)
                && self.compaction.built_by(node).is_none()
        };
        require(
            plan.compactors.iter().all(is_free),
            "a compactor is not free",
        )
    }

    /// Describes a segment for the compactors. `None` unless it is sealed in a chain, with a
    /// digest.
    pub(super) fn as_input(&self, segment: SegmentId) -> Option<CompactionInput> {
        Some(CompactionInput {
            segment,
            digest: self.digest(segment)?,
            holes: self.holes(segment),
        })
    }

    /// Returns the record of an output that covers `inputs`. `next` is the output after it, if
    /// there is one. The output is as old as its newest records, so retention deletes none early.
    fn new_output(
        &self,
        range: RangeId,
        inputs: &[SegmentId],
        next: Option<SegmentId>,
        compactors: &[NodeId],
    ) -> SegmentRecord {
        const CHECKED: &str = "an output has sealed inputs with records";
        let mut records = inputs.iter().map(|id| self.record(*id));
        let start = records
            .clone()
            .find_map(|it| it.state.start())
            .expect(CHECKED);
        let last = records.clone().next_back().expect(CHECKED);
        let newest = records.rfind(|it| it.has_sealed_records()).expect(CHECKED);
        SegmentRecord {
            state: SegmentState::Sealed {
                start,
                end: last.state.decision().expect(CHECKED).end,
                next: next.or(last.next_in_chain()).expect(CHECKED),
            },
            chosen: true,
            is_output: true,
            off_chain: true,
            sealed_at_ms: newest.sealed_at_ms,
            sealed_uptime_ms: newest.sealed_uptime_ms,
            ..self.new_record(range, None, 1, compactors.to_vec(), BeginRight::Root)
        }
    }
}
