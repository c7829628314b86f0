//! Describes the copies of the cluster, a topic, a node or a segment for operators. The work
//! depends on the numbers of nodes and ranges, not on that of sealed segments.
//!
//! In a repair, a node fetches the records of a copy that it lacks. A node is present if it works
//! and has listed its copies.

use super::Copies;
use super::ledger::Finding;
use super::unsealed::unsealed_segments;
use super::zones::Crowding;
use crate::Meta;
use crate::planner::{Context, Nodes, Outbox, Recoveries, Rolls};
use crate::tally::Amount;
use seamlog_wire::health::CopyCondition::{Corrupt, Lagging, Missing, Unknown};
use seamlog_wire::health::{
    CopyHealth, HealthState, HolderInfo, NodeCopies, RangeHealth, SegmentCopies,
};
use seamlog_wire::meta::TopicView;
use seamlog_wire::{NodeId, RangeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// A measured rate counts after this many repairs. Before that, most bytes are in unfinished ones.
const MIN_MEASURED_REPAIRS: u64 = 8;

impl Copies {
    /// Answers [`crate::Planner::copy_health`] as if this member leads.
    pub fn copy_health(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        recoveries: &Recoveries,
        out: &Outbox,
        topic: Option<&TopicView>,
    ) -> CopyHealth {
        let ledger = &self.ledger;
        let sum = |finding| -> Amount {
            match topic {
                Some(topic) => topic
                    .ranges
                    .iter()
                    .map(|id| ledger.in_range(*id, finding))
                    .sum(),
                None => ledger.total(finding),
            }
        };
        let sealed = &cx.meta.holdings.by_topic;
        let (sealed, ranges) = match topic {
            Some(topic) => (sealed.get(topic.id), topic.ranges.clone()),
            None => (
                sealed.range(..).map(|(_, amount)| amount).sum(),
                Vec::from_iter(cx.meta.ranges.keys().copied()),
            ),
        };
        let heads = ranges.iter().filter_map(|id| cx.meta.ranges[id].head);
        let crowding = |id| self.head_crowding(cx, nodes, out, id);
        let crowded_heads = Vec::from_iter(heads.clone().filter_map(crowding));
        let without_room = crowded_heads.iter().filter(|it| **it == Crowding::NoRoom);
        let to_repair = cx
            .meta
            .nodes
            .keys()
            .map(|node| sum(Finding::ToRepair(*node)));
        let mut health = CopyHealth {
            sealed: sealed.count,
            missing: sum(Finding::Missing).count,
            corrupt: sum(Finding::Corrupt).count,
            away: sum(Finding::Away).count,
            disputed: sum(Finding::Disputed).count,
            unreadable: sum(Finding::Unreadable).count,
            blocked: sum(Finding::Blocked).count,
            failing: sum(Finding::Failing).count,
            moving: sum(Finding::Moving).count,
            open_under_replicated: heads
                .filter(|id| self.lacks_replica(cx, rolls, *id))
                .count() as u64,
            crowded: sum(Finding::Crowded).count + crowded_heads.len() as u64,
            crowded_without_room: sum(Finding::CrowdedWithoutRoom).count
                + without_room.count() as u64,
            bytes_left: to_repair
                .chain([sum(Finding::Unplaced)])
                .sum::<Amount>()
                .bytes,
            seconds_left: self.seconds_left(cx, sum),
            ..CopyHealth::default()
        };
        health.under_replicated = health.missing + health.corrupt + health.away + health.disputed;
        let is_stuck = ranges
            .iter()
            .any(|id| recoveries.stuck(cx, nodes, out, *id).is_some());
        health.state = if self.is_counting() {
            HealthState::Unknown
        } else if is_stuck
            || health.crowded_without_room > 0
            || health.unreadable + health.disputed + health.blocked + health.failing > 0
        {
            HealthState::NeedsOperator
        } else if health.under_replicated + health.open_under_replicated + health.crowded > 0 {
            HealthState::Healing
        } else {
            HealthState::Healthy
        };
        health
    }

    /// Estimates the time for the repairs in `sum`: that of the slowest node, plus the time in
    /// which all nodes together repair the copies that have no node yet.
    fn seconds_left(&self, cx: Context<'_>, sum: impl Fn(Finding) -> Amount) -> Option<u64> {
        let (mut slowest, mut joint_rate) = (0, 0u64);
        for (&node, standing) in &self.standings {
            if sum(Finding::Hopeless(node)).count > 0 {
                return None;
            }
            if let Some(rate) = self.repair_rate(cx.now, node) {
                slowest = slowest.max(sum(Finding::ToRepair(node)).bytes.div_ceil(rate));
                joint_rate = joint_rate.saturating_add(if standing.leaving { 0 } else { rate });
            }
        }
        let can_copy =
            joint_rate > 0 && sum(Finding::Blocked).count + sum(Finding::Unreadable).count == 0;
        let shared = can_copy.then(|| sum(Finding::Unplaced).bytes.div_ceil(joint_rate))?;
        Some(slowest.saturating_add(shared)).filter(|seconds| *seconds > 0)
    }

    /// Returns the bytes per second that a present node repairs: its limit, or the measured rate if
    /// that is lower. Never 0.
    fn repair_rate(&self, now: Tick, node: NodeId) -> Option<u64> {
        let inventory = self.present_inventory(node)?;
        let progress = inventory
            .progress
            .filter(|p| p.repairs >= MIN_MEASURED_REPAIRS);
        let measured = progress.and_then(|progress| {
            let elapsed_ms = now.since(progress.since) / 1000;
            progress.bytes.saturating_mul(1000).checked_div(elapsed_ms)
        });
        let rates = measured.into_iter().chain([inventory.repair_bytes_per_s]);
        rates.filter(|rate| *rate > 0).min()
    }

    /// Answers [`crate::Planner::unhealthy_ranges`].
    pub fn unhealthy_ranges(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        recoveries: &Recoveries,
        out: &Outbox,
    ) -> Vec<RangeHealth> {
        let ranges = cx.meta.ranges.keys();
        ranges
            .filter_map(|id| self.range_health(cx, nodes, rolls, recoveries, out, *id))
            .collect()
    }

    fn range_health(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        recoveries: &Recoveries,
        out: &Outbox,
        id: RangeId,
    ) -> Option<RangeHealth> {
        let range = &cx.meta.ranges[&id];
        let ledger = &self.ledger;
        let head = range.head?;
        let stuck = recoveries.stuck(cx, nodes, out, id);
        let under_replicated =
            ledger.under_replicated(Some(id)) + u64::from(self.lacks_replica(cx, rolls, head));
        if under_replicated == 0 && stuck.is_none() {
            return None;
        }
        let mut lacking = self.replicas(cx, rolls, head);
        lacking.retain(|(_, condition)| !condition.is_good());
        let missing = cx.meta.nodes().filter(|node| {
            ledger.in_range(id, Finding::LackingOn(node.id)).count > 0
                || lacking.iter().any(|(other, _)| *other == node.id)
        });
        Some(RangeHealth {
            topic: cx.meta.topic(range.topic)?.name,
            range: range.index,
            stuck,
            under_replicated,
            unreadable: ledger.in_range(id, Finding::Unreadable).count,
            missing: missing.map(|node| node.name.clone()).collect(),
        })
    }

    /// Describes the copies of every node.
    pub fn node_copies(&self, cx: Context<'_>, rolls: &Rolls) -> BTreeMap<NodeId, NodeCopies> {
        let describe = |&node: &NodeId| {
            let held = cx.meta.holdings.by_node.get(node);
            let left = self.ledger.total(Finding::ToRepair(node));
            let hopeless = self.ledger.total(Finding::Hopeless(node)).count;
            let rate = self
                .repair_rate(cx.now, node)
                .filter(|_| left.count > 0 && hopeless == 0);
            let copies = NodeCopies {
                held: held.count,
                held_bytes: held.bytes,
                to_repair: left.count,
                bytes_left: left.bytes,
                open_lacking: 0,
                repair_bytes_per_s: self
                    .present_inventory(node)
                    .map_or(0, |i| i.repair_bytes_per_s),
                seconds_left: rate.map(|rate| left.bytes.div_ceil(rate)),
            };
            (node, copies)
        };
        let mut nodes: BTreeMap<_, _> = cx.meta.nodes.keys().map(describe).collect();
        for id in unsealed_segments(cx.meta) {
            for (node, condition) in self.replicas(cx, rolls, id) {
                let lacks = matches!(condition, Missing | Corrupt);
                nodes.entry(node).or_default().open_lacking += u64::from(lacks);
            }
        }
        nodes
    }

    /// Answers [`crate::Planner::is_filling`].
    pub fn is_filling(&self, meta: &Meta, node: NodeId, copies: &NodeCopies) -> bool {
        let is_used = copies.held > 0 || meta.nodes.get(&node).is_some_and(|n| n.replicas > 0);
        let counted = self.present_inventory(node).is_some_and(|i| i.counted);
        self.has_repairs(node) || copies.open_lacking > 0 || (is_used && !counted)
    }

    /// Returns whether the node lacks a copy that another node has. Downloads from the bucket do
    /// not count, so that no start waits for them.
    fn has_repairs(&self, node: NodeId) -> bool {
        let count = |finding| self.ledger.total(finding).count;
        count(Finding::ToRepair(node)) > count(Finding::ToDownload(node))
    }

    /// Answers [`crate::Planner::is_still_filling`].
    pub fn is_still_filling(&self, cx: Context<'_>, rolls: &Rolls, node: NodeId) -> bool {
        let lagging = (node, Lagging);
        // The first test spares each heartbeat of a long repair the walk over all unsealed
        // segments.
        self.has_repairs(node)
            || self
                .node_copies(cx, rolls)
                .get(&node)
                .is_none_or(|copies| self.is_filling(cx.meta, node, copies))
            || unsealed_segments(cx.meta).any(|id| self.replicas(cx, rolls, id).contains(&lagging))
    }

    /// Answers [`crate::Planner::unknown_nodes`].
    pub fn unknown_nodes(&self, cx: Context<'_>, nodes: &Nodes) -> Vec<String> {
        let working = cx.meta.nodes().filter(|node| !nodes.is_lost(cx, node.id));
        let unknown = working.filter(|node| !self.standing(node.id).is_present());
        unknown.map(|node| node.name.clone()).collect()
    }

    /// Answers [`crate::Planner::segment_copies`].
    pub fn segment_copies(&self, cx: Context<'_>, rolls: &Rolls, id: SegmentId) -> SegmentCopies {
        let info = |(NodeId(node), condition)| HolderInfo { node, condition };
        match self.survey(cx, id) {
            Some(survey) => SegmentCopies {
                holders: survey
                    .holders
                    .iter()
                    .map(|copy| info((copy.node, copy.condition)))
                    .collect(),
                under_replicated: survey.good() + survey.count(Unknown) < survey.wanted,
                unreadable: survey.is_unreadable(),
            },
            None if cx.meta.try_record(id).is_ok_and(|s| s.state.is_unsealed()) => SegmentCopies {
                holders: self.replicas(cx, rolls, id).into_iter().map(info).collect(),
                under_replicated: self.lacks_replica(cx, rolls, id),
                unreadable: false,
            },
            None => SegmentCopies::default(),
        }
    }

    /// Returns how many repairs have succeeded and how many have failed since the last call.
    pub fn take_repair_counts(&mut self) -> [u64; 2] {
        [&mut self.repairs_done, &mut self.repairs_failed].map(std::mem::take)
    }
}
