//! Runs many seeds on several threads and collects their counters and failures.

use crate::world::coverage::{Coverage, Situation};
use crate::world::plan::{FaultMode, Plan};
use crate::world::stats::Stats;
use crate::world::trace::TraceMode;
use crate::world::{self, Outcome};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Mutex;
use std::time::Instant;

/// A run that violated a rule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Violation {
    pub seed: u64,
    /// The location and message of the failed assertion.
    pub what: String,
}

/// Runs a plan to its end or to the first violation.
pub fn run_plan(plan: Plan, trace: TraceMode) -> Result<Outcome, Violation> {
    let seed = plan.seed;
    let outcome = crate::host::run(&plan, || world::run(plan.clone(), trace));
    outcome.map_err(|what| Violation { seed, what })
}

/// The totals of a campaign.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The number of seeds that ran, including failed ones.
    pub seeds: u64,
    /// The summed counters of the seeds that passed.
    pub stats: Stats,
    /// For each situation, the number of seeds that reached it.
    pub in_seeds: Coverage,
    pub violations: Vec<Violation>,
}

/// A range of seeds to run. A campaign that stops early finishes the seeds that it has started, so
/// the seeds that ran are always consecutive.
pub struct Campaign {
    pub seeds: Range<u64>,
    pub faults: FaultMode,
    /// The number of threads.
    pub jobs: usize,
    /// No seed starts after this number of seeds has failed.
    pub max_violations: usize,
    /// No seed starts after this time.
    pub deadline: Option<Instant>,
}

impl Campaign {
    /// Returns a campaign on two threads that stops at the first violation.
    pub fn new(seeds: Range<u64>, faults: FaultMode) -> Self {
        Campaign {
            seeds,
            faults,
            jobs: 2,
            max_violations: 1,
            deadline: None,
        }
    }

    /// Runs the seeds. Calls `progress` after each, with the seed and the totals so far.
    pub fn run(&self, progress: impl Fn(u64, &Summary) + Sync) -> Summary {
        let shared = Mutex::new((self.seeds.clone(), Summary::default()));
        let lock = || shared.lock().expect("no thread panics with the lock");
        let next_seed = || {
            let (seeds, summary) = &mut *lock();
            let stop = summary.violations.len() >= self.max_violations.max(1)
                || self.deadline.is_some_and(|at| Instant::now() >= at);
            if stop { None } else { seeds.next() }
        };
        let work = || {
            while let Some(seed) = next_seed() {
                let outcome = run_plan(Plan::draw(seed, self.faults), TraceMode::Off);
                let (_, summary) = &mut *lock();
                summary.seeds += 1;
                match outcome {
                    Ok(outcome) => {
                        summary.stats.add(&outcome.stats);
                        summary.in_seeds.add(&outcome.stats.reached.capped_at_one());
                    }
                    Err(violation) => summary.violations.push(violation),
                }
                progress(seed, summary);
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..self.jobs.max(1) {
                scope.spawn(work);
            }
        });
        let mut summary = std::mem::take(&mut lock().1);
        summary.violations.sort_by_key(|violation| violation.seed);
        summary
    }
}

impl Summary {
    pub fn add(&mut self, other: Summary) {
        self.seeds += other.seeds;
        self.stats.add(&other.stats);
        self.in_seeds.add(&other.in_seeds);
        self.violations.extend(other.violations);
    }

    /// Names the events and situations that a campaign in `mode` must cover and this one did not.
    pub fn missing_coverage(&self, mode: FaultMode) -> Vec<&'static str> {
        let stats = &self.stats;
        let mut required = vec![
            ("acks", stats.acks),
            ("deliveries", stats.deliveries),
            ("planned rolls", stats.rolls - stats.unplanned_rolls),
            ("boundaries behind a gate", stats.gates_opened),
            ("trims", stats.trims),
            ("trimmed replicas deleted", stats.trimmed_replicas),
        ];
        if mode == FaultMode::Transactions {
            required = vec![("crashes", stats.crashes), ("pauses", stats.pauses)];
        } else if mode != FaultMode::None {
            required.extend([
                ("reclaimed candidates", stats.reclaimed),
                ("crashes", stats.crashes),
                ("pauses", stats.pauses),
                ("lost metad leaders", stats.leaders_lost),
                ("lost disks", stats.disks_lost),
                ("recoveries", stats.recoveries_started),
                ("unplanned rolls", stats.unplanned_rolls),
                ("duplicates answered", stats.duplicates),
                ("writes refused by a fence", stats.writes_fenced),
                ("switches with no successor ready", stats.switches_not_ready),
            ]);
        }
        required.retain(|(_, count)| *count == 0);
        let situations = stats.reached.missing(mode).map(Situation::description);
        let events = required.into_iter().map(|(name, _)| name);
        events.chain(situations).collect()
    }
}
