//! Computes the state that follows an action. This code passes messages between the real machines,
//! as a node does, and leaves every decision to them.

mod agents;
mod faults;
mod old_primary;
mod producers;
mod sites;
mod successors;

pub use producers::{ANONYMOUS, sent_by};

use super::config::ModelConfig;
use super::ghost::{Breach, Ghost};
use super::layout::{Layout, NEW, OLD, epochs};
use super::message::Msg;
use super::state::ModelState;
use metad_core::Command;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use segd_core::traps::Trap;

/// The recipient of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// The primary of the old segment.
    OldPrimary,
    /// The old segment's replica on this node.
    Site(NodeId),
    /// The primary of this successor.
    Successor(SegmentId),
    /// The recovery agent of this epoch.
    Agent(Epoch),
    Metad,
}

impl To {
    /// Returns the old primary for epoch 0, and the epoch's agent otherwise.
    pub fn owner_of(epoch: Epoch) -> To {
        match epoch {
            Epoch::PRIMARY => To::OldPrimary,
            _ => To::Agent(epoch),
        }
    }
}

/// One atomic step of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The old primary appends and replicates the next record of `producer` (counted from 1).
    Write { producer: u8 },
    /// The old primary chooses its end and its successor.
    Switch,
    /// The old primary sends `Begin` to the chosen successor.
    Begin,
    /// The write at index `nth` of the node's journal queue becomes durable.
    Synced { node: NodeId, nth: usize },
    /// A message from the network arrives. It also stays there, so it may arrive again.
    Deliver { msg: Msg, to: To },
    /// This successor appends its first record.
    SuccessorWrites(SegmentId),
    /// The new segment switches to the third segment of the chain.
    SuccessorSwitches,
    /// The new segment's replica at index `nth` stores all that its primary has written.
    SuccessorStored { nth: usize },
    /// A producer resends the record with this name to the successor `segment`.
    Retry { record: u8, segment: SegmentId },
    /// metad appoints the agent of the next recovery epoch.
    Appoint,
    /// The agent of this epoch stops waiting for silent replicas.
    GiveUp(Epoch),
    /// metad asks the old primary to release the new segment: to promise never to choose it.
    AskRelease,
    /// metad prepares the spare, a second candidate, if its limit on candidates allows that.
    Prepare,
    /// A node restarts, and the first `kept` writes of its journal queue survive. With `mute`, the
    /// messages that it has sent vanish from the network.
    Crash {
        node: NodeId,
        kept: usize,
        mute: bool,
    },
    /// A node restarts with an empty disk.
    LoseDisk { node: NodeId },
    /// A crashed agent continues under its old epoch. Only a trap allows this.
    AgentResumes(Epoch),
}

/// A transition in progress.
pub struct Step<'a> {
    pub config: &'a ModelConfig,
    /// The same as `config.layout`.
    pub layout: &'a Layout,
    /// The deliberate bug that is switched on, or `Trap::None`.
    pub trap: Trap,
    /// A copy of the previous state, which the step changes.
    pub state: ModelState,
}

impl Step<'_> {
    /// Performs `action`, which must be possible in the state, and returns the resulting state.
    /// Panics if an assertion of a real machine fails.
    pub fn take(mut self, action: Action) -> ModelState {
        match action {
            Action::Write { producer } => self.writer_writes(producer),
            Action::Switch => self.writer_switches(),
            Action::Begin => self.writer_begins(),
            Action::Synced { node, nth } => self.synced(node, nth),
            Action::Deliver { msg, to } => self.deliver(msg, to),
            Action::SuccessorWrites(segment) => {
                self.successor_appends(segment, producers::ANONYMOUS)
            }
            Action::SuccessorSwitches => self.successor_switches(),
            Action::SuccessorStored { nth } => {
                self.store_on_replica(nth);
                self.observe_successor(NEW);
            }
            Action::Retry { record, segment } => self.retry(record, segment),
            Action::Appoint => self.appoint(),
            Action::GiveUp(epoch) => self.agent_gives_up(epoch),
            Action::AskRelease => {
                let command = Command::AskRelease { segment: NEW };
                let views = self.state.metad.edit(|metad| metad.apply(&command));
                self.publish(views);
            }
            Action::Prepare => self.prepare(),
            Action::Crash { node, kept, mute } => {
                if mute {
                    let layout = self.layout;
                    self.state
                        .net
                        .retain(|msg| msg.sender(layout) != Some(node));
                }
                self.crash(node, kept);
            }
            Action::LoseDisk { node } => self.lose_disk(node),
            Action::AgentResumes(epoch) => self.agent_resumes(epoch),
        }
        self.state
    }

    fn deliver(&mut self, msg: Msg, to: To) {
        match to {
            To::OldPrimary => self.tell_writer(msg),
            To::Site(node) => self.tell_site(node, msg),
            To::Successor(segment) => self.tell_successor(segment, msg),
            To::Agent(epoch) => self.tell_agent(epoch, msg),
            To::Metad => {
                let views = self.state.metad.edit(|it| it.on_report(self.layout, msg));
                self.publish(views);
            }
        }
    }

    /// Adds `msg` to the network. Answers to the sender's own node arrive at once, and so do all
    /// acks and votes in an eager configuration.
    fn send(&mut self, msg: Msg) {
        let is_local = |node, epoch| self.layout.node_of(epoch) == node;
        match msg {
            Msg::Stored { node, epoch, .. } if self.config.eager || is_local(node, epoch) => {
                self.deliver(msg, To::owner_of(epoch))
            }
            Msg::Promised { node, epoch, .. } if is_local(node, epoch) => {
                self.tell_agent(epoch, msg)
            }
            Msg::SealHeld(_, _, seal) if self.config.eager => self.tell_successor(seal.next, msg),
            _ => _ = self.state.net.insert(msg),
        }
    }

    /// Refreshes the cached facts and sends the messages that follow from a change in metad.
    fn publish(&mut self, views: Vec<Msg>) {
        self.state.facts = self.state.metad.facts();
        for view in views {
            if let Msg::Recorded(segment, decision) = view {
                self.note_decided(segment, decision);
                self.ghost(|ghost| ghost.shown.insert((segment, decision)));
            }
            self.send(view);
            // The candidates of recoveries get the decision at once. Nothing else opens their
            // gates, so a delay would add no behavior.
            if let Msg::Recorded(OLD, _) = view {
                epochs().for_each(|epoch| self.tell_successor(self.layout.candidate(epoch), view));
            }
        }
    }

    fn ghost<T>(&mut self, change: impl FnOnce(&mut Ghost) -> T) {
        self.state.ghost.edit(change);
    }

    fn breaks(&mut self, rule: Breach) {
        self.ghost(|ghost| ghost.breaks(rule));
    }

    /// Records that an actor treats `segment` as decided.
    fn note_decided(&mut self, segment: SegmentId, decision: Decision) {
        if !self.state.ghost.decided.contains(&(segment, decision)) {
            self.ghost(|ghost| ghost.decided.insert((segment, decision)));
        }
    }

    /// Records an ack in the old segment, and a violation if fewer than `needed` disks held it.
    fn ack(&mut self, offset: Offset, record: u8, needed: usize) {
        if self.state.ghost.acked.contains(&(OLD, offset, record)) {
            return;
        }
        let (holders, lost) = self.state.holders(offset, record);
        self.ghost(|ghost| ghost.acked.insert((OLD, offset, record)));
        if holders + lost < needed {
            self.breaks(Breach::ShortAck);
        }
    }
}
