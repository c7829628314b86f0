//! Limits how many heads move to balance the load, whatever the writers do. Each move costs a
//! credit.
//!
//! Only nodes earn credits: with time, and by joining or returning. So neither writes nor new
//! topics buy moves.

use crate::planner::{Context, Nodes};
use seamlog_wire::{NodeId, Tick};
use std::collections::BTreeMap;

/// Each node earns a credit in this time.
const EARN_MS: u64 = 60_000;
/// The cluster saves up to this many credits for each node. A new leader starts with them.
const SAVED_PER_NODE: usize = 8;
/// A node that joins gets this many credits for each busy range, divided by the number of nodes:
/// twice its share of three replicas.
const JOIN_CREDITS: usize = 6;
/// The credits of a join last this long, and a node gets no others meanwhile.
const JOIN_MS: u64 = 600_000;
/// Moves wait this long after a join, because nodes often come in groups.
const GATHER_MS: u64 = 1500;
/// They never wait longer than this for a group.
const GATHER_MAX_MS: u64 = 5000;

#[derive(Debug, Default)]
pub(super) struct Credits {
    saved: usize,
    /// The time up to which earned credits are in `saved`. `None` before the first update.
    earned_at: Option<Tick>,
    /// The credits from joins, and when they expire.
    granted: (usize, Tick),
    /// For each node: whether it was usable at the last update, and when it last got credits.
    nodes: BTreeMap<NodeId, (bool, Option<Tick>)>,
    joins: Option<Joins>,
}

/// The nodes that have just joined or returned.
#[derive(Clone, Copy, Debug)]
struct Joins {
    count: usize,
    first_at: Tick,
    latest_at: Tick,
}

impl Credits {
    /// Adds the credits that time and joins have brought, and drops those that have expired.
    pub fn update(&mut self, cx: Context<'_>, nodes: &Nodes) {
        let count = cx.meta.nodes.len().max(1);
        let most = count * SAVED_PER_NODE;
        let each_us = EARN_MS * 1000 / count as u64;
        let earned = self.earned_at.map(|at| cx.now.since(at) / each_us);
        self.earned_at = Some(match (self.earned_at, earned) {
            (Some(at), Some(earned)) => at.after_us(earned * each_us),
            _ => cx.now,
        });
        self.saved += earned.unwrap_or(0) as usize;
        if cx.now >= self.granted.1 {
            self.granted.0 = 0;
        }
        self.note_joins(cx, nodes);
        let is_complete = |joins: &mut Joins| {
            let gathered_at = joins.latest_at.after_ms(GATHER_MS);
            cx.now >= gathered_at.min(joins.first_at.after_ms(GATHER_MAX_MS))
        };
        if let Some(joins) = self.joins.take_if(is_complete) {
            self.saved += joins.count * SAVED_PER_NODE;
            let credits = joins.count * JOIN_CREDITS * nodes.busy_ranges() / count;
            self.granted = (self.granted.0 + credits, cx.now.after_ms(JOIN_MS));
        }
        self.saved = self.saved.min(most);
    }

    /// Counts the nodes that have become usable. To a new leader, that is all of them.
    fn note_joins(&mut self, cx: Context<'_>, nodes: &Nodes) {
        self.nodes.retain(|id, _| cx.meta.nodes.contains_key(id));
        for &id in cx.meta.nodes.keys() {
            let (was_usable, granted_at) = self.nodes.entry(id).or_default();
            let is_usable = nodes.is_usable(cx, id);
            let has_joined = !std::mem::replace(was_usable, is_usable) && is_usable;
            if has_joined && granted_at.is_none_or(|at| cx.now >= at.after_ms(JOIN_MS)) {
                *granted_at = Some(cx.now);
                let joins = self.joins.get_or_insert(Joins {
                    count: 0,
                    first_at: cx.now,
                    latest_at: cx.now,
                });
                (joins.count, joins.latest_at) = (joins.count + 1, cx.now);
            }
        }
    }

    /// Returns whether a node has just joined, so that more may follow.
    pub fn awaits_joins(&self) -> bool {
        self.joins.is_some()
    }

    pub fn left(&self) -> usize {
        self.saved + self.granted.0
    }

    /// Pays for `moves`, first with the credits that expire. Panics if fewer are left.
    pub fn spend(&mut self, moves: usize) {
        let granted = moves.min(self.granted.0);
        self.granted.0 -= granted;
        self.saved -= moves - granted;
    }
}
