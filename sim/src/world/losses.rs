//! Data loss beyond what a quorum survives, and a simulated operator who accepts it (ADR 13).
//!
//! Only the records that the operator gave up may be missing afterwards. Sealed segments are
//! spared: Seamlog cannot repair them yet, so losing one would block readers forever.

use super::World;
use super::event::{Act, Ask, Proc};
use super::fault::Fault;
use super::links::index_of;
use super::plan::Plan;
use super::rng::Rng;
use super::sometimes::Sometimes;
use super::trace::trace;
use seam_wire::admin::AdminChange;
use seam_wire::meta::{SegmentState, SegmentView};
use seam_wire::msg::Decision;
use seam_wire::topic::AckMode;
use seam_wire::{NodeId, RangeId, SegmentId};
use segd_core::primary::Phase;

const MS: u64 = 1_000;
/// The interval at which the operator checks for stuck ranges.
const ROUND_US: u64 = 50 * MS;
/// The operator's minimum wait after the faults have ended, so that live nodes can rejoin first.
const HEALED_PATIENCE_US: u64 = 3_000 * MS;

/// May add an operator to the plan, usually with a `Fault::Ruin`. Removes all other disk losses
/// then, because together they could destroy a sealed segment.
pub fn draw(plan: &mut Plan, rng: &mut Rng) {
    if plan.topic.ack != AckMode::Durable || !rng.percent(8) {
        return;
    }
    plan.operator_us = Some(rng.pick(&[50 * MS, 300 * MS, 1_500 * MS]));
    plan.faults
        .retain(|(_, fault)| fault.destroyed_disk().is_none());
    if rng.percent(80) {
        for _ in 0..rng.between(1, 2) {
            let range = u32::try_from(rng.below(u64::from(plan.topic.ranges))).expect("small");
            let ruin = Fault::Ruin {
                range,
                down_us: rng.pick(&[5 * MS, 100 * MS, 700 * MS]),
            };
            plan.faults
                .push((rng.between(300 * MS, plan.heal_at_us.max(301 * MS)), ruin));
        }
        plan.faults.sort_by_key(|(at, _)| *at);
    }
}

impl World {
    /// Destroys an ack quorum of the head's disks in the range with index `range`. Does nothing if
    /// the head is not being written, or if another segment would be lost.
    pub(super) fn ruin(&mut self, range: u32, down_us: u64) {
        let Some(victims) = self.victims(range) else {
            return;
        };
        trace!(self, "the disks of {victims:?} are lost");
        for node in victims {
            let n = index_of(node);
            self.crash(Proc::Segd(n), down_us);
            self.lose_disk(n);
        }
    }

    fn victims(&mut self, range: u32) -> Option<Vec<NodeId>> {
        let id = *self.all_ranges().get(range as usize)?;
        let view = self.metad.meta.segment(self.metad.meta.range(id)?.head?)?;
        // A head that is no longer open may be decided already, and must be spared like a sealed
        // one.
        let is_open = self
            .primary_of(&view)
            .is_some_and(|primary| primary.phase() == Phase::Open);
        if view.recovery.is_some() || !is_open {
            return None;
        }
        let mut victims = view.spec.replicas.clone();
        while victims.len() > usize::from(view.spec.ack_quorum) {
            victims.swap_remove(self.rng.index(victims.len()));
        }
        let mut sealed = self
            .all_ranges()
            .into_iter()
            .flat_map(|range| self.metad.meta.chain(range));
        let is_spared = sealed.all(|of| of == view.spec.id || self.survives(of, &victims));
        is_spared.then_some(victims)
    }

    /// Returns whether a sealed segment is complete on another disk, or an open one is untouched.
    fn survives(&self, id: SegmentId, victims: &[NodeId]) -> bool {
        let view = self.metad.meta.segment(id).expect("the chain exists");
        let mut others = view
            .spec
            .replicas
            .iter()
            .filter(|node| !victims.contains(node));
        match view.state {
            SegmentState::Sealed { start, end, .. } => {
                others.any(|node| start == end || self.segd_of(*node).disk.synced_end(id) >= end)
            }
            SegmentState::Trimmed { .. } => true,
            _ => others.count() == view.spec.replicas.len(),
        }
    }

    /// Accepts the loss in each range that has been stuck long enough, and schedules the next
    /// check.
    pub(super) fn operate(&mut self) {
        let Some(mut patience_us) = self.plan.operator_us else {
            return;
        };
        if self.is_healed() {
            patience_us = patience_us.max(HEALED_PATIENCE_US);
        }
        self.act_at(self.now + ROUND_US, Act::Operate);
        let Some(leader) = self.metad.leader else {
            return;
        };
        for range in self.all_ranges() {
            let Some(view) = self.metad.meta.range(range) else {
                continue;
            };
            let Some(segment) = view.head.filter(|_| self.is_stuck(leader, range)) else {
                self.stuck_since.remove(&range);
                continue;
            };
            let (seen, since) = *self.stuck_since.entry(range).or_insert((segment, self.now));
            if seen != segment {
                self.stuck_since.insert(range, (segment, self.now));
            } else if self.now - since >= patience_us {
                trace!(self, "an operator accepts the loss of {segment}");
                let name = super::client::TOPIC.to_owned();
                let accept = AdminChange::AcceptLoss {
                    name,
                    range_index: view.index,
                    segment,
                };
                self.ask(Proc::Client(0), leader, Ask::Admin(accept));
            }
        }
    }

    /// Returns the topic's ranges in index order. Empty until the topic exists.
    pub(super) fn all_ranges(&self) -> Vec<RangeId> {
        let topic = self.metad.meta.topic_named(super::client::TOPIC);
        topic.map(|topic| topic.ranges).unwrap_or_default()
    }

    /// Tells the oracle if `view` shows a segment that was sealed with an accepted loss.
    pub(super) fn see_loss(&mut self, view: &SegmentView) {
        if let (true, SegmentState::Sealed { end, next, .. }) = (view.lost(), &view.state) {
            let range = self.metad.meta.range(view.spec.range);
            let index = range.expect("ranges are never deleted").index;
            let decision = Decision {
                end: *end,
                next: *next,
            };
            if let Some(overruled) = self.oracle.given_up(index, view.spec.id, decision) {
                self.reached(Sometimes::LossAccepted, true);
                self.reached(Sometimes::LossOverrules, overruled);
            }
        }
    }
}
