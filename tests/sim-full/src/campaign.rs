//! Runs many seeds, each in its own process, so that a failing seed also fails when replayed alone.

use crate::run::Outcome;
use anyhow::{Context, Result, ensure};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

/// A campaign of at least this many seeds must see a fault, a roll and a recovery.
const COVERAGE_SEEDS: usize = 100;

/// The options of `sim-full run`.
#[derive(Clone, Debug, clap::Args)]
pub struct Campaign {
    /// The number of seeds to run.
    #[arg(long, value_name = "N", default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    from: u64,
    /// The number of seeds to run in parallel.
    #[arg(long, value_name = "N", default_value_t = 2)]
    jobs: u64,
    /// Stop after the first seed that violates a check.
    #[arg(long)]
    stop: bool,
    /// Switch on a known bug, to see that the checks catch it.
    #[arg(long, value_name = "NAME")]
    trap: Option<String>,
}

/// Runs the seeds, prints the violations and a summary, and returns whether all seeds passed. Fails
/// if a seed's process gives no result, or if a large campaign saw no fault, roll or recovery.
pub fn run(campaign: &Campaign) -> Result<bool> {
    let next = AtomicU64::new(campaign.from);
    let stopped = AtomicBool::new(false);
    let end = campaign.from.saturating_add(campaign.seeds);
    let began = Instant::now();
    let work = || -> Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end || stopped.load(Ordering::Relaxed) {
                return Ok(outcomes);
            }
            let outcome = replay(seed, campaign.trap.as_deref())?;
            if !outcome.violations.is_empty() {
                print_violations(&outcome);
                stopped.fetch_or(campaign.stop, Ordering::Relaxed);
            }
            outcomes.push(outcome);
        }
    };
    let outcomes = std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..campaign.jobs.max(1)).map(|_| scope.spawn(work)));
        let joined = workers
            .into_iter()
            .map(|worker| worker.join().expect("no panic"));
        joined.collect::<Result<Vec<_>>>()
    })?
    .concat();
    let sum = |count: fn(&Outcome) -> u64| outcomes.iter().map(count).sum::<u64>();
    let seeds = outcomes.len();
    let faults = sum(|run| run.plan.faults.len() as u64);
    let rolls = sum(|run| run.rolls);
    let recoveries = sum(|run| run.rolls_by_recovery);
    let failed = sum(|run| u64::from(!run.violations.is_empty()));
    println!(
        "{seeds} seeds, {faults} faults, {} acks, {rolls} rolls and {recoveries} recoveries \
         in {} simulated and {:.0} real seconds; {failed} seeds failed",
        sum(|run| run.records_acked),
        sum(|run| run.simulated_ms) / 1000,
        began.elapsed().as_secs_f64(),
    );
    ensure!(
        seeds < COVERAGE_SEEDS || ![faults, rolls, recoveries].contains(&0),
        "a campaign without faults, rolls or recoveries proves nothing"
    );
    Ok(failed == 0)
}

fn replay(seed: u64, trap: Option<&str>) -> Result<Outcome> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["replay", &seed.to_string()])
        .stderr(Stdio::null())
        .env_remove("RUST_LOG");
    if let Some(trap) = trap {
        command.args(["--trap", trap]);
    }
    let output = command
        .output()
        .with_context(|| format!("cannot run seed {seed}"))?;
    ensure!(
        !output.stdout.is_empty(),
        "seed {seed} exited without a result ({}): see `sim-full replay {seed}`",
        output.status
    );
    serde_json::from_slice(&output.stdout)
        .with_context(|| format!("cannot parse the result of seed {seed}"))
}

fn print_violations(outcome: &Outcome) {
    let seed = outcome.plan.seed;
    let count = outcome.violations.len();
    println!("seed {seed}: {count} violations (sim-full replay {seed})");
    for violation in outcome.violations.iter().take(5) {
        println!("    {violation}");
    }
}
