//! Keeps the replicated state and the planner under one lock. Applying a command, publishing it to
//! watchers and carrying out the planner's reaction are one step, with no queue between them.

pub mod access;
mod clocks;
pub mod entry;
pub mod hub;
pub mod leadership;
mod policy_versions;
pub mod releases;
mod traces;

use crate::process::error::StartError;
use crate::process::metrics::MetadMetrics;
use access::Access;
use bytes::Bytes;
use clocks::NodeClocks;
use entry::LogEntry;
use hub::Hub;
use metad_core::{
    Answer, Command, CompactionStep, Effect, Input, Meta, Outcome, Planner, PlannerTiming,
    ProposalId, ReplyId, RollBy,
};
use metad_log::{MetaLog, ProposeError, RestoreError, StateMachine};
use parking_lot::{Mutex, MutexGuard};
use releases::Releases;
use seamlog_grpc::Release;
use seamlog_service::metrics::Registry;
use seamlog_transport::clock::{Clock, unix_ms};
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::runner::Runner;
use seamlog_wire::Tick;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::meta::RollReason;
use seamlog_wire::policy::Mode;
use seamlog_wire::topic::{AlterDefaults, TopicOptions};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use traces::Traces;

/// The part of a member that its gRPC services and its log share.
pub struct Engine {
    core: Mutex<LockedCore>,
    /// Recent updates for watchers.
    pub hub: Hub,
    pub metrics: MetadMetrics,
    /// The nodes' wall clocks, which give the cluster's time.
    pub node_clocks: NodeClocks,
    pub releases: Releases,
    pub access: Access,
    /// The cluster of the state, for readers that must not wait for the engine's lock.
    pub cluster: KnownCluster,
    /// The interval at which the planner expects each node's heartbeats. Sessions tell the nodes.
    pub node_heartbeat_ms: u64,
    /// Publishes whether the planner leads.
    pub leads: watch::Sender<bool>,
    /// A random number that marks this process's entries in the log.
    proposer: u64,
    /// The planner's monotonic clock.
    clock: Clock,
    /// Spawns proposals, also when the log calls the engine from a thread of its own.
    runtime: Handle,
    /// Set after construction, because the log needs the engine as its state machine.
    log: OnceLock<Arc<dyn MetaLog>>,
    /// The next result of [`Engine::unique_number`]. Starts at 1.
    next_number: AtomicU64,
}

/// Everything that the engine's lock protects.
struct LockedCore {
    /// The replicated state, as far as this member has applied the log.
    meta: Meta,
    /// The planner with its timer and its pending effects.
    runner: Runner<Planner>,
    /// The callers that wait for an answer from the planner.
    callers: BTreeMap<ReplyId, oneshot::Sender<Answer>>,
    /// The open spans of rolls and recoveries. They end when this member stops leading.
    traces: Traces,
}

/// Read access to the state and the planner. It holds the engine's lock until it is dropped.
pub struct EngineGuard<'a> {
    core: MutexGuard<'a, LockedCore>,
    /// When the lock was taken, on the planner's clock.
    pub now: Tick,
}

impl EngineGuard<'_> {
    pub fn meta(&self) -> &Meta {
        &self.core.meta
    }

    pub fn planner(&self) -> &Planner {
        &self.core.runner.machine
    }
}

impl Engine {
    /// Creates an engine with an empty state. Call [`Engine::attach`] before serving requests.
    /// Panics outside a Tokio runtime.
    pub fn new(
        timing: PlannerTiming,
        hub: Hub,
        registry: &Registry,
        release: Release,
        access: Access,
    ) -> Arc<Engine> {
        let clock = Clock::new();
        Arc::new(Engine {
            cluster: KnownCluster::default(),
            node_heartbeat_ms: timing.node_heartbeat_ms,
            core: Mutex::new(LockedCore {
                meta: Meta::default(),
                runner: Runner::new(Planner::new(timing), clock),
                callers: BTreeMap::new(),
                traces: Traces::default(),
            }),
            hub,
            metrics: MetadMetrics::new(registry),
            node_clocks: NodeClocks::default(),
            releases: Releases::new(release),
            access,
            leads: watch::Sender::new(false),
            proposer: rand::random(),
            clock,
            runtime: Handle::current(),
            log: OnceLock::new(),
            next_number: AtomicU64::new(1),
        })
    }

    /// Sets the log to which the engine proposes. Panics on a second call.
    pub fn attach(&self, log: Arc<dyn MetaLog>) {
        assert!(self.log.set(log).is_ok(), "a log is attached already");
    }

    /// Returns the attached log. Panics before [`Engine::attach`].
    pub fn log(&self) -> &Arc<dyn MetaLog> {
        self.log.get().expect("the log is attached at the start")
    }

    /// Locks the engine for reading. The state may lag behind the log. The lock is exclusive: no
    /// command is applied and no input handled until the guard is dropped.
    pub fn lock(&self) -> EngineGuard<'_> {
        let (core, now) = (self.core.lock(), self.clock.now());
        EngineGuard { core, now }
    }

    /// Returns a copy of the state, for work that is too slow to do under the lock. The copy shares
    /// the records of the segments.
    pub fn state(&self) -> Meta {
        self.lock().meta().clone()
    }

    /// Returns a higher number on each call, for session and reply ids.
    pub fn unique_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Gives the planner an input and carries out its effects. Takes the engine's lock. Proposals
    /// continue in the background.
    pub fn handle(self: &Arc<Self>, input: Input) {
        self.step(&mut self.core.lock(), input);
    }

    /// Gives the planner the request that `input` builds from a new reply id, and waits for the
    /// answer.
    pub async fn ask(self: &Arc<Self>, input: impl FnOnce(ReplyId) -> Input) -> Answer {
        let (sender, receiver) = oneshot::channel();
        let id = ReplyId(self.unique_number());
        self.core.lock().callers.insert(id, sender);
        self.handle(input(id));
        // The planner answers every request, so the sender is dropped only with the engine.
        receiver.await.unwrap_or(Answer::NotLeader)
    }

    /// Fails if the state's format level is too low for this member. The state must be up to date.
    pub fn check_level(&self) -> Result<(), StartError> {
        releases::check_state(self.lock().meta(), self.releases.own.oldest_level)
    }

    /// Commits the random tag of a new term, and waits until the state contains it and all earlier
    /// commands. A new cluster first gets the newest format level, its defaults for topics, and the
    /// mode `enforce`. Without an admin for it, or at too low a level, the member stops and this
    /// never returns.
    pub async fn begin_term(&self) -> Result<(), ProposeError> {
        self.log().barrier().await?;
        if self.check_level().is_err() {
            return std::future::pending().await;
        }
        let is_new = self.lock().meta().history_point().is_none();
        let has_admin = !self.access.config.admins.is_empty();
        if is_new && !has_admin && !self.access.may_stay_off {
            self.access.lacks_admin.notify_one();
            return std::future::pending().await;
        }
        let newest = self.releases.newest_level();
        if is_new && newest.number > self.releases.level.borrow().number {
            self.commit(Command::RaiseLevel(newest)).await?;
        }
        if is_new && self.releases.level.borrow().number >= LEVEL_OF_0_4 {
            let set = TopicOptions::of_new_cluster();
            let reset = Default::default();
            let change = Command::AlterTopicDefaults(AlterDefaults { set, reset });
            self.commit(change).await?;
        }
        if is_new && has_admin {
            self.start_policy(Mode::Enforce).await?;
        }
        let tag = rand::random();
        self.commit(Command::BeginTerm { tag }).await
    }

    /// Commits the first ACLs and `mode`, if the mode is `off`.
    pub async fn start_policy(&self, mode: Mode) -> Result<(), ProposeError> {
        if self.lock().meta().policy().mode() != Mode::Off {
            return Ok(());
        }
        let changes = self.access.config.first_changes(mode);
        self.commit(Command::ChangePolicy(changes)).await?;
        let acls = &self.access.config.first_rules;
        tracing::info!(target: "audit", %mode, ?acls, "the cluster has got its first ACLs");
        Ok(())
    }

    /// Commits a command that does not come from the planner, and waits until it is applied.
    pub async fn commit(&self, command: Command) -> Result<(), ProposeError> {
        let entry = LogEntry {
            proposer: self.proposer,
            token: 0, // The planner's tokens start at 1.
            command,
        };
        self.log().propose(entry.encode()).await.map(drop)
    }

    /// Gives the planner a tick whenever its timer expires. Never returns.
    pub async fn run_timer(self: Arc<Self>) {
        let alarm = self.core.lock().runner.alarm.clone();
        loop {
            alarm.rings().await;
            self.handle(Input::Tick);
        }
    }

    fn step(self: &Arc<Self>, core: &mut LockedCore, input: Input) {
        if matches!(input, Input::LostLeadership) {
            core.traces = Traces::default();
        }
        let runner = &mut core.runner;
        runner.machine.set_wall_clock(self.clock.now(), unix_ms());
        let suspects_before = runner.machine.suspects().to_vec();
        runner.step(input, &core.meta);
        for node in runner.machine.suspects() {
            if !suspects_before.contains(node) {
                let why = runner
                    .machine
                    .suspicion(self.clock.now(), &core.meta, *node);
                tracing::warn!(%node, why, "a node is suspect: check its disk and its links");
            }
        }
        while let Some(effect) = runner.next_effect() {
            match effect {
                Effect::Propose { token, mut command } => {
                    core.traces.begin(&mut command, &core.meta);
                    self.runtime.spawn(self.clone().propose(token, command));
                }
                Effect::Step(step) => traces::record(&step, self.clock, &core.meta),
                Effect::Reply { id, answer } => {
                    if let Some(caller) = core.callers.remove(&id) {
                        // Sending fails only if the caller has disconnected.
                        drop(caller.send(answer));
                    }
                }
            }
        }
        let [repaired, failed] = runner.machine.take_repair_counts();
        self.metrics.repair_copies.inc_by(repaired);
        self.metrics.repair_failures.inc_by(failed);
        let leads = runner.machine.leads();
        self.leads
            .send_if_modified(|known| std::mem::replace(known, leads) != leads);
    }

    /// Appends the command to the log. Reports only a failure: the planner learns of success when
    /// the command is applied.
    async fn propose(self: Arc<Self>, ProposalId(token): ProposalId, command: Command) {
        self.metrics.proposals.inc();
        let entry = LogEntry {
            proposer: self.proposer,
            token,
            command,
        };
        match self.log().propose(entry.encode()).await {
            Ok(_) => return,
            Err(why @ ProposeError::TooLarge { .. }) => tracing::error!(%why, "proposal refused"),
            Err(why) => tracing::debug!(%why, "proposal lost"),
        }
        self.metrics.proposals_lost.inc();
        let token = ProposalId(token);
        self.handle(Input::Lost { token });
    }
}

/// Lets the log apply its committed entries to the engine.
pub struct Applier(pub Arc<Engine>);

impl StateMachine for Applier {
    fn apply(&mut self, _index: u64, entry: &[u8]) -> Bytes {
        // Skipping an entry would make this member differ from the others forever (invariant R11).
        let entry =
            LogEntry::decode(entry).unwrap_or_else(|why| panic!("cannot read a log entry: {why}"));
        let engine = &self.0;
        let mut core = engine.core.lock();
        let applied = core.meta.apply(&entry.command);
        if let Command::RaiseLevel(_) = entry.command {
            let adopted = engine.releases.adopt(core.meta.format_level());
            adopted.unwrap_or_else(|why| panic!("{why}"));
        }
        if let Command::BeginTerm { .. } = entry.command {
            let learned = engine
                .cluster
                .learn(core.meta.history_point().map(|at| at.cluster));
            learned.expect("only a snapshot can bring another cluster");
        }
        engine.metrics.applied.inc();
        let segments = applied.segments();
        // Publish first: a caller that gets an answer may expect watchers to have the change.
        engine.hub.publish(core.meta.version(), applied.items);
        if core.runner.machine.leads() {
            log_event(
                &entry.command,
                &applied.outcome,
                &core.meta,
                &engine.metrics,
            );
            traces::record_pauses(&entry.command, &core.meta);
        }
        if let (Command::CommitRoll(roll), Outcome::Done) = (&entry.command, &applied.outcome) {
            core.traces.end(roll.segment);
        }
        let input = Input::Applied {
            token: entry.token_of(engine.proposer),
            command: entry.command,
            outcome: applied.outcome,
            segments,
        };
        engine.step(&mut core, input);
        // The planner answers the caller, so the log has nothing to return.
        Bytes::new()
    }

    fn cluster(&self) -> KnownCluster {
        self.0.cluster.clone()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.state().snapshot()
    }

    fn restore(&mut self, _index: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        let meta = Meta::restore(snapshot).map_err(|why| RestoreError(why.to_string()))?;
        self.0
            .releases
            .adopt(meta.format_level())
            .map_err(RestoreError)?;
        let learned = self
            .0
            .cluster
            .learn(meta.history_point().map(|at| at.cluster));
        learned.map_err(|it| RestoreError(format!("it is of {}, not {}", it.theirs, it.ours)))?;
        let mut core = self.0.core.lock();
        self.0.hub.reset(meta.version());
        core.meta = meta;
        Ok(())
    }
}

/// Logs the applied commands that interest an operator: changes of nodes and recoveries, and also
/// compactions, merges and moves for load, which it counts.
fn log_event(command: &Command, outcome: &Outcome, meta: &Meta, metrics: &MetadMetrics) {
    match command {
        _ if outcome.refusal().is_some() => {}
        Command::RegisterNode(node) => {
            tracing::info!(node = %node.id, incarnation = %node.incarnation, "a node registered");
        }
        Command::RaiseLevel(level) => tracing::info!(?level, "the format level is set"),
        Command::RecordShortened { segment, node, .. } => {
            tracing::error!(%segment, %node, "acknowledged records are lost; see `seam status`");
        }
        Command::KeepOrphan { segment, node } => {
            tracing::error!(%segment, %node, "a node keeps a segment; see `seam nodes orphans`");
        }
        Command::SetNodeState { id, state, .. } => {
            tracing::info!(node = %id, ?state, "a node's state changed");
        }
        Command::Depart { node, departure } => {
            tracing::info!(%node, ?departure, "a node's availability changed");
        }
        Command::RequestRoll {
            segment,
            reason: RollReason::Load,
            ..
        } => {
            metrics.load_moves.inc();
            tracing::info!(%segment, "a head moves to nodes with less load");
        }
        Command::Compact { range, step } => match step {
            CompactionStep::Swap { compaction, .. }
                if meta.seal_info(*compaction).is_some_and(|it| it.is_merged) =>
            {
                metrics.merges.inc();
                tracing::debug!(%range, output = %compaction, "small segments are merged");
            }
            CompactionStep::Swap { built, .. } => {
                metrics.compactions.inc();
                tracing::info!(%range, clean = %built.clean, "a range is compacted");
            }
            CompactionStep::Fail { failure, .. } => {
                metrics.compaction_failures.inc();
                tracing::warn!(%range, why = failure.why, "a compaction has failed");
            }
            CompactionStep::Plan(_) | CompactionStep::DeleteInputs { .. } => {}
        },
        Command::Recover(appointment) => {
            let (segment, agent) = (appointment.segment, appointment.agent);
            if let Outcome::Appointed { epoch, candidate } = outcome {
                tracing::info!(%segment, %agent, %epoch, %candidate, "a recovery begins");
            }
        }
        Command::CommitRoll(roll) => {
            let (segment, end, next) = (roll.segment, roll.end, roll.next);
            if let RollBy::Recovery(epoch) = roll.by {
                tracing::info!(%segment, %end, %next, %epoch, "a segment is recovered");
            }
        }
        Command::MarkReady {
            segment, open_on, ..
        } => tracing::debug!(%segment, ?open_on, "a candidate is ready"),
        _ => {}
    }
}
