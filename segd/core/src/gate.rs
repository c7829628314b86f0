//! The gate of a new segment: it commits nothing until the old segment is decided (invariant R4).
//!
//! The gate opens when an ack quorum of the old segment's replicas hold a seal entry that names the
//! new segment and its start, or when metad publishes that decision. If metad publishes another
//! successor, the gate never opens.

use crate::traps::{self, Trap};
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::{NodeId, Offset, SegmentId};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum GateState {
    /// The new primary does not know the old segment to be decided.
    Closed,
    /// The old segment is decided, with this segment as its successor.
    Open,
    /// The old segment is decided with another successor. This segment will never commit.
    NotChosen(Decision),
}

/// Counts the evidence that the old segment is decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Gate {
    /// The new segment, which this gate belongs to.
    segment: SegmentId,
    /// The nodes of the old segment's replicas.
    voters: Vec<NodeId>,
    /// The number of matching votes that opens the gate: the old segment's ack quorum.
    needed: usize,
    /// The seal entry that each voter holds, if it names this segment.
    votes: BTreeMap<NodeId, SealEntry>,
    state: GateState,
}

impl Gate {
    /// Creates the gate of a range's first segment, which is open from the start.
    pub fn root(segment: SegmentId) -> Self {
        Gate {
            state: GateState::Open,
            ..Gate::after(segment, Vec::new(), 0)
        }
    }

    /// Creates a closed gate, from the replicas and the ack quorum of the old segment.
    pub fn after(segment: SegmentId, voters: Vec<NodeId>, needed: u8) -> Self {
        Gate {
            segment,
            voters,
            needed: usize::from(needed),
            votes: BTreeMap::new(),
            state: GateState::Closed,
        }
    }

    pub fn state(&self) -> &GateState {
        &self.state
    }

    pub fn is_open(&self) -> bool {
        let ignored = traps::active(Trap::GateIgnored) && self.state == GateState::Closed;
        self.state == GateState::Open || ignored
    }

    /// Notes that `node` made the old segment's `seal` durable before any fence, and opens the gate
    /// if that completes the quorum. Ignores a node that is no voter, and an entry that names
    /// another successor. `start` is the new segment's start; while it is `None`, votes are only
    /// stored.
    pub fn vote(&mut self, node: NodeId, seal: SealEntry, start: Option<Offset>) {
        if self.voters.contains(&node) && seal.next == self.segment {
            self.votes.insert(node, seal);
        }
        self.count(start);
    }

    /// Opens a `Closed` gate if enough votes name `start` as the old segment's end. `None` does
    /// nothing.
    pub fn count(&mut self, start: Option<Offset>) {
        let Some(start) = start else { return };
        let votes = self.votes.values().filter(|seal| seal.end == start).count();
        if self.state == GateState::Closed && votes >= self.needed {
            self.state = GateState::Open;
        }
    }

    /// Applies metad's decision after an operator accepted a loss of records. Whatever its state,
    /// the gate becomes `Open` if the decision names this segment, and otherwise `NotChosen`.
    pub fn overruled(&mut self, decision: Decision) {
        self.state = if decision.next == self.segment {
            GateState::Open
        } else {
            GateState::NotChosen(decision)
        };
    }

    /// Applies metad's decision on the old segment. Panics if it contradicts the gate's state.
    pub fn decided(&mut self, decision: Decision) {
        let before = self.state.clone();
        self.overruled(decision);
        assert!(
            before == GateState::Closed || before == self.state,
            "R5: a decided successor changed: the gate was {before:?} and is now {self:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{decision, seal};

    fn gate() -> Gate {
        Gate::after(SegmentId(2), vec![NodeId(1), NodeId(2), NodeId(3)], 2)
    }

    #[test]
    fn opens_only_on_an_ack_quorum_of_matching_votes() {
        let mut gate = gate();
        gate.vote(NodeId(1), seal(5, 2), Some(Offset(5)));
        gate.vote(NodeId(1), seal(5, 2), Some(Offset(5)));
        gate.vote(NodeId(9), seal(5, 2), Some(Offset(5)));
        gate.vote(NodeId(2), seal(5, 7), Some(Offset(5)));
        // One replica voted twice, one node is no replica, and one vote names another segment.
        assert!(!gate.is_open());
        gate.vote(NodeId(3), seal(5, 2), Some(Offset(5)));
        assert!(gate.is_open());
    }

    #[test]
    fn early_votes_count_once_the_segment_has_begun() {
        let mut gate = gate();
        gate.vote(NodeId(1), seal(5, 2), None);
        gate.vote(NodeId(2), seal(5, 2), None);
        assert!(!gate.is_open());
        gate.count(Some(Offset(5)));
        assert!(gate.is_open());
    }

    #[test]
    fn metad_may_choose_another_successor() {
        let mut gate = gate();
        gate.vote(NodeId(1), seal(5, 2), Some(Offset(5)));
        let decision = decision(4, 9);
        gate.decided(decision);
        gate.vote(NodeId(2), seal(5, 2), Some(Offset(5)));
        assert_eq!(gate.state(), &GateState::NotChosen(decision));
    }
}
