//! The rules for a segment's primary, from opening the replicas to the decided end. One process is
//! the only primary that a segment ever has.
//!
//! The primary assigns offsets without holes (invariant R2) from a single start (invariant R3).
//! Only the party that metad named may begin the segment (invariant R13), and the primary does not
//! switch while its gate is closed (invariant R15).

use crate::gate::{Gate, GateState};
use crate::quorum::AckTracker;
use crate::traps::{self, Trap};
use seamlog_wire::meta::{BeginRight, SegmentSpec};
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::{NodeId, Offset, SegmentId};
use std::collections::BTreeSet;

/// How far a primary has come with its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// Too few replicas have opened the segment for it to be chosen as a successor.
    Opening,
    /// Enough replicas have opened the segment, but it has no start yet. Appends are held back.
    Ready,
    /// The segment has begun and takes appends. It commits only while its gate is open.
    Open,
    /// The primary has chosen the end and takes no more appends. The seal entry is being
    /// replicated.
    Switched(SealEntry),
    /// An ack quorum holds the seal entry, so the end and the successor are final.
    Decided(SealEntry),
    /// The primary has stopped for good: it was fenced, its journal failed, a recovery decided the
    /// segment, or the segment was not chosen.
    Closed,
}

/// Why a `Begin` is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeginRefused {
    /// The sender is not the party that metad allowed to begin this candidate, or it names another
    /// old segment.
    NotEntitled,
    /// The segment is still opening, or its primary is closed.
    NotReady,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Primary {
    id: SegmentId,
    /// The primary's own node.
    me: NodeId,
    /// The old segment that this one follows. `None` for the first segment of a range.
    prior: Option<SegmentId>,
    /// Who may begin this segment.
    begin_right: BeginRight,
    /// The replica count and the ack quorum, from which the other quorum sizes follow.
    sizes: seamlog_wire::Quorum,
    /// The nodes that have created their replica.
    opened: BTreeSet<NodeId>,
    phase: Phase,
    /// The segment's first offset. `None` until the segment begins.
    start: Option<Offset>,
    /// The offset that the next record gets; 0 until the segment begins.
    assigned: Offset,
    /// What each replica has confirmed.
    quorum: AckTracker,
    /// Holds back commits and the switch until the old segment is decided with this one as its
    /// successor.
    gate: Gate,
}

impl Primary {
    /// Creates a primary in the phase `Opening`. Pass [`Gate::root`] for the first segment of a
    /// range, and otherwise [`Gate::after`].
    pub fn new(spec: &SegmentSpec, gate: Gate) -> Self {
        Primary {
            id: spec.id,
            me: spec.primary(),
            prior: spec.prior,
            begin_right: spec.begin_right,
            sizes: spec.quorum(),
            opened: BTreeSet::new(),
            phase: Phase::Opening,
            start: None,
            assigned: Offset(0),
            quorum: AckTracker::new(spec.ack_quorum),
            gate,
        }
    }

    /// Creates a primary that continues from its own disk after a restart. This is a deliberate
    /// bug, for the model checker to catch.
    #[cfg(feature = "traps")]
    pub fn resumed(spec: &SegmentSpec, gate: Gate, start: Offset, durable_end: Offset) -> Self {
        let mut primary = Primary::new(spec, gate);
        primary.phase = Phase::Open;
        primary.start = Some(start);
        primary.assigned = durable_end;
        primary.opened = spec.replicas.iter().copied().collect();
        primary
    }

    /// Notes that `node` has created its replica. `Opening` becomes `Ready` once enough replicas
    /// exist, including the primary's own. Returns true if there are enough and `node` is new; the
    /// caller then reports `Ready`.
    pub fn opened(&mut self, node: NodeId) -> bool {
        let is_new = self.opened.insert(node);
        let enough = self.opened.contains(&self.me) && self.opened.len() >= self.sizes.open();
        if self.phase == Phase::Opening && enough {
            self.phase = Phase::Ready;
        }
        is_new && enough
    }

    /// Sets the segment's start and enters the phase `Open`, if `prior` and `by` match its spec.
    /// Returns `Ok(true)` the first time and `Ok(false)` for a repetition. Panics if a repetition
    /// names another start.
    pub fn begin(
        &mut self,
        prior: Option<SegmentId>,
        by: BeginRight,
        start: Offset,
    ) -> Result<bool, BeginRefused> {
        let rightful = prior == self.prior && by == self.begin_right;
        if !rightful && !traps::active(Trap::AnyoneBegins) {
            return Err(BeginRefused::NotEntitled);
        }
        match self.phase {
            Phase::Opening | Phase::Closed => Err(BeginRefused::NotReady),
            Phase::Ready => {
                self.start = Some(start);
                self.assigned = start;
                self.phase = Phase::Open;
                self.gate.count(self.start);
                Ok(true)
            }
            Phase::Open | Phase::Switched(_) | Phase::Decided(_) => {
                assert_eq!(self.start, Some(start), "R3: a second start: {self:?}");
                Ok(false)
            }
        }
    }

    /// Reserves the next `records` offsets and returns the first. Panics unless the phase is
    /// `Open`.
    pub fn assign(&mut self, records: u64) -> Offset {
        assert_eq!(self.phase, Phase::Open, "R2: cannot assign: {self:?}");
        let base = self.assigned;
        self.assigned = base.plus(records);
        base
    }

    /// Notes that `node` has stored all records below `durable_end`, and the seal entry if
    /// `sealed`. The phase becomes `Decided` when an ack quorum holds the seal entry.
    pub fn stored(&mut self, node: NodeId, durable_end: Offset, sealed: bool) {
        self.quorum.holds(node, durable_end);
        if sealed {
            self.quorum.holds_seal(node);
        }
        if let Phase::Switched(seal) = self.phase
            && self.quorum.sealed()
        {
            self.phase = Phase::Decided(seal);
        }
    }

    /// Returns the end that an ack quorum has confirmed. It stays at the start while the gate is
    /// closed or too few have answered. `None` until the segment begins.
    pub fn committed(&self) -> Option<Offset> {
        let start = self.start?;
        if !self.gate.is_open() {
            return Some(start);
        }
        let held = self.quorum.committed().unwrap_or(start);
        Some(held.max(start).min(self.assigned))
    }

    /// Returns true if the segment takes appends and its gate is open.
    pub fn may_switch(&self) -> bool {
        self.phase == Phase::Open
            && (self.gate.is_open() || traps::active(Trap::SwitchBehindClosedGate))
    }

    /// Ends the segment after its last assigned offset, and returns the seal entry to replicate.
    /// `table_hash` is the hash of the producer table there. Panics unless [`Primary::may_switch`].
    pub fn switch(&mut self, next: SegmentId, table_hash: u64) -> SealEntry {
        assert!(self.may_switch(), "R15: may not switch: {self:?}");
        let seal = SealEntry {
            end: self.assigned,
            next,
            table_hash,
        };
        self.phase = Phase::Switched(seal);
        seal
    }

    /// Counts a vote at the gate: `node` holds `seal`, the old segment's seal entry. An ack quorum
    /// of votes that name this segment and its start opens the gate.
    pub fn vote(&mut self, node: NodeId, seal: SealEntry) {
        self.gate.vote(node, seal, self.start);
        self.close_if_not_chosen();
    }

    /// Applies metad's decision on the old segment: opens the gate if this segment was chosen, and
    /// otherwise closes the primary. Panics if the decision contradicts what the primary knew.
    pub fn prior_decided(&mut self, decision: Decision) {
        assert!(
            decision.next != self.id || self.start.is_none_or(|start| start == decision.end),
            "R3: the old segment's {decision:?} does not match the start of {self:?}"
        );
        self.gate.decided(decision);
        self.close_if_not_chosen();
    }

    /// Like [`Primary::prior_decided`], after an accepted loss, which may contradict an open gate.
    pub fn prior_lost(&mut self, decision: Decision) {
        self.gate.overruled(decision);
        self.close_if_not_chosen();
    }

    fn close_if_not_chosen(&mut self) {
        if let GateState::NotChosen(_) = self.gate.state() {
            self.end();
        }
    }

    /// Closes the primary because a recovery decided its segment. Returns the offset below which it
    /// may still acknowledge appends.
    ///
    /// The log below the decided end is what this primary wrote. But a recovery guarantees only a
    /// recovery quorum of copies. If that is less than the ack quorum, only the records that an ack
    /// quorum confirmed to this primary are safe (invariant R1).
    pub fn settle(&mut self, decision: Decision) -> Offset {
        let confirmed = self.settle_lost(decision);
        if self.sizes.recovery() >= self.sizes.ack {
            decision.end.min(self.assigned)
        } else {
            confirmed
        }
    }

    /// Like [`Primary::settle`], after an accepted loss. That guarantees no copies, so only the
    /// records that an ack quorum confirmed may be acknowledged. Returns 0 if too few have
    /// answered.
    pub fn settle_lost(&mut self, decision: Decision) -> Offset {
        self.phase = Phase::Closed;
        let known = self.quorum.committed().unwrap_or_default();
        decision.end.min(known).min(self.assigned)
    }

    /// Closes the primary for good.
    pub fn end(&mut self) {
        self.phase = Phase::Closed;
    }

    pub fn phase(&self) -> Phase {
        self.phase
    }

    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    pub fn quorum(&self) -> &AckTracker {
        &self.quorum
    }

    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Returns the seal entry in the phases `Switched` and `Decided`.
    pub fn seal(&self) -> Option<SealEntry> {
        match self.phase {
            Phase::Switched(seal) | Phase::Decided(seal) => Some(seal),
            Phase::Opening | Phase::Ready | Phase::Open | Phase::Closed => None,
        }
    }

    pub fn start(&self) -> Option<Offset> {
        self.start
    }

    /// Returns the offset that the next record gets.
    pub fn assigned(&self) -> Offset {
        self.assigned
    }

    /// Returns the nodes that have created their replica.
    pub fn open_on(&self) -> impl ExactSizeIterator<Item = NodeId> + '_ {
        self.opened.iter().copied()
    }

    /// Returns the end and the successor in the phase `Decided`.
    pub fn decision(&self) -> Option<Decision> {
        let decided = matches!(self.phase, Phase::Decided(_));
        (decided || traps::active(Trap::EndShownEarly)).then_some(self.seal()?.decision())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{decision, seal, spec};
    use seamlog_wire::Epoch;

    const PRIOR: Option<SegmentId> = Some(SegmentId(1));

    /// Returns a ready primary whose old segment is on the nodes 4, 5 and 6.
    fn ready(ack_quorum: u8) -> Primary {
        let spec = spec(3, ack_quorum);
        let gate = Gate::after(spec.id, vec![NodeId(4), NodeId(5), NodeId(6)], 2);
        let mut primary = Primary::new(&spec, gate);
        for node in 1..=ack_quorum {
            primary.opened(NodeId(node.into()));
        }
        primary
    }

    fn begin_at_3(primary: &mut Primary) -> Result<bool, BeginRefused> {
        primary.begin(PRIOR, BeginRight::Primary, Offset(3))
    }

    fn begun_at_3(ack_quorum: u8) -> Primary {
        let mut primary = ready(ack_quorum);
        assert_eq!(begin_at_3(&mut primary), Ok(true));
        primary
    }

    #[test]
    fn only_the_entitled_party_begins_a_segment() {
        let mut primary = ready(2);
        let by_agent = primary.begin(PRIOR, BeginRight::Recovery(Epoch(1)), Offset(3));
        assert_eq!(by_agent, Err(BeginRefused::NotEntitled));
        let by_stranger = primary.begin(Some(SegmentId(9)), BeginRight::Primary, Offset(3));
        assert_eq!(by_stranger, Err(BeginRefused::NotEntitled));
        assert_eq!(begin_at_3(&mut primary), Ok(true));
        assert_eq!(begin_at_3(&mut primary), Ok(false));
    }

    #[test]
    fn a_segment_is_not_ready_until_a_recovery_quorum_has_opened_it() {
        // With four replicas and an ack quorum of two, the recovery quorum is three.
        let mut primary = Primary::new(&spec(4, 2), Gate::root(SegmentId(2)));
        assert!(!primary.opened(NodeId(1)) && !primary.opened(NodeId(2)));
        assert_eq!(primary.phase(), Phase::Opening);
        assert!(primary.opened(NodeId(4)));
        assert_eq!(primary.phase(), Phase::Ready);
    }

    #[test]
    fn commits_nothing_behind_its_gate_and_does_not_switch() {
        let mut primary = begun_at_3(2);
        assert_eq!(primary.assign(2), Offset(3));
        primary.stored(NodeId(1), Offset(5), false);
        primary.stored(NodeId(2), Offset(5), false);
        assert_eq!(primary.committed(), Some(Offset(3)));
        assert!(!primary.may_switch());
        primary.vote(NodeId(4), seal(3, 2));
        primary.vote(NodeId(5), seal(3, 2));
        assert_eq!(primary.committed(), Some(Offset(5)));
        assert!(primary.may_switch());
    }

    #[test]
    fn decides_when_an_ack_quorum_holds_the_seal_entry() {
        let mut primary = begun_at_3(2);
        primary.prior_decided(decision(3, 2));
        let seal = primary.switch(SegmentId(7), 0);
        assert_eq!(seal.end, Offset(3), "an empty segment is legal");
        primary.stored(NodeId(1), Offset(3), true);
        assert_eq!(primary.decision(), None);
        primary.stored(NodeId(2), Offset(3), true);
        assert_eq!(primary.decision(), Some(decision(3, 7)));
    }

    #[test]
    fn a_recovery_under_all_ack_acks_only_what_all_hold() {
        let mut primary = begun_at_3(3);
        primary.assign(2);
        primary.stored(NodeId(1), Offset(5), false);
        primary.stored(NodeId(2), Offset(5), false);
        primary.stored(NodeId(3), Offset(4), false);
        // The recovery may have left only one copy of the last record.
        assert_eq!(primary.settle(decision(5, 8)), Offset(4));
        assert!(primary.is_closed());
    }

    #[test]
    fn a_recovery_by_two_of_three_replicas_allows_acks_up_to_its_end() {
        let mut primary = begun_at_3(2);
        primary.assign(2);
        assert_eq!(primary.settle(decision(4, 8)), Offset(4));
    }

    #[test]
    fn an_accepted_loss_overrules_an_open_gate_and_acks_only_confirmed_records() {
        let mut primary = begun_at_3(2);
        primary.prior_decided(decision(3, 2));
        primary.assign(2);
        primary.stored(NodeId(1), Offset(5), false);
        assert_eq!(primary.settle_lost(decision(4, 8)), Offset(0));
        primary.prior_lost(decision(2, 9));
        assert!(primary.is_closed());
    }

    #[test]
    fn closes_when_the_old_segment_gets_another_successor() {
        let mut primary = ready(2);
        primary.prior_decided(decision(3, 8));
        assert!(primary.is_closed());
        assert_eq!(begin_at_3(&mut primary), Err(BeginRefused::NotReady));
    }
}
