//! Learns how much load each node can carry (ADR 91).
//!
//! A saturated node slows its writers, so its ranges look lighter than they are, and it would get
//! even more of them. The leader therefore remembers what the node carried while it was saturated:
//! its *capacity*. The node's *weight*, its relative share of the load, falls once other nodes
//! prove that they can carry more.

use super::Nodes;
use crate::planner::Context;
use seamlog_wire::load::{LoadInfo, LoadReport, MAX_REPORTED_RANGES, SATURATED_PERCENT};
use seamlog_wire::{NodeId, Tick};

/// A report counts for this long. A silent node is not an idle one.
const FRESH_MS: u64 = 4000;
/// A node counts as saturated for this long after the last sign of it.
const SATURATED_MS: u64 = 3000;
/// A follower that lags for this long is at its limit. A shorter lag follows each restart.
const LASTING_LAG_MS: u64 = 10_000;
/// A node counts as overloaded for this long after a busy report, which outlasts a stall.
const OVERLOADED_MS: u64 = 5000;
/// A node is weak if its capacity is below this share of what the busiest node carries, or below
/// what a node under `CALM_PERCENT` carries.
const WEAK_PERCENT: u64 = 60;
/// A weak node is meant to carry this share of its capacity, while others can take the rest.
const HEADROOM_PERCENT: u64 = 75;
/// A node that is less busy than this is *calm*: it could carry more.
const CALM_PERCENT: u8 = 70;
/// No weight falls below this.
const LEAST_WEIGHT_PERCENT: u64 = 5;
/// If fewer bytes a second than this saturate a node, its problem is not its load.
const LEAST_CAPACITY: u64 = 256 << 10;
/// The leader forgets a capacity after this time without saturation.
const CAPACITY_MS: u64 = 3_600_000;
/// No node does more in a second. It bounds an absurd report.
const MAX_PER_S: u64 = 1 << 40;

/// What one process of a node has reported. The figures are averages over a few reports.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LoadHistory {
    reported_at: Option<Tick>,
    stored_per_s: u64,
    /// The node's load: the bytes that it stores, plus the work of its appends as a primary.
    carried_per_s: u64,
    busy_percent: u8,
    saturated_until: Tick,
    /// Since when the node lags behind a primary, although it runs.
    lags_since: Option<Tick>,
    /// Until when the node counts as overloaded, because a single report said that it was busy.
    overloaded_until: Tick,
    /// What the node carried when it was last saturated, or any higher load that it has carried
    /// since.
    capacity: Option<u64>,
}

impl LoadHistory {
    fn is_fresh(&self, now: Tick) -> bool {
        self.reported_at
            .is_some_and(|at| now < at.after_ms(FRESH_MS))
    }

    fn is_saturated(&self, now: Tick) -> bool {
        now < self.saturated_until
    }

    /// Notes that a primary is ahead of the node.
    fn note_lag(&mut self, now: Tick) {
        self.lags_since.get_or_insert(now);
        self.saturated_until = now.after_ms(SATURATED_MS);
    }

    /// Returns whether the node has lately been too busy, by its own account.
    pub fn is_overloaded(&self, now: Tick) -> bool {
        now < self.overloaded_until
    }

    /// Returns the node's weight in percent. Equal nodes reach their limits at rates that differ by
    /// noise, so only a clear difference lowers it.
    pub fn weight_percent(&self, best: Busiest) -> u64 {
        let is_weak = |it: &u64| *it < best.calm_per_s.max(best.per_s * WEAK_PERCENT / 100);
        let share = |capacity| capacity * HEADROOM_PERCENT / best.per_s.max(1);
        let percent = self.capacity.filter(is_weak).map_or(100, share);
        percent.max(LEAST_WEIGHT_PERCENT)
    }
}

/// What the busiest node carries, and what the busiest of the calm ones does.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Busiest {
    per_s: u64,
    calm_per_s: u64,
}

impl Nodes {
    /// Records a node's report. `lagging` are the nodes that lag behind its primaries.
    pub fn on_load(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        report: &LoadReport,
        is_filling: bool,
        lagging: impl Iterator<Item = NodeId>,
    ) {
        let mut work = 0u64;
        for &(range, amount) in report.ranges.iter().take(MAX_REPORTED_RANGES) {
            self.bookings.update(cx, range, amount);
            work = work.saturating_add(amount);
        }
        // A follower whose network is the limit has idle threads and an idle disk.
        for follower in lagging {
            if let Some(health) = self.observed.get_mut(&follower) {
                health.load.note_lag(cx.now);
            }
        }
        let Some(known) = self.observed.get_mut(&node).map(|it| &mut it.load) else {
            return;
        };
        let per_s = |sum: u64| (sum.saturating_mul(1000) / report.over_ms.max(1)).min(MAX_PER_S);
        let carried = per_s(report.stored_bytes.saturating_add(work));
        let lag_goes_on = known.is_fresh(cx.now) && known.is_saturated(cx.now);
        known.lags_since = known.lags_since.filter(|_| lag_goes_on);
        known.reported_at = Some(cx.now);
        known.stored_per_s = known.stored_per_s.midpoint(per_s(report.stored_bytes));
        known.carried_per_s = known.carried_per_s.midpoint(carried);
        known.busy_percent = known.busy_percent.midpoint(report.busy_percent.min(100));
        if report.busy_percent >= SATURATED_PERCENT {
            known.overloaded_until = cx.now.after_ms(OVERLOADED_MS);
        }
        let is_busy = known.busy_percent >= SATURATED_PERCENT;
        if is_busy {
            known.saturated_until = cx.now.after_ms(SATURATED_MS);
        }
        // The rate of a node that has just been relieved says nothing about its limit.
        let has_lasted = |since: Tick| cx.now >= since.after_ms(LASTING_LAG_MS);
        let is_at_limit =
            is_busy || (known.lags_since.is_some_and(has_lasted) && known.capacity.is_none());
        // Repairs take all the time that appends leave, so they keep even a strong node busy.
        if is_at_limit && !is_filling && known.carried_per_s >= LEAST_CAPACITY {
            // One slow second lowers a capacity only by a twentieth.
            let faded = known.capacity.map_or(0, |it| it - it / 20);
            known.capacity = Some(faded.max(known.carried_per_s));
        } else {
            known.capacity = known.capacity.map(|it| it.max(known.carried_per_s));
        }
    }

    /// Raises the capacities of the calm nodes by a hundredth if another node is saturated, because
    /// a temporary problem may have set them too low. Forgets old capacities. Call this once a
    /// second.
    pub(super) fn age_capacities(&mut self, cx: Context<'_>) {
        let mut all = self.observed.values();
        let is_needed = all.any(|it| it.load.is_saturated(cx.now));
        for known in self.observed.values_mut().map(|it| &mut it.load) {
            if cx.now >= known.saturated_until.after_ms(CAPACITY_MS) {
                known.capacity = None;
            } else if is_needed && known.busy_percent < CALM_PERCENT {
                known.capacity = known.capacity.map(|it| (it + it / 100).min(MAX_PER_S));
            }
        }
    }

    /// Returns what the busiest nodes carry.
    pub(super) fn busiest(&self, cx: Context<'_>) -> Busiest {
        let mut best = Busiest::default();
        let all = self.observed.values().map(|it| &it.load);
        for known in all.filter(|it| it.is_fresh(cx.now)) {
            best.per_s = best.per_s.max(known.carried_per_s);
            if known.busy_percent < CALM_PERCENT && !known.is_saturated(cx.now) {
                best.calm_per_s = best.calm_per_s.max(known.carried_per_s);
            }
        }
        best
    }

    /// Returns whether the node has lately reported its load, and is not saturated.
    pub fn can_take_load(&self, cx: Context<'_>, node: NodeId) -> bool {
        let known = self.observed.get(&node).map(|it| &it.load);
        known.is_some_and(|it| it.is_fresh(cx.now) && !it.is_saturated(cx.now))
    }

    /// Answers [`LoadHistory::is_overloaded`].
    pub fn is_overloaded(&self, cx: Context<'_>, node: NodeId) -> bool {
        self.health(cx, node).load.is_overloaded(cx.now)
    }

    /// Describes the node's load. `None` without a recent report.
    pub(super) fn load_info(
        &self,
        cx: Context<'_>,
        node: NodeId,
        busiest: Busiest,
    ) -> Option<LoadInfo> {
        let known = &self.observed.get(&node)?.load;
        known.is_fresh(cx.now).then(|| LoadInfo {
            bytes_per_s: known.stored_per_s,
            busy_percent: known.busy_percent,
            saturated: known.is_saturated(cx.now),
            weight_percent: known.weight_percent(busiest) as u8,
        })
    }
}
