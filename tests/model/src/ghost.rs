//! Ghost state: the history that an outside observer records for the properties to check. It does
//! not influence the protocol.

use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use std::collections::BTreeSet;

/// A violation that shows in a step and cannot be seen in the resulting state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breach {
    /// A record was acknowledged while fewer disks than the ack quorum held it. Lost disks count as
    /// holding it.
    ShortAck,
    /// A successor committed before the previous segment was decided in its favor.
    EarlyCommit,
    /// A fenced replica acknowledged a write to the old primary.
    FencedAck,
    /// A candidate was begun by an actor without the right to begin it.
    WrongBegin,
    /// A retry was answered before the original append was committed.
    EarlyRetry,
    /// A primary switched to its successor before it knew the previous segment to be decided.
    GatedSwitch,
    /// An assertion in one of the real machines failed.
    Assertion,
}

/// The observed history on the path to a state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Ghost {
    /// (segment, offset, the byte that identifies the record) of each acknowledged record.
    pub acked: BTreeSet<(SegmentId, Offset, u8)>,
    /// Each decision that a gate, a primary, a replica or metad has acted on.
    pub decided: BTreeSet<(SegmentId, Decision)>,
    /// Each decision that readers could see, from the old primary or from metad.
    pub shown: BTreeSet<(SegmentId, Decision)>,
    /// The start offset that each successor's primary has taken.
    pub starts: BTreeSet<(SegmentId, Offset)>,
    /// The valid votes: a replica made its primary's seal entry durable before any fence.
    pub votes: BTreeSet<(SegmentId, NodeId, SealEntry)>,
    /// Each decision that the recovery agent of an epoch has chosen.
    pub fixed: BTreeSet<(Epoch, Decision)>,
    /// A bit for each [`Breach`] that occurred.
    broken: u8,
    /// Bit `n` is set if an assertion about invariant number `n` failed.
    asserted: u16,
}

impl Ghost {
    /// Records that the violation occurred.
    pub fn breaks(&mut self, rule: Breach) {
        self.broken |= 1 << rule as u8;
    }

    pub fn saw(&self, rule: Breach) -> bool {
        self.broken & (1 << rule as u8) != 0
    }

    /// Records [`Breach::Assertion`], and each invariant from 1 to 15 that `message` names, as in
    /// `R3: `.
    pub fn assertion_failed(&mut self, message: &str) {
        self.breaks(Breach::Assertion);
        let names_it = |rule: &u16| message.contains(&format!("R{rule}: "));
        (1..=15)
            .filter(names_it)
            .for_each(|rule| self.asserted |= 1 << rule);
    }

    /// Returns whether an assertion about the invariant with this number failed.
    pub fn asserted(&self, rule: u16) -> bool {
        self.asserted & (1 << rule) != 0
    }

    /// Counts the replicas of `segment` that cast a valid vote for `decision`.
    pub fn voters(&self, segment: SegmentId, decision: Decision) -> usize {
        let votes = self.votes.iter();
        let matching = votes.filter(|(of, _, seal)| *of == segment && seal.decision() == decision);
        BTreeSet::from_iter(matching.map(|(_, node, _)| node)).len()
    }
}
