//! The `sim` command: runs campaigns of seeds, replays and shrinks failures, and checks the model.

use anyhow::{Context, Result, bail};
use clap::{Args, Parser};
use sim::campaign::{self, Campaign};
use sim::report::{self, CampaignReport};
use sim::scenario::{Scenario, rule_of};
use sim::world::plan::{FaultMode, Plan};
use sim::world::trace::TraceMode;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Simulates whole clusters of the shipped programs. Each seed is one repeatable run.
#[derive(Parser)]
#[command(name = "sim")]
enum Command {
    /// Run many seeds. Fails if a seed violates a rule, or if 1,000 seeds or more miss a required
    /// situation.
    Run(RunArgs),
    /// Add up the reports of a campaign that ran in parts.
    Sum {
        /// Files with the output of `sim run --json`.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Print the sum as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Reduce a failing run to fewer faults, processes and batches, and save it as a scenario.
    Shrink {
        /// A seed, or the path of a scenario file.
        source: String,
        #[command(flatten)]
        setup: Setup,
        /// The scenario file to write.
        #[arg(long)]
        out: PathBuf,
    },
    /// Switch on each known bug in turn. Fails if no check catches one.
    Traps(sim::traps::TrapArgs),
    /// Check rolls, healing, the bucket, transactions and groups in every order of their steps.
    Model(sim::check_model::ModelArgs),
    /// Run one seed or one saved scenario.
    Replay(ReplayArgs),
}

/// The options that `run`, `replay` and `shrink` share.
#[derive(Args)]
struct Setup {
    /// The faults that seeds may draw.
    #[arg(long, value_enum, default_value = "all")]
    faults: FaultMode,
    /// Switch on a known bug (see `sim traps --list`).
    #[arg(long)]
    trap: Option<String>,
}

#[derive(Args)]
struct RunArgs {
    /// The number of seeds.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The number of threads.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    #[command(flatten)]
    setup: Setup,
    /// Start no more seeds after this number of seeds has failed.
    #[arg(long, default_value_t = 1)]
    stop_after: usize,
    /// Start no more seeds after this number of minutes.
    #[arg(long)]
    minutes: Option<u64>,
    /// Print the report as JSON. Progress goes to standard error.
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
struct ReplayArgs {
    /// A seed, or the path of a scenario file.
    source: String,
    #[command(flatten)]
    setup: Setup,
    /// Print a line for each event.
    #[arg(long)]
    trace: bool,
    /// Print the hash of the trace instead of the counters.
    #[arg(long)]
    trace_hash: bool,
    /// Print the plan before running it.
    #[arg(long)]
    plan: bool,
}

fn main() -> Result<()> {
    match Command::parse() {
        Command::Run(args) => run(&args),
        Command::Sum { files, json } => print_and_judge(&CampaignReport::sum(&files)?, json),
        Command::Model(args) => sim::check_model::run(args),
        Command::Traps(args) => sim::traps::run(&args),
        Command::Replay(args) => replay(&args),
        Command::Shrink { source, setup, out } => shrink(&source, setup, &out),
    }
}

impl Setup {
    fn activate_trap(&self) -> Result<()> {
        if let Some(name) = &self.trap {
            seamlog_wire::traps::activate(sim::traps::named(name)?);
        }
        Ok(())
    }

    /// Draws the plan if `source` is a number, and reads it from that file otherwise.
    fn plan(&self, source: &str) -> Result<Plan> {
        match source.parse() {
            Ok(seed) => Ok(Plan::draw(seed, self.faults)),
            Err(_) => Ok(Scenario::read(Path::new(source))?.plan),
        }
    }
}

fn run(args: &RunArgs) -> Result<()> {
    args.setup.activate_trap()?;
    let began = Instant::now();
    let commit = report::commit();
    let faults = args.setup.faults;
    let campaign = Campaign {
        seeds: args.from..args.from + args.seeds,
        faults,
        jobs: args.jobs,
        max_violations: args.stop_after,
        deadline: args.minutes.map(|n| began + Duration::from_secs(60 * n)),
    };
    let flag = match faults {
        FaultMode::None => " --faults none",
        FaultMode::All => "",
        FaultMode::Kafka => " --faults kafka",
        FaultMode::Transactions => " --faults transactions",
        FaultMode::Bucket => " --faults bucket",
        FaultMode::Members => " --faults members",
    };
    let summary = campaign.run(|seed, summary| {
        if let Some(violation) = summary.violations.last().filter(|last| last.seed == seed) {
            eprintln!("seed {seed}: {}", violation.what);
            eprintln!("  replay with: sim replay {seed}{flag} --trace");
            eprintln!("  shrink with: sim shrink {seed}{flag} --out tests/sim/bugbase/NAME.json");
        }
        let done = summary.seeds;
        if done.is_multiple_of(1_000) {
            let rate = done as f64 * 60.0 / began.elapsed().as_secs_f64();
            eprintln!("{done} of {} seeds, {rate:.0} a minute", args.seeds);
        }
    });
    let report = CampaignReport {
        commit,
        faults,
        from: vec![args.from],
        seconds: began.elapsed().as_secs_f64(),
        summary,
    };
    print_and_judge(&report, args.json)
}

fn print_and_judge(report: &CampaignReport, json: bool) -> Result<()> {
    if json {
        println!("{}", serde_json::to_string_pretty(report)?)
    } else {
        println!("{report}")
    }
    report.verdict()
}

fn replay(args: &ReplayArgs) -> Result<()> {
    args.setup.activate_trap()?;
    let plan = args.setup.plan(&args.source)?;
    if args.plan {
        println!("{plan:#?}");
    }
    let mode = match (args.trace, args.trace_hash) {
        (true, _) => TraceMode::Print,
        (false, true) => TraceMode::Hash,
        (false, false) => TraceMode::Off,
    };
    match campaign::run_plan(plan, mode) {
        Ok(outcome) if args.trace_hash => println!("{:016x}", outcome.trace_hash),
        Ok(outcome) => println!("{:#?}", outcome.stats),
        Err(violation) => bail!("{}: {}", args.source, violation.what),
    }
    Ok(())
}

fn shrink(source: &str, setup: Setup, out: &Path) -> Result<()> {
    setup.activate_trap()?;
    let plan = setup.plan(source)?;
    let size = |plan: &Plan| {
        let faults = plan.faults.len();
        let processes = plan.sizes.all();
        let batches = plan.load.batches;
        format!("{faults} faults, {processes} processes, {batches} batches")
    };
    let before = size(&plan);
    let shrunk = sim::shrink::shrink(plan).with_context(|| format!("{source} violates no rule"))?;
    let after = size(&shrunk.plan);
    let message = shrunk.message;
    println!("{before}; after {} runs: {after}\n{message}", shrunk.runs);
    let scenario = Scenario {
        what: message.lines().nth(1).unwrap_or(&message).to_owned(),
        trap: setup.trap,
        breaks: rule_of(&message),
        plan: shrunk.plan,
    };
    scenario.write(out)?;
    println!("saved in {}", out.display());
    Ok(())
}
