//! Simulates a whole cluster: the real cores of metad, segd, router and client, driven by one event
//! queue and a virtual clock.
//!
//! The world carries out the cores' effects and draws delays, losses and crashes. It contains no
//! protocol logic. The `oracle` checks from outside what clients saw and what disks hold. A
//! violation panics, and the campaign reports the seed.
//!
//! In these modules `n` is the index of a process among those of its kind, from 0. Times are
//! microseconds since the start of the run.

mod client;
mod consumer;
mod cores;
mod disk;
mod disks;
mod draw_faults;
pub mod event;
pub mod fault;
mod faults;
mod links;
mod losses;
mod metad;
mod net;
mod observe;
mod oracle;
pub mod plan;
mod procs;
mod rng;
mod router;
mod sectors;
mod segd;
mod sessions;
mod settle;
pub mod sometimes;
pub mod stats;
mod tails;
pub mod trace;
mod watch;

use client::Producer;
use consumer::Consumer;
use event::{Act, Event, Heap, Proc, What};
use metad::Metad;
use net::{Frame, Net, PipeId};
use oracle::Oracle;
use plan::Plan;
use procs::ProcState;
use rng::{Rng, lane};
use router::Router;
use seam_wire::{RangeId, SegmentId};
use segd::Segd;
use stats::Stats;
use std::collections::BTreeMap;
use trace::{Trace, TraceMode, trace};

/// A run that takes this number of events fails as a livelock.
const MAX_EVENTS: u64 = 3_000_000;
/// The number of events between two checks of every node's invariants.
const SWEEP_EVERY: u64 = 64;

/// One simulated cluster with its clients.
pub struct World {
    /// The true simulated time, in microseconds.
    now: u64,
    plan: Plan,
    heap: Heap,
    net: Net,
    /// The run state of every process, indexed by `Sizes::index`.
    procs: Vec<ProcState>,
    segds: Vec<Segd>,
    metad: Metad,
    routers: Vec<Router>,
    producers: Vec<Producer>,
    consumers: Vec<Consumer>,
    oracle: Oracle,
    stats: Stats,
    trace: Trace,
    /// Draws the times of manual rolls and the victims of `Fault::Ruin`.
    rng: Rng,
    /// Draws metad's commit delays, follower lags and elections.
    log_rng: Rng,
    /// One generator per process, so that removing a process does not change the others' draws.
    dice: Vec<Rng>,
    /// The id of the next request to metad.
    next_call: u64,
    /// The number of disks created so far. It gives each new disk its own random numbers.
    disks_made: u64,
    /// Set during a power loss, so that each crash also loses the page cache.
    power_is_off: bool,
    stage: settle::Stage,
    /// For each stuck range, its head and the time at which the operator first saw it stuck.
    stuck_since: BTreeMap<RangeId, (SegmentId, u64)>,
    /// The indexes in `plan.faults` of the `Fault::At` faults that wait for their trigger.
    armed: Vec<usize>,
}

/// The result of a run without a violation.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub stats: Stats,
    /// The hash of the trace, or 0 if tracing was off.
    pub trace_hash: u64,
    /// For each acked record, (time of the ack, time since it was sent), in microseconds.
    pub ack_latencies: Vec<(u64, u64)>,
    /// The same for each record's first delivery to the first consumer.
    pub delivery_latencies: Vec<(u64, u64)>,
}

impl World {
    /// Starts all processes and schedules the plan's faults.
    pub fn new(plan: Plan, mode: TraceMode) -> World {
        segd_core::traps::begin_run();
        let sizes = plan.sizes;
        let mut world = World {
            now: 0,
            heap: Heap::default(),
            net: Net::new(plan.net.clone(), sizes, plan.seed),
            procs: (0..sizes.all()).map(|_| ProcState::default()).collect(),
            segds: (0..sizes.segds).map(|_| Segd::default()).collect(),
            metad: Metad::new(sizes.metads, plan.timing, plan.candidates),
            routers: (0..sizes.routers).map(|_| Router::default()).collect(),
            producers: (0..sizes.producers)
                .map(|n| Producer::new(n, &plan))
                .collect(),
            consumers: (0..sizes.consumers)
                .map(|n| Consumer::new(n, &plan))
                .collect(),
            oracle: Oracle::new(&plan),
            stats: Stats::default(),
            trace: Trace::new(mode),
            rng: Rng::new(plan.seed, 4),
            log_rng: Rng::new(plan.seed, 5),
            dice: Vec::from_iter(sizes.procs().map(|who| Rng::new(plan.seed, lane(who)))),
            next_call: 0,
            disks_made: 0,
            power_is_off: false,
            stage: settle::Stage::Faults,
            stuck_since: Default::default(),
            armed: Vec::new(),
            plan,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        for n in 0..self.plan.sizes.segds {
            let disk = self.new_disk(n);
            self.segd(n).disk = disk;
        }
        for who in self.plan.sizes.procs() {
            self.start(who);
        }
        self.act_at(0, Act::Elect { term: 1 });
        for fault in 0..self.plan.faults.len() {
            self.act_at(self.plan.faults[fault].0, Act::Fault(fault));
        }
        self.act_at(self.plan.heal_at_us, Act::Heal);
        if self.plan.operator_us.is_some() {
            self.act_at(0, Act::Operate);
        }
        for _ in 0..self.plan.load.rolls_by_hand {
            let at = self.rng.between(200_000, self.plan.heal_at_us.max(200_001));
            self.act_at(at, Act::AskRoll);
        }
    }

    /// Runs until the cluster has settled and the final checks have passed.
    ///
    /// # Panics
    /// At the first violation.
    pub fn run(mut self) -> Outcome {
        while self.stage != settle::Stage::Finished {
            let Some((at, event)) = self.heap.pop() else {
                panic!("liveness: no event is left: {}", self.what_is_missing());
            };
            assert!(at >= self.now, "an event was scheduled in the past");
            self.now = at;
            self.stats.events += 1;
            assert!(
                self.stats.events < MAX_EVENTS,
                "liveness: too many events, now {event:?}: {}",
                self.what_is_missing()
            );
            self.take(event);
            if self.stats.events.is_multiple_of(SWEEP_EVERY) {
                self.sweep();
            }
        }
        self.stats.simulated_us = self.now;
        self.finish_stats();
        Outcome {
            stats: self.stats,
            trace_hash: self.trace.hash(),
            ack_latencies: self.oracle.records.ack_latencies,
            delivery_latencies: self.oracle.records.delivery_latencies,
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Do(act) => {
                trace!(self, "-- {act:?}");
                self.act(act);
            }
            Event::At { to, life, what } => {
                let state = self.state_mut(to);
                if !state.up || state.life != life {
                    return;
                }
                if state.paused {
                    state.held.push_back(what);
                    return;
                }
                self.dispatch(to, what);
                if let Proc::Router(n) = to {
                    self.rewake_router(n);
                }
            }
        }
    }

    fn dispatch(&mut self, to: Proc, what: What) {
        match (what, to) {
            (What::Frame(sent), _) => match (sent.pipe, self.arrived(to, sent)) {
                (pipe, Some(Frame::Fin)) => self.on_pipe_end(to, pipe, false),
                (pipe, Some(frame)) => self.on_frame(to, pipe, frame),
                (_, None) => {}
            },
            (What::Broken { pipe }, _) => self.on_pipe_end(to, pipe, true),
            (What::Wake, _) => self.on_timer(to),
            (What::Watch, _) => self.open_watch(to),
            (What::Ask(caller, ask), Proc::Metad(n)) => self.metad_request(n, caller, *ask),
            (What::Answer(call, answer), Proc::Client(n)) => self.admin_answer(n, call, answer),
            (What::Load, Proc::Client(n)) => match self.as_consumer(n) {
                Some(n) => self.consumer_input(n, client_core::tail::TailInput::Start),
                None => self.load(n),
            },
            (what, Proc::Segd(n)) => self.at_segd(n, what),
            (what, _) => unreachable!("{to:?} received {what:?}"),
        }
    }

    /// Converts a client's index to a consumer's index. Returns `None` for a producer.
    fn as_consumer(&self, client: u8) -> Option<u8> {
        client.checked_sub(self.plan.sizes.producers)
    }

    fn on_timer(&mut self, who: Proc) {
        self.state_mut(who).wake_at = None;
        match who {
            Proc::Metad(n) => self.metad_timer(n),
            Proc::Segd(n) => self.segd_timer(n),
            Proc::Router(n) => self.router_timer(n),
            Proc::Client(n) => match self.as_consumer(n) {
                Some(n) => self.consumer_input(n, client_core::tail::TailInput::Tick),
                None => self.producer_input(n, client_core::producer::Input::Tick),
            },
        }
    }

    fn on_frame(&mut self, who: Proc, pipe: PipeId, frame: Frame) {
        match (who, frame) {
            (Proc::Metad(n), Frame::Watch { after }) => self.serve_watch(n, pipe, after),
            (Proc::Segd(n), frame) => self.segd_frame(n, pipe, frame),
            (Proc::Router(n), frame) => self.router_frame(n, pipe, frame),
            (Proc::Client(n), Frame::FromRouter(msg, payload)) => match self.as_consumer(n) {
                Some(n) => self.consumer_frame(n, pipe, msg, payload),
                None => self.producer_frame(n, pipe, msg),
            },
            (_, frame) => unreachable!("{who:?} received {frame:?}"),
        }
    }

    fn on_pipe_end(&mut self, who: Proc, pipe: PipeId, broke: bool) {
        match who {
            Proc::Metad(n) => self.metad_pipe_gone(n, pipe),
            Proc::Segd(n) => self.segd_pipe_gone(n, pipe),
            Proc::Router(n) => self.router_pipe_gone(n, pipe, broke),
            Proc::Client(n) => match self.as_consumer(n) {
                Some(n) => self.consumer_pipe_gone(n, pipe),
                None => self.producer_pipe_gone(n, pipe),
            },
        }
    }

    fn act(&mut self, act: Act) {
        match act {
            Act::Fault(index) => self.strike(index),
            Act::Sprung { fault, node } => self.spring(fault, node),
            Act::Restart { who, life } => {
                if !self.state(who).up && self.state(who).life == life {
                    self.start(who);
                }
            }
            Act::Resume { who, life } => {
                if self.state(who).life == life {
                    self.resume(who);
                }
            }
            Act::Uncut(index) => self.uncut(index),
            Act::Release => self.release_stalled(),
            Act::Idle { a, b } => self.break_idle(a, b),
            Act::Connect { from, to } => self.connect(from, to),
            Act::Commit { term } => self.commit_next(term),
            Act::ApplyAt { member, index } => self.apply_at(member, index),
            Act::Elect { term } => self.elect(term),
            Act::StepDown { member, term } => self.step_down(member, term),
            Act::Drain { node, drain } => self.ask_drain(node, drain),
            Act::Renew { node, life } => {
                if self.state(Proc::Segd(node)).life == life {
                    self.crash(Proc::Segd(node), 1_000);
                }
            }
            Act::Stop { node, down_us } => self.crash(Proc::Segd(node), down_us),
            Act::SlowDiskEnds { node } => self.segd(node).slow = None,
            Act::MetadNormal => self.metad.slow_by_us = 0,
            Act::Operate => self.operate(),
            Act::AskRoll => self.ask_roll(),
            Act::Heal => self.heal(),
            Act::Look => self.look(),
        }
    }

    fn sweep(&mut self) {
        for node in self.segds.iter().filter_map(|segd| segd.node.as_ref()) {
            node.assert_invariants();
        }
    }

    fn dice(&mut self, who: Proc) -> &mut Rng {
        let index = self.plan.sizes.index(who);
        &mut self.dice[index]
    }

    /// Schedules an event for the current incarnation of process `to`.
    fn at(&mut self, at: u64, to: Proc, what: What) {
        let life = self.state(to).life;
        self.heap.push(at, Event::At { to, life, what });
    }

    fn at_life(&mut self, at: u64, to: Proc, life: u32, what: What) {
        self.heap.push(at, Event::At { to, life, what });
    }

    fn act_at(&mut self, at: u64, act: Act) {
        self.heap.push(at, Event::Do(act));
    }
}
