//! Starts, crashes and pauses the simulated processes, and holds the services' settings. Timeouts
//! and buffers are much smaller than by default, so that a short run exhausts them.

use super::bucket::SimStore;
use super::coverage::Situation;
use super::kafka::drills::Drill;
use super::metalog::SimLog;
use super::plan::Plan;
use super::process::Proc;
use super::rng::Rng;
use super::settle::Stage;
use super::trace::trace;
use super::{MS, after, clients, kafka, log, plan, world};
use crate::host;
use seamlog_journal::sim::{Fault as DiskFault, SimDisk};
use segd_bucket::ObjectStore;
use segd_core::node::NodeSettings;
use serde_json::{Value, json};
use std::future::pending;
use std::sync::Arc;

const HEARTBEAT_MS: u64 = 100;
/// The time that metad gives a node to report a new replica, or its complete copy after a seal.
pub const CATCH_UP_MS: u64 = 400;
/// A node refuses to delete a surplus copy if the order answers a heartbeat of this age.
pub const DELETE_ORDER_US: u64 = 150 * MS;
/// The most copies that one heartbeat lists.
pub const INVENTORY_COPIES: usize = 8;
/// The most orders to fetch a copy that metad lets wait on one node.
pub const QUEUED_REPAIRS: usize = 6;

/// The keys under `[limits]` that decide how soon a service gets past a failure.
const FAILURE_TIMEOUTS: [&str; 6] = [
    "heartbeat_ms",
    "ping_ms",
    "query_ms",
    "tail_silence_ms",
    "tail_stall_ms",
    "watch_idle_ms",
];

pub struct ProcState {
    /// Whether the process has started and not crashed. A paused process is up.
    pub up: bool,
    pub paused: bool,
    /// The number of times that the process has started.
    starts: u32,
    /// Each process has its own generator, so that removing one does not change the others' draws.
    pub rng: Rng,
}

impl ProcState {
    pub fn new(rng: Rng) -> Self {
        ProcState {
            up: false,
            paused: false,
            starts: 0,
            rng,
        }
    }

    /// Runs `action` after `delay_us`, unless this process, `who`, has restarted by then.
    pub fn unless_restarted(&self, who: Proc, delay_us: u64, action: fn(Proc)) {
        let starts = self.starts;
        after(delay_us, move || {
            if world(|world| world.proc(who).starts) == starts {
                action(who);
            }
        });
    }
}

/// Returns whether the process is up and not paused.
fn is_running(who: Proc) -> bool {
    world(|world| world.proc(who).up && !world.proc(who).paused)
}

/// Draws from the generator of process `who`.
pub fn draw<T>(who: Proc, draw: impl FnOnce(&mut Rng) -> T) -> T {
    world(|world| draw(&mut world.proc(who).rng))
}

/// Starts the process, unless it is up.
pub fn start(who: Proc) {
    if world(|world| std::mem::replace(&mut world.proc(who).up, true)) {
        return;
    }
    world(|world| {
        trace!(world, "start {who:?}");
        world.proc(who).starts += 1;
    });
    match who {
        Proc::Metad(n) => host::start(who, run_metad(n)),
        Proc::Segd(n) => host::start(who, run_segd(n)),
        Proc::Router(n) => host::start(who, run_router(n)),
        Proc::Client(n) if n >= plan().sizes.sdk_clients() => host::start(who, kafka::run(n)),
        Proc::Client(n) => host::start(who, clients::run(n)),
    }
}

/// Kills the process if it is up, and restarts it after `down_us`. Half of the crashes also cut the
/// power of its disk.
pub fn crash(who: Proc, down_us: u64) {
    if !world(|world| world.proc(who).up) {
        return;
    }
    host::crash(who);
    let power_cut = draw(who, |rng| rng.percent(50));
    host::each_disk(
        who,
        if power_cut {
            SimDisk::power_cut
        } else {
            SimDisk::kill
        },
    );
    world(|world| {
        trace!(world, "crash {who:?}, power cut: {power_cut}");
        world.on_crash(who);
        let state = world.proc(who);
        (state.up, state.paused) = (false, false);
        state.unless_restarted(who, down_us.max(1), start);
    });
    log().check_leader();
}

/// Crashes node `n`, which restarts with an empty disk after `down_us`.
pub fn replace_disk(n: u8, down_us: u64) {
    crash(Proc::Segd(n), down_us);
    host::wipe_disk(Proc::Segd(n));
    world(|world| {
        world.stats.disks_lost += 1;
        world.on_disk_swapped(n, Situation::BlankDisk);
    });
}

/// Freezes a running process for `for_us`. Its connections may time out meanwhile.
pub fn pause(who: Proc, for_us: u64) {
    if is_running(who) {
        host::pause(who);
        world(|world| {
            world.stats.pauses += 1;
            world.proc(who).paused = true;
            world.proc(who).unless_restarted(who, for_us, resume);
        });
        log().check_leader();
    }
}

/// Continues the process if it is paused.
pub fn resume(who: Proc) {
    if world(|world| std::mem::take(&mut world.proc(who).paused)) {
        world(|world| world.see_resume(who));
        host::resume(who);
    }
}

/// Returns the subdirectory `name` of node `n`'s data directory: `journal` or `segments`.
pub fn node_dir(n: u8, name: &str) -> SimDisk {
    seamlog_journal::sim::machine::dir(&host::data_dir(Proc::Segd(n)).join(name))
}

/// Creates metad's command log, which follows the simulated network and reports to the world.
pub fn new_log(plan: &Plan) -> SimLog {
    let connected = |a, b| {
        let a = Proc::Metad(a);
        let b = Proc::Metad(b);
        is_running(a) && is_running(b) && !host::is_cut(a, b) && !host::is_cut(b, a)
    };
    let rng = Rng::new(plan.seed, 5);
    SimLog::start(plan, rng, connected, |event| {
        world(|world| world.on_log_event(event))
    })
}

/// Returns the names and addresses of the first `count` processes of a kind.
pub fn peers(kind: fn(u8) -> Proc, count: u8) -> Vec<seamlog::Peer> {
    let peer = |who| seamlog::Peer {
        name: format!("{who:?}"),
        addr: host::addr(who).to_string(),
    };
    (0..count).map(kind).map(peer).collect()
}

/// Adds the settings that every service has to `settings`, and parses the result.
fn config<T: serde::de::DeserializeOwned>(who: Proc, mut settings: Value) -> T {
    settings["name"] = json!(format!("{who:?}"));
    settings["listen"] = json!(host::addr(who));
    settings["metrics_listen"] = json!(host::addr(who));
    settings["tls"] = json!(host::tls(who));
    if plan().default_timeouts {
        settings.as_object_mut().expect("a table").remove("timing");
        let limits = settings["limits"].as_object_mut().expect("a table");
        limits.retain(|name, _| !FAILURE_TIMEOUTS.contains(&name.as_str()));
    }
    serde_json::from_value(settings).expect("the settings are valid")
}

async fn run_metad(n: u8) {
    let who = Proc::Metad(n);
    let plan = plan();
    let members = (1..).zip(peers(Proc::Metad, plan.sizes.metads));
    let members = members.map(|(id, it)| json!({ "id": id, "name": it.name, "addr": it.addr }));
    let mut settings = json!({
        "id": n + 1,
        "data_dir": host::data_dir(who),
        "members": Vec::from_iter(members),
        "limits": { "watch_updates": plan.metad.retained },
        "timing": {
            "node_heartbeat_ms": HEARTBEAT_MS,
            "node_suspect_ms": 500,
            "session_grace_ms": 60,
            "ready_timeout_ms": 300,
            "recovery_patience_ms": 400,
            "tick_ms": 200,
            "propose_timeout_ms": 600,
            "uptime_commit_ms": 1_000,
            "journal_commit_ms": if plan.episodes.is_empty() { 1_000 } else { 300 },
        },
        "repair": {
            "catch_up_ms": CATCH_UP_MS,
            "away_ms": 400,
            "outage_ms": 1_000,
            "inventory_wait_ms": 600,
            "spare_ms": 300,
            "retry_ms": 30,
            "patience_ms": 1_000,
            "queued_repairs": QUEUED_REPAIRS,
            "reroll_ms": 500,
            "reservation_ms": 3_000,
            "rebalance_ms": if plan.rebalance { 1_500 } else { 0 },
        },
    });
    if let Some(bucket) = &plan.bucket {
        settings["bucket"] = json!({
            "backup_ms": bucket.backup_ms,
            "keep_ms": bucket.keep_ms,
            "merge_factor": bucket.merge_factor,
        });
    }
    if plan.has_rules {
        let mut rules = vec!["allow User:* write topic:*", "allow User:* read topic:*"];
        rules.extend(plan.kafka.map(|_| "allow User:* all group:*"));
        let has_drill = plan
            .kafka
            .is_some_and(|it| matches!(it.drill, Some(Drill::Transactions | Drill::Workers)));
        rules.extend(has_drill.then_some("allow User:* write transactional-id:*"));
        settings["access"] = json!({
            "admins": [format!("{:?}", Proc::Client(0))],
            "first_rules": rules,
        });
    }
    let clock = seamlog_transport::clock::Clock::new();
    world(|world| world.oracle.health.clocks.insert(n, clock));
    let metad = metad::Metad::start_on(config(who, settings), |state| log().join(n, state));
    let stopped = metad.await.expect("metad starts").run_until(pending());
    panic!("{who:?} stopped: {:?}", stopped.await);
}

async fn run_router(n: u8) {
    let who = Proc::Router(n);
    let plan = plan();
    let mut settings = json!({
        "zone": format!("rack-{}", n % 2 + 1),
        "metad": peers(Proc::Metad, plan.sizes.metads),
        "limits": {
            "append_deadline_ms": plan.load.append_patience_us / MS,
            "query_ms": if plan.episodes.is_empty() { 3_000 } else { 600 },
            "tail_stall_ms": 200,
            "tail_silence_ms": 500,
        },
    });
    if plan.kafka.is_some() {
        // A majority acks the group's log. It must not exceed the topic's ack quorum, by which the
        // plan limits its faults.
        let replicas = plan.topic.replicas.min(2 * plan.topic.ack_quorum - 1);
        settings["kafka"] =
            json!({ "listen": kafka::addr(who), "auth": "none", "replicas": replicas });
    }
    if let Some(members) = plan.members {
        settings["kafka"]["session_timeout_ms"] = json!(members.session_ms);
    }
    let router = router::Server::start(config(who, settings)).await;
    let _running = router.expect("the router starts");
    pending().await
}

/// Returns the settings of the node with index `n` under the current plan.
pub fn segd_config(n: u8) -> segd::SegdConfig {
    // Only episodes harm segment files, and other runs are faster without the search for that.
    let scrub_ms = if plan().episodes.is_empty() {
        2_000
    } else {
        500
    };
    let who = Proc::Segd(n);
    let mut settings = json!({
        "id": n + 1,
        "zone": format!("rack-{}", (n + 1) % 4),
        "data_dir": host::data_dir(who),
        "metad": peers(Proc::Metad, plan().sizes.metads),
        "limits": {
            "heartbeat_ms": HEARTBEAT_MS,
            "journal_file_bytes": 64 << 10,
            "cache_bytes": 2_000,
            "tail_chunk_bytes": 1_500,
            "sync_age_ms": 200,
            "sync_pause_ms": 20,
            "close_delay_ms": 20,
            "folder_check_ms": 300,
            "scrub_pause_ms": scrub_ms,
            "scrub_bytes_per_s": 1 << 30,
            "part_keep_ms": 500,
            "inventory_copies": INVENTORY_COPIES,
            "history_sync_ms": 1_000,
            "journal_retry_ms": 100,
            "repair_timeout_ms": 200,
            "repair_bytes_per_s": 128 << 10,
        },
    });
    for (name, value) in &plan().segd_limits {
        settings["limits"][name] = json!(value);
    }
    if let Some(bucket) = &plan().bucket {
        settings["bucket"] = json!({ "url": "file:///bucket", "timeout_ms": bucket.timeout_ms });
    }
    config(who, settings)
}

async fn run_segd(n: u8) {
    let who = Proc::Segd(n);
    let mut config = segd_config(n);
    config.without_journal = world(|world| std::mem::take(&mut world.node(n).without_journal));
    let is_restart = world(|world| world.stage == Stage::Faults && world.proc(who).starts > 1);
    if is_restart && draw(who, |rng| rng.percent(10)) {
        // The node crashes again while it recovers its journal.
        node_dir(n, "journal").fault_after(draw(who, |rng| rng.below(8)), DiskFault::Crash);
        let _opened =
            segd::control::data_dir::try_open(&config, segd::control::data_dir::BadJournal::Refuse);
        after(0, move || crash(who, 1));
        return pending().await;
    }
    let core = NodeSettings {
        report_retry_us: 150 * MS,
        report_later_us: 20 * MS,
        announce_retry_us: 150 * MS,
        ping_interval_us: 50 * MS,
        ask_retry_us: 50 * MS,
        begin_retry_us: 20 * MS,
        resend_us: 80 * MS,
        full_patience_us: 150 * MS,
        stall_patience_us: 300 * MS,
        idle_us: 100 * MS,
        catch_up_us: 200 * MS,
        delete_order_us: DELETE_ORDER_US,
        recent_bytes: 2_000,
        chunk_bytes: 1_000,
        ..config.limits.core()
    };
    let core = if plan().default_timeouts {
        NodeSettings::default()
    } else {
        core
    };
    let store: Arc<dyn ObjectStore> = Arc::new(SimStore { node: Some(n) });
    let started = segd::Server::start_with(config, core, Some(store)).await;
    let is_foreign = world(|world| world.node(n).has_foreign_disk);
    let mut server = match started {
        Ok(server) => server,
        Err(_) if is_foreign => {
            return world(|world| world.reached(Situation::OtherNodesDisk, true));
        }
        Err(error) => {
            let is_corrupted = world(|world| world.node(n).corrupted);
            assert!(is_corrupted, "R1: {who:?} refuses a good disk: {error:#}");
            return after(0, move || replace_disk(n, 1));
        }
    };
    if is_foreign {
        world(|world| world.see_stranger(n));
    }
    match server.refused().await {
        segd::Exit::Restart(_) => world(|world| world.reached(Situation::RestartsItself, true)),
        // After an injected disk error, an operator restarts the node.
        segd::Exit::Refused(why) => {
            assert!(why.contains("cannot write"), "metad refused {who:?}: {why}")
        }
    }
    after(0, move || crash(who, 1));
    pending().await
}
