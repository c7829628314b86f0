//! Runs one plan: starts the cluster, injects the faults, and lets `loadgen verify` load and check
//! it.

use crate::libc_hooks;
use crate::members::{self, HostOrder};
use crate::plan::{Fault, LOAD, MemberChange, Plan, TimedFault};
use crate::process::{ADDED, ALL, CLIENT, Pki, Process};
use loadgen::cluster::{ClusterTarget, ProducerArgs};
use loadgen::report::contract::{Environment, RunReport};
use loadgen::verify::{self, VerifySettings};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use seamlog_journal::sim::{self as disks, SimDisk};
use seamlog_transport::net::simulated::{Luck, set_luck};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::future::pending;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use turmoil::Sim;

/// A run that exceeds this simulated time fails as stuck.
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// Enough stack for the futures of ten programs, even in a debug build.
const STACK_BYTES: usize = 32 << 20;

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    /// The processes that exited on their own, with their errors.
    static EXITS: RefCell<Vec<(Process, String)>> = const { RefCell::new(Vec::new()) };
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub plan: Plan,
    /// A description of each failed check, panic or unexpected exit. Empty if the run passed.
    pub violations: Vec<String>,
    pub records_acked: u64,
    pub rolls: u64,
    /// The rolls in which a recovery ended the old segment.
    pub rolls_by_recovery: u64,
    pub simulated_ms: u64,
    /// A checksum of the load's report, to test that runs repeat. 0 if the load did not finish.
    pub digest: u32,
}

/// Installs a hook that turns panics in simulated processes into violations. Call it once, before
/// [`run`].
pub fn watch_panics() {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
        previous(panic);
    }));
}

/// Runs a plan on a new thread and waits for it. Call it only once in a process: libraries keep
/// global random state, so a second run would not be repeatable.
pub fn run(plan: &Plan) -> Outcome {
    // Create the folder before the simulation starts. With simulated randomness, parallel runs pick
    // the same name. A run that must pick another draws more random numbers, and so takes another
    // course than its seed did before.
    let certificates = tempfile::tempdir().expect("the real machine has room for certificates");
    let plan = plan.clone();
    let pki_dir = certificates.path().join("pki");
    let thread = std::thread::Builder::new()
        .name(format!("seed-{}", plan.seed))
        .stack_size(STACK_BYTES);
    let run = thread.spawn(move || simulate(plan, &pki_dir));
    let outcome = run.expect("cannot start a thread").join();
    outcome.expect("the simulator itself panicked")
}

fn simulate(plan: Plan, pki_dir: &Path) -> Outcome {
    libc_hooks::simulate(plan.seed);
    let pki = Pki::create(pki_dir).expect("certificates can be issued");
    seed_network_and_disks(&plan);
    let mut sim = turmoil::Builder::new()
        .rng_seed(plan.seed)
        .simulation_duration(TIME_LIMIT)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(plan.hop_max_ms))
        .tcp_capacity(4096)
        .udp_capacity(4096)
        .build();
    let added = plan.changes.contains(&MemberChange::Add).then_some(ADDED);
    for process in ALL.into_iter().chain(added) {
        let pki = pki.clone();
        sim.host(process.ip(), move || {
            let pki = pki.clone();
            async move {
                let error = process.run(pki).await.expect_err("it runs until it fails");
                EXITS.with_borrow_mut(|ends| ends.push((process, format!("{error:#}"))));
                pending().await
            }
        });
    }
    let config = pki.client();
    let changes = plan.changes.clone();
    sim.client(members::OPERATOR, async move {
        Ok(members::operate(config, changes).await?)
    });
    let result = Rc::new(RefCell::new(None));
    let slot = Rc::clone(&result);
    let settings = settings(&plan);
    sim.client(CLIENT, async move {
        *slot.borrow_mut() = Some(load(&pki, &settings).await?);
        Ok(())
    });
    let ended = step_to_end(&mut sim, &plan.faults);
    let simulated_ms = sim.elapsed().as_millis() as u64;
    seamlog_work::simulated::crash(|| drop(sim));
    let panics = PANICS.take().into_iter();
    let mut violations: Vec<_> = panics.map(|panic| format!("panic: {panic}")).collect();
    violations.extend(ended.err());
    let exits = EXITS.take().into_iter();
    let unexpected = exits.filter(|(process, _)| !plan.may_exit(*process));
    violations.extend(unexpected.map(|(process, why)| format!("{process} exited: {why}")));
    let report = result.take();
    judge(plan, report, violations, simulated_ms)
}

/// Steps the simulation, beginning and ending faults on time, until the client finishes.
fn step_to_end(sim: &mut Sim<'_>, faults: &[TimedFault]) -> Result<(), String> {
    let mut begun = vec![false; faults.len()];
    let mut ended = vec![false; faults.len()];
    let mut image = None;
    loop {
        let now = sim.elapsed();
        libc_hooks::set_elapsed(now);
        for (at, planned) in faults.iter().enumerate() {
            let passed = |ms: u64| now >= Duration::from_millis(ms);
            if passed(planned.from_ms) && !std::mem::replace(&mut begun[at], true) {
                begin(sim, planned.fault);
            }
            if passed(planned.until_ms) && !std::mem::replace(&mut ended[at], true) {
                end(sim, planned.fault);
            }
        }
        for (victim, order) in members::take_orders() {
            match order {
                HostOrder::Kill => kill(sim, victim, true),
                HostOrder::Wipe => {
                    kill(sim, victim, true);
                    disks::machine::remove_below(&victim.data_dir());
                }
                HostOrder::CutJournal => {
                    kill(sim, victim, true);
                    let journal = disks::machine::dir(&victim.data_dir().join("journal"));
                    let newest = journal.journal_files().pop().expect("the member has voted");
                    journal.tamper(&newest, disks::Tampering::CutTo(0));
                }
                HostOrder::TakeImage => {
                    kill(sim, victim, true);
                    image = Some(disks::machine::Image::of(&victim.data_dir()));
                }
                HostOrder::RestoreImage => {
                    kill(sim, victim, true);
                    let image = image.take().expect("the operator has taken one");
                    image.restore(&victim.data_dir());
                }
                HostOrder::Start => restart(sim, victim),
            }
        }
        match sim.step() {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => return Err(format!("after {now:?}: {error}")),
        }
    }
}

fn begin(sim: &mut Sim<'_>, fault: Fault) {
    tracing::info!(?fault, "begins");
    match fault {
        Fault::Kill { victim, power } => kill(sim, victim, power),
        Fault::Blackout => ALL.into_iter().for_each(|victim| kill(sim, victim, true)),
        Fault::Disk {
            victim,
            after,
            full,
        } => {
            let fault = if full {
                disks::Fault::NoSpace
            } else {
                disks::Fault::Eio
            };
            disks::machine::each_below(&victim.data_dir(), |disk| disk.fault_after(after, fault));
        }
        Fault::Cut { from, to, one_way } if one_way => sim.partition_oneway(from.ip(), to.ip()),
        Fault::Cut { from, to, .. } => sim.partition(from.ip(), to.ip()),
    }
}

fn end(sim: &mut Sim<'_>, fault: Fault) {
    tracing::info!(?fault, "ends");
    match fault {
        Fault::Kill { victim, .. } => restart(sim, victim),
        // Restart the process whether or not it noticed the fault. The restart repairs the disk.
        Fault::Disk { victim, .. } => {
            kill(sim, victim, false);
            restart(sim, victim);
        }
        Fault::Blackout => ALL.into_iter().for_each(|victim| restart(sim, victim)),
        Fault::Cut { from, to, one_way } if one_way => sim.repair_oneway(from.ip(), to.ip()),
        Fault::Cut { from, to, .. } => sim.repair(from.ip(), to.ip()),
    }
}

fn kill(sim: &mut Sim<'_>, victim: Process, power: bool) {
    seamlog_work::simulated::crash(|| sim.crash(victim.ip()));
    let end = if power {
        SimDisk::power_cut
    } else {
        SimDisk::kill
    };
    disks::machine::each_below(&victim.data_dir(), end);
}

/// Restarts `victim`, unless the end of an overlapping fault already has.
fn restart(sim: &mut Sim<'_>, victim: Process) {
    if !sim.is_host_running(victim.ip()) {
        seamlog_work::simulated::crash(|| sim.bounce(victim.ip()));
    }
}

fn seed_network_and_disks(plan: &Plan) {
    let lost = plan.lost;
    let doubled = plan.doubled;
    let disk_max = plan.disk_max_ms * 1_000;
    let mut rng = StdRng::seed_from_u64(plan.seed ^ 1);
    set_luck(move || match rng.random::<f64>() {
        drawn if drawn < lost => Luck::Lost,
        drawn if drawn < lost + doubled => Luck::Doubled,
        _ => Luck::Sent,
    });
    let mut rng = StdRng::seed_from_u64(plan.seed ^ 2);
    seamlog_work::simulated::set_delay(move |_| {
        let latency = Duration::from_micros(rng.random_range(0..=disk_max));
        (!latency.is_zero()).then(|| Box::pin(tokio::time::sleep(latency)) as _)
    });
}

fn settings(plan: &Plan) -> VerifySettings {
    VerifySettings {
        topic: "seeds".to_owned(),
        topic_config: seamlog::unstable::TopicConfig {
            anticipation: plan.anticipation.parse().expect("a known mode"),
            segment_bytes: 64 << 10,
            ..Default::default()
        },
        record_bytes: 512,
        rate_per_s: 200,
        producers: 2,
        impatient: 1,
        deadline: Duration::from_secs(120),
        impatient_deadline: Duration::from_millis(400),
        tails: 2,
        duration: LOAD,
        faults: Vec::new(),
        pause: Duration::ZERO,
        takeover: Duration::ZERO,
        patience: Duration::from_secs(60),
        required: loadgen_history::Requirements {
            acks_min: 100,
            rolls_min: 3,
            crossings_min: 3,
            ..Default::default()
        },
        history: None,
        seed: plan.seed,
    }
}

async fn load(pki: &Pki, settings: &VerifySettings) -> anyhow::Result<RunReport> {
    let client = seamlog::Client::new(pki.client())?;
    let producer = ProducerArgs {
        linger: Duration::from_millis(1),
        in_flight: 8,
        deadline: settings.deadline,
    };
    let target = ClusterTarget::new(client, producer);
    // The cluster has only just been started.
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(verify::run(&target, settings, None, Environment::default()).await?)
}

fn judge(
    plan: Plan,
    report: Option<RunReport>,
    mut violations: Vec<String>,
    simulated_ms: u64,
) -> Outcome {
    let mut outcome = Outcome {
        plan,
        violations: Vec::new(),
        records_acked: 0,
        rolls: 0,
        rolls_by_recovery: 0,
        simulated_ms,
        digest: 0,
    };
    match report
        .as_ref()
        .and_then(|report| Some((report, report.verify.as_ref()?)))
    {
        None => violations.push("the load did not finish".to_owned()),
        Some((report, found)) => {
            let broken = report.claims.iter().filter(|claim| !claim.holds);
            violations.extend(broken.map(|claim| format!("{}: {}", claim.name, claim.evidence)));
            violations.extend(
                found
                    .violations_in_words
                    .iter()
                    .chain(&found.errors)
                    .cloned(),
            );
            outcome.records_acked = found.records_acked;
            outcome.rolls = found.rolls;
            outcome.rolls_by_recovery = found.rolls_by_recovery;
            outcome.digest = crc32c::crc32c(&serde_json::to_vec(report).expect("a report is JSON"));
        }
    }
    outcome.violations = violations;
    outcome
}
