//! This part of the planner runs the compactions (ADR 98). It reads the nodes, the copies and the
//! bucket.
//!
//! A tick finds the ranges that are `due`, for compaction or for the `erasure` of deleted records.
//! They queue in `turns`, and `start` plans a compaction when the nodes to run it, its compactors,
//! are free. The compactors get their order and report with their heartbeats. `finish` swaps the
//! outputs in, and `replaced` later has the inputs deleted. The `merges` of small offloaded
//! segments have a queue of their own, and then take the same steps.
//!
//! The state holds each compaction, and the compactors repeat their reports, so a new leader goes
//! on with it.

mod due;
mod erasure;
mod finish;
mod merge_choice;
mod merges;
mod replaced;
mod start;
mod turns;

pub use merge_choice::MAX_MERGE_INPUTS;

use super::rolls::roll_request;
use super::{Bucket, Context, Copies, Nodes, Outbox};
use crate::Command;
use crate::state::compaction::RunningCompaction;
use due::{Need, compacted_config, due, ready};
use merges::Merges;
use seamlog_wire::compaction::{CompactionInfo, CompactorReport, CompactorState};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::meta::RollReason;
use seamlog_wire::{Incarnation, NodeId, RangeId, Tick};
use std::collections::BTreeMap;
use turns::Turns;

/// A range is overdue when it has waited this long for a compaction or for its progress, or this
/// many compactions have failed in a row.
const OVERDUE_MS: u64 = 3_600_000;
const OVERDUE_FAILURES: u32 = 3;

#[derive(Debug)]
struct NodeReport {
    incarnation: Incarnation,
    report: CompactorReport,
    /// Since when the node has reported the same about its compaction.
    since: Tick,
}

#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The latest report of each node.
    reports: BTreeMap<NodeId, NodeReport>,
    turns: Turns,
    merges: Merges,
}

impl Compaction {
    /// Returns the latest report of the node's registered incarnation.
    fn report(&self, cx: Context<'_>, node: NodeId) -> Option<&NodeReport> {
        let known = self.reports.get(&node)?;
        (cx.meta.incarnation(node) == Some(known.incarnation)).then_some(known)
    }

    /// Returns how far `node` is with the compaction; `None` if it has not begun.
    fn compactor_state(
        &self,
        cx: Context<'_>,
        compaction: &RunningCompaction,
        node: NodeId,
    ) -> Option<&CompactorState> {
        let (id, state) = self.report(cx, node)?.report.build.as_ref()?;
        (*id == compaction.order.compaction).then_some(state)
    }

    pub fn note_report(
        &mut self,
        now: Tick,
        node: NodeId,
        incarnation: Incarnation,
        report: CompactorReport,
    ) {
        let old = self.reports.get(&node);
        let same = old.filter(|old| old.report.build == report.build);
        let known = NodeReport {
            since: same.map_or(now, |old| old.since),
            incarnation,
            report,
        };
        self.reports.insert(node, known);
    }

    pub fn forget(&mut self, node: NodeId) {
        self.reports.remove(&node);
    }

    /// Acts on the node's latest report. Returns the order for a compactor that has not begun.
    pub fn answer(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
        node: NodeId,
    ) -> Option<CopyOrder> {
        let (range, compaction) = cx.meta.compaction.built_by(node)?;
        let known = self.report(cx, node)?;
        match self.compactor_state(cx, compaction, node) {
            Some(CompactorState::Running { .. }) => None,
            Some(CompactorState::Built(_) | CompactorState::Failed(_)) => {
                self.finish_compaction(cx, nodes, copies, bucket, out, range);
                None
            }
            None => {
                let is_compactor = compaction.compactors.contains(&(node, known.incarnation));
                is_compactor.then(|| CopyOrder::Compact(compaction.order.clone()))
            }
        }
    }

    /// Queues the range if a compaction is due, or asks for the roll that must come first.
    pub fn tick(&mut self, cx: Context<'_>, out: &mut Outbox, range: RangeId) {
        match ready(cx, range).map(|due| due.need) {
            Some(Need::Roll(head)) if cx.meta.record(head).roll_requested == 0 => {
                out.propose(cx, roll_request(cx.meta, head, RollReason::Retention));
            }
            Some(Need::Compaction { .. }) => {
                let owner = cx.meta.owner_of(cx.meta.ranges[&range].topic);
                self.turns.add(cx.now, range, owner);
            }
            Some(Need::Roll(_)) | None => {}
        }
    }

    /// Ends the compactions that are finished or have failed, deletes old inputs, and starts new
    /// compactions.
    pub fn advance(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
    ) {
        for range in cx.meta.compaction.running.keys() {
            self.finish_compaction(cx, nodes, copies, bucket, out, *range);
        }
        self.delete_inputs(cx, out);
        self.merges.tick(cx, bucket);
        self.start_compactions(cx, nodes, copies, bucket, out);
    }

    /// Starts the next compactions as soon as `command` has freed some compactors.
    pub fn on_applied(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
        command: &Command,
    ) {
        use crate::CompactionStep::{Fail, Swap};
        if let Command::Compact {
            step: Swap { .. } | Fail { .. },
            range,
        } = command
        {
            self.merges.search_again(cx, bucket, *range);
            self.start_compactions(cx, nodes, copies, bucket, out);
        }
    }

    /// Describes the compaction of a range. `None` if its topic is not compacted, and no compaction
    /// is due to erase deleted records.
    pub fn describe(&self, cx: Context<'_>, range: RangeId) -> Option<CompactionInfo> {
        let all = &cx.meta.compaction;
        let due = due(cx, range);
        if due.is_none() && compacted_config(cx, range).is_none() {
            return None;
        }
        let state = all.of(range);
        let compaction = all.running.get(&range).filter(|it| !it.is_merge());
        let waits = due.as_ref().filter(|_| compaction.is_none());
        let waits = waits.map(|due| match due.need {
            _ if due.rests(cx, range) => "the range rests after its last compaction",
            Need::Roll(_) => "the head rolls first",
            Need::Compaction { .. } => self.obstacle(range),
        });
        let sizes = all.replaced_in(range).map(|id| cx.meta.record(id).bytes);
        Some(CompactionInfo {
            clean: state.clean,
            awaits_marker: state.awaits_marker,
            running: compaction.map(|compaction| self.percent_done(cx, compaction)),
            is_requested: due.as_ref().is_some_and(|due| due.is_requested),
            waits: waits.map(str::to_owned),
            failure: state.failure.as_ref().map(|it| it.why.clone()),
            failures: state.failures,
            replaced_bytes: sizes.sum(),
        })
    }

    /// Says for operators how far the range's merge is, if one runs or waits.
    pub fn describe_merge(&self, cx: Context<'_>, range: RangeId) -> Option<String> {
        let all = &cx.meta.compaction;
        let now = match all.running.get(&range).filter(|it| it.is_merge()) {
            Some(merge) => {
                let (count, percent) = (merge.inputs().count(), self.percent_done(cx, merge));
                format!("a merge of {count} segments is at {percent} %")
            }
            None => {
                let why = self.merges.turns.waiting.get(&range)?.why.as_deref();
                let why = why.unwrap_or("the nodes work on other ranges first");
                format!("a merge of small segments waits: {why}")
            }
        };
        Some(match &all.of(range).failure {
            Some(failure) => format!("{now}; the last attempt FAILED: {}", failure.why),
            None => now,
        })
    }

    fn percent_done(&self, cx: Context<'_>, compaction: &RunningCompaction) -> u8 {
        let percent = |&(node, _): &(NodeId, _)| match self.compactor_state(cx, compaction, node) {
            Some(CompactorState::Running { percent }) => *percent,
            Some(CompactorState::Built(_)) => 100,
            Some(CompactorState::Failed(_)) | None => 0,
        };
        compaction.compactors.iter().map(percent).min().unwrap_or(0)
    }

    fn obstacle(&self, range: RangeId) -> &str {
        match self.turns.waiting.get(&range).map(|it| &it.why) {
            Some(Some(why)) => why,
            Some(None) => "the nodes compact other ranges first",
            None => "metad is about to plan it",
        }
    }

    /// Returns why the range's compaction is overdue, if it is.
    pub fn overdue(&self, cx: Context<'_>, range: RangeId) -> Option<String> {
        if let Some(node) = self.stalled_compactor(cx, range) {
            return Some(format!("the compactor {node} makes no progress"));
        }
        let state = cx.meta.compaction.of(range);
        let since = self.turns.waiting.get(&range).map(|it| it.since);
        let why = if since.is_some_and(|since| cx.now >= since.after_ms(OVERDUE_MS)) {
            self.obstacle(range)
        } else {
            let fails = state.failures >= OVERDUE_FAILURES;
            &state.failure.as_ref().filter(|_| fails)?.why
        };
        let merges = cx.meta.is_merging(range) || self.merges.turns.waiting.contains_key(&range);
        match due(cx, range) {
            Some(_) => Some(why.to_owned()),
            None => merges.then(|| format!("merges of small segments keep failing: {why}")),
        }
    }

    fn stalled_compactor(&self, cx: Context<'_>, range: RangeId) -> Option<NodeId> {
        let compaction = cx.meta.compaction.running.get(&range)?;
        compaction.compactors.iter().map(|it| it.0).find(|node| {
            let is_old = |it: &NodeReport| cx.now >= it.since.after_ms(OVERDUE_MS);
            let state = self.compactor_state(cx, compaction, *node);
            matches!(state, Some(CompactorState::Running { .. }))
                && self.report(cx, *node).is_some_and(is_old)
        })
    }

    /// Returns the number of ranges that wait for their turn.
    pub fn waiting(&self) -> usize {
        self.turns.waiting.len()
    }

    /// Returns the number of ranges that wait for a merge.
    pub fn merges_waiting(&self) -> usize {
        self.merges.turns.waiting.len()
    }
}
