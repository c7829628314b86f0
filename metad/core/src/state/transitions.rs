//! Moves segments through their life cycle: created, made head, sealed, discarded, removed.
//!
//! The callers have validated the command already. These functions keep the candidate counts, the
//! nodes' loads and the set of changed views up to date.

use super::Meta;
use super::records::SegmentRecord;
use crate::RollDecision;
use seamlog_wire::meta::{BeginRight, SegmentState};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId};

impl Meta {
    /// Creates a planned segment with a new id and the topic's current settings. `prior` is `None`
    /// for a range's first segment. The segment gets the next attempt number, and joins the
    /// candidates of `prior` or of the range.
    pub(super) fn create_candidate(
        &mut self,
        range: RangeId,
        prior: Option<SegmentId>,
        replicas: &[NodeId],
        begin_right: BeginRight,
    ) -> SegmentId {
        let id = self.allocate_id();
        let mut replicas = replicas.to_vec();
        if traps::active(Trap::PlacementInApply) {
            let by = traps::private_number() % replicas.len();
            replicas.rotate_left(by);
        }
        let attempts = match prior {
            Some(prior) => &mut self.record_mut(prior).attempts,
            None => &mut self.range_mut(range).root_attempts,
        };
        *attempts += 1;
        let attempt = *attempts;
        let segment = self.new_record(range, prior, attempt, replicas, begin_right);
        self.segments.insert(id, segment);
        self.changed.segments.insert(id, None);
        self.candidate_list_of(id).push(id);
        self.update_loads(id, |count| *count += 1);
        self.counters.made += 1;
        self.counters.open += 1;
        id
    }

    /// Returns the record of a planned segment with the topic's current settings.
    pub(super) fn new_record(
        &self,
        range: RangeId,
        prior: Option<SegmentId>,
        attempt: u32,
        replicas: Vec<NodeId>,
        begin_right: BeginRight,
    ) -> SegmentRecord {
        let topic = self.ranges[&range].topic;
        SegmentRecord {
            topic,
            range,
            prior,
            attempt,
            replicas,
            moved_to: None,
            holders_version: 0,
            digest: None,
            holes: Vec::new(),
            object: None,
            ack_quorum: self.topics[&topic].config().ack_quorum,
            begin_right,
            config_index: self.config_index(topic),
            state: SegmentState::Planned,
            chosen: false,
            is_output: false,
            is_merged: false,
            merged_next: None,
            off_chain: false,
            bytes: 0,
            sealed_at_ms: 0,
            sealed_uptime_ms: 0,
            primary_incarnation: None,
            recovery: None,
            release_asked: false,
            roll_requested: 0,
            roll_reason: None,
            trace: None,
            attempts: 0,
            candidates: Vec::new(),
            unconfirmed: Vec::new(),
            opening: Default::default(),
            gate: Default::default(),
        }
    }

    /// Returns a segment id that was never used.
    pub(super) fn allocate_id(&mut self) -> SegmentId {
        if traps::active(Trap::IdReused)
            && let Some(id) = (1..self.next_segment).find(|id| self.was_removed(SegmentId(*id)))
        {
            return SegmentId(id);
        }
        self.next_segment += 1;
        SegmentId(self.next_segment - 1)
    }

    /// Makes a candidate its range's head, and reclaims the candidates that competed with it.
    /// Panics if the segment is no candidate.
    pub(super) fn make_head(&mut self, id: SegmentId, start: Offset) {
        let segment = self.change(id);
        let is_new = segment.state.is_candidate() && !segment.chosen;
        assert!(is_new, "R3: {id} gets a second start: {segment:?}");
        segment.state = SegmentState::Open { start };
        segment.chosen = true;
        segment.release_asked = false;
        let range = self.range_mut(self.record(id).range);
        range.head = Some(id);
        range.first.get_or_insert(id);
        self.counters.used += 1;
        self.counters.open -= 1;
        self.candidate_list_of(id).retain(|other| *other != id);
        let competitors = self.candidate_list_of(id).clone();
        self.reclaim_trees(competitors);
    }

    /// Records the head's end, successor, size and seal time. Updates the range's totals. The
    /// caller must make the successor the head. Panics if the segment is not the head.
    pub(super) fn seal(&mut self, roll: &RollDecision) {
        let (id, end, next) = (roll.segment, roll.end, roll.next);
        self.update_loads(id, |count| *count -= 1);
        let segment = self.change(id);
        let start = segment.open_start().expect("R5: only the head is sealed");
        segment.state = SegmentState::Sealed { start, end, next };
        segment.bytes = roll.bytes;
        segment.sealed_at_ms = roll.sealed_at_ms;
        segment.sealed_uptime_ms = roll.sealed_uptime_ms;
        let provides_producer_table = segment.provides_producer_table();
        self.uptime_ms = self.uptime_ms.max(roll.sealed_uptime_ms);
        let range = self.range_mut(self.record(id).range);
        range.sealed_bytes = range.sealed_bytes.saturating_add(roll.bytes);
        if provides_producer_table {
            range.last_filled = Some(id);
        }
        self.holdings.add(&self.segments[&id]);
    }

    /// Starts reclaiming `segments` and, recursively, their candidates and successors. Skips
    /// segments that are discarded already.
    pub(super) fn reclaim_trees(&mut self, mut segments: Vec<SegmentId>) {
        while let Some(id) = segments.pop() {
            if self.is_discarded(id) {
                continue;
            }
            let segment = self.record(id);
            segments.extend(segment.next_in_chain());
            segments.extend(&segment.candidates);
            if segment.state.is_unsealed() {
                self.update_loads(id, |count| *count -= 1);
            }
            self.discard(id, SegmentState::Reclaiming);
        }
    }

    /// Sets `state`, `Reclaiming` or `Trimmed`, which tells the holders to delete the segment.
    /// Only live holders must confirm; a dead node cleans up its disk when it returns. Removes the
    /// segment immediately if it has no live holder and no candidates.
    pub(super) fn discard(&mut self, id: SegmentId, state: SegmentState) {
        self.holdings.remove(&self.segments[&id]);
        let mut unconfirmed = self.record(id).holders().to_vec();
        unconfirmed.retain(|node| self.is_alive(*node));
        let segment = self.change(id);
        segment.state = state;
        segment.unconfirmed = unconfirmed;
        self.discarded.insert(id);
        self.remove_if_deleted(id);
    }

    /// Stops waiting for `node` to delete the segment, and removes the segment if nothing else is
    /// outstanding. Ignores an unknown segment.
    pub(super) fn confirm_deletion(&mut self, id: SegmentId, node: NodeId) {
        if let Some(segment) = self.segments.get_mut(&id) {
            segment.unconfirmed.retain(|other| *other != node);
            self.remove_if_deleted(id);
        }
    }

    /// Removes a discarded segment once all replicas have confirmed and its candidates are removed.
    /// This keeps the state from growing with the cluster's age.
    fn remove_if_deleted(&mut self, id: SegmentId) {
        let segment = self.record_mut(id);
        let waits = !segment.unconfirmed.is_empty() || !segment.candidates.is_empty();
        if waits || !segment.state.is_discarded() {
            return;
        }
        segment.state = SegmentState::Reclaimed;
        let waiting_prior = segment.prior.filter(|_| !segment.chosen);
        let is_chosen = segment.chosen;
        let was_candidate = !segment.is_output;
        if is_chosen {
            self.removed_chosen += u64::from(was_candidate);
        } else {
            self.candidate_list_of(id).retain(|other| *other != id);
            self.removed_unchosen += 1;
            self.counters.reclaimed += 1;
            self.counters.open -= 1;
        }
        let final_view = self.segment(id).map(Box::new);
        self.changed.segments.insert(id, final_view);
        self.segments.remove(&id);
        self.discarded.remove(&id);
        if let Some(prior) = waiting_prior {
            self.remove_if_deleted(prior);
        }
    }

    /// Returns the list that holds this candidate and its competitors.
    fn candidate_list_of(&mut self, candidate: SegmentId) -> &mut Vec<SegmentId> {
        match self.record(candidate).prior {
            Some(prior) => &mut self.record_mut(prior).candidates,
            None => &mut self.range_mut(self.record(candidate).range).roots,
        }
    }

    /// Calls `update` on each load counter in which the segment counts.
    pub(super) fn update_loads(&mut self, id: SegmentId, update: fn(&mut u32)) {
        for (position, node) in self.segments[&id].replicas.iter().enumerate() {
            let node = self.nodes.get_mut(node).expect("H10: a used node stays");
            update(&mut node.replicas);
            if position == 0 {
                update(&mut node.primaries);
            }
        }
    }
}
