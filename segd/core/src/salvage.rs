//! The rules for a recovery that needs corrupt replicas for its quorum (ADR 46).
//!
//! A corrupt replica tells where it ends (its *testimony*), but may be unable to read some of its
//! batches. So the agent copies first and chooses the end afterwards. It reads each batch that a
//! sound replica lacks from any replica that can read it. An end is safe once a recovery quorum has
//! confirmed nothing beyond it (invariants R1 and R5).

use crate::recovery::Agent;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Decision, ReplicaTail};
use seamlog_wire::{NodeId, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

#[derive(Debug)]
pub(crate) struct Salvage {
    /// The recovery quorum.
    quorum: usize,
    /// Where each corrupt replica ends.
    testimonies: BTreeMap<NodeId, ReplicaTail>,
    /// The agent has read all records below this offset.
    read_end: Offset,
    /// The replicas that could not read an offset in this retry round.
    failed: BTreeSet<(NodeId, Offset)>,
}

/// What the agent must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SalvageStep {
    /// Read the batches at this offset from this replica, and copy them to the sound replicas.
    Fetch(NodeId, Offset),
    /// Report this end. All sound replicas that promised hold the records below it.
    Report(Decision),
    /// No replica that has answered can read a batch that may have been acknowledged.
    Blocked,
}

impl Salvage {
    /// `start` is the segment's first offset.
    pub fn new(spec: &SegmentSpec, start: Offset) -> Self {
        Salvage {
            quorum: spec.quorum().recovery(),
            testimonies: BTreeMap::new(),
            read_end: start,
            failed: BTreeSet::new(),
        }
    }

    /// Notes that the corrupt replica on `node` is durably fenced, and ends with `tail`.
    pub fn testified(&mut self, node: NodeId, tail: ReplicaTail) {
        self.testimonies.insert(node, tail);
    }

    pub fn has_testified(&self, node: NodeId) -> bool {
        self.testimonies.contains_key(&node)
    }

    /// Notes that `node` has sent the records with `offsets`. An empty range means that it cannot
    /// read the batch there.
    pub fn fetched(&mut self, node: NodeId, offsets: Range<Offset>) {
        if offsets.is_empty() {
            self.failed.insert((node, offsets.start));
        } else if offsets.contains(&self.read_end) {
            self.read_end = offsets.end;
        }
    }

    /// Lets the agent repeat the reads that have failed, because a read error may pass.
    pub fn begin_round(&mut self) {
        self.failed.clear();
    }

    /// Returns whether a recovery quorum of `replicas` has told its end, or may still do so.
    pub fn may_reach_quorum(&self, agent: &Agent, replicas: &[NodeId]) -> bool {
        let may_tell = |node: &&NodeId| !agent.is_unable(**node) || self.has_testified(**node);
        replicas.iter().filter(may_tell).count() >= self.quorum
    }

    /// Returns `None` while `agent` may do without the corrupt replicas, or lacks a recovery quorum
    /// even with them.
    pub fn next_step(&self, agent: &Agent) -> Option<SalvageStep> {
        let sound = agent.too_few_promises()?;
        let mut tails = self.testimonies.clone();
        tails.extend(sound.clone());
        if self.testimonies.is_empty() || tails.len() < self.quorum {
            return None;
        }
        let held = sound.keys().filter_map(|node| agent.held_by(*node)).min();
        let end = held.unwrap_or(self.read_end);
        for (&node, tail) in &tails {
            if tail.durable_end > end && !self.failed.contains(&(node, end)) {
                return Some(SalvageStep::Fetch(node, end));
            }
        }
        tails.retain(|_, tail| tail.durable_end <= end);
        if tails.len() < self.quorum {
            return Some(SalvageStep::Blocked);
        }
        let seal = tails.values().find_map(|tail| tail.seal);
        let next = agent.candidate();
        let decision = seal.map_or(Decision { end, next }, |seal| seal.decision());
        Some(SalvageStep::Report(decision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{decision, seal, spec};
    use seamlog_wire::{Epoch, SegmentId};

    /// A replica of a segment with two batches of one record, and then a seal entry.
    #[derive(Clone, Copy, Debug)]
    struct Stored {
        /// How many of these three entries the replica has confirmed.
        entries: u64,
        /// The offset of a batch that it cannot read.
        hole: Option<u64>,
        /// False if it is down.
        answers: bool,
    }

    /// Runs a recovery, and returns the end that it chooses.
    fn recover(replicas: &[Stored], ack_quorum: u8) -> Option<Decision> {
        let spec = spec(replicas.len() as u32, ack_quorum);
        let mut agent = Agent::new(&spec, Epoch(1), SegmentId(9), Offset(0));
        let mut salvage = Salvage::new(&spec, Offset(0));
        let nodes = BTreeMap::from_iter(spec.replicas.iter().copied().zip(replicas));
        for (&node, replica) in nodes.iter().filter(|(_, it)| it.answers) {
            let tail = ReplicaTail {
                start: Some(Offset(0)),
                durable_end: Offset(replica.entries.min(2)),
                seal: (replica.entries == 3).then(|| seal(2, 4)),
            };
            if replica.hole.is_some() {
                salvage.testified(node, tail);
                agent.cannot_answer(node);
            } else {
                agent.promised(node, tail);
            }
        }
        agent.give_up_on_silent();
        while let Some(step) = salvage.next_step(&agent) {
            match step {
                SalvageStep::Fetch(source, at) => {
                    let end = at.plus(u64::from(nodes[&source].hole != Some(at.0)));
                    salvage.fetched(source, at..end);
                    for &node in nodes.keys() {
                        if agent.has_answered(node) {
                            agent.holds(node, end);
                        }
                    }
                }
                SalvageStep::Report(decision) => return Some(decision),
                SalvageStep::Blocked => return None,
            }
        }
        agent.decision()
    }

    fn check(replicas: &[Stored], ack_quorum: u8) {
        let holders = |entry: u64| replicas.iter().filter(move |it| it.entries > entry);
        let is_acked = |entry: &u64| holders(*entry).count() >= usize::from(ack_quorum);
        let exists = |at: u64| holders(at).any(|it| it.answers && it.hole != Some(at));
        let mut acked = (0..2).filter(is_acked);
        let is_right = match recover(replicas, ack_quorum) {
            Some(chosen) => {
                acked.all(|at| at < chosen.end.0)
                    && (0..chosen.end.0).all(exists)
                    && (!is_acked(&2) || chosen == decision(2, 4))
            }
            None => replicas.iter().any(|it| !it.answers) || !acked.all(exists),
        };
        assert!(is_right, "ack quorum {ack_quorum} of {replicas:?}");
    }

    #[test]
    fn every_quorum_keeps_what_was_acked_and_ends_while_that_is_readable() {
        let kinds = [
            (None, true),
            (Some(0), true),
            (Some(1), true),
            (None, false),
        ];
        for count in 1..=4_u8 {
            for digits in 0..16_u64.pow(count.into()) {
                let replicas = Vec::from_iter((0..count).map(|index| {
                    let digit = (digits >> (4 * index)) % 16;
                    let (hole, answers) = kinds[digit as usize / 4];
                    Stored {
                        entries: digit % 4,
                        hole,
                        answers,
                    }
                }));
                // One order of four replicas keeps the test short.
                if count < 4 || replicas.is_sorted_by_key(|it| it.entries) {
                    (1..=count).for_each(|ack_quorum| check(&replicas, ack_quorum));
                }
            }
        }
    }
}
