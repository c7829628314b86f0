//! The simulated machines on which the shipped programs run: time, processes, network and disks.
//!
//! Each process has its own tokio runtime and clock, and so has the *world*, the code that injects
//! faults and checks results. All share one thread. The scheduler runs every runtime that has work
//! until it is idle, then jumps to the next event. Computing takes no simulated time.

mod disks;
mod isolate;
mod libc_hooks;
mod net;
mod process;

pub use disks::{data_dir, each_disk, set_disk_slowdown, wipe_disk};
pub use net::{NetCounters, addr, break_connections, counters, cut, heal, is_cut, tls, uncut};
pub use process::{crash, current, pause, resume, set_probe, set_wall_clock, spawn, start};
pub use seamlog_transport::memory::Seen;

use crate::world::plan::Plan;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// A run with more events than this fails as a livelock. A long run may have
/// [`MAX_EVENTS_PER_MS`] for each millisecond of its faults.
const MAX_EVENTS: u64 = 3_000_000;
const MAX_EVENTS_PER_MS: u64 = 75;

thread_local! {
    static CLUSTER: RefCell<Option<Cluster>> = const { RefCell::new(None) };
    static NOW_US: Cell<u64> = const { Cell::new(0) };
}

/// Something that happens at a scheduled time.
type Action = Box<dyn FnOnce(&mut Cluster)>;

struct Cluster {
    plan: Plan,
    /// One for each process, in the order of `Sizes::procs`, and a last one for the world.
    hosts: Vec<process::Host>,
    net: net::Network,
    /// By due time in microseconds, then by the order of scheduling.
    events: BTreeMap<(u64, u64), Action>,
    /// The number of events scheduled so far.
    scheduled: u64,
    /// Crashed processes that the scheduler has yet to drop; a task cannot drop a runtime.
    crashed: Vec<std::rc::Rc<process::Process>>,
}

impl Cluster {
    fn schedule(&mut self, at_us: u64, action: impl FnOnce(&mut Cluster) + 'static) {
        self.scheduled += 1;
        let most = MAX_EVENTS.max(MAX_EVENTS_PER_MS * self.plan.heal_at_us / 1_000);
        assert!(self.scheduled < most, "liveness: too many events");
        let key = (at_us, self.scheduled);
        self.events.insert(key, Box::new(action));
    }
}

fn with<T>(access: impl FnOnce(&mut Cluster) -> T) -> T {
    CLUSTER.with_borrow_mut(|cluster| access(cluster.as_mut().expect("inside `host::run`")))
}

/// Runs the future that `world` returns on fresh machines, in a child process with fresh
/// thread-locals. Returns its output, or the message of the first panic in any task.
pub fn run<T, F>(plan: &Plan, world: impl FnOnce() -> F + Send) -> Result<T, String>
where
    T: Serialize + DeserializeOwned + 'static,
    F: Future<Output = T> + 'static,
{
    isolate::in_child(|| {
        libc_hooks::RANDOM.set(seamlog_wire::mix::SplitMix64(plan.seed));
        libc_hooks::CLOCK_US.set(Some(0));
        CLUSTER.set(Some(Cluster {
            plan: plan.clone(),
            hosts: process::hosts(plan),
            net: net::Network::new(plan),
            events: BTreeMap::new(),
            scheduled: 0,
            crashed: Vec::new(),
        }));
        disks::install_latency();
        let (world, (done, mut output)) = (world(), oneshot::channel());
        spawn(async move { drop(done.send(world.await)) });
        loop {
            process::run_until_idle();
            if let Ok(output) = output.try_recv() {
                return output;
            }
            with(|cluster| {
                let next = cluster.events.pop_first();
                let ((at_us, _), action) = next.expect("liveness: nothing is scheduled");
                NOW_US.set(at_us);
                action(cluster);
            });
        }
    })
}

/// Returns the true time since the start of the run.
pub fn now_us() -> u64 {
    NOW_US.get()
}

/// Returns the time since the start of the run at which an exact wall clock shows `unix_ms`, or 0.
pub fn us_at(unix_ms: u64) -> u64 {
    unix_ms.saturating_sub(libc_hooks::START_S * 1_000) * 1_000
}

/// Returns the number of events scheduled so far: packets, timers and disk operations.
pub fn events() -> u64 {
    with(|cluster| cluster.scheduled)
}

/// Sleeps for exactly `us` of true time. tokio's timers round up to milliseconds and drift.
pub async fn sleep_us(us: u64) {
    let (wake, woken) = oneshot::channel();
    with(|cluster| cluster.schedule(now_us() + us, |_| _ = wake.send(())));
    let _ = woken.await;
}
