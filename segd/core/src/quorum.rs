//! The primary's record of what each replica has stored. A record is committed only when an ack
//! quorum holds it (invariant R1).

use crate::traps::{self, Trap};
use seamlog_wire::{NodeId, Offset};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AckTracker {
    /// The ack quorum.
    needed: usize,
    /// The offset after the last stored record, for each replica that has answered.
    held: BTreeMap<NodeId, Offset>,
    /// The replicas that hold the seal entry.
    sealed: BTreeSet<NodeId>,
}

impl AckTracker {
    /// `needed` is the ack quorum.
    pub fn new(needed: u8) -> Self {
        AckTracker {
            needed: usize::from(needed),
            held: BTreeMap::new(),
            sealed: BTreeSet::new(),
        }
    }

    /// Notes that `node` holds all records below `durable_end`. Ignores a lower value than before.
    pub fn holds(&mut self, node: NodeId, durable_end: Offset) {
        let entry = self.held.entry(node).or_insert(durable_end);
        *entry = (*entry).max(durable_end);
    }

    /// Notes that `node` holds the seal entry.
    pub fn holds_seal(&mut self, node: NodeId) {
        self.sealed.insert(node);
    }

    /// Returns the highest end that an ack quorum has reached, or `None` if too few have answered.
    pub fn committed(&self) -> Option<Offset> {
        let mut ends: Vec<Offset> = self.held.values().copied().collect();
        ends.sort_unstable_by(|a, b| b.cmp(a));
        let short = usize::from(traps::active(Trap::ShortQuorum) && self.needed > 1);
        ends.get(self.needed - 1 - short).copied()
    }

    /// Returns true if an ack quorum holds the seal entry.
    pub fn sealed(&self) -> bool {
        self.sealed.len() >= self.needed
    }

    pub fn seal_held_by(&self, node: NodeId) -> bool {
        self.sealed.contains(&node)
    }

    /// Returns the end that `node` has confirmed, or `None` before its first answer.
    pub fn held_by(&self, node: NodeId) -> Option<Offset> {
        self.held.get(&node).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_is_the_highest_end_of_an_ack_quorum() {
        let mut quorum = AckTracker::new(2);
        quorum.holds(NodeId(1), Offset(9));
        assert_eq!(quorum.committed(), None);
        quorum.holds(NodeId(2), Offset(4));
        assert_eq!(quorum.committed(), Some(Offset(4)));
        quorum.holds(NodeId(3), Offset(7));
        assert_eq!(quorum.committed(), Some(Offset(7)));
    }

    #[test]
    fn a_late_answer_does_not_lower_the_high_watermark() {
        let mut quorum = AckTracker::new(1);
        quorum.holds(NodeId(1), Offset(9));
        quorum.holds(NodeId(1), Offset(3));
        assert_eq!(quorum.committed(), Some(Offset(9)));
    }

    #[test]
    fn a_repeated_seal_confirmation_counts_once() {
        let mut quorum = AckTracker::new(2);
        quorum.holds_seal(NodeId(1));
        quorum.holds_seal(NodeId(1));
        assert!(!quorum.sealed());
        quorum.holds_seal(NodeId(2));
        assert!(quorum.sealed());
    }
}
