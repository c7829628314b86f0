//! Decides from rounds of pings which nodes this router cannot reach, and which nodes its readers
//! avoid.
//!
//! It counts rounds and not time, so a router that is held up itself blames no node. A ping to an
//! overloaded node waits behind the appends, so a node that acks QUIC packets is not silent
//! (ADR 92).

use seamlog_wire::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// A node is silent once a ping has waited this many rounds, plus as many as the last answered ping
/// took.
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
    /// The last ping has failed.
    has_failed: bool,
    /// The number of QUIC acks that had come from the node at the last round.
    acks: u64,
    /// The rounds since that number last changed.
    without_ack: u32,
}

impl Pings {
    fn has_waited(&self, rounds: u32) -> bool {
        self.waited >= Some(rounds + self.took)
    }

    /// Like [`Self::has_waited`], but false while the ping may only be queued behind appends.
    fn is_silent(&self, rounds: u32) -> bool {
        self.has_waited(rounds) && (self.has_failed || self.without_ack >= rounds)
    }
}

/// What the pings say about each node.
#[derive(Debug, Default)]
pub struct Reach(BTreeMap<NodeId, Pings>);

impl Reach {
    /// Starts a round among `nodes` and forgets all others. Each comes with the number of QUIC acks
    /// that it has sent. Returns those without a ping in flight. The caller must ping each of them
    /// and then call [`Self::end_ping`].
    pub fn begin_round(&mut self, nodes: &BTreeMap<NodeId, u64>) -> Vec<NodeId> {
        self.0.retain(|id, _| nodes.contains_key(id));
        let mut due = Vec::new();
        for (&id, &acks) in nodes {
            let pings = self.0.entry(id).or_default();
            let is_new = std::mem::replace(&mut pings.acks, acks) != acks;
            pings.without_ack = if is_new {
                0
            } else {
                pings.without_ack.saturating_add(1)
            };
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
        (pings.in_flight, pings.has_failed) = (false, keeps_up.is_none());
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
        self.nodes(|pings| pings.is_silent(SILENT_ROUNDS)).collect()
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
            for node in reach.begin_round(&[1, 2, 3].map(|id| (NodeId(id), 0)).into()) {
                reach.end_ping(node, (node.0 <= answering).then_some(true));
            }
        }
    }

    /// Regression: heads were moved off a node that was only busy.
    #[test]
    fn a_node_whose_ping_waits_behind_appends_is_silent_only_once_its_acks_stop() {
        let mut reach = Reach::default();
        let mut round = |acks| {
            for node in reach.begin_round(&[1, 2, 3].map(|id| (NodeId(id), acks)).into()) {
                if node != NodeId(3) {
                    reach.end_ping(node, Some(true));
                }
            }
            reach.unreachable()
        };
        assert!((1..=20).all(|acks| round(acks).is_empty()));
        assert!((1..SILENT_ROUNDS).all(|_| round(20).is_empty()));
        assert_eq!(round(20), [NodeId(3)]);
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
