//! Simulates a whole cluster: the shipped segd, router, metad and SDK on the network, disks and
//! clock of [`crate::host`].
//!
//! `servers` starts the services, `clients` and `operator` use them, and `inject` breaks them as
//! the seed's `plan` says. `probe` shows every step of the cores to the `oracle`, and `settle` ends
//! the run. `episodes` destroy data each time that the cluster has healed. A violation panics, and
//! the campaign reports the seed. Some plans also have the clients of `kafka`, a group's `members`,
//! or a `bucket`.
//!
//! In these modules `n` is the index of a process among those of its kind, from 0. Times are
//! microseconds since the start of the run.

pub mod bucket;
mod clients;
mod compaction;
mod corruption;
pub mod coverage;
mod draw_episodes;
mod draw_faults;
mod draw_growth;
mod episodes;
pub mod fault;
mod files;
mod heads;
mod healed;
mod inject;
mod journal_harm;
pub mod kafka;
mod maintenance;
pub mod members;
mod metalog;
mod observe;
mod operator;
mod oracle;
pub mod plan;
mod probe;
pub mod process;
pub mod rng;
mod servers;
mod settle;
mod shadow;
pub mod stats;
mod swaps;
pub mod trace;

use crate::host;
use clients::ConsumerProgress;
use fault::{Fault, Moment, Triggered};
pub use heads::NewHead;
use metad_core::{Backlog, Meta};
use metalog::SimLog;
use oracle::Oracle;
use plan::Plan;
use process::Proc;
use rng::{Rng, lane};
use seamlog_wire::meta::SegmentView;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{NodeId, RangeId, SegmentId};
use serde::{Deserialize, Serialize};
use servers::ProcState;
use settle::Stage;
use shadow::NodeShadow;
use stats::Stats;
use std::cell::RefCell;
use std::sync::Arc;
use trace::{Trace, TraceMode};

/// The name of the topic that all clients use.
const TOPIC: &str = "t";
/// One millisecond in microseconds.
const MS: u64 = 1_000;

thread_local! {
static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

/// What the simulator knows about the running cluster. The simulated services never read it.
struct World {
    plan: Arc<Plan>,
    /// The command log that metad's members share in place of Raft.
    log: SimLog,
    /// metad's state after all committed commands.
    meta: Meta,
    /// The index of metad's leader, or `None` during an election.
    leader: Option<u8>,
    /// The unfinished work of metad's leader after its latest step.
    backlog: Backlog,
    /// The run state of every process, indexed by `Sizes::index`.
    procs: Vec<ProcState>,
    nodes: Vec<NodeShadow>,
    bucket: bucket::SimBucket,
    consumers: Vec<ConsumerProgress>,
    group: kafka::progress::GroupProgress,
    /// The number of producers that have not finished the batches of the current stage.
    busy_producers: u8,
    /// Until this time, a router may store a batch without idempotence that its client gave up on.
    abandoned_until_us: u64,
    /// The `Fault::At` faults that wait for their trigger, each with its delay in microseconds.
    armed: Vec<(Moment, u64, Triggered)>,
    /// The number of faults of the current episode that have begun and not ended.
    running_faults: u32,
    /// The operator's client, once it has created the topic.
    operator: Option<seamlog::Client>,
    heads: Vec<NewHead>,
    stage: Stage,
    oracle: Oracle,
    stats: Stats,
    trace: Trace,
}

/// The result of a run without a violation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outcome {
    pub stats: Stats,
    /// The hash of the trace, or 0 if tracing was off.
    pub trace_hash: u64,
    /// For each acked record, (time of the ack, time since it was sent), in microseconds.
    pub ack_latencies: Vec<(u64, u64)>,
    /// The same for each record's first delivery to the first consumer.
    pub delivery_latencies: Vec<(u64, u64)>,
    /// Each head that a range has had, oldest first.
    pub heads: Vec<NewHead>,
}

/// Runs `plan` until the cluster has settled and the final checks have passed. Must run inside
/// [`host::run`]. Panics at the first violation.
pub async fn run(plan: Plan, mode: TraceMode) -> Outcome {
    let sizes = plan.sizes;
    let plan = Arc::new(plan);
    let log = servers::new_log(&plan);
    let state = |who| ProcState::new(Rng::new(plan.seed, lane(who) << 1));
    WORLD.set(Some(World {
        plan: plan.clone(),
        log,
        meta: Meta::default(),
        leader: None,
        backlog: Backlog::default(),
        procs: sizes.procs().map(state).collect(),
        nodes: (0..sizes.segds).map(|_| NodeShadow::default()).collect(),
        bucket: bucket::SimBucket::new(plan.seed),
        consumers: vec![ConsumerProgress::default(); sizes.consumers.into()],
        group: Default::default(),
        busy_producers: sizes.producers + sizes.kafka_producers,
        abandoned_until_us: 0,
        armed: Vec::new(),
        running_faults: 0,
        operator: None,
        heads: Vec::new(),
        stage: Stage::Faults,
        oracle: Oracle::new(&plan),
        stats: Stats::default(),
        trace: Trace::new(mode),
    }));
    host::set_probe(|core, seen| world(|world| world.probe(core, seen)));
    let joins = |who| plan.faults.iter().any(|(_, it)| *it == Fault::Join { who });
    let first = sizes.procs().filter(|who| !joins(*who));
    first.for_each(servers::start);
    for (at, fault) in plan.faults.clone() {
        after(at, move || inject::inject(fault));
    }
    tokio::join!(host::sleep_us(plan.heal_at_us), episodes::run());
    settle::settle().await;
    world(|world| Outcome {
        stats: world.stats,
        trace_hash: world.trace.hash(),
        ack_latencies: world.oracle.records.ack_latencies.clone(),
        delivery_latencies: world.oracle.records.delivery_latencies.clone(),
        heads: world.heads.clone(),
    })
}

/// Lends the world of this thread to `access`. Calls must not nest.
fn world<T>(access: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| access(world.as_mut().expect("a run is in progress")))
}

fn plan() -> Arc<Plan> {
    world(|world| world.plan.clone())
}

fn log() -> SimLog {
    world(|world| world.log.clone())
}

/// Runs `action` after `delay_us`, outside all simulated processes.
fn after(delay_us: u64, action: impl FnOnce() + 'static) {
    host::spawn(async move {
        host::sleep_us(delay_us).await;
        action();
    });
}

impl World {
    fn proc(&mut self, who: Proc) -> &mut ProcState {
        &mut self.procs[self.plan.sizes.index(who)]
    }

    fn node(&mut self, n: u8) -> &mut NodeShadow {
        &mut self.nodes[usize::from(n)]
    }

    fn node_by_id(&self, id: NodeId) -> &NodeShadow {
        &self.nodes[id.0 as usize - 1]
    }

    /// Returns the segment's primary, or `None` if its node is down or no longer has that role.
    fn primary_of(&self, view: &SegmentView) -> Option<&segd_core::primary::Primary> {
        let node = self.node_by_id(view.spec.primary());
        node.process.primaries.get(&view.spec.id)
    }

    /// Returns the topic's ranges in index order. Empty until the topic exists.
    fn ranges(&self) -> Vec<RangeId> {
        let topic = self.meta.topic_named(TOPIC);
        topic.map(|topic| topic.ranges).unwrap_or_default()
    }

    /// Returns the topic's ranges, and then the log of the Kafka group if it exists.
    fn all_ranges(&self) -> impl Iterator<Item = RangeId> + use<> {
        self.ranges().into_iter().chain(self.group.log)
    }

    fn is_group_log(&self, range: RangeId) -> bool {
        self.group.log == Some(range)
    }

    /// Returns the settings of the range's topic, or `None` once that is deleted.
    fn config_of(&self, range: RangeId) -> Option<TopicConfig> {
        let name = if self.is_group_log(range) {
            kafka::GROUP_LOG
        } else {
            TOPIC
        };
        Some(self.meta.topic_named(name)?.config)
    }

    /// Returns the oracle's index of a range. The group's log comes after the topic's ranges.
    fn range_index(&self, range: RangeId) -> u32 {
        if self.is_group_log(range) {
            return self.plan.topic.ranges;
        }
        self.meta.range(range).expect("no range is deleted").index
    }

    /// Returns the view of a segment that is sealed and retained.
    fn sealed_view(&self, id: SegmentId) -> Option<SegmentView> {
        self.meta
            .segment(id)
            .filter(|view| files::sealed_offsets(view).is_some())
    }

    /// Returns the sealed segments of all ranges.
    fn sealed(&self) -> impl Iterator<Item = SegmentView> {
        self.chains()
            .filter(|view| files::sealed_offsets(view).is_some())
    }

    /// Returns the segments in the chains of all ranges.
    fn chains(&self) -> impl Iterator<Item = SegmentView> {
        let ids = self.all_ranges().flat_map(|id| self.meta.chain(id));
        ids.map(|id| self.meta.segment(id).expect("a chain's segments exist"))
    }
}
