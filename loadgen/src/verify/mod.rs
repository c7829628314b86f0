//! One run of `loadgen verify`. Clients record everything they send and receive across many rolls,
//! optionally under faults. At the end the run reads the whole topic, and `loadgen-history` checks
//! the history.

pub mod bucket;
mod clients;
mod compare;
pub mod faults;
pub mod groups;
pub mod leaks;
pub mod live;
pub mod logins;
mod outage;
mod poll;
mod produce;
mod read;
mod report;
pub mod transactions;

use crate::report::contract::{Environment, RunReport};
use crate::{commands::CommandError, progress, rolls::RollLog, target::Target};
use clients::{ClientContext, Clients};
use faults::{FaultInjector, FaultKind, FaultOutcome};
use loadgen_history::{FaultPeriod, Requirements};
use rand::{SeedableRng, rngs::SmallRng};
use std::sync::{Arc, atomic::Ordering};
use std::{fs::File, io::BufWriter, path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};

/// How often the run fetches metad's roll records, of which metad keeps only the latest.
const FETCH_PERIOD: Duration = Duration::from_secs(2);
/// How often it fetches them while it waits for more rolls.
const WAITING_FETCH_PERIOD: Duration = Duration::from_millis(200);
/// The run prints its progress once in this many fetches.
const FETCHES_PER_ANNOUNCEMENT: u64 = 5;
/// The load before each fault lasts a random time between this and twice this.
const BEFORE_FAULT_MS: u64 = 700;

/// The settings of one run.
#[derive(Clone, Debug)]
pub struct VerifySettings {
    /// The name of the topic to create.
    pub topic: String,
    pub topic_config: seamlog::unstable::TopicConfig,
    pub record_bytes: u64,
    /// Records a second, over all producers.
    pub rate_per_s: u64,
    pub producers: u32,
    /// How many of the producers use `impatient_deadline`. Their failed appends are not errors:
    /// they exist to cause indeterminate appends during faults.
    pub impatient: u32,
    /// The append deadline of the other producers.
    pub deadline: Duration,
    pub impatient_deadline: Duration,
    /// The number of consumers that follow the topic during the load.
    pub tails: u32,
    /// The minimum length of the load. It continues until the faults and required rolls are done.
    pub duration: Duration,
    /// The faults to inject, in order.
    pub faults: Vec<FaultKind>,
    /// How long a lasting fault, such as a paused process or a cut link, stays in place.
    pub pause: Duration,
    /// The time within which appends must succeed again during a lasting fault.
    pub takeover: Duration,
    /// The seed of the faults' random choices.
    pub seed: u64,
    /// The time limit for each wait: for a healthy cluster, for more rolls, and for readers.
    pub patience: Duration,
    /// The minimum counts and maximum delays for passing. The run replaces `faults_min` with the
    /// length of `faults`.
    pub required: Requirements,
    /// The file to write the whole history to, as JSON.
    pub history: Option<PathBuf>,
}

impl VerifySettings {
    /// Returns whether producer number `client` (from 1) has the short deadline.
    fn is_impatient(&self, client: u32) -> bool {
        client <= self.impatient
    }

    fn deadline_of(&self, client: u32) -> Duration {
        if self.is_impatient(client) {
            self.impatient_deadline
        } else {
            self.deadline
        }
    }
}

/// The local cluster into which a run injects its faults.
pub struct FaultTarget {
    pub client: seamlog::Client,
    /// Controls the cluster's processes, links and disks.
    pub lab: seam_lab::Lab,
    /// Whether a lasting fault stays beyond its `pause`, up to `takeover`, until a new record is
    /// acked. The fault then fails without such an ack.
    pub until_survived: bool,
}

/// Creates the topic, loads it, and checks the history. Injects faults only if `cluster` is given.
/// `machine` becomes the report's environment.
pub async fn run(
    target: &impl Target,
    settings: &VerifySettings,
    cluster: Option<FaultTarget>,
    machine: Environment,
) -> Result<RunReport, CommandError> {
    let clients = Clients::start(target, settings).await?;
    let run = Arc::clone(&clients.context);
    let load_end = Instant::now() + settings.duration;
    let load = async {
        let faults = inject_faults(&run, cluster).await;
        sleep_until(load_end).await;
        faults
    };
    let mut rolls = RollLog::default();
    let faults = tokio::select! {
        faults = load => faults,
        () = watch_rolls(&run, &mut rolls, load_end) => unreachable!("it never returns"),
    };
    // A slow machine needs longer for the required rolls.
    let give_up = Instant::now() + settings.patience;
    while (rolls.all().len() as u64) < settings.required.rolls_min && Instant::now() < give_up {
        try_fetch(&run, &mut rolls).await;
        sleep(WAITING_FETCH_PERIOD).await;
    }

    progress::announce("reading everything back and checking the history", None);
    let mut history = clients.finish().await;
    rolls.finish(target, &settings.topic).await?;
    let periods = faults.iter().map(|fault| FaultPeriod {
        kind: fault.kind.to_string(),
        from_us: fault.began_us,
        until_us: fault.healthy_us.unwrap_or(u64::MAX),
    });
    history.faults = periods.collect();
    if let Some(path) = &settings.history {
        let write = |file| Ok(serde_json::to_writer(BufWriter::new(file), &history)?);
        let written = File::create(path).and_then(write);
        written.map_err(CommandError::file(path))?;
    }
    let rolls = rolls.all();
    Ok(report::judge(&run, &history, &faults, &rolls, machine))
}

/// Injects the faults one after the other. Stops early if the cluster does not become healthy
/// again.
async fn inject_faults<T>(
    run: &ClientContext<T>,
    cluster: Option<FaultTarget>,
) -> Vec<FaultOutcome> {
    let settings = &run.settings;
    let mut all = Vec::new();
    let Some(cluster) = cluster else { return all };
    let injector = FaultInjector {
        client: cluster.client,
        lab: cluster.lab,
        topic: settings.topic.clone(),
        clock: run.clock,
        live: Arc::clone(&run.progress),
        timeout: settings.patience,
        hold: settings.pause,
        takeover: settings.takeover,
        until_survived: cluster.until_survived,
        random: SmallRng::seed_from_u64(settings.seed).into(),
    };
    live::wait_until(settings.patience, || run.progress.end() > 0).await;
    let count = settings.faults.len() as u64;
    for (done, &kind) in (0..).zip(&settings.faults) {
        // The random delay spreads the faults over the time between two rolls.
        let delay_ms = BEFORE_FAULT_MS + injector.draw() % BEFORE_FAULT_MS;
        sleep(Duration::from_millis(delay_ms)).await;
        let left_us = (run.clock.now_us() * (count - done)).checked_div(done);
        progress::announce(&format!("fault {} of {count}: {kind}", done + 1), left_us);
        let outcome = injector.inject(kind).await;
        let still_broken = !outcome.failures.is_empty() && outcome.healthy_us.is_none();
        all.push(outcome);
        if still_broken {
            break;
        }
    }
    all
}

/// Fetches the rolls and prints the progress, until the future is dropped.
async fn watch_rolls(run: &ClientContext<impl Target>, rolls: &mut RollLog, load_end: Instant) {
    for fetch in 0..u64::MAX {
        try_fetch(run, rolls).await;
        if fetch % FETCHES_PER_ANNOUNCEMENT == 0 {
            let acked = run.progress.acked.load(Ordering::Relaxed);
            let activity = format!("under load: {acked} acked, {} rolls", rolls.all().len());
            let left_us = (load_end - Instant::now()).as_micros() as u64;
            progress::announce(&activity, run.settings.faults.is_empty().then_some(left_us));
        }
        sleep(FETCH_PERIOD).await;
    }
}

async fn try_fetch(run: &ClientContext<impl Target>, rolls: &mut RollLog) {
    if let Err(error) = rolls.fetch(&run.target, &run.settings.topic).await {
        tracing::debug!(%error, "fetching the rolls failed and will be retried");
    }
}
