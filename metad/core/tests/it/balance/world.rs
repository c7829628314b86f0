//! The real planner among modelled nodes and writers. Unlike the rig, it scales to a thousand
//! nodes: it looks only at the segments that a command has changed.
//!
//! Each range has a demand. A node serves at most its power, and slows the ranges on it in
//! proportion. Rolls take no time.

use crate::common::registration;
use crate::rig::{sealed_report, soft_mark_report};
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::codec::LEVEL_OF_0_3;
use seamlog_wire::copies::{CopyState, Digest, Inventory};
use seamlog_wire::load::LoadReport;
use seamlog_wire::meta::{RollReason, SegmentState};
use seamlog_wire::report::Report;
use seamlog_wire::topic::{Anticipation, TopicConfig};
use seamlog_wire::{Incarnation, Machine, NodeId, RangeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub const MIB: f64 = (1 << 20) as f64;
/// The world prints each step that takes this long.
const SLOW_STEP_US: u64 = 25_000;

#[derive(Default)]
pub struct Node {
    /// The work a second that the node can do.
    pub power: f64,
    /// The node sends heartbeats.
    pub runs: bool,
    /// Its heartbeats carry no load report.
    pub hides_load: bool,
    /// The primaries report that the node lags behind them.
    pub lags: bool,
    /// It fetches copies, which takes all its spare time.
    pub repairs: bool,
    incarnation: u64,
    session: u64,
    page: u64,
    copies: BTreeMap<SegmentId, CopyState>,
    unlisted: BTreeSet<SegmentId>,
}

#[derive(Default)]
pub struct World {
    pub meta: Meta,
    pub planner: Planner,
    pub timing: PlannerTiming,
    pub now: Tick,
    pub nodes: BTreeMap<u32, Node>,
    /// The work a second that the writers of each range ask for.
    pub demand: BTreeMap<RangeId, f64>,
    /// The replicas of each range's head.
    pub heads: BTreeMap<RangeId, Vec<NodeId>>,
    /// The ranges that have moved for load, once for each move.
    pub moves: Vec<RangeId>,
    /// The number of segments that the leader has planned.
    pub prepared: usize,
    /// The number of copies that the leader has begun to move.
    pub moved_copies: usize,
    /// The share of the demand that the nodes served in each second.
    pub served: Vec<f64>,
    /// Reads a clock in microseconds. With it, the world times each step of the planner.
    pub stopwatch: Option<fn() -> u64>,
    pub longest_step_us: u64,
    inputs: VecDeque<Input>,
    proposals: VecDeque<(ProposalId, Command)>,
    numbers: u64,
}

impl World {
    /// Starts a leader without nodes. Nodes send one heartbeat a second.
    pub fn new(balance: bool) -> World {
        let timing = PlannerTiming {
            balance,
            node_heartbeat_ms: 1000,
            node_suspect_ms: 6000,
            ..PlannerTiming::default()
        };
        let mut world = World {
            timing,
            ..World::default()
        };
        world.meta.apply(&Command::RaiseLevel(FormatLevel {
            number: LEVEL_OF_0_3,
            release: "0.3.0".to_owned(),
        }));
        world.new_leader();
        world
    }

    pub fn new_leader(&mut self) {
        self.planner = Planner::new(self.timing);
        self.input(Input::BecameLeader);
        let ids = Vec::from_iter(self.nodes.keys().copied());
        ids.into_iter().for_each(|id| self.open_session(id));
    }

    /// Adds `count` nodes of this power, each in a zone of its own.
    pub fn add_nodes(&mut self, count: usize, power: f64) {
        for _ in 0..count {
            self.add_node(&format!("rack-{}", self.nodes.len() + 1), power);
        }
    }

    pub fn add_node(&mut self, zone: &str, power: f64) {
        let id = self.nodes.len() as u32 + 1;
        self.nodes.entry(id).or_default().power = power;
        self.start(id, zone.to_owned());
    }

    /// Starts the next process of a node, with the disk of the one before.
    pub fn restart(&mut self, id: u32) {
        self.start(id, self.meta.node(NodeId(id)).unwrap().zone.clone());
    }

    fn start(&mut self, id: u32, zone: String) {
        let node = self.nodes.get_mut(&id).unwrap();
        (node.runs, node.incarnation) = (true, node.incarnation + 1);
        let node = Registration {
            zone,
            ..registration(id, node.incarnation)
        };
        self.open_session(id);
        self.input(Input::Register(node, ReplyId(0)));
        self.heartbeat(id, None);
    }

    fn open_session(&mut self, id: u32) {
        self.numbers += 1;
        let node = self.nodes.get_mut(&id).unwrap();
        (node.session, node.page) = (self.numbers, 0);
        node.unlisted = node.copies.keys().copied().collect();
    }

    /// Creates a topic whose ranges each ask for `demand`, and returns them.
    pub fn create(&mut self, config: TopicConfig, demand: f64) -> Vec<RangeId> {
        self.numbers += 1;
        let name = format!("t{}", self.numbers);
        self.admin(AdminChange::CreateTopic {
            options: None,
            name: name.clone(),
            config,
        });
        let ranges = self.meta.topic_named(&name).unwrap().ranges;
        self.demand.extend(ranges.iter().map(|it| (*it, demand)));
        ranges
    }

    pub fn admin(&mut self, request: AdminChange) {
        self.numbers += 1;
        self.input(Input::Admin {
            request,
            tenant: None,
            reply: ReplyId(self.numbers),
        });
    }

    /// Returns the demand on each node, in id order. A primary counts twice.
    pub fn loads(&self) -> Vec<f64> {
        self.loads_of(&self.demand)
    }

    fn loads_of(&self, rates: &BTreeMap<RangeId, f64>) -> Vec<f64> {
        let mut loads = vec![0.0; self.nodes.len()];
        for (range, rate) in rates {
            let replicas = &self.heads[range];
            for node in replicas.iter().chain(replicas.first()) {
                loads[node.0 as usize - 1] += rate;
            }
        }
        loads
    }

    /// Returns the busiest node's load, divided by the mean.
    pub fn unevenness(&self) -> f64 {
        let loads = self.loads();
        let mean = loads.iter().sum::<f64>() / loads.len() as f64;
        loads.into_iter().fold(0.0, f64::max) / mean
    }

    /// Returns the rate that each range gets.
    fn serve(&self) -> BTreeMap<RangeId, f64> {
        let mut rates = self.demand.clone();
        let powers = Vec::from_iter(self.nodes.values().map(|it| it.power));
        let is_short = self.loads().iter().zip(&powers).any(|(load, it)| load > it);
        for _ in 0..if is_short { 8 } else { 0 } {
            let loads = self.loads_of(&rates);
            let room = |node: &NodeId| powers[node.0 as usize - 1] / loads[node.0 as usize - 1];
            for (range, rate) in rates.iter_mut().filter(|(_, rate)| **rate > 0.0) {
                let least = self.heads[range].iter().map(room).fold(f64::MAX, f64::min);
                *rate = self.demand[range].min(*rate * least);
            }
        }
        rates
    }

    /// Runs for `seconds`, and returns how many heads moved for load.
    pub fn run(&mut self, seconds: u64) -> usize {
        let before = self.moves.len();
        (0..seconds).for_each(|_| self.second());
        self.moves.len() - before
    }

    fn second(&mut self) {
        let rates = self.serve();
        let sum = |rates: &BTreeMap<RangeId, f64>| rates.values().sum::<f64>();
        self.served.push(sum(&rates) / sum(&self.demand));
        let mut reports = vec![LoadReport::default(); self.nodes.len()];
        for (range, rate) in rates.iter().filter(|(_, rate)| **rate > 0.0) {
            let at = |node: &NodeId| node.0 as usize - 1;
            let replicas = &self.heads[range];
            reports[at(&replicas[0])]
                .ranges
                .push((*range, *rate as u64));
            for node in replicas {
                reports[at(node)].stored_bytes += *rate as u64;
            }
        }
        let began = self.now;
        let count = self.nodes.len() as u64;
        for ((id, mut report), load) in (1..).zip(reports).zip(self.loads_of(&rates)) {
            self.now = began.after_us(u64::from(id) * 1_000_000 / count);
            let node = &self.nodes[&id];
            (report.over_ms, report.busy_percent) = (1000, (100.0 * load / node.power) as u8);
            if node.repairs {
                report.busy_percent = 100;
            }
            if node.runs {
                self.heartbeat(id, (!node.hides_load).then_some(report));
            } else {
                self.input(Input::Tick);
            }
        }
    }

    /// Lets some time pass, after which each node sends a heartbeat without a load report.
    pub fn beat_after_ms(&mut self, ms: u64) {
        self.now = self.now.after_ms(ms);
        (1..=self.nodes.len() as u32).for_each(|id| self.heartbeat(id, None));
    }

    /// Sends a heartbeat with its inventory.
    pub fn heartbeat(&mut self, id: u32, load: Option<LoadReport>) {
        let lagging = self.nodes.iter().filter(|(_, it)| it.lags);
        let lagging = lagging.map(|(id, _)| (SegmentId(0), NodeId(*id))).collect();
        let node = self.nodes.get_mut(&id).unwrap();
        let incarnation = Incarnation(node.incarnation);
        let session = SessionId(node.session);
        let unlisted = std::mem::take(&mut node.unlisted).into_iter();
        let state = |id| node.copies.get(&id).copied().unwrap_or(CopyState::Absent);
        let inventory = Inventory {
            copies: unlisted.map(|id| (id, state(id))).collect(),
            complete: true,
            disk_bytes: 1 << 40,
            repairing: Vec::from_iter(node.repairs.then_some(SegmentId(0))),
            lagging,
            load,
            ..Inventory::default()
        };
        let number = node.page;
        node.page += 1;
        let node = NodeId(id);
        let beat = Heartbeat {
            node,
            incarnation,
            session,
            free_bytes: 1 << 40,
            ..Heartbeat::default()
        };
        self.input(Input::Heartbeat(beat, ReplyId(0)));
        let page = InventoryPage {
            node,
            incarnation,
            session,
            number,
            inventory,
        };
        self.input(Input::Inventory(page, ReplyId(0)));
    }

    /// Steps the planner, and then the log and the nodes until nothing is left to do.
    fn input(&mut self, input: Input) {
        self.inputs.push_back(input);
        loop {
            if let Some((token, command)) = self.proposals.pop_front() {
                self.commit(token, command);
            } else if let Some(input) = self.inputs.pop_front() {
                self.step(input);
            } else {
                return;
            }
        }
    }

    fn step(&mut self, input: Input) {
        let read = |world: &World| world.stopwatch.map_or(0, |read| read());
        let kind = std::mem::discriminant(&input);
        let mut out = Vec::new();
        let began = read(self);
        self.planner.step(self.now, input, &self.meta, &mut out);
        let took_us = read(self) - began;
        let now = self.now;
        if took_us >= SLOW_STEP_US {
            println!("{now:?}: a step with the input {kind:?} took {took_us} us");
        }
        self.longest_step_us = self.longest_step_us.max(took_us);
        for effect in out {
            if let Effect::Propose { token, command } = effect {
                self.proposals.push_back((token, command));
            }
        }
    }

    fn commit(&mut self, token: ProposalId, command: Command) {
        let applied = self.meta.apply(&command);
        match &command {
            Command::RequestRoll {
                segment,
                reason: RollReason::Load,
                ..
            } => self
                .moves
                .push(self.meta.segment(*segment).unwrap().spec.range),
            Command::ChangeCopies(changes) => {
                let adds = |it: &&CopyChange| matches!(it.step, CopyStep::AddHolder(_));
                self.moved_copies += changes.iter().filter(adds).count();
            }
            _ => {}
        }
        let segments = applied.segments();
        segments.iter().for_each(|id| self.react(*id));
        self.step(Input::Applied {
            token: Some(token),
            command,
            outcome: applied.outcome,
            segments,
        });
    }

    /// Does what the nodes would do when they see the new view of a segment.
    fn react(&mut self, segment: SegmentId) {
        let Some(view) = self.meta.segment(segment) else {
            return;
        };
        let spec = &view.spec;
        let primary = view.spec.primary();
        let copy = match view.state {
            SegmentState::Sealed { .. } => CopyState::Closed(Digest(1)),
            _ if view.state.is_discarded() => CopyState::Absent,
            _ => CopyState::Open,
        };
        for node in &spec.replicas {
            let node = self.nodes.get_mut(&node.0).unwrap();
            node.copies.insert(segment, copy);
            node.unlisted.insert(segment);
        }
        match view.state {
            SegmentState::Planned => {
                self.prepared += 1;
                let ready = Report::Ready {
                    segment,
                    open_on: spec.replicas.clone(),
                    incarnation: Incarnation(self.nodes[&primary.0].incarnation),
                };
                self.report(primary, ready);
            }
            SegmentState::Ready { .. } => {
                let prior = self.meta.segment(spec.prior.unwrap()).unwrap();
                if view.release_asked {
                    self.report(prior.spec.primary(), Report::Released { segment });
                } else {
                    self.end_head(prior.spec.id);
                }
            }
            SegmentState::Open { .. } => {
                self.heads.insert(spec.range, spec.replicas.clone());
                if spec.config.anticipation == Anticipation::AtOpen {
                    self.report(primary, soft_mark_report(segment.0, 1));
                }
                self.end_head(segment);
            }
            SegmentState::Reclaiming => {
                for &node in &spec.replicas {
                    self.report(node, Report::Reclaimed { segment, node });
                }
            }
            _ => {}
        }
    }

    /// Ends head `id` as its primary or its agent would, if it must end and a candidate is ready.
    fn end_head(&mut self, id: SegmentId) {
        let head = self.meta.segment(id).unwrap();
        let start = head.start().unwrap().0;
        let range = head.spec.range;
        let is_ready = |id: &SegmentId| {
            let view = self.meta.segment(*id).unwrap();
            matches!(view.state, SegmentState::Ready { .. }) && !view.release_asked
        };
        let candidates = self.meta.candidates_after(range, &[id]);
        let Some(next) = candidates.into_iter().rfind(is_ready) else {
            return;
        };
        if let Some(recovery) = &head.recovery {
            let report = crate::rig::recovered_report(id.0, recovery, start + 1);
            self.report(recovery.agent, report);
        } else if head.roll_requested > 0 {
            let report = sealed_report(id.0, start..start + 1, next.0);
            self.report(head.spec.primary(), report);
        }
    }

    fn report(&mut self, node: NodeId, report: Report) {
        self.inputs.push_back(Input::Report {
            node,
            incarnation: Incarnation(self.nodes[&node.0].incarnation),
            report,
            reply: ReplyId(0),
        });
    }
}
