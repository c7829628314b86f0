//! Checks that all processes agree on each segment's start, end and successor, and that a successor
//! starts at that end (invariants R3 and R5). Only an accepted loss may replace a decision.

use seamlog_wire::meta::MetaItem;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Offset, SegmentId};
use std::collections::{BTreeMap, BTreeSet};

/// The first start and decision that any process has claimed for each segment.
#[derive(Default)]
pub struct Boundaries {
    starts: BTreeMap<SegmentId, Offset>,
    ends: BTreeMap<SegmentId, Decision>,
    /// The segments sealed with an accepted loss. Stale nodes may still claim another end for them.
    loss_accepted: BTreeSet<SegmentId>,
}

impl Boundaries {
    /// Records a claim that `segment` starts at `start`. Panics if an earlier claim differs.
    pub fn starts(&mut self, segment: SegmentId, start: Offset) {
        let known = *self.starts.entry(segment).or_insert(start);
        assert_eq!(
            known, start,
            "R3: {segment} starts at {known}, and now at {start}"
        );
    }

    /// Records the decision of an accepted loss. Returns whether it replaces a different decision,
    /// or `None` if the loss was already known.
    pub fn loss_accepted(&mut self, segment: SegmentId, decision: Decision) -> Option<bool> {
        let is_news = self.loss_accepted.insert(segment);
        let before = if is_news {
            self.ends.insert(segment, decision)
        } else {
            None
        };
        self.ends(segment, decision);
        is_news.then_some(before.is_some_and(|before| before != decision))
    }

    /// Records a claim of `decision`. Panics if an earlier claim differs, except after a loss.
    pub fn ends(&mut self, segment: SegmentId, decision: Decision) {
        if self.loss_accepted.contains(&segment) && self.ends.get(&segment) != Some(&decision) {
            return;
        }
        let known = *self.ends.entry(segment).or_insert(decision);
        assert_eq!(
            known, decision,
            "R5: {segment} was decided as {known:?}, and now as {decision:?}"
        );
        self.starts(decision.next, decision.end);
    }

    /// Returns the segments of any range that start at offset `at`.
    pub fn starting_at(&self, at: Offset) -> impl Iterator<Item = SegmentId> + '_ {
        self.starts
            .iter()
            .filter(move |(_, start)| **start == at)
            .map(|(id, _)| *id)
    }

    /// Records and checks the starts and decisions in views that metad has committed.
    pub fn recorded(&mut self, items: &[MetaItem]) {
        for item in items {
            let MetaItem::Segment(view) = item else {
                continue;
            };
            if let Some(start) = view.state.start() {
                self.starts(view.spec.id, start);
            }
            if let Some(decision) = view.state.decision() {
                self.ends(view.spec.id, decision);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decision(end: u64, next: SegmentId) -> Decision {
        let end = Offset(end);
        Decision { end, next }
    }

    #[test]
    #[should_panic(expected = "R5")]
    fn a_second_end_is_detected() {
        let mut decided = Boundaries::default();
        decided.ends(SegmentId(1), decision(5, SegmentId(2)));
        decided.ends(SegmentId(1), decision(5, SegmentId(3)));
    }

    #[test]
    fn an_accepted_loss_replaces_an_earlier_decision_for_good() {
        let mut decided = Boundaries::default();
        let (old, new) = (decision(5, SegmentId(2)), decision(3, SegmentId(3)));
        decided.ends(SegmentId(1), old);
        assert_eq!(decided.loss_accepted(SegmentId(1), new), Some(true));
        assert_eq!(decided.loss_accepted(SegmentId(1), new), None);
        decided.ends(SegmentId(1), old);
        assert!(decided.starting_at(Offset(3)).eq([SegmentId(3)]));
    }

    #[test]
    #[should_panic(expected = "R3")]
    fn a_gap_in_the_chain_is_detected() {
        let mut decided = Boundaries::default();
        decided.starts(SegmentId(2), Offset(6));
        decided.ends(SegmentId(1), decision(5, SegmentId(2)));
    }
}
