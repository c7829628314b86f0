//! Finds the heads whose move evens out the load by more than a margin.
//!
//! The leader subtracts a range's load from its nodes, and places the range as it would at a roll.
//! The *gain* is how much busier the nodes that lose load are than those that get it, halfway
//! through the move.

use crate::placement::{
    Fitness, NodeLoad, PlacementRequest, add_load, crowding, find, place, remove_load, shares,
};
use crate::planner::outbox::Subject;
use crate::planner::{Context, Nodes, Outbox, Rolls};
use crate::state::records::SegmentRecord;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::topic::{Anticipation, Placement};
use seamlog_wire::{NodeId, RangeId, SegmentId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The least gain of a move, in bytes per second, so that a calm cluster moves nothing.
const LEAST_MARGIN: u64 = 256 << 10;
/// A node gives up at most this many heads in a round.
const MOVES_PER_PRIMARY: usize = 4;
/// A round weighs at most this many pairs of a head and a node.
const PAIRS_PER_ROUND: usize = 32_768;

/// A step that moves a head.
#[derive(Debug)]
pub(in crate::planner) enum Move {
    /// Roll the head to a new candidate on these nodes, or with `None` to its ready candidate.
    Roll(SegmentId, Option<Vec<NodeId>>),
    /// Release this candidate, which is ready on the wrong nodes. Its replacement is placed by
    /// load.
    Release(SegmentId),
}

/// Returns false if the topic, another roll or a fault forbids a move of the head `id`.
pub(super) fn may_move(cx: Context<'_>, nodes: &Nodes, out: &Outbox, id: SegmentId) -> bool {
    let head = cx.meta.record(id);
    let config = cx.meta.config_of(head);
    config.placement != Placement::RoundRobin
        && config.anticipation != Anticipation::Off
        && config.quorum() == head.quorum()
        && head.roll_requested == 0
        && head.recovery.is_none()
        && !cx.meta.primary_restarted(head)
        && are_well(cx, nodes, &head.replicas)
        && !out.is_proposed(&Subject::CandidateAfter(id))
        && !out.is_proposed(&Subject::RequestRoll(id))
}

pub(super) fn are_well(cx: Context<'_>, nodes: &Nodes, replicas: &[NodeId]) -> bool {
    let is_well = |id: &NodeId| nodes.is_usable(cx, *id) && !nodes.suspects().contains(id);
    replicas.iter().all(is_well)
}

/// The state of one round.
pub(super) struct Chooser<'a> {
    cx: Context<'a>,
    nodes: &'a Nodes,
    rolls: &'a Rolls,
    out: &'a Outbox,
    /// All nodes, as they will be after the moves so far.
    loads: Vec<NodeLoad>,
    /// The nodes that may get more load.
    takers: BTreeSet<NodeId>,
    margin: u64,
    /// How many more heads each primary may give up.
    turns: BTreeMap<NodeId, usize>,
}

impl<'a> Chooser<'a> {
    /// Begins a round in which a move must gain `margin_percent` of the mean load.
    pub fn new(
        cx: Context<'a>,
        nodes: &'a Nodes,
        rolls: &'a Rolls,
        out: &'a Outbox,
        margin_percent: u64,
    ) -> Self {
        let loads = nodes.node_loads(cx, out, None);
        let usable = || loads.iter().filter(|it| it.fitness == Fitness::Usable);
        let weights: u64 = usable().map(|it| it.weight_percent).sum();
        let total: u64 = usable().map(|it| it.booked.load).sum();
        let takes = |id: &NodeId| nodes.can_take_load(cx, *id) && !nodes.suspects().contains(id);
        Chooser {
            takers: usable().map(|it| it.id).filter(takes).collect(),
            margin: (total.saturating_mul(margin_percent) / weights.max(1)).max(LEAST_MARGIN),
            turns: BTreeMap::new(),
            loads,
            cx,
            nodes,
            rolls,
            out,
        }
    }

    /// Returns at most `limit` moves among the `movable` ranges. It sorts them by possible gain,
    /// skips the first `tried`, and updates that number, so that later rounds reach the others.
    pub fn choose(mut self, movable: &[RangeId], limit: usize, tried: &mut usize) -> Vec<Move> {
        let takers = self.takers.iter().filter_map(|id| find(&self.loads, *id));
        let Some(calmest) = takers.map(|it| it.load_with(0)).min() else {
            return Vec::new();
        };
        let promise = |range: &RangeId| Some((Reverse(self.promise(*range, calmest)?), *range));
        let mut ranges = Vec::from_iter(movable.iter().filter_map(promise));
        ranges.sort_unstable();
        let first = if *tried < ranges.len() { *tried } else { 0 };
        let mut moves = Vec::new();
        let mut tries = PAIRS_PER_ROUND.div_ceil(self.loads.len());
        *tried = first;
        for &(_, range) in &ranges[first..] {
            if moves.len() == limit || tries == 0 {
                break;
            }
            *tried += 1;
            if let Some(head) = self.free_head(range) {
                tries -= 1;
                moves.extend(self.try_move(head));
            }
        }
        if !moves.is_empty() {
            *tried = 0;
        }
        moves
    }

    /// Returns the range's rate times the most that its move could gain. `None` if that gain is
    /// within the margin.
    fn promise(&self, range: RangeId, calmest: u64) -> Option<u128> {
        let (replicas, rate) = self.nodes.booking(range);
        let loads = replicas.iter().filter_map(|id| find(&self.loads, *id));
        let busiest = loads.map(NodeLoad::load).max()?;
        let gain = busiest.saturating_sub(calmest + rate);
        (gain >= self.margin).then(|| u128::from(gain) * u128::from(rate))
    }

    /// Returns the range's head if it may move, unless its primary may start no more rolls in this
    /// round.
    fn free_head(&mut self, range: RangeId) -> Option<SegmentId> {
        let cx = self.cx;
        let id = cx.meta.ranges.get(&range)?.head?;
        let primary = cx.meta.record(id).primary();
        let free_turns = || self.rolls.free_turns(cx, primary).min(MOVES_PER_PRIMARY);
        let is_free = may_move(cx, self.nodes, self.out, id)
            && *self.turns.entry(primary).or_insert_with(free_turns) > 0;
        is_free.then_some(id)
    }

    /// Returns the step that moves head `id`, if that is worth it, and books the move.
    fn try_move(&mut self, id: SegmentId) -> Option<Move> {
        let head = self.cx.meta.record(id);
        let rate = self.nodes.booking(head.range).1;
        remove_load(&mut self.loads, &head.replicas, rate);
        let found = self.best_move(id, rate);
        let replicas = found.as_ref().map_or(&head.replicas, |(_, to)| to);
        add_load(&mut self.loads, replicas, rate);
        let (step, _) = found?;
        self.turns.entry(head.primary()).and_modify(|it| *it -= 1);
        Some(step)
    }

    /// Returns the step that moves head `id`, and the nodes on which it should end. The caller has
    /// subtracted the head's load from `loads`.
    fn best_move(&self, id: SegmentId, rate: u64) -> Option<(Move, Vec<NodeId>)> {
        let meta = self.cx.meta;
        let head = self.cx.meta.record(id);
        let waiting = meta.waiting_candidates(&head.candidates, BeginRight::Primary);
        let standing_by = match waiting[..] {
            [] => None,
            [one] if meta.record(one).is_ready() && !meta.record(one).release_asked => Some(one),
            _ => return None,
        };
        if let Some(replicas) = standing_by.map(|id| &meta.record(id).replicas)
            && self.is_worth_it(head, replicas, rate)
        {
            return Some((Move::Roll(id, None), replicas.clone()));
        }
        let mut request = PlacementRequest::new(meta.config_of(head), &head.replicas);
        request.rate = rate;
        // The replacement of a released candidate is placed as at any roll, which avoids no node.
        if standing_by.is_none() {
            let is_avoided = |id: &NodeId| !self.takers.contains(id) && !head.replicas.contains(id);
            request.avoid = Vec::from_iter(self.loads.iter().map(|it| it.id).filter(is_avoided));
        }
        let replicas = place(&self.loads, &request).ok()?;
        let step = standing_by.map_or(Move::Roll(id, Some(replicas.clone())), Move::Release);
        self.is_worth_it(head, &replicas, rate)
            .then_some((step, replicas))
    }

    /// Returns whether a move of `head` to the nodes `to` is safe, and gains the margin.
    fn is_worth_it(&self, head: &SegmentRecord, to: &[NodeId], rate: u64) -> bool {
        let from = &head.replicas;
        let config = self.cx.meta.config_of(head);
        let (mut gain, mut shifted) = (0, 0);
        for id in BTreeSet::from_iter(from.iter().chain(to)) {
            let on = |nodes: &[NodeId]| nodes.iter().position(|it| it == id).map_or(0, shares);
            let before = on(from);
            let after = on(to);
            let may_take = self.takers.contains(id)
                && self.nodes.has_room_for(self.cx, *id, config.segment_bytes);
            let Some(node) = find(&self.loads, *id).filter(|_| after <= before || may_take) else {
                return false;
            };
            let halfway = node.load_with(rate * (before + after) / 2);
            gain += (i128::from(before) - i128::from(after)) * i128::from(halfway);
            shifted += before.saturating_sub(after);
        }
        shifted > 0
            && gain / i128::from(shifted) >= i128::from(self.margin)
            && to.len() == from.len()
            && crowding(&self.loads, to) <= crowding(&self.loads, from)
    }
}
