//! Applies the commands that register, drain and mark nodes dead, and answers questions about their
//! incarnations. An incarnation is one run of a node's process; each start raises its number.

use super::records::{NodeRecord, SegmentRecord};
use super::{CommandResult, Meta};
use crate::{Outcome, Refusal, Registration};
use seamlog_wire::meta::{NodeState, NodeView};
use seamlog_wire::{Incarnation, NodeId};

impl Meta {
    /// Returns the incarnation in which the node last registered, even if it is dead. `None` for an
    /// unknown node.
    pub(crate) fn incarnation(&self, id: NodeId) -> Option<Incarnation> {
        self.node(id).map(|node| node.incarnation)
    }

    /// Returns whether the node is registered and not marked dead.
    pub(crate) fn is_alive(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|n| n.state != NodeState::Dead)
    }

    /// Returns whether the segment's primary has restarted since it opened the segment. False if it
    /// has not opened it yet.
    pub(crate) fn primary_restarted(&self, segment: &SegmentRecord) -> bool {
        let opener = segment.primary_incarnation;
        opener.is_some() && opener != self.incarnation(segment.primary())
    }

    /// Checks that the node is registered in exactly this incarnation and not marked dead.
    pub(crate) fn check_alive(&self, id: NodeId, incarnation: Incarnation) -> Result<(), Refusal> {
        let current = self.incarnation(id).ok_or(Refusal::UnknownNode(id))?;
        check_incarnation(id, current, incarnation)?;
        self.is_alive(id).then_some(()).ok_or(Refusal::NodeDead(id))
    }

    /// Checks that id and name conflict with no other node, and that the incarnation is at least
    /// the registered one. Also refuses a removed node; all other refusals are final.
    pub(crate) fn check_registration(&self, new: &Registration) -> Result<(), Refusal> {
        if let Some(last) = self.departures.removed.get(&new.id)
            && (*last == new.incarnation
                || (self.keeps_out(new.id) && new.disk.earlier.contains(last)))
        {
            return Err(Refusal::NodeRemoved(new.id));
        }
        // Two machines with one id would each answer for the other's replicas.
        let conflicts = |node: &&NodeView| (node.name == new.name) != (node.id == new.id);
        if let Some(other) = self.nodes().find(conflicts) {
            return Err(Refusal::NodeNameConflict {
                name: other.name.clone(),
                holder: other.id,
            });
        }
        match self.incarnation(new.id) {
            Some(current) if current > new.incarnation => {
                check_incarnation(new.id, current, new.incarnation)
            }
            _ => Ok(()),
        }
    }

    /// Adds a node, or updates and revives a known one, which keeps its load and its drain order.
    pub(super) fn register_node(&mut self, new: &Registration) -> CommandResult {
        self.check_registration(new)?;
        let old = self.nodes.get(&new.id);
        let node = NodeRecord {
            view: NodeView {
                id: new.id,
                name: new.name.clone(),
                addr: new.addr.clone(),
                zone: new.zone.clone(),
                incarnation: new.incarnation,
                state: old.map_or(NodeState::Live, NodeRecord::alive_state),
            },
            draining: old.is_some_and(|old| old.draining),
            disks: self.disks_after(new),
            primaries: old.map_or(0, |old| old.primaries),
            replicas: old.map_or(0, |old| old.replicas),
        };
        self.changed.node = (old != Some(&node)).then_some(new.id);
        self.nodes.insert(new.id, node);
        Ok(Outcome::Done)
    }

    /// Marks the node dead, or sets (`Draining`) or clears (`Live`) its drain order. Never revives
    /// a dead node. Refuses any incarnation but the registered one. `Live` also cancels a removal.
    ///
    /// A dead node counts as having confirmed all deletions, because it cleans up its disk when it
    /// returns.
    pub(super) fn set_node_state(
        &mut self,
        id: NodeId,
        incarnation: Incarnation,
        state: NodeState,
    ) -> CommandResult {
        let node = self.nodes.get_mut(&id).ok_or(Refusal::UnknownNode(id))?;
        check_incarnation(id, node.view.incarnation, incarnation)?;
        let before = (node.draining, node.view.state);
        if state != NodeState::Dead {
            node.draining = state == NodeState::Draining;
        }
        if state == NodeState::Live {
            self.departures.leaving.remove(&id);
        }
        // Only a registration brings a dead node back.
        if node.view.state != NodeState::Dead {
            node.view.state = state;
        }
        self.changed.node = (before != (node.draining, node.view.state)).then_some(id);
        if state == NodeState::Dead {
            for segment in self.discarded.clone() {
                self.confirm_deletion(segment, id);
            }
        }
        Ok(Outcome::Done)
    }
}

/// Refuses unless the `given` incarnation of `node` equals the `current` one.
pub(super) fn check_incarnation(
    node: NodeId,
    current: Incarnation,
    given: Incarnation,
) -> Result<(), Refusal> {
    let stale = Refusal::StaleIncarnation {
        node,
        current,
        given,
    };
    if current == given { Ok(()) } else { Err(stale) }
}
