//! This part of the planner moves heads from busy nodes to calm ones (ADR 91). It reads the nodes
//! and the rolls.
//!
//! A move is an ordinary roll whose candidate this part has placed, so it copies nothing. `choice`
//! finds the moves that are worth it, `credits` bounds their number, and `starts` spreads them.

mod choice;
mod credits;
mod starts;

pub(super) use choice::Move;

use super::{Context, Nodes, Outbox, Rolls};
use choice::Chooser;
use credits::Credits;
use seamlog_wire::{RangeId, Tick};
use starts::Starts;

/// The time between two rounds. Ticks start the rounds, and may come a little early.
const ROUND_MS: u64 = 900;
/// The first move must gain this share of the mean load, so that noise moves nothing.
const MARGIN_PERCENT: u64 = 20;
/// A move within `FOLLOW_MS` of the previous one must gain only this share. A series of moves thus
/// leaves the imbalance well below `MARGIN_PERCENT`, and a small change of the load starts no new
/// one.
const FOLLOW_MARGIN_PERCENT: u64 = 10;
const FOLLOW_MS: u64 = 7000;
/// The rebalancing of sealed segments pauses for this long after a head has moved.
const COPIES_WAIT_MS: u64 = 60_000;
/// A series of moves pauses that rebalancing for at most this long.
const COPIES_WAIT_MAX_MS: u64 = 600_000;

/// What this leader remembers of its moves.
#[derive(Debug, Default)]
pub(super) struct Balance {
    next_round: Tick,
    credits: Credits,
    starts: Starts,
    /// The next round skips this many heads, which the rounds before could not move.
    tried: usize,
    /// The first and the latest move of the newest series.
    moved: Option<(Tick, Tick)>,
}

impl Balance {
    /// Returns whether a round is due, and if so, schedules the next.
    pub fn starts_round(&mut self, cx: Context<'_>) -> bool {
        let is_due = cx.now >= self.next_round;
        if is_due {
            self.next_round = cx.now.after_ms(ROUND_MS);
        }
        is_due
    }

    /// Chooses the moves of a round among the `movable` ranges, and pays for them.
    pub fn choose(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        out: &Outbox,
        movable: &[RangeId],
    ) {
        if !cx.timing.balance {
            return;
        }
        self.credits.update(cx, nodes);
        if movable.is_empty() || self.credits.awaits_joins() || self.credits.left() == 0 {
            return;
        }
        let margin_percent = match self.moved {
            Some((_, latest)) if cx.now < latest.after_ms(FOLLOW_MS) => FOLLOW_MARGIN_PERCENT,
            _ => MARGIN_PERCENT,
        };
        let chooser = Chooser::new(cx, nodes, rolls, out, margin_percent);
        let moves = chooser.choose(movable, self.credits.left(), &mut self.tried);
        if !moves.is_empty() {
            self.credits.spend(moves.len());
            self.moved = Some((self.series_began(cx).unwrap_or(cx.now), cx.now));
        }
        self.starts.schedule(cx, moves);
    }

    /// Returns the next chosen move whose start is due.
    pub fn take_due(&mut self, cx: Context<'_>, nodes: &Nodes, out: &Outbox) -> Option<Move> {
        self.starts.take_due(cx, nodes, out)
    }

    pub fn next_start(&self) -> Option<Tick> {
        self.starts.next_at()
    }

    /// Returns when the running series of moves began, if there is one.
    fn series_began(&self, cx: Context<'_>) -> Option<Tick> {
        let (first, latest) = self.moved?;
        (cx.now < latest.after_ms(COPIES_WAIT_MS)).then_some(first)
    }

    /// Returns whether heads have just moved, or may be about to. Sealed copies then wait, because
    /// they would saturate the nodes that the heads need.
    pub fn is_moving(&self, cx: Context<'_>, nodes: &Nodes) -> bool {
        let began = self.series_began(cx);
        began.is_some_and(|at| cx.now < at.after_ms(COPIES_WAIT_MAX_MS))
            || (self.credits.awaits_joins() && nodes.busy_ranges() > 0)
    }

    /// Returns how many more moves the leader may make now.
    pub fn credits(&self) -> usize {
        self.credits.left()
    }
}
