//! Moves the primaries away from a node that is not dead, but holds its ranges up.
//!
//! A node is *suspect* if its heartbeats are late, its disk hangs, a router cannot reach it, it is
//! cut off from other nodes, or it stutters (stalls briefly again and again). The leader recovers
//! its heads and places segments there last. Nothing is committed about the node, so a wrong
//! suspicion costs one roll for each of its heads.
//!
//! Suspicion is relative. Unless most live nodes are clearly well, the cause is likely this leader,
//! the network or an overload, where recoveries would only add work. No node is suspect then.
//! An overloaded node also stalls now and then by itself, so it gets more patience (ADR 92).

use super::Nodes;
use super::liveness::NodeLiveness;
use crate::planner::{Context, Outbox};
use crate::state::records::SegmentRecord;
use seamlog_wire::{Incarnation, NodeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// A node that reports an overload may stall this many times as long as others.
const OVERLOAD_PATIENCE: u64 = 3;

/// How a node looks by itself, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Well,
    /// The node has sent no heartbeat yet, or is past half of a limit. Nodes that stall together
    /// cross the limit one after another, and this margin keeps the first of them from becoming
    /// suspect.
    Doubtful,
    /// The node is past the limit of missed heartbeats or of disk wait, or a router cannot reach
    /// it.
    Bad,
}

impl Condition {
    /// A `limit` of 0 means no limit.
    fn of(value: u64, limit: u64) -> Condition {
        if limit == 0 || value <= limit.div_ceil(2) {
            Condition::Well
        } else if value <= limit {
            Condition::Doubtful
        } else {
            Condition::Bad
        }
    }
}

/// Returns the factor by which the node's limits for a single stall grow.
fn patience(cx: Context<'_>, health: &NodeLiveness) -> u64 {
    if health.load.is_overloaded(cx.now) {
        OVERLOAD_PATIENCE
    } else {
        1
    }
}

impl Nodes {
    /// Returns the suspect nodes, in id order.
    pub fn suspects(&self) -> &[NodeId] {
        &self.suspects
    }

    /// Says for operators why a suspect node is suspect.
    pub fn suspicion(&self, cx: Context<'_>, id: NodeId) -> &'static str {
        let health = self.health(cx, id);
        let disk_wait_ms = health.heartbeat.map_or(0, |beat| beat.disk_wait_ms);
        if cx.now < health.unreachable_until {
            "a router gets no answer from it"
        } else if self.is_cut_off(cx, id) {
            "other nodes do not answer it"
        } else if Condition::of(
            disk_wait_ms,
            patience(cx, &health) * cx.timing.node_disk_wait_ms,
        ) == Condition::Bad
        {
            "its disk finishes no write"
        } else if self.condition(cx, &health) == Condition::Bad {
            "its heartbeats are late"
        } else {
            "it or its disk stalls again and again"
        }
    }

    /// Notes that a router cannot reach `nodes`, which counts for `node_suspect_ms`, and updates
    /// the suspects at once. An overloaded node must be reported for a while. Ignores unknown
    /// nodes.
    pub fn on_unreachable(&mut self, cx: Context<'_>, out: &mut Outbox, nodes: &[NodeId]) {
        for id in nodes {
            if let Some(health) = self.observed.get_mut(id) {
                // A router repeats its report more often than this, while the silence lasts.
                let pause_ms = 2 * cx.timing.node_heartbeat_ms;
                let goes_on = |(_, latest): &(Tick, Tick)| cx.now <= latest.after_ms(pause_ms);
                let since = health
                    .unreachable_reports
                    .filter(goes_on)
                    .map_or(cx.now, |it| it.0);
                health.unreachable_reports = Some((since, cx.now));
                let late_ms = cx.timing.node_late_heartbeats * cx.timing.node_heartbeat_ms;
                let wait_ms = (patience(cx, health) - 1) * late_ms;
                if cx.now < since.after_ms(wait_ms) {
                    continue;
                }
                health.unreachable_until = cx.now.after_ms(cx.timing.node_suspect_ms);
            }
        }
        self.update_suspects(cx, out);
    }

    /// Decides which nodes are suspect, and marks all ranges for reconciling if that changed.
    pub(super) fn update_suspects(&mut self, cx: Context<'_>, out: &mut Outbox) {
        let mut live = 0;
        let mut well = 0;
        let mut awaited = 0;
        let mut suspects = Vec::new();
        for &id in cx.meta.nodes.keys().filter(|id| !self.is_lost(cx, **id)) {
            live += 1;
            let health = self.health(cx, id);
            match self.condition(cx, &health) {
                _ if self.is_cut_off(cx, id) => suspects.push(id),
                Condition::Well => well += 1,
                Condition::Doubtful if health.is_awaited => awaited += 1,
                Condition::Doubtful => {}
                Condition::Bad => suspects.push(id),
            }
        }
        // Nodes that are on their way to a new leader are no sign of a common stall.
        if (well + awaited) * 2 <= live && !suspects.is_empty() {
            // Nodes also leave a common stall one after another. Do not blame the last of them.
            self.no_suspects_until = cx.now.after_ms(3 * cx.timing.node_heartbeat_ms);
        }
        if well * 2 <= live || cx.now < self.no_suspects_until {
            suspects.clear();
        } else if suspects.is_empty() {
            // A node that stutters still works, and the recovery from a worse fault may need it.
            suspects = self.stuttering(cx);
        }
        if suspects != self.suspects {
            self.suspects = suspects;
            out.schedule.mark_all();
        }
    }

    /// Returns the nodes that stutter, in id order. Returns none unless most live nodes are steady.
    ///
    /// Leaves out an overloaded node if most other nodes are overloaded too. In a common overload,
    /// one node may stall more often than the others by chance.
    fn stuttering(&self, cx: Context<'_>) -> Vec<NodeId> {
        let mut live = Vec::from_iter(cx.meta.nodes.keys().copied());
        live.retain(|id| !self.is_lost(cx, *id));
        let score = |id: NodeId| self.health(cx, id).stutter;
        let steady = live.iter().filter(|id| score(**id).is_steady()).count();
        let may_blame = cx.timing.node_late_heartbeats > 0 && steady * 2 > live.len();
        let is_overloaded = |id: NodeId| self.is_overloaded(cx, id);
        let overloaded = live.iter().filter(|id| is_overloaded(**id)).count();
        let others = live.len().saturating_sub(1);
        let shares_overload = |id: NodeId| is_overloaded(id) && (overloaded - 1) * 2 > others;
        live.retain(|id| may_blame && score(*id).stutters() && !shares_overload(*id));
        live
    }

    /// Judges a node that has not called this leader yet. It can be late only once another node has
    /// called.
    fn awaited_condition(&self, cx: Context<'_>, health: &NodeLiveness) -> Condition {
        let beats = self.observed.values().filter_map(|other| other.heartbeat);
        let longest_us = beats.map(|beat| beat.round_trip_us).max();
        let Some(round_trip_us) = longest_us.filter(|_| !self.isolated) else {
            return Condition::Doubtful;
        };
        // The node owed its first heartbeat at once, but may have had to connect first.
        let four_round_trips = round_trip_us / 250 / cx.timing.node_heartbeat_ms.max(1);
        let missed = (health.missed_checks + 1).saturating_sub(four_round_trips);
        Condition::of(missed, cx.timing.node_late_heartbeats).max(Condition::Doubtful)
    }

    /// Returns whether two nodes that are better connected than `node` do not answer it. One
    /// broken link is left alone, because a quorum can do without it.
    fn is_cut_off(&self, cx: Context<'_>, node: NodeId) -> bool {
        let silent = self.silent_peers(cx, node);
        let is_better = |peer: &&NodeId| self.silent_peers(cx, **peer).len() < silent.len();
        silent.iter().filter(is_better).nth(1).is_some()
    }

    /// Returns the nodes that do not answer `node`, although they look well to the leader.
    pub fn silent_peers(&self, cx: Context<'_>, node: NodeId) -> Vec<NodeId> {
        let listed = self.silent_peers.get(&node).into_iter();
        let well = listed.flatten().filter(|&(&peer, &run)| {
            cx.meta.incarnation(peer) == Some(run)
                && self.is_reachable(cx, peer)
                && self.condition(cx, &self.health(cx, peer)) == Condition::Well
        });
        well.map(|(peer, _)| *peer).collect()
    }

    fn condition(&self, cx: Context<'_>, health: &NodeLiveness) -> Condition {
        if cx.now < health.unreachable_until {
            return Condition::Bad;
        }
        if health.is_awaited {
            return self.awaited_condition(cx, health);
        }
        let (Some(beat), timing) = (health.heartbeat, cx.timing) else {
            return Condition::Doubtful;
        };
        // A node waits for each answer, so a distant one sends fewer heartbeats.
        let two_round_trips = beat.round_trip_us / 500 / timing.node_heartbeat_ms.max(1);
        let missed = health.missed_checks.saturating_sub(two_round_trips);
        let judge = |factor| {
            Condition::of(missed, factor * timing.node_late_heartbeats).max(Condition::of(
                beat.disk_wait_ms,
                factor * timing.node_disk_wait_ms,
            ))
        };
        // An overloaded node turns bad later, but it stops counting as well at the usual limit.
        judge(patience(cx, health)).max(judge(1).min(Condition::Doubtful))
    }

    /// Returns whether the segment's primary is suspect, and a new segment would get a better one.
    pub fn has_suspect_primary(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        segment: &SegmentRecord,
    ) -> bool {
        let place = || self.place_successor(cx, out, segment, &[]);
        self.suspects().contains(&segment.primary())
            && place().is_ok_and(|replicas| !self.suspects().contains(&replicas[0]))
    }

    /// Returns whether head `id` has a suspect primary, and its other replicas can recover it and
    /// acknowledge records without that node.
    pub fn should_take_over(&self, cx: Context<'_>, out: &Outbox, id: SegmentId) -> bool {
        let head = cx.meta.record(id);
        let helps = |id: &&NodeId| self.is_reachable(cx, **id) && !self.suspects().contains(id);
        self.has_suspect_primary(cx, out, head)
            && head.replicas.iter().filter(helps).count() >= head.quorum().open()
    }

    /// Records the processes that do not answer `node`, and updates the suspects if they differ
    /// from those that it listed before on this session. Ignores unknown nodes.
    pub fn note_silent_peers(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        node: NodeId,
        starts_session: bool,
        peers: Vec<(NodeId, Incarnation)>,
    ) {
        let known = self.silent_peers.entry(node).or_default();
        if starts_session {
            known.clear();
        }
        let mut silent = BTreeMap::from_iter(peers);
        silent.retain(|peer, _| cx.meta.nodes.contains_key(peer));
        if *known != silent {
            *known = silent;
            self.update_suspects(cx, out);
        }
    }

    /// Returns whether the node's heartbeats are on time and it is not suspect. That changes too
    /// quickly to be a reason for repairs, but it postpones deletions, and the answer to whether a
    /// node may be stopped or wiped.
    pub fn is_prompt(&self, cx: Context<'_>, node: NodeId) -> bool {
        self.is_responsive(cx, node) && !self.suspects().contains(&node)
    }
}
