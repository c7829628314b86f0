//! Judges the replicas of heads and candidates. Repairs copy only sealed segments, so the planner's
//! `rolls` part replaces an unsealed segment that lacks a replica.

use super::Copies;
use crate::Meta;
use crate::planner::{Context, Rolls};
use seamlog_wire::copies::CopyState;
use seamlog_wire::health::CopyCondition::{self, *};
use seamlog_wire::{NodeId, SegmentId};

/// Iterates over all heads and their planned or ready candidates.
pub(super) fn unsealed_segments(meta: &Meta) -> impl Iterator<Item = SegmentId> {
    let heads = meta.ranges.values().filter_map(|range| range.head);
    let all = meta.with_descendants(heads.collect()).into_iter();
    all.filter(|id| meta.record(*id).state.is_unsealed())
}

impl Copies {
    /// Judges each replica of an unsealed segment by its node's list of copies, primary first.
    /// Panics if the segment is unknown.
    pub fn replicas(
        &self,
        cx: Context<'_>,
        rolls: &Rolls,
        id: SegmentId,
    ) -> Vec<(NodeId, CopyCondition)> {
        let planned_at = rolls.planned_at(id).unwrap_or(cx.now);
        let is_young = cx.now < planned_at.after_ms(cx.timing.repair.catch_up_ms);
        let primary = self.present_inventory(cx.meta.record(id).primary());
        let lags = |node| primary.is_some_and(|listed| listed.lagging.contains(&(id, node)));
        let condition = |node| match self.present_inventory(node) {
            None if self.standing(node).is_unknown() => Unknown,
            None => Away,
            Some(inventory) => match inventory.copies.get(id) {
                CopyState::Open if lags(node) => Lagging,
                CopyState::Open | CopyState::Closed(_) => Confirmed,
                CopyState::Corrupt => Corrupt,
                CopyState::Absent if is_young && id >= inventory.first_new_segment => CatchingUp,
                CopyState::Absent => Missing,
            },
        };
        let nodes = cx.meta.record(id).replicas.iter();
        nodes.map(|&node| (node, condition(node))).collect()
    }

    /// Counts the good replicas of an unsealed segment. A replica counts as good while the leader
    /// awaits its node's list of copies.
    fn good_replicas(&self, cx: Context<'_>, rolls: &Rolls, id: SegmentId) -> usize {
        let replicas = self.replicas(cx, rolls, id).into_iter();
        let good = replicas.filter(|(_, condition)| condition.is_good() || *condition == Unknown);
        good.count()
    }

    /// Returns whether an unsealed segment has fewer good replicas than its topic asks for.
    pub(super) fn lacks_replica(&self, cx: Context<'_>, rolls: &Rolls, id: SegmentId) -> bool {
        self.good_replicas(cx, rolls, id) < cx.meta.wanted_copies(cx.meta.record(id))
    }

    /// Returns the fewest good copies among `head` and the sealed segments of its range.
    pub fn fewest_copies(&self, cx: Context<'_>, rolls: &Rolls, head: SegmentId) -> u8 {
        let sealed = self.ledger.fewest_copies(cx.meta.record(head).range);
        (self.good_replicas(cx, rolls, head) as u8).min(sealed.unwrap_or(u8::MAX))
    }

    /// Returns whether all lost replicas of an unsealed segment were created during the current
    /// sessions of their nodes. `None` if no working node's inventory shows a lost replica.
    pub fn lost_in_session(&self, cx: Context<'_>, rolls: &Rolls, id: SegmentId) -> Option<bool> {
        // A node that has just returned may still open the replicas that it missed.
        let lost = self
            .replicas(cx, rolls, id)
            .into_iter()
            .filter_map(|(node, condition)| {
                let inventory = self.present_inventory(node)?;
                let had_time = cx.now >= inventory.began_at.after_ms(cx.timing.ready_timeout_ms);
                let is_lost = condition == Corrupt || (condition == Missing && had_time);
                is_lost.then_some(id >= inventory.first_new_segment)
            });
        lost.min()
    }

    /// Counts the replicas of an unsealed segment that are not away, corrupt or missing.
    pub fn working_replicas(&self, cx: Context<'_>, rolls: &Rolls, id: SegmentId) -> usize {
        let replicas = self.replicas(cx, rolls, id).into_iter();
        let working = replicas.filter(|(_, it)| !matches!(it, Away | Corrupt | Missing));
        working.count()
    }
}
