//! Starts compactions for the ranges at the front of the queue, while enough nodes are free. Merges
//! get the nodes for which no other compaction waits.

use super::Compaction;
use super::due::{Need, divide, horizon, ready};
use super::replaced::has_room;
use crate::planner::outbox::Subject;
use crate::planner::{Bucket, Context, Copies, Nodes, Outbox};
use crate::{Command, CompactionPlan, CompactionStep};
use seamlog_wire::units::count;
use seamlog_wire::{NodeId, RangeId, SegmentId};
use std::collections::BTreeSet;

/// The leader tries this many ranges at a time.
const MAX_TURNS: usize = 64;

const NO_ROOM: &str = "backups may still need the segments that earlier compactions have replaced";

/// Why a compaction that is due cannot start.
enum Obstacle {
    /// The nodes that it needs run other compactions. It stays at the front of the queue, or
    /// smaller compactions could starve it.
    Busy,
    Other(String),
}

impl Compaction {
    pub(super) fn start_compactions(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
    ) {
        for _ in 0..self.turns.waiting.len().min(MAX_TURNS) {
            let Some(range) = self.turns.next() else {
                break;
            };
            let due = ready(cx, range).filter(|_| !out.is_proposed(&Subject::Compact(range)));
            let Some((hurries, Need::Compaction { inputs, compacts })) =
                due.map(|it| (it.hurries(), it.need))
            else {
                self.turns.end_turn(None);
                continue;
            };
            if !has_room(cx, range, hurries) {
                self.turns.end_turn(Some(NO_ROOM.to_owned()));
                continue;
            }
            let plan = check_inputs(cx, copies, bucket, &inputs)
                .and_then(|()| self.choose_compactors(cx, nodes, copies, out, &inputs, |_| true))
                .map(|compactors| self.plan(cx, range, compactors, &inputs, compacts));
            match plan {
                Ok(plan) => {
                    let step = CompactionStep::Plan(plan);
                    out.propose(cx, Command::Compact { range, step });
                    self.turns.end_turn(None);
                }
                Err(Obstacle::Busy) => {
                    self.turns.keep_turn(range);
                    return;
                }
                Err(Obstacle::Other(why)) => self.turns.end_turn(Some(why)),
            }
        }
        for _ in 0..self.merges.turns.waiting.len().min(MAX_TURNS) {
            let Some(range) = self.merges.turns.next() else {
                return;
            };
            match self.plan_merge(cx, nodes, copies, bucket, out, range) {
                Ok(plan) => {
                    if let Some(step) = plan.map(CompactionStep::Plan) {
                        out.propose(cx, Command::Compact { range, step });
                    }
                    self.merges.end_turn(range, None);
                }
                Err(Obstacle::Busy) => return self.merges.turns.keep_turn(range),
                Err(Obstacle::Other(why)) => self.merges.end_turn(range, Some(why)),
            }
        }
    }

    /// Returns `None` if the range's merge is due no longer.
    fn plan_merge(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &Outbox,
        range: RangeId,
    ) -> Result<Option<CompactionPlan>, Obstacle> {
        let due = self.merges.due(cx, bucket, range);
        let Some((before, inputs)) = due.filter(|_| !out.is_proposed(&Subject::Compact(range)))
        else {
            return Ok(None);
        };
        if cx.uptime_ms() < cx.meta.compaction.of(range).rests_until_ms {
            let why = "the range rests after its last attempt";
            return Err(Obstacle::Other(why.to_owned()));
        }
        if !has_room(cx, range, false) {
            return Err(Obstacle::Other(NO_ROOM.to_owned()));
        }
        check_inputs(cx, copies, bucket, &inputs)?;
        // A merge frees no disk, and its output needs one for a while.
        let bytes = inputs.iter().map(|id| cx.meta.record(*id).bytes).sum();
        let is_fit = |node| nodes.has_room_for(cx, node, bytes) && bucket.is_reached_by(node);
        let compactors = self.choose_compactors(cx, nodes, copies, out, &inputs, is_fit)?;
        Ok(Some(CompactionPlan {
            merges_after: Some(before),
            ..self.plan_of(cx, range, compactors, vec![inputs])
        }))
    }

    fn choose_compactors(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        out: &Outbox,
        inputs: &[SegmentId],
        is_fit: impl Fn(NodeId) -> bool,
    ) -> Result<Vec<NodeId>, Obstacle> {
        let first = cx.meta.record(inputs[0]);
        let range = first.range;
        let config = cx.meta.config_of(first);
        let state = &cx.meta.compaction;
        let wanted = usize::from(config.replicas);
        let ids = cx.meta.nodes.keys().copied();
        let is_able = |&id: &NodeId| {
            self.report(cx, id).is_some() && copies.can_compact(cx, nodes, id) && is_fit(id)
        };
        let mut able = Vec::from_iter(ids.filter(is_able));
        if able.len() < wanted {
            let wanted = count(wanted as u64, "node");
            let able = able.len();
            let why = format!("a compaction needs {wanted} in service with room, and has {able}");
            return Err(Obstacle::Other(why));
        }
        let shunned = state.of(range).failure.as_ref().and_then(|it| it.node);
        let spread = copies.spread(cx, nodes);
        let best = spread.best_set(wanted, &able, first.holders(), shunned);
        let busy = busy_nodes(cx, out);
        able.retain(|id| !busy.contains(id));
        let free = spread.best_set(wanted, &able, first.holders(), shunned);
        if !free.iter().map(|it| it.0).eq(best.iter().map(|it| it.0)) {
            return Err(Obstacle::Busy);
        }
        Ok(free.into_iter().map(|it| it.1).collect())
    }

    fn plan(
        &self,
        cx: Context<'_>,
        range: RangeId,
        compactors: Vec<NodeId>,
        inputs: &[SegmentId],
        compacts: bool,
    ) -> CompactionPlan {
        let config = cx.meta.config_of(cx.meta.record(inputs[0]));
        let reports = compactors.iter().filter_map(|id| self.report(cx, *id));
        let max_keys = reports.map(|it| it.report.max_keys).min();
        let mut plan = self.plan_of(cx, range, compactors, divide(cx, config, inputs));
        if compacts {
            plan.max_keys = max_keys.unwrap_or(0).max(1);
            plan.horizon = horizon(cx, range, config);
        }
        plan
    }

    /// Returns the plan of a compaction that removes only deleted records.
    fn plan_of(
        &self,
        cx: Context<'_>,
        range: RangeId,
        compactors: Vec<NodeId>,
        inputs: Vec<Vec<SegmentId>>,
    ) -> CompactionPlan {
        let with_incarnation = |id| Some((id, self.report(cx, id)?.incarnation));
        CompactionPlan {
            inputs,
            compactors: Vec::from_iter(compactors.into_iter().filter_map(with_incarnation)),
            max_keys: 0,
            horizon: cx.meta.compaction.of(range).horizon,
            config_index: cx.meta.config_index(cx.meta.ranges[&range].topic),
            uptime_ms: cx.uptime_ms(),
            merges_after: None,
        }
    }
}

/// Returns the compactors of the running and the proposed compactions.
fn busy_nodes(cx: Context<'_>, out: &Outbox) -> BTreeSet<NodeId> {
    let proposed = out.proposed_commands().filter_map(|command| {
        let Command::Compact {
            step: CompactionStep::Plan(plan),
            ..
        } = command
        else {
            return None;
        };
        Some(&plan.compactors)
    });
    let running = cx
        .meta
        .compaction
        .running
        .values()
        .map(|compaction| &compaction.compactors);
    running
        .chain(proposed)
        .flatten()
        .map(|(id, _)| *id)
        .collect()
}

/// Fails unless each input has a confirmed copy, and the bucket takes the outputs if it must.
fn check_inputs(
    cx: Context<'_>,
    copies: &Copies,
    bucket: &Bucket,
    inputs: &[SegmentId],
) -> Result<(), Obstacle> {
    let range = cx.meta.record(inputs[0]).range;
    if let Some(id) = inputs.iter().find(|id| !copies.has_confirmed(cx, **id)) {
        let why = format!("{id} has no confirmed copy; see `seam status` if that lasts");
        return Err(Obstacle::Other(why));
    }
    if cx.meta.ranges[&range].last_uploaded.is_some()
        && let Some(why) = bucket.obstacle(cx, copies)
    {
        return Err(Obstacle::Other(why.to_owned()));
    }
    Ok(())
}
