//! A test cluster around the real state and planner. The clock is manual, the log is a queue, and
//! fake nodes send the heartbeats and reports that real ones would.

use crate::common::{self, RANGE, registration};
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::meta::{BeginRight, NodeState, Recovery, SegmentState, SegmentView};
use seamlog_wire::report::{AgentStats, Report, RollStats};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Epoch, Incarnation, Machine, NodeId, Offset, SegmentId, Tick};
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

/// The clock advances in steps of this length.
const STEP_MS: u64 = 50;
/// The size that the fake nodes report for every sealed segment.
pub const SEGMENT_BYTES: u64 = 1000;

/// Returns a `SoftMark` report that asks for a candidate of at least this attempt.
pub fn soft_mark_report(segment: u64, attempt: u32) -> Report {
    Report::SoftMark {
        segment: SegmentId(segment),
        bytes: 900,
        end: Offset(9),
        rate_bytes_per_s: 100,
        soft_mark_bytes: 900,
        attempt,
        trace: None,
    }
}

/// Returns a `Sealed` report for a segment that holds `offsets` and is followed by `next`.
pub fn sealed_report(segment: u64, offsets: Range<u64>, next: u64) -> Report {
    Report::Sealed {
        segment: SegmentId(segment),
        start: Offset(offsets.start),
        end: Offset(offsets.end),
        next: SegmentId(next),
        stats: RollStats {
            bytes: SEGMENT_BYTES,
            ..RollStats::default()
        },
    }
}

/// Returns the `Recovered` report in which the agent of `recovery` chooses `end` and its own
/// candidate.
pub fn recovered_report(segment: u64, recovery: &Recovery, end: u64) -> Report {
    Report::Recovered {
        segment: SegmentId(segment),
        epoch: recovery.epoch,
        end: Offset(end),
        next: recovery.candidate,
        stats: AgentStats {
            bytes: SEGMENT_BYTES,
            ..AgentStats::default()
        },
    }
}

/// One metad leader and its fake nodes. All maps with `u32` keys are by node id.
#[derive(Default)]
pub struct Rig {
    pub meta: Meta,
    pub planner: Planner,
    /// The manual clock. It starts at one second.
    pub now: Tick,
    /// The incarnation of each running node. Only these nodes send heartbeats and reports by
    /// themselves.
    pub running: BTreeMap<u32, u64>,
    /// The latest incarnation of each node that ever started.
    incarnations: BTreeMap<u32, u64>,
    /// The open session of each node.
    pub sessions: BTreeMap<u32, SessionId>,
    /// The host that each of these nodes names when it opens a session.
    pub hosts: BTreeMap<u32, String>,
    /// The nodes whose heartbeats report a failed disk.
    pub failed_disks: BTreeSet<u32>,
    /// The nodes whose heartbeats say that they are about to stop.
    pub stopping: BTreeSet<u32>,
    /// What the heartbeats say about the room on each disk.
    pub space: BTreeMap<u32, seamlog_wire::space::SpaceReport>,
    /// The free space that each node reports, if it is not plenty.
    pub free_bytes: BTreeMap<u32, u64>,
    /// The journal end that each node's heartbeats report; 0 if it has no entry.
    pub journal_ends: BTreeMap<u32, u64>,
    /// Since when the disk of each of these nodes hangs.
    pub hanging_disks: BTreeMap<u32, Tick>,
    /// While set, no node reports a candidate as ready.
    pub opens_hang: bool,
    /// While set, primaries keep rolling and agents finish their recoveries without the test's
    /// help.
    pub autopilot: bool,
    /// The time that the log takes for each command. Each commit advances the clock by this much.
    /// Initially 0.
    pub commit_us: u64,
    /// All commands applied so far.
    pub log: Vec<Command>,
    /// Number of proposals, other than registrations, that were made while `autopilot` was set.
    pub proposals: u64,
    /// A new leader takes over when `proposals` exceeds the number. The flag says whether the old
    /// leader's queued proposals are lost, or else committed afterwards. Reset to `None` after the
    /// takeover.
    pub kill_leader_after: Option<(u64, bool)>,
    /// The settings for each new leader's planner.
    pub timing: PlannerTiming,
    /// Proposals that are not committed yet, oldest first.
    queue: VecDeque<(ProposalId, Command)>,
    /// Every answer that the planner has given.
    answers: BTreeMap<ReplyId, Answer>,
    /// The number of the latest reply id.
    last_reply: u64,
    /// When the running nodes next send heartbeats.
    next_beat: Tick,
}

impl Rig {
    /// Starts a leader and nodes 1 to `nodes`, without a topic. On return, the nodes have
    /// registered and sent a heartbeat.
    pub fn with_timing(nodes: u32, timing: PlannerTiming) -> Rig {
        let mut rig = Rig {
            now: Tick(1_000_000),
            timing,
            ..Rig::default()
        };
        rig.new_leader();
        (1..=nodes).for_each(|id| rig.restart(id));
        rig.settle();
        rig.advance(STEP_MS);
        rig
    }

    /// Starts a cluster with topic `t`, and waits until all its ranges have a head.
    pub fn with_config(nodes: u32, config: TopicConfig) -> Rig {
        let mut rig = Rig::with_timing(nodes, PlannerTiming::default());
        rig.create_and_open(config);
        rig
    }

    /// Starts a cluster whose topic `t` has the default settings and segment 1 as its only head.
    pub fn with_topic(nodes: u32) -> Rig {
        Rig::with_config(nodes, TopicConfig::default())
    }

    /// Creates topic `t`, and waits until all its ranges have a head.
    pub fn create_and_open(&mut self, config: TopicConfig) {
        let ranges = u64::from(config.ranges);
        assert_matches!(self.create("t", config), Answer::Topic(_));
        self.run_until(1000, |rig| rig.meta.counters().used == ranges);
    }

    /// Requests a topic, commits all proposals, and returns the answer. Does not wait for heads.
    pub fn create(&mut self, name: &str, config: TopicConfig) -> Answer {
        let name = name.to_owned();
        self.call(AdminChange::create_topic(name, config))
    }

    /// Sends an admin request, commits all proposals, and returns the answer.
    pub fn call(&mut self, request: AdminChange) -> Answer {
        let reply = self.admin(request);
        self.settle();
        self.answer(reply)
    }

    /// Sends a report and commits all proposals. Returns `false` if the node must repeat the
    /// report. A report that is ignored or refused for good counts as handled.
    pub fn is_handled(&mut self, node: u32, report: Report) -> bool {
        let reply = self.report(node, report);
        self.settle();
        self.done(reply)
    }

    /// Returns an unused id for a request.
    pub fn reply(&mut self) -> ReplyId {
        self.last_reply += 1;
        ReplyId(self.last_reply)
    }

    /// Sends an admin request without committing its proposals.
    pub fn admin(&mut self, request: AdminChange) -> ReplyId {
        self.admin_as(None, request)
    }

    /// Like [`Rig::admin`], for a principal that has a quota.
    pub fn admin_as(&mut self, tenant: Option<&str>, request: AdminChange) -> ReplyId {
        let tenant = tenant.map(str::to_owned);
        let reply = self.reply();
        self.input(Input::Admin {
            request,
            tenant,
            reply,
        });
        reply
    }

    /// Sends a report from `node` without committing its proposals. A stopped node reports as
    /// incarnation 0.
    pub fn report(&mut self, node: u32, report: Report) -> ReplyId {
        let reply = self.reply();
        let incarnation = Incarnation(self.running.get(&node).copied().unwrap_or(0));
        self.input(Input::Report {
            node: NodeId(node),
            incarnation,
            report,
            reply,
        });
        reply
    }

    /// Makes the segment's primary ask for a candidate of at least this attempt. Commits nothing.
    pub fn soft_mark(&mut self, segment: u64, attempt: u32) -> ReplyId {
        self.report(self.primary(segment), soft_mark_report(segment, attempt))
    }

    /// Makes the primary ask for a candidate, and waits until `segment + 1` is ready.
    pub fn prepare_successor(&mut self, segment: u64) {
        self.soft_mark(segment, 1);
        self.run_until(1000, |rig| rig.is_ready(segment + 1));
    }

    /// Makes the primary report its seal, and commits all proposals. Returns `false` if the
    /// report must be repeated.
    pub fn seal(&mut self, segment: u64, offsets: Range<u64>, next: u64) -> bool {
        self.is_handled(self.primary(segment), sealed_report(segment, offsets, next))
    }

    /// Sends a heartbeat, on a new session if the node has none. Returns `false` if the node must
    /// register, as a stopped node must, or if the planner does not lead.
    pub fn heartbeat(&mut self, node: u32) -> bool {
        if let Some(host) = self.hosts.get(&node).cloned()
            && let Some(&process) = self.running.get(&node)
            && !self.sessions.contains_key(&node)
        {
            self.input(Input::Host(NodeId(node), Incarnation(process), host));
        }
        let reply = self.reply();
        let heartbeat = Heartbeat {
            node: NodeId(node),
            incarnation: Incarnation(self.running.get(&node).copied().unwrap_or(0)),
            free_bytes: self.free_bytes.get(&node).copied().unwrap_or(1 << 40),
            space: self.space.get(&node).copied().unwrap_or_default(),
            write_bytes_per_s: 0,
            disk_wait_ms: self
                .hanging_disks
                .get(&node)
                .map_or(0, |at| self.now.since(*at) / 1000),
            disk_failed: self.failed_disks.contains(&node),
            session: *self.sessions.entry(node).or_insert(SessionId(reply.0)),
            round_trip_us: 500,
            stopping: self.stopping.contains(&node),
            journal_end: self.journal_ends.get(&node).copied().unwrap_or(0),
        };
        self.input(Input::Heartbeat(heartbeat, reply));
        matches!(self.answer(reply), Answer::Heartbeat { known: true })
    }

    /// Breaks the node's session, starts a new incarnation whether or not one is running, and sends
    /// its registration without committing it.
    pub fn restart(&mut self, node: u32) {
        let incarnation = self.incarnations.get(&node).copied().unwrap_or(0) + 1;
        self.incarnations.insert(node, incarnation);
        self.break_session(node);
        self.running.insert(node, incarnation);
        self.ask_to_register(node, incarnation);
    }

    /// Silences the node without breaking its session, as a power loss does.
    pub fn stop(&mut self, node: u32) {
        self.running.remove(&node);
    }

    /// Silences the node and breaks its session.
    pub fn kill(&mut self, node: u32) {
        self.stop(node);
        self.break_session(node);
    }

    /// Breaks the node's session. A running node opens a new one with its next heartbeat.
    pub fn break_session(&mut self, node: u32) {
        if let Some(session) = self.sessions.remove(&node) {
            self.input(Input::SessionBroken { session });
        }
    }

    /// Sends a registration, without committing it or changing which incarnation of the node runs.
    pub fn ask_to_register(&mut self, node: u32, incarnation: u64) -> ReplyId {
        let reply = self.reply();
        self.input(Input::Register(registration(node, incarnation), reply));
        reply
    }

    /// Sends a registration, commits all proposals, and returns the answer.
    pub fn register(&mut self, node: Registration) -> Answer {
        let reply = self.reply();
        self.input(Input::Register(node, reply));
        self.settle();
        self.answer(reply)
    }

    /// Returns the answer to a request. Panics if there is none yet.
    pub fn answer(&self, reply: ReplyId) -> Answer {
        self.answers.get(&reply).expect("an answer").clone()
    }

    /// Returns whether a report was answered as done, so that the node need not repeat it. Panics
    /// if there is no answer yet.
    pub fn done(&self, reply: ReplyId) -> bool {
        match self.answer(reply) {
            Answer::Report { done, .. } => done,
            other => panic!("{reply:?} is no report but {other:?}"),
        }
    }

    /// Steps the planner, keeps its answers, and queues its proposals without committing them.
    pub fn input(&mut self, input: Input) {
        let mut out = Vec::new();
        self.planner.step(self.now, input, &self.meta, &mut out);
        for effect in out {
            match effect {
                Effect::Propose { token, command } => self.queue.push_back((token, command)),
                Effect::Step(_) => {}
                Effect::Reply { id, answer } => {
                    let earlier = self.answers.insert(id, answer);
                    assert!(earlier.is_none(), "{id:?} is answered twice");
                }
            }
        }
    }

    /// Applies `command` ahead of all queued proposals, and tells the planner. `token` is `None`
    /// for a command that this planner did not propose.
    pub fn commit(&mut self, token: Option<ProposalId>, command: Command) {
        let applied = self.meta.apply(&command);
        self.log.push(command.clone());
        self.input(Input::Applied {
            token,
            command,
            segments: applied.segments(),
            outcome: applied.outcome,
        });
    }

    /// Commits proposals until the planner makes no more. Advances the clock by `commit_us` for
    /// each, and carries out `kill_leader_after`. The nodes do nothing meanwhile.
    pub fn settle(&mut self) {
        for _ in 0..100_000 {
            let Some((token, command)) = self.queue.pop_front() else {
                return;
            };
            if self.autopilot && !matches!(command, Command::RegisterNode { .. }) {
                self.proposals += 1;
                if let Some((_, is_lost)) = self
                    .kill_leader_after
                    .filter(|(after, _)| self.proposals > *after)
                {
                    self.kill_leader_after = None;
                    self.queue.push_front((token, command));
                    let rest = std::mem::take(&mut self.queue);
                    self.lose_leadership();
                    self.input(Input::BecameLeader);
                    for (_, command) in rest.into_iter().filter(|_| !is_lost) {
                        self.commit(None, command);
                    }
                    continue;
                }
            }
            self.now.0 += self.commit_us;
            self.commit(Some(token), command);
        }
        panic!("the planner never stops proposing: {:?}", self.log.last());
    }

    /// Advances the clock by `ms`, rounded up to whole steps, with the nodes and the log running.
    pub fn advance(&mut self, ms: u64) {
        for _ in 0..ms.div_ceil(STEP_MS) {
            self.now = self.now.after_ms(STEP_MS);
            self.run_nodes();
            self.tick_if_due();
            self.settle();
        }
    }

    /// Advances the clock while the nodes are silent and the log loses all proposals.
    pub fn advance_silently(&mut self, ms: u64) {
        for _ in 0..ms.div_ceil(STEP_MS) {
            self.now = self.now.after_ms(STEP_MS);
            self.tick_if_due();
        }
        self.queue.clear();
    }

    fn tick_if_due(&mut self) {
        if self
            .planner
            .next_deadline()
            .is_some_and(|at| at <= self.now)
        {
            self.input(Input::Tick);
            // A deadline that stayed in the past would make the shell spin.
            assert!(self.planner.next_deadline().is_none_or(|at| at > self.now));
        }
    }

    /// Advances the clock in one jump, as if the leader's process had been suspended. Then gives
    /// the planner a tick, and commits nothing.
    pub fn pause_leader(&mut self, ms: u64) {
        self.now = self.now.after_ms(ms);
        self.input(Input::Tick);
    }

    /// Commits all proposals, then runs the cluster until `wanted` holds. Panics after `ms`.
    pub fn run_until(&mut self, ms: u64, wanted: impl Fn(&Rig) -> bool) {
        self.settle();
        for _ in 0..=ms.div_ceil(STEP_MS) {
            if wanted(self) {
                return;
            }
            self.advance(STEP_MS);
        }
        panic!("not within {ms} ms: {:#?}", self.segments());
    }

    /// Deposes the leader and drops its queued proposals.
    pub fn lose_leadership(&mut self) {
        self.queue.clear();
        self.input(Input::LostLeadership);
    }

    /// Replaces the leader with a member that knows only the replicated state. Queued proposals are
    /// lost.
    pub fn new_leader(&mut self) {
        self.lose_leadership();
        self.planner = Planner::new(self.timing);
        self.input(Input::BecameLeader);
    }

    fn run_nodes(&mut self) {
        if self.now >= self.next_beat {
            self.next_beat = self.now.after_ms(self.timing.node_heartbeat_ms);
            for node in self.running.keys().copied().collect::<Vec<_>>() {
                if !self.heartbeat(node) && self.planner.leads() {
                    self.ask_to_register(node, self.running[&node]);
                }
            }
        }
        for view in self.segments() {
            let segment = view.spec.id;
            let primary = view.spec.primary();
            let mut running = view.spec.replicas.clone();
            running.retain(|node| self.running.contains_key(&node.0));
            let can_open = running.contains(&primary) && running.len() >= view.spec.quorum().open();
            match view.state {
                SegmentState::Planned if can_open && !self.opens_hang => {
                    let ready = Report::Ready {
                        segment,
                        open_on: running,
                        incarnation: Incarnation(self.running[&primary.0]),
                    };
                    self.report(primary.0, ready);
                }
                SegmentState::Open { start } if self.autopilot => self.drive_head(&view, start.0),
                SegmentState::Trimmed { .. } | SegmentState::Reclaiming => {
                    for node in running {
                        self.report(node.0, Report::Reclaimed { segment, node });
                    }
                }
                _ => {}
            }
            if view.release_asked
                && self.autopilot
                && let Some(old_primary) = view.spec.prior.map(|prior| self.primary(prior.0))
                && self.running.contains_key(&old_primary)
            {
                self.report(old_primary, Report::Released { segment });
            }
        }
    }

    /// Takes the next step toward sealing the head after three records, as its agent or its
    /// primary.
    pub fn drive_head(&mut self, head: &SegmentView, start: u64) {
        let id = head.spec.id.0;
        let end = start + 3;
        let successor = self
            .segments()
            .into_iter()
            .map(|view| view.spec)
            .rfind(|c| {
                c.prior == Some(head.spec.id)
                    && c.begin_right == BeginRight::Primary
                    && self.is_ready(c.id.0)
            });
        let report = match (&head.recovery, successor) {
            (Some(recovery), _) => recovered_report(id, recovery, end),
            (None, Some(next)) => sealed_report(id, start..end, next.id.0),
            (None, None) => soft_mark_report(id, 1),
        };
        let (node, incarnation) = match &head.recovery {
            Some(recovery) => (recovery.agent, recovery.agent_incarnation),
            None => (head.spec.primary(), head.primary_incarnation.unwrap()),
        };
        if self.running.get(&node.0) == Some(&incarnation.0) {
            self.report(node.0, report);
        }
    }

    /// Waits at most `ms` for segment 1 to have an agent of at least this epoch, and returns that
    /// recovery. Panics on a timeout.
    pub fn await_recovery(&mut self, ms: u64, epoch: u64) -> Recovery {
        self.run_until(ms, |rig| {
            rig.recovery().map(|r| r.epoch) >= Some(Epoch(epoch))
        });
        self.recovery().unwrap()
    }

    /// Returns the latest recovery of segment 1.
    pub fn recovery(&self) -> Option<Recovery> {
        self.view(1).recovery
    }

    /// Returns all segments, in id order.
    pub fn segments(&self) -> Vec<SegmentView> {
        self.meta.segments().collect()
    }

    /// Returns the segment's view. Panics if the segment is unknown or removed.
    pub fn view(&self, segment: u64) -> SegmentView {
        common::view(&self.meta, segment)
    }

    /// Returns the node id of the segment's primary.
    pub fn primary(&self, segment: u64) -> u32 {
        self.view(segment).spec.primary().0
    }

    /// Returns whether the segment exists and is a ready candidate.
    pub fn is_ready(&self, segment: u64) -> bool {
        let state = self.meta.segment(SegmentId(segment)).map(|view| view.state);
        matches!(state, Some(SegmentState::Ready { .. }))
    }

    /// Returns the head of the first range.
    pub fn head(&self) -> Option<SegmentId> {
        self.meta.range(RANGE)?.head
    }

    /// Returns the newest candidate to follow `segment`, if that candidate is ready.
    pub fn ready_successor(&self, segment: u64) -> Option<u64> {
        let follows = |view: &SegmentView| view.spec.prior == Some(SegmentId(segment));
        let newest = self.segments().into_iter().rfind(follows)?.spec.id.0;
        self.is_ready(newest).then_some(newest)
    }

    /// Returns the node's committed state. Panics if the node never registered.
    pub fn node_state(&self, node: u32) -> NodeState {
        self.meta.node(NodeId(node)).expect("registered").state
    }

    /// Returns the ids of the nodes that are marked dead.
    pub fn dead_nodes(&self) -> Vec<u32> {
        let dead = self.meta.nodes().filter(|n| n.state == NodeState::Dead);
        dead.map(|node| node.id.0).collect()
    }
}
