//! This part runs the passes of compaction (ADR 100). It reads the nodes and the copies.
//!
//! A sweep finds the ranges that are `due`. They wait for their `turns`, and `start` plans a pass
//! when its builders are free. The builders get their order and report with their heartbeats.
//! `finish` swaps the outputs in, and later has the inputs deleted.
//!
//! The state holds each pass, and the builders repeat their reports, so a new leader goes on with
//! it.

mod due;
mod finish;
mod start;
mod turns;

use super::rolls::roll_request;
use super::{Context, Copies, Nodes, Outbox};
use crate::Command;
use due::{Need, compacted_config, due};
use seam_wire::compaction::{BuildState, BuilderReport, CompactionInfo};
use seam_wire::copies::CopyOrder;
use seam_wire::meta::RollReason;
use seam_wire::{Incarnation, NodeId, RangeId};
use std::collections::BTreeMap;
use turns::Turns;

/// A range is overdue when it has waited this long for a pass, or this many have failed in a row.
const OVERDUE_MS: u64 = 3_600_000;
const OVERDUE_FAILURES: u32 = 3;

/// What a range waits for that has no other obstacle.
const OTHER_PASSES: &str = "the nodes build the passes of other ranges first";

#[derive(Debug)]
struct NodeReport {
    incarnation: Incarnation,
    report: BuilderReport,
}

#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The latest report of each node.
    reports: BTreeMap<NodeId, NodeReport>,
    turns: Turns,
}

impl Compaction {
    /// Returns the latest report of the node's registered incarnation.
    fn report(&self, cx: Context<'_>, node: NodeId) -> Option<&NodeReport> {
        let known = self.reports.get(&node)?;
        (cx.meta.incarnation(node) == Some(known.incarnation)).then_some(known)
    }

    pub fn note_report(&mut self, node: NodeId, incarnation: Incarnation, report: BuilderReport) {
        let known = NodeReport {
            incarnation,
            report,
        };
        self.reports.insert(node, known);
    }

    pub fn forget(&mut self, node: NodeId) {
        self.reports.remove(&node);
    }

    /// Acts on the node's latest report. Returns the order for a builder that has not begun.
    pub fn answer(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &mut Outbox,
        node: NodeId,
    ) -> Option<CopyOrder> {
        let (range, pass) = cx.meta.compaction.built_by(node)?;
        let known = self.report(cx, node)?;
        match known
            .report
            .build
            .as_ref()
            .filter(|it| it.0 == pass.order.pass)
        {
            Some((_, BuildState::Running)) => None,
            Some((_, BuildState::Built(_) | BuildState::Failed(_))) => {
                self.finish_pass(cx, nodes, copies, out, range);
                None
            }
            None => {
                let is_builder = pass.builders.contains(&(node, known.incarnation));
                is_builder.then(|| CopyOrder::Build(pass.order.clone()))
            }
        }
    }

    /// Queues the range if a pass is due, or asks for the roll that must come first.
    pub fn sweep(&mut self, cx: Context<'_>, out: &mut Outbox, range: RangeId) {
        let need = Self::is_idle(cx, range).then(|| due(cx, range)).flatten();
        match need.map(|it| it.need) {
            Some(Need::Roll(head)) if cx.meta.record(head).roll_requested == 0 => {
                out.propose(cx, roll_request(cx.meta, head, RollReason::Retention));
            }
            Some(Need::Pass(_)) => {
                let owner = cx.meta.owner_of(cx.meta.ranges[&range].topic);
                self.turns.add(cx.now, range, owner);
            }
            Some(Need::Roll(_)) | None => {}
        }
    }

    /// Ends the passes that are finished or have failed, deletes old inputs, and starts new passes.
    pub fn advance(&mut self, cx: Context<'_>, nodes: &Nodes, copies: &Copies, out: &mut Outbox) {
        for range in cx.meta.compaction.passes.keys() {
            self.finish_pass(cx, nodes, copies, out, *range);
        }
        self.delete_inputs(cx, out);
        self.start_passes(cx, nodes, copies, out);
    }

    /// Starts the next passes as soon as `command` has freed some builders.
    pub fn on_applied(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &mut Outbox,
        command: &Command,
    ) {
        use crate::CompactionStep::{Fail, Swap};
        if let Command::Compact {
            step: Swap { .. } | Fail { .. },
            ..
        } = command
        {
            self.start_passes(cx, nodes, copies, out);
        }
    }

    /// Describes the compaction of a range. `None` if no passes run for its topic.
    pub fn describe(&self, cx: Context<'_>, range: RangeId) -> Option<CompactionInfo> {
        compacted_config(cx, range)?;
        let (all, due) = (&cx.meta.compaction, due(cx, range));
        let (state, is_running) = (all.of(range), all.passes.contains_key(&range));
        let waits = due
            .as_ref()
            .filter(|_| !is_running)
            .map(|due| match due.need {
                _ if !Self::is_idle(cx, range) => "the range rests after its last pass",
                Need::Roll(_) => "the head rolls first",
                Need::Pass(_) => self.obstacle(range),
            });
        let sizes = all.replaced_in(range).map(|id| cx.meta.record(id).bytes);
        Some(CompactionInfo {
            clean: state.clean,
            is_running,
            is_requested: due.as_ref().is_some_and(|due| due.is_requested),
            waits: waits.map(str::to_owned),
            failure: state.failure.as_ref().map(|it| it.why.clone()),
            failures: state.failures,
            replaced_bytes: sizes.sum(),
        })
    }

    fn obstacle(&self, range: RangeId) -> &str {
        let waiting = self.turns.waiting.get(&range);
        waiting
            .and_then(|it| it.why.as_deref())
            .unwrap_or(OTHER_PASSES)
    }

    /// Returns why the range's compaction is overdue, if it is.
    pub fn overdue(&self, cx: Context<'_>, range: RangeId) -> Option<String> {
        let state = cx.meta.compaction.of(range);
        let since = self.turns.waiting.get(&range).map(|it| it.since);
        let why = if since.is_some_and(|since| cx.now >= since.after_ms(OVERDUE_MS)) {
            self.obstacle(range)
        } else {
            let fails = state.failures >= OVERDUE_FAILURES;
            &state.failure.as_ref().filter(|_| fails)?.why
        };
        due(cx, range).map(|_| why.to_owned())
    }

    /// Returns the number of ranges that wait for their turn.
    pub fn waiting(&self) -> usize {
        self.turns.waiting.len()
    }
}
