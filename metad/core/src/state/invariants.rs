//! Checks those invariants of ARCHITECTURE.md that metad's state can show to be broken.
//!
//! After every command, the segments that it changed are checked. The whole state is checked while
//! it is small, after a restore, and on demand.

use super::holdings::Holdings;
use super::records::SegmentRecord;
use super::{CandidateCounts, Meta};
use seamlog_wire::meta::{BeginRight, SegmentState};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Epoch, NodeId, RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use thiserror::Error;

/// Up to this number of segments, the whole state is checked after every command.
const FULL_CHECK_MAX_SEGMENTS: usize = 256;

/// A broken invariant. The message gives its number, the rule in words, and the records that break
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct BrokenInvariant(String);

/// Returns a function that fails with `evidence` if its condition is false. Its second argument is
/// the rule, which may start with an invariant's number and a colon.
fn checker(evidence: impl Debug) -> impl Fn(bool, &str) -> Result<(), BrokenInvariant> {
    move |holds, rule| {
        if holds {
            return Ok(());
        }
        let (number, text) = rule.split_once(": ").unwrap_or(("state", rule));
        let message = format!("{number} is broken: {text} ({evidence:?})");
        Err(BrokenInvariant(message))
    }
}

impl Meta {
    /// Checks the whole state, and panics at the first broken invariant.
    pub fn assert_invariants(&self) {
        if let Err(violation) = self.check_invariants() {
            panic!("{violation}");
        }
    }

    /// Checks the candidate counts and the `changed` segments, and the whole state if it is small.
    pub(super) fn check_after_change<'a>(
        &self,
        changed: impl Iterator<Item = &'a SegmentId>,
    ) -> Result<(), BrokenInvariant> {
        let counts = self.counters;
        let add_up = counts.made == counts.used + counts.reclaimed + counts.open;
        checker(counts)(add_up, "R10: candidates made = used + reclaimed + open")?;
        for (id, segment) in changed.filter_map(|id| Some((id, self.segments.get(id)?))) {
            self.check_segment(*id, segment)?;
        }
        if self.segments.len() <= FULL_CHECK_MAX_SEGMENTS {
            self.check_invariants()?;
        }
        Ok(())
    }

    /// Checks the whole state, and returns the first broken invariant.
    pub(super) fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        self.check_references()?;
        for (id, segment) in self.segments.iter() {
            self.check_segment(*id, segment)?;
        }
        for range in self.ranges.keys() {
            self.check_chain(*range)?;
        }
        self.check_totals()
    }

    /// Checks the ids in all records. This runs first, so that the other checks can follow them.
    fn check_references(&self) -> Result<(), BrokenInvariant> {
        const RULE: &str = "every id was allocated, and names a record that exists or may be gone";
        let exists = |id: &SegmentId| self.segments.contains_key(id);
        let resolves = |id, may_be_gone| exists(&id) || (may_be_gone && self.is_gone(id));
        for (id, s) in self.segments.iter() {
            let topic = self.topics.get(&s.topic);
            let agent_candidate = s.recovery.as_ref().map(|recovery| recovery.candidate);
            let valid = id.0 < self.next_segment
                && s.candidates.iter().all(exists)
                && s.prior.is_none_or(|p| resolves(p, s.chosen && p < *id))
                && agent_candidate.is_none_or(|c| resolves(c, s.open_start().is_none()))
                && topic.is_some_and(|topic| (s.config_index as usize) < topic.configs.len())
                && topic.is_some_and(|topic| topic.ranges.contains(&s.range))
                && self.ranges.contains_key(&s.range);
            checker((id, s))(valid, RULE)?;
        }
        for (id, range) in &self.ranges {
            let deleted = self.topics.get(&range.topic).is_some_and(|t| t.deleted);
            let valid = id.0 < self.next_range
                && range.first.is_none_or(|first| resolves(first, deleted))
                && range.head.iter().chain(&range.roots).all(exists);
            checker((id, range))(valid, RULE)?;
        }
        for (name, id) in &self.names {
            let topic = self.topics.get(id);
            checker((name, id))(topic.is_some_and(|t| &t.name == name && !t.deleted), RULE)?;
        }
        for (id, topic) in &self.topics {
            checker((id, topic))(id.0 < self.next_topic && !topic.configs.is_empty(), RULE)?;
        }
        Ok(())
    }

    fn check_segment(&self, id: SegmentId, s: &SegmentRecord) -> Result<(), BrokenInvariant> {
        let check = checker((id, s));
        let replicas = s.replicas.len();
        let ack_quorum = usize::from(s.ack_quorum);
        let distinct = BTreeSet::from_iter(&s.replicas).len() == replicas;
        check(distinct, "R1: replicas are on distinct nodes")?;
        let holders = s.holders();
        let distinct = BTreeSet::from_iter(holders).len() == holders.len();
        check(distinct, "H3: holders are distinct nodes")?;
        let is_kept = !holders.is_empty() || s.object.is_some();
        check(is_kept, "B2: a segment without holders has an object")?;
        let is_unneeded = s.state.is_discarded() || s.off_chain;
        let known = is_unneeded || holders.iter().all(|n| self.nodes.contains_key(n));
        check(known, "H10: no segment names a removed node as a holder")?;
        let fits = (replicas.clamp(1, 2)..=replicas).contains(&ack_quorum);
        check(fits, "R1: 2 <= ack quorum <= replicas, or both are 1")?;
        let allowed = s.epoch() == Epoch::PRIMARY || s.chosen;
        check(allowed, "R4: only a segment of the chain is recovered")?;

        let consistent = (s.begin_right == BeginRight::Root) == s.prior.is_none();
        check(consistent, "R13: metad begins exactly the first segments")?;
        if let (Some(epoch), Some(prior)) = (s.begin_right.epoch(), s.prior) {
            let current = self.segments.get(&prior).map(SegmentRecord::epoch);
            let appointed = epoch > Epoch::PRIMARY && current.map_or(s.chosen, |c| epoch <= c);
            check(appointed, "R13: only an appointed agent has a candidate")?;
            let stale = s.state.is_candidate() && Some(epoch) != current;
            check(!stale, "R13: a replaced agent's candidate is reclaimed")?;
        }

        let range = &self.ranges[&s.range];
        let deleted = self.topics[&s.topic].deleted;
        let opened = s.primary_incarnation.is_some();
        match s.state {
            SegmentState::Planned => {}
            SegmentState::Ready { ref open_on } => {
                let ready = opened && open_on.len() >= ack_quorum && open_on[0] == s.primary();
                check(ready, "R13: ready means open on the primary and a quorum")?;
            }
            SegmentState::Open { .. } => {
                let is_head = s.chosen && range.head == Some(id);
                check(is_head, "R4: only the head of a range is open")?;
                check(opened, "R1: a head was ready before it was chosen")?;
            }
            SegmentState::Sealed { .. } if s.off_chain => {}
            SegmentState::Sealed { start, end, next } => {
                let ordered = s.chosen && start <= end;
                check(ordered, "R2: a segment's end is not below its start")?;
                let next = self.record(s.merged_next.unwrap_or(next));
                let follows = match s.merged_next {
                    Some(_) => next.prior.is_none(),
                    None => s.is_output || next.prior == Some(id),
                };
                let linked = next.chosen && !next.off_chain && follows;
                let adjacent = next.state.retained_start() == Some(end);
                checker((id, s, next))(linked && adjacent, "R3: next.start == prev.end")?;
            }
            SegmentState::Trimmed {
                start,
                end,
                log_start,
                ..
            } => {
                let was_sealed = s.chosen && start <= end;
                check(was_sealed, "R10: only segments of the chain are trimmed")?;
                let below = end <= log_start && log_start <= range.start;
                check(below, "R2: a trimmed segment lies below the log start")?;
            }
            SegmentState::Reclaiming => {
                let unused = !s.chosen || s.off_chain || deleted;
                check(unused, "R10: no segment of a chain is reclaimed")?;
            }
            SegmentState::Reclaimed => check(false, "R10: a reclaimed segment is removed")?,
        }
        if !s.state.is_unsealed() {
            let none_left = s.candidates.iter().all(|c| self.is_discarded(*c));
            check(none_left, "R10: a finished segment keeps no candidates")?;
        }
        if s.state.is_discarded() {
            let waits = !s.unconfirmed.is_empty() || !s.candidates.is_empty();
            check(waits, "R10: a fully deleted segment is removed")
        } else {
            check(!deleted, "R10: a deleted topic keeps no segments")
        }
    }

    /// Checks that the chain runs from the log start to the head without a hole.
    fn check_chain(&self, id: RangeId) -> Result<(), BrokenInvariant> {
        let range = &self.ranges[&id];
        let mut offset = range.start;
        let mut last = None;
        let mut sealed_bytes = 0;
        let mut last_filled = None;
        let mut last_uploaded = None;
        for id in self.chain(id) {
            let segment = self.record(id);
            let dense = segment.state.retained_start() == Some(offset);
            checker((id, segment))(dense, "R2: offsets are dense from the log start")?;
            if let SegmentState::Sealed { end, .. } = segment.state {
                offset = end;
                sealed_bytes += segment.bytes;
                last_filled = if segment.provides_producer_table() {
                    Some(id)
                } else {
                    last_filled
                };
            }
            if segment.object.is_some() {
                let is_front = last_uploaded == last || traps::active(Trap::SwapBeforeUpload);
                checker((id, segment))(is_front, "B5: the objects are the front of a chain")?;
                last_uploaded = Some(id);
            }
            last = Some(id);
        }
        let check = checker((id, range));
        let equal = (sealed_bytes, last_filled) == (range.sealed_bytes, range.last_filled);
        check(equal, "a range's totals match its chain")?;
        let equal = last_uploaded == range.last_uploaded || traps::active(Trap::SwapBeforeUpload);
        check(equal, "B5: a range names its last object")?;
        check(last == range.head, "R4: the chain ends in the head")
    }

    /// Recomputes the counts and indexes from the records, and compares them with the stored ones.
    fn check_totals(&self) -> Result<(), BrokenInvariant> {
        let mut loads: BTreeMap<NodeId, (u32, u32)> = BTreeMap::new();
        let mut holdings = Holdings::default();
        let (mut discarded, mut off_chain) = (BTreeSet::new(), BTreeSet::new());
        let mut counts = CandidateCounts {
            made: self.removed_chosen + self.removed_unchosen,
            used: self.removed_chosen,
            reclaimed: self.removed_unchosen,
            open: 0,
        };
        for (id, s) in self.segments.iter() {
            holdings.add(s);
            off_chain.extend((s.off_chain && !s.state.is_discarded()).then_some(*id));
            counts.made += u64::from(!s.is_output);
            counts.used += u64::from(s.chosen && !s.is_output);
            counts.open += u64::from(!s.chosen);
            discarded.extend(s.state.is_discarded().then_some(*id));
            for node in s.replicas.iter().filter(|_| s.state.is_unsealed()) {
                let (primaries, replicas) = loads.entry(*node).or_default();
                *primaries += u32::from(*node == s.primary());
                *replicas += 1;
            }
        }
        let scanned = (counts, &discarded);
        let stored = (self.counters, &self.discarded);
        checker((scanned, stored))(scanned == stored, "R10: the totals match the segments")?;
        let listed = BTreeSet::from_iter(self.compaction.off_chain());
        let rule = "C3: a segment off the chain belongs to a compaction or a swap";
        checker((&off_chain, &listed))(off_chain == listed, rule)?;
        let check = checker((&holdings, &self.holdings));
        check(holdings == self.holdings, "the holdings match the segments")?;
        self.nodes.iter().try_for_each(|(id, node)| {
            let scanned = loads.get(id).copied().unwrap_or_default();
            let equal = scanned == (node.primaries, node.replicas);
            checker((scanned, node))(equal, "a node's load matches its segments")
        })
    }
}
