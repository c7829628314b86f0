//! The `seam` command: works with topics, records, rolls and nodes, and runs local clusters.
//!
//! `args` defines the command line, `cmd` holds the commands that use a cluster through the SDK
//! and `seam-ops`, and `dev` holds `seam dev`. This crate parses arguments and prints results.
//! Applications depend on the crate `seamlog`, not on this one.

mod advice;
mod args;
mod cmd;
mod consent;
mod dev;
mod exit;
mod global;
mod interrupt;
mod narrator;
mod output;
mod session;
mod timestamp;

use anyhow::Result;
use args::{Cli, CliCommand};
use clap::{CommandFactory, FromArgMatches};
use exit::CheckFailed;
use interrupt::Interrupted;
use output::{Out, is_closed_stdout};
use seamlog_transport::telemetry;
use seamlog_wire::units;
use std::process::ExitCode;

/// Returns the definition of the whole command line, with all subcommands, flags and help.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Parses the command line, runs the command and prints any error. Returns 0 on success or if
/// standard output was closed, 128 plus the number of a caught signal that failed the command, 10
/// to 12 for a check that did not pass, and otherwise 1.
#[tokio::main]
pub async fn main() -> ExitCode {
    let typed = command().get_matches();
    let cli = Cli::from_arg_matches(&typed).unwrap_or_else(|error| error.exit());
    if !matches!(
        cli.command,
        CliCommand::DevRelay(_) | CliCommand::DevExec(_)
    ) {
        seam_ops::activity::enable();
    }
    let result = run_with_logs(cli).await;
    seam_ops::activity::clear();
    match result {
        Err(error) if !is_closed_stdout(&error) => {
            if let Some(failed) = error.downcast_ref::<CheckFailed>() {
                return ExitCode::from(*failed as u8);
            }
            eprintln!("seam: {}", advice::explain(&error, &typed));
            let signal = error.downcast_ref::<Interrupted>();
            signal.map_or(ExitCode::FAILURE, |signal| signal.exit_status.into())
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Runs the command. `seam dev-relay` is a long-running proxy and always logs; other commands log
/// only if the environment asks for logs or traces.
async fn run_with_logs(cli: Cli) -> Result<()> {
    let is_set = |name| std::env::var_os(name).is_some();
    let asked = telemetry::has_collector() || is_set("SEAM_LOG") || is_set("RUST_LOG");
    if !asked && !matches!(cli.command, CliCommand::DevRelay(_)) {
        return run(cli).await;
    }
    let telemetry = telemetry::init("seam", "seam")?;
    let result = run(cli).await;
    telemetry.shutdown().await;
    result
}

/// Runs the command and flushes standard output.
async fn run(cli: Cli) -> Result<()> {
    let mut out = Out::new(cli.global.json);
    let global = &cli.global;
    match cli.command {
        CliCommand::Status(status) => status.run(global, &mut out).await,
        CliCommand::Ready(ready) => ready.run(global, &mut out).await,
        CliCommand::Top(top) => top.run(global, &mut out).await,
        CliCommand::Console(console) => console.run(global, &mut out).await,
        CliCommand::Metrics(metrics) => metrics.run(global, &mut out).await,
        CliCommand::Completion(completion) => completion.run(command(), &mut out),
        CliCommand::Topic(topic) => topic.run(global, &mut out).await,
        CliCommand::Produce(produce) => produce.run(global, &mut out).await,
        CliCommand::Consume(consume) => consume.run(global, &mut out).await,
        CliCommand::Group(group) => group.run(global, &mut out).await,
        CliCommand::Txn(txn) => txn.run(global, &mut out).await,
        CliCommand::Access(access) => access.run(global, &mut out).await,
        CliCommand::Acl(acl) => acl.run(global, &mut out).await,
        CliCommand::User(user) => user.run(global, &mut out).await,
        CliCommand::Roll(roll) => roll.run(global, &mut out).await,
        CliCommand::Range(range) => range.run(global, &mut out).await,
        CliCommand::Quota(quota) => quota.run(global, &mut out).await,
        CliCommand::Bucket(bucket) => bucket.run(global, &mut out).await,
        CliCommand::Nodes(nodes) => nodes.run(global, &mut out).await,
        CliCommand::Routers(routers) => routers.run(global, &mut out).await,
        CliCommand::Metad(metad) => metad.run(global, &mut out).await,
        CliCommand::Cluster(cluster) => cluster.run(global, &mut out).await,
        CliCommand::Dev(dev) => dev::run(dev, &mut out).await,
        CliCommand::DevRelay(relay) => dev::relay(&relay).await,
        CliCommand::DevExec(exec) => dev::exec(&exec),
    }?;
    out.flush()
}
