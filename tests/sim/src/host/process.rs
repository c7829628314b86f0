//! Starts, schedules, pauses and crashes the simulated processes.

use super::libc_hooks::{CLOCK_US, WALL_CLOCK_AHEAD_S, idle};
use super::{Cluster, Seen, now_us, with};
use crate::world::plan::{Drift, Plan};
use crate::world::process::Proc;
use crate::world::rng::{Rng, lane};
use seamlog_transport::memory::{CURRENT_HOST, PROBE};
use std::any::Any;
use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;

/// A simulated machine. It outlives the processes that run on it.
pub(super) struct Host {
    /// `None` for the world.
    pub who: Option<Proc>,
    /// `None` while the process is down.
    process: Option<Rc<Process>>,
    /// The scheduler skips the process. Packets still arrive in its buffers.
    pub paused: bool,
    /// The probe has asked to drop all further effects of this process.
    muted: bool,
    /// How much faster than true time this host's clock runs.
    drift: Drift,
    /// The number of seconds by which the wall clock is ahead; negative if it is behind.
    wall_clock_ahead_s: i64,
    /// The true time at which the process's next timer is due, if it has one.
    timer_us: Option<u64>,
    /// Draws the disk's latencies.
    pub disk_rng: Rng,
    /// The factor by which the disk is slower than planned.
    pub disk_slowdown: u64,
}

/// One run of a program, from its start to its crash.
pub(super) struct Process {
    /// Holds the tasks that are not `Send`.
    local: LocalSet,
    runtime: Runtime,
    /// [`Host::wake`] and [`LocalWaker`] set this flag, and [`Process::run`] clears it.
    woken: Arc<AtomicBool>,
    /// The true time of the start. The process's clock drifts from here on.
    started_us: u64,
}

impl Process {
    fn new() -> Rc<Process> {
        let callers_clock = CLOCK_US.replace(Some(now_us()));
        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_io_events_per_tick(1)
            .build();
        let runtime = runtime.expect("cannot create a runtime");
        CLOCK_US.set(callers_clock);
        Rc::new(Process {
            local: LocalSet::new(),
            runtime,
            woken: Arc::default(),
            started_us: now_us(),
        })
    }

    /// Returns whether a task can run. tokio puts a `Send` task that another process wakes into
    /// the runtime's global queue, and does not set our flag.
    fn has_work(&self) -> bool {
        self.woken.load(Relaxed) || self.runtime.metrics().global_queue_depth() > 0
    }

    /// Runs all tasks that can run. Returns the milliseconds until the next timer, if there is one.
    fn run(&self) -> Option<u64> {
        let mut running = pin!(self.local.run_until(idle()));
        let mut waker = None;
        let sleep_ms = self.runtime.block_on(std::future::poll_fn(|context| {
            let waker = waker.get_or_insert_with(|| {
                Waker::from(Arc::new(LocalWaker {
                    woken: self.woken.clone(),
                    runtime: context.waker().clone(),
                }))
            });
            running.as_mut().poll(&mut Context::from_waker(waker))
        }));
        self.woken.store(false, Relaxed);
        sleep_ms
    }
}

/// The `LocalSet` calls this waker when one of its tasks wakes, also while the process is idle.
struct LocalWaker {
    woken: Arc<AtomicBool>,
    runtime: Waker,
}

impl Wake for LocalWaker {
    fn wake(self: Arc<Self>) {
        self.woken.store(true, Relaxed);
        self.runtime.wake_by_ref();
    }
}

impl Host {
    /// Makes the scheduler run this host's process, if it is up.
    fn wake(&self) {
        if let Some(process) = &self.process {
            process.woken.store(true, Relaxed);
        }
    }

    fn can_run(&self) -> bool {
        !self.paused && self.process.as_ref().is_some_and(|it| it.has_work())
    }
}

/// Creates all hosts of `plan`. Only the world's is running.
pub(super) fn hosts(plan: &Plan) -> Vec<Host> {
    CURRENT_HOST.set(plan.sizes.all());
    let host = |who: Option<Proc>| {
        let drift = who.and_then(|who| plan.drift.get(plan.sizes.index(who)));
        Host {
            who,
            process: who.is_none().then(Process::new),
            paused: false,
            muted: false,
            drift: drift.copied().unwrap_or_default(),
            wall_clock_ahead_s: 0,
            timer_us: None,
            disk_rng: Rng::new(plan.seed, !who.map_or(0, lane)),
            disk_slowdown: 1,
        }
    };
    plan.sizes
        .procs()
        .map(Some)
        .chain([None])
        .map(host)
        .collect()
}

impl Cluster {
    pub(super) fn host(&mut self, who: Proc) -> &mut Host {
        &mut self.hosts[self.plan.sizes.index(who)]
    }
}

/// Runs all processes that have work, until none has any left at the current time.
pub(super) fn run_until_idle() {
    let mut ready = VecDeque::new();
    loop {
        let crashed = with(|cluster| std::mem::take(&mut cluster.crashed));
        for process in crashed {
            // A destructor may spawn a task, which then dies with the runtime.
            let runtime = process.runtime.handle().clone();
            let _entered = runtime.enter();
            seamlog_work::simulated::crash(|| drop(process));
        }
        with(Cluster::send_outbox);
        with(|cluster| {
            ready.retain(|&index: &usize| cluster.hosts[index].can_run());
            for (index, host) in cluster.hosts.iter().enumerate() {
                if host.can_run() && !ready.contains(&index) {
                    ready.push_back(index);
                }
            }
        });
        let Some(index) = ready.pop_front() else {
            return;
        };
        run_host(index);
    }
}

fn run_host(index: usize) {
    let (process, drift) = with(|cluster| {
        let host = &cluster.hosts[index];
        WALL_CLOCK_AHEAD_S.set(host.wall_clock_ahead_s);
        (host.process.clone().expect("it was woken"), host.drift)
    });
    let uptime_us = drift.local_us(now_us() - process.started_us);
    CLOCK_US.set(Some(process.started_us + uptime_us));
    CURRENT_HOST.set(index);
    let sleep_ms = process.run();
    // tokio counts whole milliseconds since the runtime's start.
    let due_us = |ms| process.started_us + drift.true_us((uptime_us / 1_000 + ms) * 1_000);
    let timer_us = sleep_ms.map(due_us);
    with(|cluster| {
        let previous = std::mem::replace(&mut cluster.hosts[index].timer_us, timer_us);
        if let Some(at_us) = timer_us
            && timer_us != previous
        {
            cluster.schedule(at_us, move |cluster| {
                if cluster.hosts[index].timer_us == timer_us {
                    cluster.hosts[index].wake();
                }
            });
        }
    });
}

/// Returns the process whose code is running, or `None` in the world's tasks.
pub fn current() -> Option<Proc> {
    with(|cluster| cluster.hosts[CURRENT_HOST.get()].who)
}

/// Spawns a task of the world, the runtime that injects faults. It never crashes or pauses.
pub fn spawn(task: impl Future<Output = ()> + 'static) {
    with(|cluster| cluster.hosts[cluster.plan.sizes.all()].spawn(task));
}

impl Host {
    fn spawn(&mut self, task: impl Future<Output = ()> + 'static) {
        let process = self.process.get_or_insert_with(Process::new);
        process.local.spawn_local(task);
        self.wake();
    }
}

/// Runs `main` in the process `who`, and starts that process if it is down.
pub fn start(who: Proc, main: impl Future<Output = ()> + 'static) {
    with(|cluster| cluster.host(who).spawn(main));
}

/// Drops all tasks of `who` and resets its connections. The caller decides what its disk loses.
pub fn crash(who: Proc) {
    with(|cluster| {
        let host = cluster.host(who);
        (host.paused, host.muted) = (false, false);
        let process = host.process.take();
        cluster.crashed.extend(process);
    });
    super::break_connections(who, |_| true);
}

/// Stops scheduling `who`, as `SIGSTOP` does. A running process first runs until it is idle.
pub fn pause(who: Proc) {
    with(|cluster| {
        cluster.host(who).paused = true;
        cluster.start_idle_timeout(cluster.plan.sizes.index(who), None);
    });
}

/// Ends a [`pause`]. The timers that came due meanwhile fire at once.
pub fn resume(who: Proc) {
    with(|cluster| {
        cluster.host(who).paused = false;
        cluster.host(who).wake();
    });
}

/// Sets the wall clock of `who` to `ahead_s` seconds after the true time. Its timers do not notice.
pub fn set_wall_clock(who: Proc, ahead_s: i64) {
    with(|cluster| cluster.host(who).wall_clock_ahead_s = ahead_s);
}

/// Shows `probe` each core with its inputs and effects. Once `probe` returns false, all further
/// effects of that process are dropped unseen, until it crashes.
pub fn set_probe(mut probe: impl FnMut(&dyn Any, Seen<'_>) -> bool + 'static) {
    PROBE.set(Box::new(move |machine, seen| {
        let index = CURRENT_HOST.get();
        let passes = !with(|cluster| cluster.hosts[index].muted) && probe(machine, seen);
        with(|cluster| cluster.hosts[index].muted = !passes);
        passes
    }));
}
