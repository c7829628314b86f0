//! Checks what readers of committed records saw of transactions (invariants T1 and T3).
//!
//! Each writer numbers its attempts. An attempt writes some parts, and commits its own number as
//! the offset of the writer's group.

use std::collections::{BTreeMap, BTreeSet};

/// A writer's index, and the number of one of its attempts.
pub type AttemptId = (u32, u64);

/// What a writer has learned of its attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Committed,
    /// It was aborted, dropped or fenced, or its commit has failed for certain.
    Aborted,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// The number of its records.
    pub parts: u32,
    pub fate: Fate,
}

/// One record that a reader has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    pub range: u32,
    pub offset: u64,
    pub attempt: AttemptId,
    pub index: u32,
}

#[derive(Clone, Debug, Default)]
pub struct TransactionHistory {
    pub attempts: BTreeMap<AttemptId, Attempt>,
    /// The offset of a writer's group, as the writer has read it after an attempt.
    pub offsets: BTreeMap<AttemptId, Option<u64>>,
    /// The records of each reader. All have read from the start to the end.
    pub readings: Vec<Vec<Part>>,
}

/// A broken promise, with the attempt that it concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Breach {
    /// A reader has a record of an attempt that has not committed.
    AbortedRead(AttemptId),
    /// A reader has only some records of an attempt.
    TornCommit(AttemptId),
    /// The group's offset after this attempt is not that of the last one whose records were read.
    TornOffset(AttemptId),
    /// A reader has no record of a committed attempt.
    Lost(AttemptId),
    Duplicate(AttemptId),
    /// A range has a writer's records in another order than they were sent.
    Reordered(AttemptId),
    /// One reader has a record that another lacks at that offset.
    ReadersDiffer(AttemptId),
}

impl TransactionHistory {
    pub fn count(&self, fate: Fate) -> usize {
        self.attempts.values().filter(|it| it.fate == fate).count()
    }

    pub fn check(&self) -> BTreeSet<Breach> {
        let mut found = BTreeSet::new();
        for reading in &self.readings {
            self.check_reading(reading, &mut found);
        }
        let places = |reading: &Vec<Part>| {
            BTreeSet::from_iter(
                reading
                    .iter()
                    .map(|it| (it.attempt, it.index, it.range, it.offset)),
            )
        };
        for pair in Vec::from_iter(self.readings.iter().map(places)).windows(2) {
            let differing = pair[0].symmetric_difference(&pair[1]);
            found.extend(differing.map(|it| Breach::ReadersDiffer(it.0)));
        }
        found
    }

    fn check_reading(&self, reading: &[Part], found: &mut BTreeSet<Breach>) {
        let mut read = BTreeMap::<_, BTreeSet<_>>::new();
        let mut last = BTreeMap::new();
        for part in reading {
            let place = (part.attempt, part.index);
            if !read.entry(part.attempt).or_default().insert(part.index) {
                found.insert(Breach::Duplicate(part.attempt));
            } else if last.insert((part.attempt.0, part.range), place) > Some(place) {
                found.insert(Breach::Reordered(part.attempt));
            }
        }
        for (id, parts) in &read {
            match self.attempts.get(id).filter(|it| it.fate != Fate::Aborted) {
                None => found.insert(Breach::AbortedRead(*id)),
                Some(it) if parts.iter().copied().eq(0..it.parts) => false,
                Some(_) => found.insert(Breach::TornCommit(*id)),
            };
        }
        for (id, attempt) in &self.attempts {
            if attempt.fate == Fate::Committed && !read.contains_key(id) {
                found.insert(Breach::Lost(*id));
            }
        }
        for (id, offset) in &self.offsets {
            let newest = read.range((id.0, 0)..=*id).next_back();
            if newest.map(|((_, number), _)| *number) != *offset {
                found.insert(Breach::TornOffset(*id));
            }
        }
    }
}
