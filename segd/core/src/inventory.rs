//! Tracks which of the node's copies metad's leader has heard of in the current session.
//!
//! A session first lists all copies in pages, in id order, and then only those that changed. The
//! work for a heartbeat depends on what it lists, not on the number of copies.

use seamlog_wire::SegmentId;
use seamlog_wire::copies::{CopyState, Inventory};
use std::collections::{BTreeMap, BTreeSet};

/// The number of the node's copies in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyCounts {
    /// Usable replicas whose file has no footer yet, even if metad has sealed their segment.
    pub open: i64,
    /// Complete copies of sealed segments, with a footer and without known corruption.
    pub closed: i64,
    /// Copies, with or without a footer, that the node cannot fully read or cannot trust.
    pub corrupt: i64,
}

/// The state of each copy, and what the session has yet to list.
#[derive(Debug, Default)]
pub struct CopyList {
    /// Never holds [`CopyState::Absent`].
    states: BTreeMap<SegmentId, CopyState>,
    /// The pages of this session have covered the ids below this one.
    listed_below: SegmentId,
    /// The pages have covered all ids.
    complete: bool,
    /// The covered ids that must be listed again.
    changed: BTreeSet<SegmentId>,
    counts: CopyCounts,
}

impl CopyList {
    /// Records the state of a copy, and lists it again even if the state is the same. `Absent`
    /// removes the copy.
    pub fn set(&mut self, segment: SegmentId, state: CopyState) {
        let before = if state == CopyState::Absent {
            self.states.remove(&segment)
        } else {
            self.states.insert(segment, state)
        };
        self.count(before.unwrap_or(CopyState::Absent), -1);
        self.count(state, 1);
        if self.complete || segment < self.listed_below {
            self.changed.insert(segment);
        }
    }

    fn count(&mut self, state: CopyState, change: i64) {
        match state {
            CopyState::Open => self.counts.open += change,
            CopyState::Closed(_) => self.counts.closed += change,
            CopyState::Corrupt => self.counts.corrupt += change,
            CopyState::Absent => {}
        }
    }

    /// Starts again with the first page, for a new session.
    pub fn rewind(&mut self) {
        (self.listed_below, self.complete) = (SegmentId::default(), false);
        self.changed.clear();
    }

    /// Returns at most `limit` copies for the next heartbeat, the changes first and then a page,
    /// and counts them as listed. Sets only `copies` and `complete`.
    pub fn next_inventory(&mut self, limit: usize) -> Inventory {
        let state = |id| self.states.get(&id).copied().unwrap_or(CopyState::Absent);
        let changed = std::iter::from_fn(|| self.changed.pop_first()).take(limit);
        let mut copies: Vec<_> = changed.map(|id| (id, state(id))).collect();
        if !self.complete && self.changed.is_empty() {
            let mut rest = self.states.range(self.listed_below..);
            let page = rest.by_ref().take(limit - copies.len());
            copies.extend(page.map(|(id, state)| (*id, *state)));
            match rest.next() {
                Some((id, _)) => self.listed_below = *id,
                None => self.complete = true,
            }
        }
        Inventory {
            copies,
            complete: self.complete,
            ..Inventory::default()
        }
    }

    /// Returns whether the next heartbeat should follow at once, because pages or at least `limit`
    /// changes are left.
    pub fn has_backlog(&self, limit: usize) -> bool {
        !self.complete || self.changed.len() >= limit
    }

    pub fn counts(&self) -> CopyCounts {
        self.counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::copies::Digest;
    use seamlog_wire::mix::SplitMix64;

    #[test]
    fn the_leader_learns_every_change_during_and_after_the_pages() {
        use CopyState::*;
        let mut random = SplitMix64(1);
        let mut list = CopyList::default();
        let mut truth = [Absent; 64];
        for _session in 0..50 {
            list.rewind();
            let mut heard = [Absent; 64];
            let mut complete = false;
            for _heartbeat in 0..40 {
                for _ in 0..random.next_u64() % 4 {
                    let id = random.next_u64() % 64;
                    let pick = random.next_u64();
                    let state = [Open, Closed(Digest(pick)), Corrupt, Absent][pick as usize % 4];
                    truth[id as usize] = state;
                    list.set(SegmentId(id), state);
                }
                let inventory = list.next_inventory(5);
                assert!(inventory.copies.len() <= if complete { 3 } else { 5 });
                for (id, state) in inventory.copies {
                    heard[id.0 as usize] = state;
                }
                complete = inventory.complete;
                assert!(!complete || heard == truth);
                assert_eq!(list.has_backlog(5), !complete);
            }
            assert!(complete);
            let corrupt = truth.iter().filter(|state| **state == Corrupt).count();
            assert_eq!(list.counts().corrupt, corrupt as i64);
        }
    }
}
