//! Tracks the load that ranges put on nodes (ADR 91). A range's *booking* says on which one set of
//! nodes it counts, and how fast it is written.
//!
//! A range counts on its next nodes from the moment that its roll is planned. So a move shows at
//! once, and the next choice does not overshoot. Nothing here is replicated: a new leader reads the
//! ranges in turn, and learns their rates from the nodes' reports.

use crate::placement::{Booked, IDLE_RATE};
use crate::planner::Context;
use seamlog_wire::{NodeId, RangeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// The time over which a rate is averaged.
const AVERAGE_US: u64 = 3_000_000;
/// A peak fades by half a percent a second. It outlasts the pauses between bursts.
const FADE_US: u64 = 200_000_000;
/// A range stays on new nodes for this long before it may move for load.
const STAY_MS: u64 = 5000;
/// A range must be written for this long, with no pause of this length, before it may move for
/// load.
const STEADY_MS: u64 = 3000;
/// No range is written faster. It bounds an absurd report.
const MAX_RATE: u64 = 16 << 30;
/// One refresh covers this many ranges.
const RANGES_PER_REFRESH: usize = 4096;

/// How fast a range is written, in work per second: bytes plus a fixed cost for each batch.
#[derive(Clone, Copy, Debug, Default)]
struct RangeRate {
    average: u64,
    /// The highest average, faded.
    peak: u64,
    /// When `average` and `peak` were computed.
    at: Tick,
    /// The first and the latest report since the last pause.
    written: Option<(Tick, Tick)>,
}

impl RangeRate {
    /// Adds the `work` that was done since the last call.
    fn add(&mut self, now: Tick, work: u64) {
        let elapsed_us = now.since(std::mem::replace(&mut self.at, now));
        let decay = |rate: u64, over_us: u64| {
            (u128::from(rate) * u128::from(over_us) / u128::from(over_us + elapsed_us)) as u64
        };
        let sum = self.average + work.min(MAX_RATE) * 1_000_000 / AVERAGE_US;
        self.average = decay(sum, AVERAGE_US).min(MAX_RATE);
        self.peak = decay(self.peak, FADE_US).max(self.average);
        if work > 0 {
            self.written = Some((self.written_since(now).unwrap_or(now), now));
        }
    }

    /// Returns since when the range is written without a pause. `None` during a pause.
    fn written_since(&self, now: Tick) -> Option<Tick> {
        let (first, latest) = self.written?;
        (now < latest.after_ms(STEADY_MS)).then_some(first)
    }
}

#[derive(Debug, Default)]
struct Booking {
    /// The nodes on which the range counts, primary first.
    nodes: Vec<NodeId>,
    /// The range's newest unsealed segment, and when this leader first saw it.
    newest: (SegmentId, Tick),
    rate: RangeRate,
}

/// The ranges of live topics, and their sums for each node.
#[derive(Debug, Default)]
pub(super) struct Bookings {
    ranges: BTreeMap<RangeId, Booking>,
    nodes: BTreeMap<NodeId, Booked>,
    /// The number of ranges that are not idle.
    busy: usize,
    /// The range at which the next refresh continues.
    refresh_from: RangeId,
}

impl Bookings {
    /// Returns what is booked on the node.
    pub fn on_node(&self, node: NodeId) -> Booked {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// Returns the nodes on which the range counts, and its peak rate. Both are empty if unknown.
    pub fn of_range(&self, range: RangeId) -> (&[NodeId], u64) {
        let booking = self.ranges.get(&range);
        booking.map_or((&[], 0), |it| (&it.nodes, it.rate.peak))
    }

    /// Counts the ranges that are not idle.
    pub fn busy(&self) -> usize {
        self.busy
    }

    /// Books the range where the metadata has it now, and adds `work` to its rate. Forgets a range
    /// that is deleted.
    pub fn update(&mut self, cx: Context<'_>, range: RangeId, work: u64) {
        let Some((head, newest)) = unsealed_ends(cx, range) else {
            if let Some(old) = self.ranges.remove(&range) {
                remove(&mut self.nodes, &old.nodes, old.rate.peak);
                self.busy -= usize::from(old.rate.peak >= IDLE_RATE);
            }
            return;
        };
        let booking = self.ranges.entry(range).or_default();
        if booking.newest.0 != newest {
            booking.newest = (newest, cx.now);
        }
        // A candidate may stand by for hours, while its head takes all the writes.
        let head = cx.meta.record(head);
        let is_new = !has_stayed(cx, booking);
        let is_rolling = is_new || head.roll_requested > 0 || head.recovery.is_some();
        let nodes = match is_rolling {
            true => &cx.meta.record(newest).replicas,
            false => &head.replicas,
        };
        let old_peak = booking.rate.peak;
        if work > 0 && old_peak == 0 {
            booking.rate.at = cx.now;
        }
        booking.rate.add(cx.now, work);
        let peak = booking.rate.peak;
        if (&booking.nodes, old_peak) != (nodes, peak) {
            remove(&mut self.nodes, &booking.nodes, old_peak);
            for (position, node) in nodes.iter().enumerate() {
                self.nodes.entry(*node).or_default().add(position, peak);
            }
            booking.nodes.clone_from(nodes);
            self.busy += usize::from(peak >= IDLE_RATE);
            self.busy -= usize::from(old_peak >= IDLE_RATE);
        }
    }

    /// Updates the next ranges in turn, and returns those of them that may move for load: they
    /// have been written steadily, and have stayed on their nodes for a while.
    pub fn refresh(&mut self, cx: Context<'_>) -> Vec<RangeId> {
        let mut round = cx.meta.ranges.range(self.refresh_from..).map(|(id, _)| *id);
        let mut movable = Vec::new();
        for range in round.by_ref().take(RANGES_PER_REFRESH) {
            self.update(cx, range, 0);
            let may_move = self.ranges.get(&range).is_some_and(|booking| {
                let since = booking.rate.written_since(cx.now);
                since.is_some_and(|at| cx.now >= at.after_ms(STEADY_MS))
                    && booking.rate.peak >= IDLE_RATE
                    && has_stayed(cx, booking)
            });
            movable.extend(may_move.then_some(range));
        }
        self.refresh_from = round.next().unwrap_or_default();
        movable
    }
}

fn has_stayed(cx: Context<'_>, booking: &Booking) -> bool {
    cx.now >= booking.newest.1.after_ms(STAY_MS)
}

fn remove(sums: &mut BTreeMap<NodeId, Booked>, nodes: &[NodeId], rate: u64) {
    for (position, node) in nodes.iter().enumerate() {
        sums.entry(*node).or_default().remove(position, rate);
    }
}

/// Returns the range's head and its newest unsealed segment. Without a head, both are the newest
/// candidate for the first segment. `None` for a deleted range.
fn unsealed_ends(cx: Context<'_>, range: RangeId) -> Option<(SegmentId, SegmentId)> {
    let record = cx.meta.ranges.get(&range)?;
    let newest_of = |ids: &[SegmentId]| {
        let waits = |id: &SegmentId| cx.meta.record(*id).state.is_candidate();
        ids.iter().copied().rfind(waits)
    };
    let head = record.head.or_else(|| newest_of(&record.roots))?;
    let next = |id: &SegmentId| newest_of(&cx.meta.record(*id).candidates);
    Some((head, std::iter::successors(Some(head), next).last()?))
}
