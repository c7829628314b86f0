//! `sim traps`: switches on each known bug in turn and requires that the checks catch it.
//!
//! The cheapest check goes first: a scenario saved for the trap in `tests/sim/bugbase`, then the
//! model checker, then an ordinary campaign. A bug that all three miss shows a hole in the checks.

use crate::campaign::Campaign;
use crate::scenario::{Scenario, rule_of};
use crate::world::plan::FaultMode;
use anyhow::{Context, Result, ensure};
use model::{LIVE, SmallModel, TRAP_BOUND, TrapCase, Until};
use seamlog_wire::traps::{self, Trap};
use serde::Serialize;
use std::path::Path;
use std::time::Instant;

/// Only a run with a bucket reaches these traps, so their campaign has one in every seed.
const BUCKET_TRAPS: [Trap; 11] = [
    Trap::GcTakesUnnamed,
    Trap::GcBeforeBackup,
    Trap::NoReadBack,
    Trap::UploaderChecksItself,
    Trap::StaleReading,
    Trap::FreeBeforeBackup,
    Trap::TimeoutIsCorruption,
    Trap::SwapBeforeUpload,
    Trap::MergeErases,
    Trap::MergeAgesByOldest,
    Trap::MergeIgnoresSpan,
];

/// Likewise for the members whose ranges routers assign.
const MEMBER_TRAPS: [Trap; 7] = [
    Trap::RevocationReleases,
    Trap::LateEvictionCounts,
    Trap::LeaseFromMemory,
    Trap::PendingRangeAcquired,
    Trap::FormerOwnerCommits,
    Trap::LaggingRouterRefuses,
    Trap::TakeoverEvicts,
];

/// The options of `sim traps`.
#[derive(Clone, Debug, clap::Args)]
pub struct TrapArgs {
    /// The traps to try [default: all].
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
    /// The most seeds to run for each trap.
    #[arg(long, default_value_t = 5_000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Which faults the seeds draw.
    #[arg(long, value_enum, default_value_t = FaultMode::All)]
    faults: FaultMode,
    /// The number of threads.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Use only random seeds, without saved scenarios or the model checker.
    #[arg(long)]
    campaign_only: bool,
    /// Print JSON instead of a Markdown table.
    #[arg(long)]
    json: bool,
    /// List the traps and exit.
    #[arg(long)]
    list: bool,
}

/// The check that caught a trap.
#[derive(Serialize)]
#[serde(rename_all = "lowercase", tag = "by")]
enum CaughtBy {
    /// The scenario saved for this trap failed.
    Scenario,
    /// `seed` was the lowest seed to fail. `seeds` counts the seeds up to and including it.
    Campaign { seeds: u64, seed: u64 },
    /// The model failed in configuration `config` after generating `states` states.
    Model { config: &'static str, states: usize },
    /// No check failed. `seeds` is the number of seeds that ran.
    Nobody { seeds: u64 },
}

/// The result for one trap.
#[derive(Serialize)]
struct TrapResult {
    name: &'static str,
    /// A description of the bug.
    what: &'static str,
    caught: CaughtBy,
    /// The violated rule, or the location of the panic. Empty if the trap was not caught.
    breaks: String,
    /// The message of the failed assertion. Empty if none failed.
    #[serde(rename = "said")]
    message: String,
    /// The wall-clock time of the search.
    seconds: f64,
}

impl TrapResult {
    fn table_row(&self) -> String {
        let check = match &self.caught {
            CaughtBy::Scenario => "saved scenario".to_owned(),
            CaughtBy::Campaign { seeds: 1, .. } => "campaign, 1 seed".to_owned(),
            CaughtBy::Campaign { seeds, .. } => format!("campaign, {seeds} seeds"),
            CaughtBy::Model { config, states } => format!("model ({config}), {states} states"),
            CaughtBy::Nobody { seeds } => format!("NOT CAUGHT in {seeds} seeds"),
        };
        let cells = [self.name, self.what, &check, &self.breaks];
        format!("| {} |", cells.join(" | "))
    }
}

/// Tries the selected traps and prints the results. Fails if a trap is not caught.
pub fn run(args: &TrapArgs) -> Result<()> {
    if args.list {
        for trap in Trap::ALL {
            println!("{:<26} {}", trap.name(), trap.description());
        }
        return Ok(());
    }
    let selected: Result<Vec<Trap>> = match &args.only[..] {
        // These traps let a Raft member vote, so `tests/sim-full` catches them.
        [] => Ok(Trap::ALL
            .iter()
            .copied()
            .filter(|trap| !matches!(trap, Trap::BlankMemberVotes | Trap::LostJournalEndUnnoticed))
            .collect()),
        names => names.iter().map(|name| named(name)).collect(),
    };
    let (mut results, mut missed) = (Vec::new(), Vec::new());
    for trap in selected? {
        let result = try_to_catch(trap, args);
        eprintln!("{}", result.table_row());
        if let CaughtBy::Nobody { .. } = result.caught {
            missed.push(trap.name());
        }
        results.push(result);
    }
    traps::activate(Trap::None);
    if args.json {
        println!("{}", serde_json::to_string_pretty(&results)?);
    } else {
        println!("| trap | bug | caught by | violated rule |\n| --- | --- | --- | --- |");
        for result in &results {
            println!("{}", result.table_row());
        }
    }
    ensure!(missed.is_empty(), "not caught: {}", missed.join(", "));
    Ok(())
}

/// Looks a trap up by any of its command-line names, ignoring case.
pub fn named(name: &str) -> Result<Trap> {
    let matches = |trap: &Trap| trap.names().iter().any(|n| n.eq_ignore_ascii_case(name));
    let trap = Trap::ALL.iter().copied().find(matches);
    trap.with_context(|| format!("unknown trap {name:?}: see `sim traps --list`"))
}

fn try_to_catch(trap: Trap, args: &TrapArgs) -> TrapResult {
    let began = Instant::now();
    traps::activate(trap);
    let result = |caught, breaks, message| TrapResult {
        name: trap.name(),
        what: trap.description(),
        caught,
        breaks,
        message,
        seconds: began.elapsed().as_secs_f64(),
    };
    let bugbase = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugbase");
    if !args.campaign_only
        && let Ok(saved) = Scenario::read(&bugbase.join(format!("trap-{}.json", trap.name())))
        && let Some(violation) = saved.find_violation()
    {
        return result(CaughtBy::Scenario, rule_of(&violation.what), violation.what);
    }
    if let Some(case) = TrapCase::of(trap).filter(|_| !args.campaign_only) {
        let config = case.config.name;
        let caught = |states| CaughtBy::Model { config, states };
        if case.breaks_liveness() {
            let liveness = model::check_liveness(case.config, trap, case.config.bound);
            if !liveness.holds() {
                return result(caught(liveness.edges), LIVE.to_owned(), String::new());
            }
        } else {
            let report = model::check(case.config, trap, Until::AnyFailed(TRAP_BOUND), args.jobs);
            if let Some(failure) = report.failures.into_iter().next() {
                let message = failure.assertion;
                let breaks = message.as_deref().map_or(failure.property.into(), rule_of);
                return result(caught(report.states), breaks, message.unwrap_or_default());
            }
        }
    }
    if let Some(model) = SmallModel::catching(trap).filter(|_| !args.campaign_only)
        && let model::SmallReport {
            states,
            failure: Some(message),
        } = (model.check)(0)
    {
        let config = model.name;
        return result(
            CaughtBy::Model { config, states },
            rule_of(&message),
            message,
        );
    }
    let mut campaign = Campaign::new(args.from..args.from + args.seeds, args.faults);
    campaign.jobs = args.jobs;
    if BUCKET_TRAPS.contains(&trap) {
        campaign.faults = FaultMode::Bucket;
    } else if MEMBER_TRAPS.contains(&trap) {
        campaign.faults = FaultMode::Members;
    }
    let summary = campaign.run(|_, _| ());
    if let Some(violation) = summary.violations.first() {
        let seeds = violation.seed - args.from + 1;
        let seed = violation.seed;
        let caught = CaughtBy::Campaign { seeds, seed };
        return result(caught, rule_of(&violation.what), violation.what.clone());
    }
    let seeds = summary.seeds;
    result(CaughtBy::Nobody { seeds }, String::new(), String::new())
}
