//! Bounds how many rolls the leader prepares at once for the primaries of one node.
//!
//! Each node has `rolls_per_node` slots, called *turns*. A segment holds one from the first command
//! of its roll until a candidate is ready. The other segments wait, and go on taking appends.
//! Segments whose primary has asked go first, oldest first, so neither a drain nor a topic that
//! rolls very often delays the rest.

use super::Rolls;
use crate::planner::Context;
use seamlog_wire::{NodeId, RangeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// The rolls of one node's primaries, by old segment.
#[derive(Debug, Default)]
pub(super) struct NodeTurns {
    /// When each turn began.
    running: BTreeMap<SegmentId, Tick>,
    /// The flag is set if the primary has not asked for the roll.
    waiting: BTreeSet<(bool, SegmentId, RangeId)>,
}

pub(super) type Turns = BTreeMap<NodeId, NodeTurns>;

impl Rolls {
    /// Returns whether segment `id` may roll now. If not, [`Self::next_in_turn`] names it later.
    pub(super) fn take_turn(&mut self, cx: Context<'_>, id: SegmentId) -> bool {
        let segment = cx.meta.record(id);
        let turns = self.turns.entry(segment.primary()).or_default();
        if turns.running.contains_key(&id) || turns.running.len() < cx.timing.rolls_per_node {
            turns.running.entry(id).or_insert(cx.now);
            return true;
        }
        let unasked = !self.successor_requests.contains_key(&id);
        turns.waiting.insert((unasked, id, segment.range));
        false
    }

    /// Counts the turns on `node` that no roll has or waits for.
    pub fn free_turns(&self, cx: Context<'_>, node: NodeId) -> usize {
        let wanted = self
            .turns
            .get(&node)
            .map_or(0, |it| it.running.len() + it.waiting.len());
        cx.timing.rolls_per_node.saturating_sub(wanted)
    }

    /// Ends the turn of segment `id`, if it has one.
    pub(super) fn end_turn(&mut self, id: SegmentId) {
        for turns in self.turns.values_mut() {
            turns.running.remove(&id);
        }
    }

    /// Ends the turns that have lasted `ready_timeout_ms`, so that stuck rolls block no others.
    pub fn expire_turns(&mut self, cx: Context<'_>) {
        self.turns.retain(|_, turns| {
            turns
                .running
                .retain(|_, since| cx.now < since.after_ms(cx.timing.ready_timeout_ms));
            !turns.running.is_empty() || !turns.waiting.is_empty()
        });
    }

    /// Removes and returns a range whose roll has waited, and may start now.
    pub fn next_in_turn(&mut self, cx: Context<'_>) -> Option<RangeId> {
        let nodes = self.turns.values_mut();
        let mut free = nodes.filter(|turns| turns.running.len() < cx.timing.rolls_per_node);
        free.find_map(|turns| Some(turns.waiting.pop_first()?.2))
    }
}
