//! Recovery steps: metad appoints an agent, which fences, copies, begins its candidate and reports.

use super::Step;
use crate::layout::{NEW, OLD, SPARE, START};
use crate::message::{Msg, Records};
use crate::shared::Shared;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::msg::{Decision, SealEntry};
use seamlog_wire::{Epoch, NodeId, Offset};
use segd_core::recovery::Agent;
use segd_core::traps::Trap;

impl Step<'_> {
    /// metad starts the next recovery epoch, with a new agent and a ready candidate. The agent
    /// sends its fence, which reaches its own node at once.
    pub(super) fn appoint(&mut self) {
        let layout = self.layout;
        let epoch = Epoch(self.state.facts.epoch.0 + 1);
        self.state.metad.edit(|metad| metad.appoint(layout, epoch));
        self.state.facts = self.state.metad.facts();
        self.state.add_candidate(layout, layout.candidate(epoch));
        self.start_agent(epoch);
    }

    /// metad prepares the spare candidate and sends `SpareReady`, if its limit on candidates allows
    /// that.
    pub(super) fn prepare(&mut self) {
        let layout = self.layout;
        if self.state.metad.edit(|metad| metad.prepare(layout, SPARE)) {
            self.state.add_candidate(layout, SPARE);
            self.send(Msg::SpareReady);
        }
    }

    fn start_agent(&mut self, epoch: Epoch) {
        let layout = self.layout;
        let candidate = match self.trap {
            Trap::AnyoneBegins => NEW,
            _ => layout.candidate(epoch),
        };
        let agent = Agent::new(&layout.spec(OLD), epoch, candidate, START);
        self.state.agents[epoch.0 as usize - 1] = Some(Shared::new(agent));
        self.send(Msg::Fence { epoch });
        self.tell_site(self.layout.node_of(epoch), Msg::Fence { epoch });
    }

    /// Starts a crashed agent afresh under its old epoch. Only a trap (a deliberate bug) allows
    /// this.
    pub(super) fn agent_resumes(&mut self, epoch: Epoch) {
        self.state.crashed_agents &= !(1 << epoch.0);
        self.start_agent(epoch);
    }

    fn agent_mut(&mut self, epoch: Epoch) -> Option<&mut Shared<Agent>> {
        self.state.agents[epoch.0 as usize - 1].as_mut()
    }

    /// Delivers `Promised` or `Stored` to the agent of `epoch`, if it runs, and lets the agent act.
    /// The agent panics on any other message.
    pub(super) fn tell_agent(&mut self, epoch: Epoch, msg: Msg) {
        let Some(agent) = self.agent_mut(epoch) else {
            return;
        };
        match msg {
            Msg::Promised { node, tail, .. } => {
                agent.edit(|agent| agent.promised(node, tail));
            }
            Msg::Stored { node, end, .. } => agent.edit(|agent| agent.holds(node, end)),
            other => unreachable!("an agent received {other:?}"),
        }
        self.drive_agent(epoch);
    }

    /// The agent stops waiting for replicas that have not answered, and continues without them.
    pub(super) fn agent_gives_up(&mut self, epoch: Epoch) {
        if let Some(agent) = self.agent_mut(epoch) {
            agent.edit(Agent::give_up_on_silent);
            self.drive_agent(epoch);
        }
    }

    fn drive_agent(&mut self, epoch: Epoch) {
        let agent = self.state.agent(epoch).expect("the caller found the agent");
        let Some(decision) = agent.decision() else {
            return;
        };
        let behind = agent.behind();
        let candidate = agent.candidate();
        let safe = agent.safe();
        if !self.state.ghost.fixed.contains(&(epoch, decision)) {
            self.ghost(|ghost| ghost.fixed.insert((epoch, decision)));
        }
        for (node, held) in behind {
            self.copy(epoch, node, held, decision);
        }
        if self.trap == Trap::CopiedSealsVote {
            self.copy_seal(epoch, decision);
        }
        if decision.next == candidate {
            let by = BeginRight::Recovery(epoch);
            let below = self.log_below(OLD, decision.end);
            self.send(Msg::Begin(candidate, by, decision.end, below));
        }
        if let Some(decision) = safe {
            self.send(Msg::Recovered { epoch, decision });
        }
    }

    /// Sends `node` the records that it lacks from `held` on. The read needs no step of its own,
    /// because durable records below the end never change.
    fn copy(&mut self, epoch: Epoch, node: NodeId, held: Offset, decision: Decision) {
        let Some(source) = self.state.agent(epoch).and_then(|agent| agent.source(held)) else {
            return;
        };
        let records = self.state.site(source).durable(held, decision.end);
        if records.is_empty() {
            return;
        }
        let msg = Msg::Replicate(epoch, held, records, None);
        if self.state.net.insert(msg) && node == self.layout.node_of(epoch) {
            self.tell_site(node, msg);
        }
    }

    /// Replicates the seal entry under the agent's epoch. Only a trap does this.
    fn copy_seal(&mut self, epoch: Epoch, decision: Decision) {
        let fits = |seal: &SealEntry| seal.decision() == decision && seal.next == NEW;
        let sites = self.state.sites.iter();
        let seal = sites.filter_map(|site| site.seal_on_disk()).find(fits);
        if seal.is_some() {
            let none = Records::default();
            self.send(Msg::Replicate(epoch, decision.end, none, seal));
        }
    }
}
