//! Decides from rounds of pings which nodes this router cannot reach, and which readers avoid.
//!
//! It counts rounds and not time, so a router that is held up itself blames no node.

use seam_wire::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// A node is silent once a ping has waited this many rounds, plus those that the last one took.
const SILENT_ROUNDS: u32 = 4;

#[derive(Debug, Default)]
struct Pings {
    /// A ping has begun and has neither been answered nor failed.
    in_flight: bool,
    /// The rounds since the oldest unanswered ping was sent. `None` if the last was answered.
    waited: Option<u32>,
    /// The rounds that the last answer took, at most `SILENT_ROUNDS`.
    took: u32,
    /// The last answer said that the node does not keep up.
    lags: bool,
}

impl Pings {
    fn has_waited(&self, rounds: u32) -> bool {
        self.waited >= Some(rounds + self.took)
    }
}

/// What the pings say about each node.
#[derive(Debug, Default)]
pub struct Reach(BTreeMap<NodeId, Pings>);

impl Reach {
    /// Starts a round among `nodes` and forgets all others. Returns those without a ping in flight.
    /// The caller must ping each of them and then call [`Self::end_ping`].
    pub fn begin_round(&mut self, nodes: &BTreeSet<NodeId>) -> Vec<NodeId> {
        self.0.retain(|id, _| nodes.contains(id));
        let mut due = Vec::new();
        for &id in nodes {
            let pings = self.0.entry(id).or_default();
            pings.waited = Some(pings.waited.map_or(0, |rounds| rounds.saturating_add(1)));
            if !std::mem::replace(&mut pings.in_flight, true) {
                due.push(id);
            }
        }
        due
    }

    /// Ends the ping of `node`. `keeps_up` is its answer, or `None` if the ping failed, in which
    /// case the node's wait goes on.
    pub fn end_ping(&mut self, node: NodeId, keeps_up: Option<bool>) {
        let Some(pings) = self.0.get_mut(&node) else {
            return;
        };
        pings.in_flight = false;
        if let Some(keeps_up) = keeps_up {
            pings.took = pings.waited.take().unwrap_or(0).min(SILENT_ROUNDS);
            pings.lags = !keeps_up;
        }
    }

    /// Returns the nodes that are silent or do not keep up.
    pub fn avoided(&self) -> BTreeSet<NodeId> {
        self.nodes(|pings| pings.lags || pings.has_waited(SILENT_ROUNDS))
            .collect()
    }

    /// Returns the silent nodes. Returns none unless most nodes answer promptly, because the fault
    /// is then likely at this router.
    pub fn unreachable(&self) -> Vec<NodeId> {
        let prompt = self.nodes(|pings| !pings.has_waited(SILENT_ROUNDS / 2));
        if prompt.count() * 2 <= self.0.len() {
            return Vec::new();
        }
        self.nodes(|pings| pings.has_waited(SILENT_ROUNDS))
            .collect()
    }

    fn nodes(&self, test: fn(&Pings) -> bool) -> impl Iterator<Item = NodeId> {
        self.0
            .iter()
            .filter_map(move |(id, pings)| test(pings).then_some(*id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs rounds among three nodes, in which the pings of nodes above `answering` fail.
    fn run(reach: &mut Reach, rounds: u32, answering: u32) {
        for _ in 0..rounds {
            for node in reach.begin_round(&[1, 2, 3].map(NodeId).into()) {
                reach.end_ping(node, (node.0 <= answering).then_some(true));
            }
        }
    }

    #[test]
    fn only_a_silent_minority_is_reported() {
        let mut reach = Reach::default();
        run(&mut reach, SILENT_ROUNDS, 2);
        assert_eq!(reach.unreachable(), []);
        run(&mut reach, 1, 2);
        assert_eq!(reach.unreachable(), [NodeId(3)]);
        run(&mut reach, 9, 1);
        assert_eq!((reach.unreachable().len(), reach.avoided().len()), (0, 2));
        run(&mut reach, 1, 3);
        assert!(reach.avoided().is_empty());
    }
}
