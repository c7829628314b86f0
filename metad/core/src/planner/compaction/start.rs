//! Starts compactions for the ranges at the front of the queue, while enough nodes are free.

use super::Compaction;
use super::due::{Need, divide, horizon, ready};
use super::replaced::has_room;
use crate::planner::outbox::Subject;
use crate::planner::{Bucket, Context, Copies, Nodes, Outbox};
use crate::{Command, CompactionPlan, CompactionStep};
use seamlog_wire::units::count;
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeSet;

/// The leader tries this many ranges at a time.
const MAX_TURNS: usize = 64;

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
                return;
            };
            let due = ready(cx, range).filter(|_| !out.is_proposed(&Subject::Compact(range)));
            let Some((hurries, Need::Compaction { inputs, compacts })) =
                due.map(|it| (it.hurries(), it.need))
            else {
                self.turns.end_turn(None);
                continue;
            };
            if !has_room(cx, range, hurries) {
                let why =
                    "backups may still need the segments that earlier compactions have replaced";
                self.turns.end_turn(Some(why.to_owned()));
                continue;
            }
            let busy = busy_nodes(cx, out);
            let plan = check_inputs(cx, copies, bucket, &inputs)
                .and_then(|()| self.plan(cx, nodes, copies, &busy, &inputs, compacts));
            match plan {
                Ok(plan) => {
                    let step = CompactionStep::Plan(plan);
                    out.propose(cx, Command::Compact { range, step });
                    self.turns.end_turn(None);
                }
                Err(Obstacle::Busy) => {
                    self.turns
                        .waiting
                        .entry(range)
                        .and_modify(|it| it.why = None);
                    return;
                }
                Err(Obstacle::Other(why)) => self.turns.end_turn(Some(why)),
            }
        }
    }

    fn plan(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        busy: &BTreeSet<NodeId>,
        inputs: &[SegmentId],
        compacts: bool,
    ) -> Result<CompactionPlan, Obstacle> {
        let first = cx.meta.record(inputs[0]);
        let range = first.range;
        let config = cx.meta.config_of(first);
        let state = &cx.meta.compaction;
        let wanted = usize::from(config.replicas);
        let ids = cx.meta.nodes.keys().copied();
        let is_able =
            |id: &NodeId| self.report(cx, *id).is_some() && copies.can_compact(cx, nodes, *id);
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
        able.retain(|id| !busy.contains(id));
        let free = spread.best_set(wanted, &able, first.holders(), shunned);
        if !free.iter().map(|it| it.0).eq(best.iter().map(|it| it.0)) {
            return Err(Obstacle::Busy);
        }

        let reports = Vec::from_iter(
            free.iter()
                .filter_map(|it| Some((it.1, self.report(cx, it.1)?))),
        );
        let max_keys = reports.iter().map(|(_, it)| it.report.max_keys).min();
        let (max_keys, horizon) = if compacts {
            (max_keys.unwrap_or(0).max(1), horizon(cx, range, config))
        } else {
            (0, state.of(range).horizon)
        };
        Ok(CompactionPlan {
            inputs: divide(cx, config, inputs),
            compactors: reports
                .iter()
                .map(|(id, it)| (*id, it.incarnation))
                .collect(),
            max_keys,
            horizon,
            config_index: cx.meta.config_index(first.topic),
            uptime_ms: cx.uptime_ms(),
        })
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
