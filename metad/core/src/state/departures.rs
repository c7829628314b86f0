//! Applies the commands about nodes that are absent, reserved for maintenance, or leaving for good.

use super::nodes::check_incarnation;
use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::codec::LEVEL_OF_0_2;
use seamlog_wire::health::CheckFor;
use seamlog_wire::meta::NodeState;
use seamlog_wire::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// metad's promise that a node may be stopped or wiped. Until it ends, the leader counts the node
/// as absent when it checks whether another node may go, or drops a holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reservation {
    pub purpose: CheckFor,
    /// The node's incarnation (the run of its process) when it was reserved. The reservation ends
    /// when a later one has listed its copies.
    pub incarnation: Incarnation,
    /// The cluster's uptime at which the reservation ends at the latest.
    pub until_uptime_ms: u64,
}

/// What a `Depart` command records about a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Departure {
    /// The node's copies have been out of reach since this uptime of the cluster, in milliseconds.
    /// `None` records that they are back.
    AbsentSince(Option<u64>),
    /// Reserves the node, replacing any earlier reservation. `counted` are the reserved nodes that
    /// the leader's check counted as absent. Refused if another node outside `counted` is reserved,
    /// or if the node has restarted.
    Reserve {
        reservation: Reservation,
        counted: Vec<NodeId>,
    },
    /// Ends this reservation. A newer one stays.
    EndReservation(Reservation),
    /// Drains the node and orders its copies to move. Refused if too few nodes would be left.
    Leave,
    /// Forgets a leaving node. Refused while a segment needs it (invariant H10).
    Forget,
    /// Lets a forgotten node register again with its old disk.
    Admit,
}

/// The nodes that have gone or are about to go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Departures {
    /// The cluster's uptime at which each absence began. A new leader continues the wait from it.
    pub absent_since_ms: BTreeMap<NodeId, u64>,
    pub reservations: BTreeMap<NodeId, Reservation>,
    /// The nodes whose removal an operator has ordered, until they are forgotten or it is canceled.
    pub leaving: BTreeSet<NodeId>,
    /// The last incarnation of each forgotten node. Until `Admit`, that process may not register
    /// again, and neither may a later one on its disk.
    pub removed: BTreeMap<NodeId, Incarnation>,
}

impl Meta {
    /// Returns whether an operator has ordered the node's removal.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        self.departures.leaving.contains(&node)
    }

    /// Returns whether the node was removed, and its disk may join again only after `Admit`.
    pub(crate) fn keeps_out(&self, node: NodeId) -> bool {
        self.format_level().number >= LEVEL_OF_0_2
            && self.departures.removed.contains_key(&node)
            && !self.nodes.contains_key(&node)
    }

    /// Iterates over the nodes whose removal is complete, and that have not joined again.
    pub fn removed_nodes(&self) -> impl Iterator<Item = NodeId> {
        let ids = self.departures.removed.keys().copied();
        ids.filter(|id| self.keeps_out(*id))
    }

    /// Returns the node's reservation. An expired one stays until the leader commits its end.
    pub fn reservation(&self, node: NodeId) -> Option<Reservation> {
        self.departures.reservations.get(&node).copied()
    }

    /// Returns whether the node is leaving or reserved.
    pub(crate) fn is_departing(&self, node: NodeId) -> bool {
        self.is_leaving(node) || self.reservation(node).is_some()
    }

    /// Iterates over the nodes that are neither dead nor leaving.
    pub(crate) fn staying_nodes(&self) -> impl Iterator<Item = NodeId> {
        let ids = self.nodes.keys().copied();
        ids.filter(|id| self.is_alive(*id) && !self.is_leaving(*id))
    }

    /// Returns whether the node is leaving, holds no sealed segment and has no unsealed replica.
    pub(crate) fn may_forget(&self, node: NodeId) -> bool {
        self.is_leaving(node)
            && self.holdings.by_node.get(node).count == 0
            && self.nodes[&node].replicas == 0
    }

    /// Applies `departure`. Refuses an unknown node, except for `Forget` and `Admit`.
    pub(super) fn depart(&mut self, node: NodeId, departure: &Departure) -> CommandResult {
        let Some(incarnation) = self.incarnation(node) else {
            if *departure == Departure::Admit {
                self.departures.removed.remove(&node);
                return Ok(Outcome::Done);
            }
            let repeated = *departure == Departure::Forget;
            return repeated
                .then_some(Outcome::Done)
                .ok_or(Refusal::UnknownNode(node));
        };
        let departures = &mut self.departures;
        match departure {
            Departure::AbsentSince(Some(uptime_ms)) => {
                departures.absent_since_ms.insert(node, *uptime_ms);
            }
            Departure::AbsentSince(None) => {
                departures.absent_since_ms.remove(&node);
            }
            Departure::Reserve {
                reservation,
                counted,
            } => {
                check_incarnation(node, incarnation, reservation.incarnation)?;
                let mut reserved = departures.reservations.keys();
                if let Some(other) = reserved.find(|id| **id != node && !counted.contains(id)) {
                    return Err(Refusal::ReservedMeanwhile(*other));
                }
                departures.reservations.insert(node, *reservation);
            }
            Departure::EndReservation(ended) => {
                if departures.reservations.get(&node) == Some(ended) {
                    departures.reservations.remove(&node);
                }
            }
            Departure::Leave => return self.leave(node, incarnation),
            Departure::Forget => return self.forget(node, incarnation),
            // The node has joined meanwhile.
            Departure::Admit => {}
        }
        Ok(Outcome::Done)
    }

    fn leave(&mut self, node: NodeId, incarnation: Incarnation) -> CommandResult {
        let left = self.staying_nodes().filter(|id| *id != node).count();
        if !self.is_leaving(node)
            && let Some(topic) = self
                .topics()
                .find(|t| usize::from(t.config.replicas) > left)
        {
            let (topic, replicas) = (topic.name, topic.config.replicas);
            return Err(Refusal::TooFewNodes {
                topic,
                replicas,
                left,
            });
        }
        self.departures.leaving.insert(node);
        self.set_node_state(node, incarnation, NodeState::Draining)
    }

    fn forget(&mut self, node: NodeId, incarnation: Incarnation) -> CommandResult {
        if !self.may_forget(node) {
            return Err(Refusal::NodeInUse(node));
        }
        // Ends the wait for the node's deletions, and gives watchers a last view.
        self.set_node_state(node, incarnation, NodeState::Dead)?;
        self.changed.forgotten_node = self.nodes.remove(&node).map(|record| record.view);
        self.departures.leaving.remove(&node);
        self.departures.reservations.remove(&node);
        self.departures.absent_since_ms.remove(&node);
        self.departures.removed.insert(node, incarnation);
        Ok(Outcome::Done)
    }
}
