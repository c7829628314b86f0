//! Moves copies to emptier nodes and evenly over their zones, while no segment needs a repair.
//!
//! A search walks over the sealed segments, a slice at each tick, and waits until the moves of that
//! slice are done. It starts with the newest segments, which retention keeps longest.

use super::Copies;
use super::ledger::Finding;
use super::spread::Spread;
use crate::planner::Context;
use crate::{CopyChange, CopyStep};
use seamlog_wire::{NodeId, SegmentId, Tick};
use std::collections::BTreeSet;

/// One tick weighs at most this many pairs of a segment and a node.
const PAIRS_PER_TICK: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(super) struct Rebalancing {
    /// The nodes that earlier searches could use. Any other node starts a new search.
    nodes: BTreeSet<NodeId>,
    /// When the next search starts, if none is running.
    next_at: Tick,
    /// The search that is running, if any.
    search: Option<Search>,
}

#[derive(Clone, Copy, Debug)]
struct Search {
    /// The search covers the segments below this id, so that it ends even under constant writes.
    end: SegmentId,
    /// The segments below this id are still to be visited.
    cursor: SegmentId,
    /// The search has moved a copy. It is then repeated, because a visit moves only one copy.
    moved: bool,
}

impl Search {
    fn below(end: SegmentId) -> Search {
        Search {
            end,
            cursor: end,
            moved: false,
        }
    }
}

impl Copies {
    /// Starts or continues a search that is due. Returns at most `limit` changes that each add a
    /// holder, and books the moves in `spread`; a later tick drops the old holders. Returns none
    /// while assessments are pending, copies are missing or moving, a node is reserved for a stop
    /// or a wipe, or `rebalance_ms` is 0.
    pub(super) fn rebalance(
        &mut self,
        cx: Context<'_>,
        spread: &mut Spread,
        limit: usize,
    ) -> Vec<CopyChange> {
        let settings = cx.timing.repair;
        let mut changes = Vec::new();
        let Some(mut search) = self.due_search(cx) else {
            return changes;
        };
        let visits = limit.min(PAIRS_PER_TICK.div_ceil(cx.meta.nodes.len().max(1)));
        let mut ids = cx
            .meta
            .segments
            .range(..search.cursor)
            .rev()
            .map(|(id, _)| *id);
        for id in ids.by_ref().take(visits) {
            search.cursor = id;
            let Some(survey) = self
                .survey(cx, id)
                .filter(|s| s.wanted > 0 && s.is_settled() && s.has_records() && !s.is_crowded())
            else {
                continue;
            };
            let holders = survey.segment.holders();
            let bytes = survey.segment.bytes;
            let nodes = survey.possible_holders();
            if let Some((from, to)) = spread.best_move(holders, nodes, bytes) {
                spread.remove(from, bytes);
                spread.add(to, bytes);
                changes.push(survey.change(CopyStep::AddHolder(to)));
                search.moved = true;
            }
        }
        let state = &mut self.rebalancing;
        state.next_at = cx.now.after_ms(settings.rebalance_ms);
        state.search = match ids.next() {
            Some(_) => Some(search),
            None => search.moved.then_some(Search::below(search.end)),
        };
        changes
    }

    /// Returns the search to continue or start now, if any.
    fn due_search(&mut self, cx: Context<'_>) -> Option<Search> {
        let count = |finding| self.ledger.total(finding).count;
        let is_busy = self.is_counting()
            || count(Finding::Crowded) > count(Finding::CrowdedWithoutRoom)
            || self.ledger.under_replicated(None) > 0
            || count(Finding::Moving) > 0
            || !cx.meta.departures.reservations.is_empty();
        if is_busy || cx.timing.repair.rebalance_ms == 0 {
            return None;
        }
        let state = &mut self.rebalancing;
        let mut starts = state.search.is_none() && cx.now >= state.next_at;
        for (id, node) in &self.standings {
            starts |= node.is_dependable() && state.nodes.insert(*id);
        }
        starts
            .then(|| Search::below(cx.meta.next_segment()))
            .or(state.search)
    }
}

impl Rebalancing {
    /// Notes that the node is losing its copies, so that its return starts a search.
    pub fn forget(&mut self, node: NodeId) {
        self.nodes.remove(&node);
    }
}
