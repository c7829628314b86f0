//! Steps in which a node of the old segment crashes or loses its disk.

use super::Step;
use crate::layout::{OLD, PRIMARY_NODE, START, epochs};
use crate::message::Msg;
use crate::shared::Shared;
use crate::state::OldPrimary;
use seamlog_wire::NodeId;
use seamlog_wire::msg::SealEntry;
use segd_core::primary::Primary;
use segd_core::traps::Trap;

impl Step<'_> {
    /// Restarts `node`, and uses up one allowed crash. The first `kept` writes of its journal queue
    /// survive. The primary and agents on it end, and the replica announces a valid seal entry
    /// again. Only the trap `PrimaryResumes` lets the primary go on.
    pub(super) fn crash(&mut self, node: NodeId, kept: usize) {
        self.state.crashes_left -= 1;
        let vote = self.site_mut(node).edit(|site| site.restart(kept));
        self.note_vote(node, self.state.site(node).valid_vote_on_disk());
        self.after_restart(node, vote);
        if self.trap == Trap::PrimaryResumes && node == PRIMARY_NODE {
            self.writer_resumes();
        }
    }

    /// Restarts `node` with an empty disk, and uses up one allowed disk loss. The primary and
    /// agents on it end.
    pub(super) fn lose_disk(&mut self, node: NodeId) {
        self.state.disk_losses_left -= 1;
        let vote = self.site_mut(node).edit(|site| site.lose_disk());
        self.after_restart(node, vote);
    }

    /// Removes the primary and the agents that ran on `node`, and resends the replica's vote.
    fn after_restart(&mut self, node: NodeId, vote: Option<SealEntry>) {
        if node == PRIMARY_NODE {
            self.state.writer = None;
        }
        for epoch in epochs() {
            let agent = &mut self.state.agents[epoch.0 as usize - 1];
            if agent.is_some() && self.layout.node_of(epoch) == node {
                *agent = None;
                self.state.crashed_agents |= 1 << epoch.0;
            }
        }
        if let Some(seal) = vote {
            self.send(Msg::SealHeld(OLD, node, seal));
        }
    }

    /// The restarted primary continues writing where its own disk ends. Only a trap does this.
    fn writer_resumes(&mut self) {
        let layout = self.layout;
        let site = self.state.site(PRIMARY_NODE);
        let end = site.durable_end();
        let machine = Primary::resumed(&layout.spec(OLD), layout.gate(OLD), START, end);
        let mut writer = OldPrimary::new(machine, layout);
        (writer.log, writer.restarts) = (site.durable(START, end), 1);
        self.state.writer = Some(Shared::new(writer));
    }
}
