//! The queue of ranges that wait for a compaction. It serves the principals that own topics
//! round-robin, and likewise each owner's ranges.

use seamlog_wire::{RangeId, Tick};
use std::collections::{BTreeMap, VecDeque};

/// A topic's owner, or `None` for all topics without one.
type Owner = Option<String>;

#[derive(Debug)]
pub(super) struct Waiting {
    pub since: Tick,
    /// What kept the compaction from starting at the range's last turn.
    pub why: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Turns {
    pub waiting: BTreeMap<RangeId, Waiting>,
    /// Each owner with its ranges, of which it has at least one. The front is next in both lists.
    owners: VecDeque<(Owner, VecDeque<RangeId>)>,
}

impl Turns {
    /// Queues the range, unless it waits already.
    pub fn add(&mut self, now: Tick, range: RangeId, owner: Option<&str>) {
        if self.waiting.contains_key(&range) {
            return;
        }
        let since = now;
        let why = None;
        self.waiting.insert(range, Waiting { since, why });
        match self.owners.iter_mut().find(|it| it.0.as_deref() == owner) {
            Some((_, ranges)) => ranges.push_back(range),
            None => self
                .owners
                .push_back((owner.map(str::to_owned), [range].into())),
        }
    }

    /// Returns the range whose turn it is.
    pub fn next(&self) -> Option<RangeId> {
        self.owners.front()?.1.front().copied()
    }

    /// Leaves `range` at the front, where it waits only for free nodes.
    pub fn keep_turn(&mut self, range: RangeId) {
        self.waiting.entry(range).and_modify(|it| it.why = None);
    }

    /// Ends the turn of [`Self::next`]. With a reason the range waits for another turn.
    pub fn end_turn(&mut self, why: Option<String>) {
        let Some((owner, mut ranges)) = self.owners.pop_front() else {
            return;
        };
        let range = ranges.pop_front().expect("an owner has a range");
        match self.waiting.get_mut(&range).filter(|_| why.is_some()) {
            Some(waiting) => {
                waiting.why = why;
                ranges.push_back(range);
            }
            None => drop(self.waiting.remove(&range)),
        }
        self.owners
            .extend((!ranges.is_empty()).then_some((owner, ranges)));
    }
}

#[test]
fn an_owner_with_many_ranges_gets_no_more_turns_than_another() {
    let mut turns = Turns::default();
    for (range, owner) in [(1, "a"), (2, "a"), (3, "a"), (4, "b"), (1, "a")] {
        turns.add(Tick(0), RangeId(range), Some(owner));
    }
    let mut order = Vec::new();
    while let Some(RangeId(range)) = turns.next() {
        order.push(range);
        turns.end_turn((order.len() == 1).then(|| "blocked".to_owned()));
    }
    assert_eq!(order, [1, 4, 2, 3, 1]);
    assert!(turns.waiting.is_empty());
}
