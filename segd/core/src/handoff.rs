//! The old primary's choice among the candidates for its successor. A candidate that the primary
//! has released to metad is never chosen, and the chosen one is never released.

use crate::traps::{self, Trap};
use seamlog_wire::{NodeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet};

/// What the old primary knows about one candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// 1 for the segment's first candidate, and higher for each later one.
    pub attempt: u32,
    pub primary: NodeId,
    /// The number of replicas that have opened the candidate, or 0 if it is not ready yet.
    pub open_on: usize,
    /// The number of replicas that metad planned.
    pub replicas: usize,
    /// The candidate's primary has answered a recent ping.
    pub answers: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Handoff {
    candidates: BTreeMap<SegmentId, Candidate>,
    /// The candidates that were given back to metad.
    released: BTreeSet<SegmentId>,
    /// The successor, once the primary has switched.
    chosen: Option<SegmentId>,
}

impl Handoff {
    /// Adds or updates a candidate from its view. Keeps [`Candidate::answers`], which starts false.
    pub fn update(
        &mut self,
        id: SegmentId,
        attempt: u32,
        primary: NodeId,
        open_on: usize,
        replicas: usize,
    ) {
        let answers = self.candidates.get(&id).is_some_and(|known| known.answers);
        let candidate = Candidate {
            attempt,
            primary,
            open_on,
            replicas,
            answers,
        };
        self.candidates.insert(id, candidate);
    }

    /// Records whether the primary of candidate `id` answers pings. Ignores an unknown `id`.
    pub fn answers(&mut self, id: SegmentId, answers: bool) {
        if let Some(candidate) = self.candidates.get_mut(&id) {
            candidate.answers = answers;
        }
    }

    /// Forgets a candidate that metad reclaims, or whose primary has restarted. If it was released
    /// or chosen, it stays so.
    pub fn remove(&mut self, id: SegmentId) {
        self.candidates.remove(&id);
    }

    /// Promises never to choose `id`, and returns true. Returns false if `id` is chosen already.
    pub fn release(&mut self, id: SegmentId) -> bool {
        if self.chosen == Some(id) {
            return false;
        }
        self.released.insert(id);
        true
    }

    /// Returns the ready, unreleased candidate with the highest attempt whose primary answers.
    /// Unless `allow_partial` is set, it must be open on all its replicas, so that it does not
    /// start under-replicated.
    pub fn best(&self, allow_partial: bool) -> Option<SegmentId> {
        let usable = self.candidates.iter().filter(|(id, candidate)| {
            let released = self.released.contains(id) && !traps::active(Trap::ReleasedIsChosen);
            let open_enough =
                candidate.open_on == candidate.replicas || (allow_partial && candidate.open_on > 0);
            (candidate.answers && !released && open_enough) || traps::active(Trap::BeforeReady)
        });
        let (_, newest) = usable.map(|(id, c)| (c.attempt, *id)).max()?;
        Some(newest)
    }

    /// Makes `id` the successor. Panics if one was chosen before.
    pub fn choose(&mut self, id: SegmentId) {
        assert!(self.chosen.is_none(), "R5: a second successor: {self:?}");
        self.chosen = Some(id);
    }

    pub fn chosen(&self) -> Option<SegmentId> {
        self.chosen
    }

    /// Returns the ready candidates, including silent and released ones.
    pub fn ready(&self) -> impl Iterator<Item = (SegmentId, Candidate)> + '_ {
        let ready = self.candidates.iter().filter(|(_, c)| c.open_on > 0);
        ready.map(|(id, candidate)| (*id, *candidate))
    }

    /// Returns the highest attempt among the current candidates, or 0 if there are none.
    pub fn last_attempt(&self) -> u32 {
        let attempts = self.candidates.values().map(|candidate| candidate.attempt);
        attempts.max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates answering candidates with ids from 10, each open on the given number of 3 replicas.
    fn with(open_on: &[usize]) -> Handoff {
        let mut handoff = Handoff::default();
        for (index, open_on) in open_on.iter().enumerate() {
            let id = SegmentId(10 + index as u64);
            handoff.update(id, index as u32 + 1, NodeId(index as u32), *open_on, 3);
            handoff.answers(id, true);
        }
        handoff
    }

    #[test]
    fn a_partly_open_candidate_is_chosen_only_if_allowed() {
        assert_eq!(with(&[3, 2]).best(false), Some(SegmentId(10)));
        assert_eq!(with(&[3, 2]).best(true), Some(SegmentId(11)));
        assert_eq!(with(&[2, 0]).best(false), None);
        assert_eq!(with(&[0]).best(true), None);
    }

    #[test]
    fn a_released_candidate_is_never_chosen_and_a_chosen_one_never_released() {
        let mut handoff = with(&[3, 3]);
        assert!(handoff.release(SegmentId(11)));
        assert_eq!(handoff.best(true), Some(SegmentId(10)));
        handoff.choose(SegmentId(10));
        assert!(!handoff.release(SegmentId(10)));
    }

    #[test]
    fn a_silent_candidate_is_not_taken() {
        let mut handoff = with(&[3]);
        handoff.answers(SegmentId(10), false);
        assert_eq!(handoff.best(true), None);
    }
}
