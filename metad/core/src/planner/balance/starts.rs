//! Spreads the moves of a round over time (ADR 118).
//!
//! Each roll takes a little CPU time on all its old and new nodes. A dozen at once would delay the
//! appends of every range there.

use super::choice::{Move, are_well, may_move};
use crate::planner::{Context, Nodes, Outbox};
use seamlog_wire::{SegmentId, Tick};
use std::collections::VecDeque;

/// The time between two starts, unless the round has too many moves for that.
const PAUSE_US: u64 = 60_000;
/// All moves start within this time, so the next round finds them booked.
const SPREAD_US: u64 = 750_000;

/// The moves that wait for their start, earliest first.
#[derive(Debug, Default)]
pub(super) struct Starts(VecDeque<Start>);

#[derive(Debug)]
struct Start {
    at: Tick,
    step: Move,
    /// The candidates that the head had when the leader chose the move.
    candidates: Vec<SegmentId>,
}

impl Starts {
    /// Replaces what waits with the `moves` of a new round. The first is due at once.
    pub fn schedule(&mut self, cx: Context<'_>, moves: Vec<Move>) {
        let pause_us = PAUSE_US.min(SPREAD_US / moves.len().max(1) as u64);
        let start = |(index, step): (u64, Move)| Start {
            at: cx.now.after_us(index * pause_us),
            candidates: match step {
                Move::Roll(id, _) => cx.meta.record(id).candidates.clone(),
                Move::Release(_) => Vec::new(),
            },
            step,
        };
        self.0 = (0..).zip(moves).map(start).collect();
    }

    pub fn next_at(&self) -> Option<Tick> {
        self.0.front().map(|start| start.at)
    }

    /// Returns the next move that is due. It drops those that events have overtaken.
    pub fn take_due(&mut self, cx: Context<'_>, nodes: &Nodes, out: &Outbox) -> Option<Move> {
        let mut due = std::iter::from_fn(|| self.0.pop_front_if(|start| start.at <= cx.now));
        let found = due.find(|start| start.is_current(cx, nodes, out));
        found.map(|start| start.step)
    }
}

impl Start {
    fn is_current(&self, cx: Context<'_>, nodes: &Nodes, out: &Outbox) -> bool {
        let segments = &cx.meta.segments;
        match &self.step {
            Move::Release(id) => segments.get(id).is_some_and(|it| it.is_ready()),
            Move::Roll(id, to) => segments.get(id).is_some_and(|head| {
                let range = cx.meta.ranges.get(&head.range);
                range.is_some_and(|range| range.head == Some(*id))
                    && head.candidates == self.candidates
                    && may_move(cx, nodes, out, *id)
                    && to.iter().all(|to| are_well(cx, nodes, to))
            }),
        }
    }
}
