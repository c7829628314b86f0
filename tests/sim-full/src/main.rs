//! The `sim-full` program: runs a campaign of seeds, or replays one.

use anyhow::Context;
use clap::Parser;
use seamlog_wire::traps::{Trap, activate};
use sim_full::campaign::{self, Campaign};
use sim_full::plan::Plan;
use sim_full::run::{run, watch_panics};
use std::process::ExitCode;
use tracing_subscriber::{filter::Targets, prelude::*};

/// Runs whole clusters of the shipped programs on a simulated network, disk and clock.
#[derive(Parser)]
#[command(version)]
enum Command {
    /// Runs many seeds and prints their violations. Exits with 1 if there are any.
    Run(Campaign),
    /// Runs one seed or saved plan, and prints the plan and the outcome as JSON. `RUST_LOG=info`
    /// shows the programs' logs.
    Replay {
        /// A seed, or the path of a JSON file with a plan.
        #[arg(value_name = "SEED|FILE")]
        what: String,
        /// Switch on a known bug, to see that the checks catch it.
        #[arg(long, value_name = "NAME")]
        trap: Option<String>,
    },
}

/// The known bugs that this simulator can switch on, by name. `sim traps` covers all of them.
const TRAPS: [(&str, Trap); 6] = [
    ("ack-before-sync", Trap::AckBeforeSync),
    ("blank-member-votes", Trap::BlankMemberVotes),
    ("lost-journal-end-unnoticed", Trap::LostJournalEndUnnoticed),
    ("retried-as-new", Trap::RetriedAsNew),
    ("short-quorum", Trap::ShortQuorum),
    ("table-dropped", Trap::TableDropped),
];

fn activate_trap(name: &str) -> anyhow::Result<()> {
    let names = TRAPS.map(|(name, _)| name).join(", ");
    let found = TRAPS.into_iter().find(|(known, _)| *known == name);
    let (_, trap) = found.with_context(|| format!("unknown trap {name:?}; choose from {names}"))?;
    activate(trap);
    Ok(())
}

fn plan_of(what: &str) -> anyhow::Result<Plan> {
    if let Ok(seed) = what.parse() {
        return Ok(Plan::draw(seed));
    }
    let text = std::fs::read_to_string(what)
        .with_context(|| format!("{what:?} is neither a seed nor a file"))?;
    serde_json::from_str(&text).with_context(|| format!("{what} holds no plan"))
}

fn main() -> anyhow::Result<ExitCode> {
    let passed = match Command::parse() {
        Command::Run(options) => campaign::run(&options)?,
        Command::Replay { what, trap } => {
            let plan = plan_of(&what)?;
            trap.as_deref().map_or(Ok(()), activate_trap)?;
            seamlog_transport::install_default();
            watch_panics();
            let levels = std::env::var("RUST_LOG").unwrap_or("error".to_owned());
            let levels: Targets = levels
                .parse()
                .expect("RUST_LOG must be like info,segd=debug");
            let logs = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
            tracing_subscriber::registry()
                .with(logs)
                .with(levels)
                .init();
            let outcome = run(&plan);
            println!("{}", serde_json::to_string_pretty(&outcome)?);
            outcome.violations.is_empty()
        }
    };
    Ok(ExitCode::from(u8::from(!passed)))
}
