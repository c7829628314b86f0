//! The model of one sealed segment on three nodes.
//!
//! Faults harm the copy of one node, and that of another only after the leader has said that the
//! segment is replicated again. A good copy must then always be left. The nodes are more careless
//! than real ones: they may obey any order to delete, however late.
//!
//! A reading takes no step of its own. A drop or a deletion is impossible while a node that had to
//! read for it has a harmed file. `Scrub` and `Heartbeat` then stand for the failed reading.
//!
//! A holder is a node that should have a copy, and a spare is a copy on another node. A closed copy
//! is complete and synced. A repair fetches a copy from other nodes, its sources.

use super::explore::{Protocol, only_if};
use super::leader::{Decisions, Heard, NODES, decide, id_of, index_of};
use super::metas::{MetaId, Metas, SEGMENT, TOPIC, create_topic, registration, topic_config};
use metad_core::{Command, CopyStep, Departure, Meta, RollBy, RollDecision};
use seamlog_wire::copies::{CopyOrder, CopyState, Digest};
use seamlog_wire::meta::NodeState;
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId};
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum File {
    #[default]
    Absent,
    Good,
    /// The file is corrupt, and the node does not know yet.
    Rotten,
    /// The file is corrupt, and the node knows it.
    Corrupt,
}

impl File {
    fn listed(self) -> CopyState {
        match self {
            File::Absent => CopyState::Absent,
            File::Good | File::Rotten => CopyState::Closed(Digest(1)),
            File::Corrupt => CopyState::Corrupt,
        }
    }
}

#[derive(Clone, Copy, Default, Hash)]
struct Node {
    file: File,
    is_down: bool,
    restarts: u8,
    /// Whether the leader may count this copy: the registered incarnation has had a closed copy and
    /// has not deleted it. A fault may have harmed it since.
    may_count: bool,
    /// The sources of the running repair, one bit for each node.
    repairing: Option<u8>,
    /// The node has yet to judge an order to delete. It sends nothing until then.
    deleting: bool,
}

#[derive(Clone, Default, Hash)]
pub struct State {
    /// metad's committed state.
    meta: MetaId,
    nodes: [Node; NODES],
    /// What each node has told the leader about its copy; `None` if it has no session.
    heard: Heard,
    /// The command that the leader has proposed and the log has not committed.
    proposal: Option<Rc<Command>>,
    /// The node whose copy was harmed last.
    harmed: Option<u8>,
}

/// The number is the index of a node. `Crash` and all later steps are faults.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// A node that is down starts and registers, or a running one that metad takes for dead does.
    Register(u8),
    /// The node reports its copy, and receives the leader's order to repair or delete, if any.
    Heartbeat(u8),
    /// The running repair ends. It yields a copy only if a running source has a good one.
    Repair(u8),
    /// The node obeys its order to delete.
    Delete(u8),
    /// The node drops its order to delete, and keeps the file.
    KeepSpare(u8),
    /// The running node finds out that its file is corrupt.
    Scrub(u8),
    /// The leader declares a node dead that is down.
    NoticeDeath(u8),
    /// The leader proposes its next command, unless one is pending.
    Propose,
    /// metad applies the pending command, or refuses it.
    Commit,
    Crash(u8),
    /// The leader declares a running node dead.
    Silence(u8),
    /// A node with a good copy loses it and goes down.
    LoseDisk(u8),
    /// The node goes down and gets an old disk or a clone, which has a good copy.
    BringBack(u8),
    /// A good file becomes `Rotten`.
    FlipBit(u8),
    /// An operator orders the removal of the node.
    Remove(u8),
    /// The replica count changes between 2 and 3. Impossible while a node is leaving.
    ChangeReplicas,
    /// The leader forgets all that it has heard, and its pending command is lost.
    NewLeader,
}

/// The model. It has only caches, which all states share.
#[derive(Default)]
pub struct Copies {
    metas: Metas,
    /// What the leader decides for each state of metad and each set of reports.
    decisions: HashMap<(MetaId, Heard), Rc<Decisions>>,
}

fn holders(meta: &Meta) -> Vec<NodeId> {
    meta.segment(SEGMENT)
        .expect("nothing deletes the segment")
        .holders
}

fn wanted(meta: &Meta) -> u8 {
    meta.topic(TOPIC)
        .expect("nothing deletes the topic")
        .config
        .replicas
}

fn drops_holder(command: &Command) -> bool {
    let Command::ChangeCopies(changes) = command else {
        return false;
    };
    changes
        .iter()
        .any(|it| matches!(it.step, CopyStep::DropHolder { .. }))
}

fn death(id: NodeId, incarnation: Incarnation) -> Command {
    Command::SetNodeState {
        id,
        incarnation,
        state: NodeState::Dead,
    }
}

impl Protocol for Copies {
    type State = State;
    type Step = Step;

    /// The segment was just sealed on two nodes. Its successor is on two further ones, which are
    /// dead and so play no part.
    fn start(&mut self) -> State {
        let incarnation = Incarnation(1);
        let next = SegmentId(2);
        let (first, further) = ([1, 2].map(NodeId), [4, 5].map(NodeId));
        let ready = |segment, on: [NodeId; 2]| Command::MarkReady {
            segment,
            open_on: on.into(),
            incarnation,
            opening: Default::default(),
        };
        let nodes = (1..=5).map(|id| Command::RegisterNode(registration(NodeId(id), incarnation)));
        let meta = self.metas.after(nodes.chain([
            create_topic(&first),
            ready(SEGMENT, first),
            Command::Prepare {
                prior: SEGMENT,
                attempt: 1,
                replicas: further.into(),
                trace: None,
            },
            ready(next, further),
            Command::CommitRoll(RollDecision::new(SEGMENT, Offset(1), next, RollBy::Planned)),
            death(further[0], incarnation),
            death(further[1], incarnation),
        ]));
        let holder = Node {
            file: File::Good,
            may_count: true,
            ..Node::default()
        };
        State {
            meta,
            nodes: [holder, holder, Node::default()],
            ..State::default()
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        let each = |steps: &[fn(u8) -> Step]| {
            Vec::from_iter(steps.iter().flat_map(|it| (0..NODES as u8).map(it)))
        };
        let ordinary = each(&[
            Register,
            Heartbeat,
            Repair,
            Delete,
            KeepSpare,
            Scrub,
            NoticeDeath,
        ]);
        let faults = each(&[Crash, Silence, LoseDisk, BringBack, FlipBit, Remove]);
        [
            [ordinary, vec![Propose, Commit]].concat(),
            [faults, vec![ChangeReplicas, NewLeader]].concat(),
        ]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        match step {
            Step::Register(n) => self.register(state, n)?,
            Step::Heartbeat(n) => self.heartbeat(state, n)?,
            Step::Repair(n) => {
                let sources = state.node(n).repairing.take()?;
                let serves = |(m, node): (u8, Node)| {
                    sources & 1 << m != 0 && node.file == File::Good && !node.is_down
                };
                if (0..).zip(state.nodes).any(serves) {
                    (state.node(n).file, state.node(n).may_count) = (File::Good, true);
                }
            }
            Step::Delete(n) => {
                only_if(state.node(n).deleting)?;
                let restarts = state.node(n).restarts;
                *state.node(n) = Node {
                    restarts,
                    ..Node::default()
                };
            }
            Step::KeepSpare(n) => only_if(std::mem::take(&mut state.node(n).deleting))?,
            Step::Scrub(n) => {
                only_if(state.node(n).file == File::Rotten && !state.node(n).is_down)?;
                state.node(n).file = File::Corrupt;
            }
            Step::NoticeDeath(n) | Step::Silence(n) => {
                only_if(state.node(n).is_down == matches!(step, Step::NoticeDeath(_)))?;
                let command = death(id_of(n), self.live_incarnation(state, n)?);
                self.metas.apply(&mut state.meta, command)?;
                state.heard[usize::from(n)] = None;
            }
            Step::Propose => {
                only_if(state.proposal.is_none())?;
                let decisions = self.decisions(state);
                let command = decisions.proposal.clone()?;
                if drops_holder(&command) {
                    only_if(state.passes_readings(&decisions))?;
                    self.assert_no_rotten_copy_counts(state);
                }
                state.proposal = Some(Rc::new(command));
            }
            Step::Commit => self.commit(state)?,
            Step::Crash(n) => state.stop(n),
            Step::LoseDisk(n) => {
                self.harm(state, n, File::Absent)?;
                state.stop(n);
            }
            Step::BringBack(n) => {
                state.stop(n);
                state.node(n).file = File::Good;
            }
            Step::FlipBit(n) => self.harm(state, n, File::Rotten)?,
            Step::Remove(n) => {
                let node = id_of(n);
                let departure = Departure::Leave;
                self.metas
                    .apply(&mut state.meta, Command::Depart { node, departure })?;
            }
            Step::ChangeReplicas => {
                let meta = self.metas.get(state.meta);
                only_if(!meta.nodes().any(|node| meta.is_leaving(node.id)))?;
                let [expected, config] = [wanted(&meta), 5 - wanted(&meta)].map(topic_config);
                self.metas.apply(
                    &mut state.meta,
                    Command::AlterTopic {
                        topic: TOPIC,
                        expected,
                        config,
                    },
                )?;
            }
            Step::NewLeader => (state.heard, state.proposal) = Default::default(),
        }
        assert!(
            state.nodes.iter().any(|node| node.file == File::Good),
            "R1: the last copy is gone"
        );
        Some(())
    }

    /// Exactly the holders have a copy, they are as many as the topic asks for, and no node leaves.
    fn is_goal(&self, state: &State) -> bool {
        let meta = self.metas.get(state.meta);
        let holders = holders(&meta);
        let is_settled = |(n, node): (u8, Node)| {
            let file = if holders.contains(&id_of(n)) {
                File::Good
            } else {
                File::Absent
            };
            node.file == file && !node.deleting && !meta.is_leaving(id_of(n))
        };
        (0..).zip(state.nodes).all(is_settled) && holders.len() == usize::from(wanted(&meta))
    }
}

impl State {
    fn node(&mut self, n: u8) -> &mut Node {
        &mut self.nodes[usize::from(n)]
    }

    fn passes_readings(&self, decisions: &Decisions) -> bool {
        let mut nodes = self.nodes.iter().zip(decisions.readers);
        !nodes.any(|(node, reads)| reads && matches!(node.file, File::Rotten | File::Corrupt))
    }

    fn stop(&mut self, n: u8) {
        let node = self.node(n);
        (node.is_down, node.repairing, node.deleting) = (true, None, false);
    }
}

impl Copies {
    fn decisions(&mut self, state: &State) -> Rc<Decisions> {
        let decide = || Rc::new(decide(&self.metas.get(state.meta), state.heard));
        self.decisions
            .entry((state.meta, state.heard))
            .or_insert_with(decide)
            .clone()
    }

    fn live_incarnation(&self, state: &State, n: u8) -> Option<Incarnation> {
        let meta = self.metas.get(state.meta);
        let view = meta
            .node(id_of(n))
            .filter(|view| view.state != NodeState::Dead)?;
        Some(view.incarnation)
    }

    /// Starts a node that is down, or registers a running one again that metad takes for dead.
    fn register(&mut self, state: &mut State, n: u8) -> Option<()> {
        let is_live = self.live_incarnation(state, n).is_some();
        let node = state.node(n);
        only_if(node.is_down || !(is_live || node.deleting))?;
        node.restarts += u8::from(node.is_down);
        if std::mem::take(&mut node.is_down) {
            node.may_count = matches!(node.file, File::Good | File::Rotten);
        }
        let new = registration(id_of(n), Incarnation(1 + u64::from(node.restarts)));
        state.heard[usize::from(n)] = None;
        self.metas
            .apply(&mut state.meta, Command::RegisterNode(new))
    }

    fn heartbeat(&mut self, state: &mut State, n: u8) -> Option<()> {
        only_if(!state.node(n).is_down && !state.node(n).deleting)?;
        self.live_incarnation(state, n)?;
        state.heard[usize::from(n)] = Some(state.node(n).file.listed());
        let decisions = self.decisions(state);
        if decisions.says_replicated {
            self.assert_enough_copies(state, "H9: the leader says that no copy is lacking");
        }
        match &decisions.orders[usize::from(n)] {
            Some(CopyOrder::Repair(repair)) => {
                state.node(n).repairing =
                    Some(repair.sources.iter().map(|it| 1 << index_of(*it)).sum());
            }
            Some(CopyOrder::DeleteSpare { .. }) if !state.passes_readings(&decisions) => {}
            Some(CopyOrder::DeleteSpare { .. }) => {
                self.assert_enough_copies(state, "H2: the leader has a spare deleted");
                self.assert_no_rotten_copy_counts(state);
                state.node(n).deleting = true;
                state.heard[usize::from(n)] = Some(CopyState::Absent);
            }
            Some(CopyOrder::DeleteDiscarded { .. }) => panic!("H6: the segment is not discarded"),
            Some(CopyOrder::Verify(_) | CopyOrder::Compact(_) | CopyOrder::Bucket(_)) | None => {}
        }
        Some(())
    }

    fn commit(&mut self, state: &mut State) -> Option<()> {
        let command = Rc::unwrap_or_clone(state.proposal.take()?);
        let before = holders(&self.metas.get(state.meta));
        self.metas.apply(&mut state.meta, command);
        let meta = self.metas.get(state.meta);
        if holders(&meta).len() < before.len() {
            self.assert_enough_copies(state, "H3: metad drops a holder");
        }
        for n in (0..NODES as u8).filter(|n| meta.node(id_of(*n)).is_none()) {
            assert!(
                !holders(&meta).contains(&id_of(n)),
                "H10: a removed node is a holder"
            );
            state.stop(n);
            state.heard[usize::from(n)] = None;
        }
        Some(())
    }

    /// Turns a good file into `file`, if the leader says that the previous harm is repaired.
    fn harm(&mut self, state: &mut State, n: u8, file: File) -> Option<()> {
        only_if(state.node(n).file == File::Good)?;
        if let Some(previous) = state.harmed.replace(n).filter(|previous| *previous != n) {
            let node = *state.node(previous);
            let is_known = node.file != File::Rotten
                && state.heard[usize::from(previous)] == Some(node.file.listed());
            only_if(is_known && self.decisions(state).says_replicated)?;
        }
        state.node(n).file = file;
        Some(())
    }

    fn assert_no_rotten_copy_counts(&self, state: &State) {
        let meta = self.metas.get(state.meta);
        for node in holders(&meta) {
            let n = usize::from(index_of(node));
            let is_good_and_stays =
                state.heard[n] == Some(File::Good.listed()) && !meta.is_leaving(node);
            assert!(
                !is_good_and_stays || state.nodes[n].file != File::Rotten,
                "H15: the leader relies on the unread copy of {node}"
            );
        }
    }

    fn assert_enough_copies(&self, state: &mut State, occasion: &str) {
        let meta = self.metas.get(state.meta);
        let mut good = holders(&meta);
        good.retain(|node| state.node(index_of(*node)).may_count);
        assert!(
            good.len() >= usize::from(wanted(&meta)),
            "{occasion}, but only {good:?} have one"
        );
    }
}
