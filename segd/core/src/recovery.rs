//! The rules of a recovery: how an agent finds the end of a segment whose primary has failed.
//!
//! The agent fences a recovery quorum of replicas. If one holds the primary's seal entry, that
//! entry gives the end and the successor. Otherwise the end is the highest that any of them holds.
//! This keeps every record that was acknowledged (invariant R1) or read (invariant R7). The agent
//! copies records until the end is safe, and then reports it. Only metad's commit makes it final.

use crate::traps::{self, Trap};
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Decision, ReplicaTail};
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use std::collections::{BTreeMap, BTreeSet};

/// After an accepted loss, an agent waits this many retry rounds for silent replicas, and as many
/// for a copy that makes no progress.
const LOSS_ROUNDS: u8 = 8;

/// What a recovery agent knows in one epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Agent {
    segment: SegmentId,
    epoch: Epoch,
    /// The successor, unless a seal entry names another one.
    candidate: SegmentId,
    /// The first offset of `segment`.
    start: Offset,
    /// The number of replicas that the segment was placed on.
    replicas: usize,
    ack_quorum: usize,
    /// The recovery quorum: how many promises are needed to choose the end.
    quorum: usize,
    /// What each fenced replica held when it answered.
    answers: BTreeMap<NodeId, ReplicaTail>,
    /// The replicas that answered `CannotAnswer` or `Testified`: they may have lost records.
    unable: BTreeSet<NodeId>,
    /// The primary, if its process still runs, so that its replica has every entry that it sent.
    whole_primary: Option<NodeId>,
    /// The agent no longer waits for the replicas that have not answered.
    given_up: bool,
    /// Set if an operator accepted a loss: the rounds left to wait for silent replicas, before the
    /// agent chooses the end without a quorum.
    loss_rounds: Option<u8>,
    /// The rounds since the end was chosen or a replica gained records, up to `LOSS_ROUNDS`. The
    /// agent counts them only after an accepted loss.
    stalled_rounds: u8,
    /// The durable end of each fenced replica, including the records copied to it since.
    holds: BTreeMap<NodeId, Offset>,
    /// The end and successor that the agent has chosen. They may not be safe to report yet.
    decision: Option<Decision>,
}

impl Agent {
    /// `epoch`, `candidate` and `start` come from metad's appointment.
    pub fn new(spec: &SegmentSpec, epoch: Epoch, candidate: SegmentId, start: Offset) -> Self {
        Agent {
            segment: spec.id,
            epoch,
            candidate,
            start,
            replicas: spec.replicas.len(),
            ack_quorum: usize::from(spec.ack_quorum),
            quorum: spec.quorum().recovery(),
            answers: BTreeMap::new(),
            unable: BTreeSet::new(),
            whole_primary: None,
            given_up: false,
            loss_rounds: None,
            stalled_rounds: 0,
            holds: BTreeMap::new(),
            decision: None,
        }
    }

    /// Allows the agent to choose an end without a recovery quorum, once all replicas have replied
    /// or it has given up on the silent ones. Needs an operator's consent.
    pub fn accepting_loss(self) -> Self {
        Agent {
            loss_rounds: Some(LOSS_ROUNDS),
            ..self
        }
    }

    /// Lets the promise of `primary` stand in for a recovery quorum, if all replicas have replied
    /// and too many cannot answer (ADR 90). The process that wrote the segment must still run
    /// there: it has journaled each entry before it sent it.
    pub fn relying_on(self, primary: NodeId) -> Self {
        Agent {
            whole_primary: Some(primary),
            ..self
        }
    }

    /// Returns whether the agent relies on a primary that has not said that it cannot answer.
    pub fn has_whole_primary(&self) -> bool {
        self.whole_primary.is_some_and(|node| !self.is_unable(node))
    }

    fn primary_suffices(&self) -> bool {
        self.has_whole_primary() && self.answers.len() + self.unable.len() == self.replicas
    }

    /// Notes that `node` is durably fenced, and that its start, end and seal entry are `tail`.
    /// Returns the decision only if this call made it. Panics if `tail` has another start.
    pub fn promised(&mut self, node: NodeId, tail: ReplicaTail) -> Option<Decision> {
        assert!(
            tail.start.is_none_or(|start| start == self.start),
            "R3: {node} has another start for {}: {tail:?}",
            self.segment
        );
        let end = tail.durable_end.max(self.start);
        self.unable.remove(&node);
        self.answers.insert(node, tail);
        self.holds(node, end);
        self.choose_end()
    }

    /// Chooses and returns the end, if there are enough answers and it was not chosen before.
    fn choose_end(&mut self) -> Option<Decision> {
        let all_replied = self.answers.len() + self.unable.len() == self.replicas;
        let by_loss = self.loss_rounds.is_some() && (self.given_up || all_replied);
        let inherited = Lineage::inherited(self.segment, self.epoch);
        let quorum = if traps::active(Trap::EndFromOne) {
            1
        } else if inherited {
            self.replicas
        } else if self.primary_suffices() {
            1
        } else {
            self.quorum
        };
        if self.decision.is_some() || (self.answers.len() < quorum && !by_loss) {
            return None;
        }
        let seal = self.answers.values().find_map(|tail| tail.seal);
        let ends = self.answers.values().map(|tail| tail.durable_end);
        let mut highest = ends.max().unwrap_or(self.start);
        if traps::active(Trap::InclusiveEnd) {
            highest = Offset(highest.0.saturating_sub(1)).plus(1);
        }
        let end = highest.max(self.start);
        let next = self.candidate;
        self.decision = Some(if inherited {
            // The successor that a seal entry names is an orphan now, but it may have given the
            // offsets from there on to other records.
            let seals = self.answers.values().filter_map(|tail| tail.seal);
            let end = seals.map(|seal| seal.end).fold(end, Offset::min);
            Decision { end, next }
        } else {
            seal.map_or(Decision { end, next }, |seal| seal.decision())
        });
        self.decision
    }

    /// Notes that `node` may have lost records, unless it has promised already. Returns the
    /// decision only if this call made it.
    pub fn cannot_answer(&mut self, node: NodeId) -> Option<Decision> {
        if !self.has_answered(node) {
            self.unable.insert(node);
        }
        self.choose_end()
    }

    /// Returns whether the agent must wait for the silent `node` while that lives: no quorum has
    /// answered, and the segment is from before the cluster was bootstrapped again. metad ends such
    /// heads without asking an operator, so a slow replica must not cost acknowledged records.
    pub fn depends_on(&self, node: NodeId) -> bool {
        let is_silent = !self.has_answered(node) && !self.unable.contains(&node);
        is_silent
            && self.answers.len() < self.quorum
            && Lineage::inherited(self.segment, self.epoch)
    }

    /// Ends a retry round and stops waiting for silent replicas; after an accepted loss, only when
    /// the extra rounds are used up. Returns the decision only if this call made it.
    pub fn give_up_on_silent(&mut self) -> Option<Decision> {
        if self.loss_rounds.is_some() && !self.behind().is_empty() {
            self.stalled_rounds = LOSS_ROUNDS.min(self.stalled_rounds + 1);
        }
        match &mut self.loss_rounds {
            Some(left) if *left > 0 => *left -= 1,
            Some(_) | None => self.given_up = true,
        }
        self.choose_end()
    }

    /// Returns the replicas that cannot answer, if no end is chosen, the others are too few for a
    /// recovery quorum, and no loss was accepted.
    pub fn undecidable(&self) -> Option<Vec<NodeId>> {
        let hopeless = self.decision.is_none() && self.replicas - self.unable.len() < self.quorum;
        (hopeless && self.loss_rounds.is_none()).then(|| self.unable.iter().copied().collect())
    }

    /// Returns true if the agent still waits for silent replicas to copy records to. That happens
    /// only where the ack quorum is larger than the recovery quorum.
    pub fn waits_for_silent(&self) -> bool {
        !self.given_up
            && self.ack_quorum > self.quorum
            && self.answers.len() + self.unable.len() < self.replicas
    }

    /// Notes that `node` durably holds all records below `end`. Ignores a lower value than before.
    pub fn holds(&mut self, node: NodeId, end: Offset) {
        let held = self.holds.entry(node).or_insert(end);
        if end > *held {
            (*held, self.stalled_rounds) = (end, 0);
        }
    }

    /// Returns the replica with the most records, if it holds the record at `from`.
    pub fn source(&self, from: Offset) -> Option<NodeId> {
        let (end, node) = self.holds.iter().map(|(node, end)| (*end, *node)).max()?;
        (end > from).then_some(node)
    }

    /// Returns the fenced replicas that lack records below the chosen end, each with its own end.
    /// Empty until the end is chosen.
    pub fn behind(&self) -> Vec<(NodeId, Offset)> {
        let chosen_end = self.decision.map(|decision| decision.end);
        let ends = self.holds.iter().map(|(node, end)| (*node, *end));
        ends.filter(|(_, end)| Some(*end) < chosen_end).collect()
    }

    /// Returns the decision if enough replicas hold all records below its end to report it.
    ///
    /// Enough is a recovery quorum, and also an ack quorum as far as that many can be reached.
    /// Silent replicas count as reachable until the agent gives up on them. After an accepted loss,
    /// the replicas that promised suffice, and one does if the copying has stalled. They also
    /// suffice if the agent [relies on the primary](Agent::relying_on).
    pub fn safe(&self) -> Option<Decision> {
        let decision = self.decision?;
        let full = self.holds.len() - self.behind().len();
        let reachable = if self.given_up {
            self.answers.len()
        } else {
            self.replicas - self.unable.len()
        };
        let mut needed = self.quorum.max(self.ack_quorum.min(reachable));
        if traps::active(Trap::RecoveryWaitsForAll) {
            needed = self.ack_quorum;
        }
        if self.loss_rounds.is_some() || self.primary_suffices() {
            needed = needed.min(self.answers.len());
        }
        if self.stalled_rounds == LOSS_ROUNDS {
            // Perhaps nobody can read the next batch. Repairs copy the rest, and report the hole.
            needed = needed.min(1);
        }
        if Lineage::inherited(self.segment, self.epoch) {
            // Files may be closed or cut short, and take no more records. Repairs add the copies.
            needed = needed.min(1);
        }
        (full >= needed || traps::active(Trap::NoCopies)).then_some(decision)
    }

    /// Returns the promises if they are too few to choose the end, the agent waits for no more,
    /// and no loss was accepted.
    pub(crate) fn too_few_promises(&self) -> Option<&BTreeMap<NodeId, ReplicaTail>> {
        let all_replied = self.answers.len() + self.unable.len() == self.replicas;
        let is_open = self.decision.is_none() && self.loss_rounds.is_none();
        (is_open && (all_replied || self.given_up)).then_some(&self.answers)
    }

    /// Takes the end that a salvage has found, so that no late promise leads to another one.
    pub(crate) fn adopt(&mut self, decision: Decision) {
        let before = self.decision.replace(decision);
        assert!(before.is_none(), "R5: a second end: {self:?}");
    }

    /// Returns true if `node` has promised. `CannotAnswer` does not count.
    pub fn has_answered(&self, node: NodeId) -> bool {
        self.answers.contains_key(&node)
    }

    /// Returns true if `node` has said that it may have lost records, and has not promised since.
    pub fn is_unable(&self, node: NodeId) -> bool {
        self.unable.contains(&node)
    }

    /// Returns the number of replicas that have promised.
    pub fn promises(&self) -> usize {
        self.answers.len()
    }

    /// Returns the durable end of the replica on `node`, or `None` if it is unknown.
    pub fn held_by(&self, node: NodeId) -> Option<Offset> {
        self.holds.get(&node).copied()
    }

    /// Returns the chosen end and successor, even if they are not [safe](Agent::safe) yet.
    pub fn decision(&self) -> Option<Decision> {
        self.decision
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn candidate(&self) -> SegmentId {
        self.candidate
    }

    pub fn start(&self) -> Offset {
        self.start
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, seal, spec};
    use seamlog_wire::msg::SealEntry;

    fn agent(replicas: u32, ack_quorum: u8) -> Agent {
        let spec = spec(replicas, ack_quorum);
        Agent::new(&spec, Epoch(1), SegmentId(9), Offset(5))
    }

    fn tail(end: u64, seal: Option<SealEntry>) -> ReplicaTail {
        ReplicaTail {
            start: Some(Offset(5)),
            durable_end: Offset(end),
            seal,
        }
    }

    #[test]
    fn the_end_is_the_highest_durable_end_of_a_recovery_quorum() {
        let mut agent = agent(3, 2);
        assert_eq!(agent.promised(NodeId(2), tail(7, None)), None);
        let decision = agent.promised(NodeId(3), tail(9, None));
        assert_eq!(decision, Some(fixtures::decision(9, 9)));
        assert_eq!(agent.behind(), vec![(NodeId(2), Offset(7))]);
        assert_eq!(agent.safe(), None);
        agent.holds(NodeId(2), Offset(9));
        assert_eq!(agent.safe(), decision);
    }

    #[test]
    fn a_seal_entry_gives_end_and_next() {
        let mut agent = agent(3, 2);
        agent.promised(NodeId(1), tail(6, None));
        let decision = agent.promised(NodeId(3), tail(7, Some(seal(7, 4))));
        assert_eq!(decision, Some(fixtures::decision(7, 4)));
    }

    #[test]
    fn a_replica_that_never_learnt_its_start_counts_as_empty() {
        let mut agent = agent(3, 2);
        let mut not_begun = tail(0, None);
        not_begun.start = None;
        agent.promised(NodeId(1), not_begun);
        let decision = agent.promised(NodeId(2), not_begun);
        assert_eq!(decision.map(|d| d.end), Some(Offset(5)));
        assert_eq!(agent.safe(), decision);
    }

    #[test]
    fn without_a_recovery_quorum_only_an_accepted_loss_decides() {
        let mut alone = agent(3, 2);
        alone.cannot_answer(NodeId(1));
        assert_eq!(alone.undecidable(), None, "two may answer yet");
        alone.cannot_answer(NodeId(3));
        assert_eq!(alone.undecidable(), Some(vec![NodeId(1), NodeId(3)]));
        assert_eq!(alone.promised(NodeId(2), tail(8, None)), None);
        (0..100)
            .for_each(|_| assert_eq!(alone.give_up_on_silent(), None, "one of three is no quorum"));

        let mut accepted = agent(3, 2).accepting_loss();
        accepted.cannot_answer(NodeId(1));
        assert_eq!(accepted.promised(NodeId(2), tail(8, None)), None);
        let decision = accepted.cannot_answer(NodeId(3));
        assert_eq!(decision, Some(fixtures::decision(8, 9)));
        assert_eq!((accepted.safe(), accepted.undecidable()), (decision, None));
    }

    #[test]
    fn an_accepted_loss_waits_for_the_silent_and_then_goes_on_without_them() {
        let mut agent = agent(1, 1).accepting_loss();
        (0..LOSS_ROUNDS).for_each(|_| assert_eq!(agent.give_up_on_silent(), None));
        let decision = agent.give_up_on_silent();
        assert_eq!(decision, Some(fixtures::decision(5, 9)), "empty");
        assert_eq!(agent.safe(), decision);
    }

    #[test]
    fn only_an_accepted_loss_goes_on_without_a_copy_that_has_stalled() {
        for (mut agent, goes_on) in [(agent(3, 2), false), (agent(3, 2).accepting_loss(), true)] {
            agent.promised(NodeId(1), tail(9, None));
            agent.promised(NodeId(2), tail(6, None));
            agent.give_up_on_silent();
            for _ in 0..LOSS_ROUNDS {
                agent.holds(NodeId(2), Offset(7));
                assert_eq!(agent.safe(), None, "progress starts the wait again");
                agent.give_up_on_silent();
            }
            assert_eq!(agent.safe(), goes_on.then(|| fixtures::decision(9, 9)));
        }
    }

    #[test]
    fn all_ack_recovery_with_one_replica_left_ends() {
        let mut agent = agent(3, 3);
        let decision = agent.promised(NodeId(2), tail(8, None));
        assert!(decision.is_some());
        agent.give_up_on_silent();
        assert_eq!(agent.safe(), decision);
    }

    #[test]
    fn an_all_ack_end_is_not_safe_on_the_one_disk_that_fixed_it_while_others_may_answer() {
        let mut agent = agent(3, 3);
        let decision = agent.promised(NodeId(2), tail(8, None));
        assert_eq!(agent.safe(), None, "offset 7 may have only one copy");
        agent.promised(NodeId(3), tail(7, None));
        agent.cannot_answer(NodeId(1));
        assert!(!agent.waits_for_silent());
        assert_eq!(agent.safe(), None, "it is not copied yet");
        agent.holds(NodeId(3), Offset(8));
        assert_eq!(agent.safe(), decision);
    }
}
