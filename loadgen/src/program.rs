//! The `loadgen` program: parses the command line, connects to the cluster, runs one command,
//! cleans up, and writes the report.

use crate::cli::{Cli, ClusterArgs};
use crate::commands::{
    CommandError, bench, demo, merge, reads, repair, replay, roll, soak, tenants,
};
use crate::output::{draw, ensure_writable, prepare_outputs, publish, write, write_json};
use crate::report::contract::{Environment, RunReport};
use crate::report::{
    self, demo_screen, demo_verdict::DemoVerdict, ratio, roll_table, verify_table,
};
use crate::verify::{FaultTarget, faults::open_lab, logins};
use crate::{cluster::ClusterTarget, environment, html, old_flags, signals, target::TargetError};
use anyhow::{Context, Result, ensure};
use clap::Parser;
use seam_ops::{activity, reach::Tier};
use seamlog::telemetry;
use std::path::{Path, PathBuf};
use std::{fs, process::ExitCode};
use tracing_subscriber::{filter::Targets, fmt, prelude::*};

const PREPARING: &str = "waiting for the cluster to prepare the topics";

/// Runs the program. Returns the [`report::claim::exit_status`], or 0 with `--no-fail`, and 2 if
/// the run was not possible or was interrupted.
pub fn main() -> ExitCode {
    let result = run(Cli::parse_from(old_flags::translate(std::env::args_os())));
    activity::clear();
    match result {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            // Some errors already quote their cause.
            let mut causes: Vec<String> = error.chain().map(ToString::to_string).collect();
            causes.dedup_by(|cause, outer| outer.contains(&*cause));
            let mut text = causes.join(": ");
            if matches!(error.downcast_ref(), Some(CommandError::Target(_)))
                || error.is::<TargetError>()
            {
                text += "; see `seam status`";
            } else if !text.contains('`') && text != "interrupted" {
                let command = std::env::args().nth(1).unwrap_or_default();
                text += &format!("; see `loadgen {command} --help`");
            }
            if let Some(config) = std::env::args()
                .skip_while(|word| word != "--config")
                .nth(1)
            {
                text = text.replace(
                    "`seam status`",
                    &format!("`seam status --config {config:?}`"),
                );
            }
            eprintln!("loadgen: {text}");
            ExitCode::from(2)
        }
    }
}

/// Returns the exit status.
fn run(cli: Cli) -> Result<u8> {
    activity::enable();
    let runtime = match cli {
        // On two cores, further threads would take CPU time from the cluster under test.
        Cli::Bench(_) | Cli::Write(_) => seamlog_service::runtime(0),
        // The other commands make calls that block.
        _ => tokio::runtime::Runtime::new(),
    };
    let runtime = runtime.context("starting the runtime")?;
    let result = runtime.block_on(async {
        let traces = start_logs()?;
        let result = dispatch(cli).await;
        if let Some(traces) = traces {
            traces.shutdown().await;
        }
        result
    });
    // Do not wait for tails and producers that are still running.
    runtime.shutdown_background();
    result
}

/// Exports traces if a collector is configured. Otherwise logs errors, or what `RUST_LOG` selects.
fn start_logs() -> Result<Option<telemetry::TelemetryGuard>> {
    if telemetry::has_collector() {
        return Ok(Some(telemetry::init("loadgen", "loadgen")?));
    }
    let filter = std::env::var("RUST_LOG").ok().and_then(|v| v.parse().ok());
    let filter = filter.unwrap_or(Targets::new().with_default(tracing::Level::ERROR));
    let logs = fmt::layer().with_writer(std::io::stderr);
    tracing_subscriber::registry()
        .with(logs)
        .with(filter)
        .init();
    Ok(None)
}

async fn dispatch(cli: Cli) -> Result<u8> {
    let (no_fail, report) = match &cli {
        Cli::Demo(args) => return run_demo(args).await,
        Cli::Roll(args) if let Some(topics) = args.topics => {
            let (cluster, machine) = Connection::open(&args.cluster).await?;
            let lab = cluster.dir.as_deref().map(seam_lab::Lab::at).transpose()?;
            let work = roll::crowd::run(&cluster.target, args, topics, lab, machine);
            (
                args.cluster.no_fail,
                cluster.run(work, report::crowd::render).await?,
            )
        }
        Cli::Roll(args) => {
            ensure_writable(&args.html)?;
            let (cluster, machine) = Connection::open(&args.cluster).await?;
            let work = roll::run(&cluster.target, args, cluster.rtt_file.as_deref(), machine);
            let report = cluster.run(work, roll_table::render).await?;
            if let Some(path) = &args.html {
                write(path, &html::render(&report))?;
                println!("Pictures: {}", path.display());
            }
            println!("{}", roll_table::headline(&report).unwrap_or_default());
            (args.cluster.no_fail, report)
        }
        Cli::Bench(args) => {
            let workload = args.workload()?;
            let settings = args.settings(&workload)?;
            let outputs = args.pictures.and(&args.cluster.json);
            prepare_outputs(args.inputs(&workload), outputs)?;
            let cluster = Connection::connect(&args.cluster).await?;
            // A remote cluster has other disks, and the configuration's folder may be read-only.
            let machine = match args.cluster.data_dir.as_ref().or(cluster.dir.as_ref()) {
                Some(dir) => survey(dir, &args.cluster)?,
                None => environment::without_disk(),
            };
            activity::set(PREPARING);
            let work = bench::run(&cluster.target, args, workload, &settings, machine);
            let report = cluster.run(work, report::bench::table::render).await?;
            draw(&args.pictures, &report)?;
            ensure!(!*cluster.target.stop.borrow(), CommandError::Interrupted);
            (args.cluster.no_fail, report)
        }
        Cli::Merge(args) => {
            prepare_outputs(&args.reports, args.pictures.and(&args.json))?;
            let report = merge::run(args)?;
            publish(&report, report::bench::table::render, args.json.as_deref())?;
            draw(&args.pictures, &report)?;
            (args.no_fail, report)
        }
        Cli::Repair(args) => {
            let (cluster, machine) = Connection::open(&args.cluster).await?;
            let work = repair::run(&cluster.target, args, cluster.lab()?, machine);
            (
                args.cluster.no_fail,
                cluster.run(work, report::repair::render).await?,
            )
        }
        Cli::Reads(args) => {
            let (cluster, machine) = Connection::open(&args.cluster).await?;
            let work = reads::run(&cluster.target, args, cluster.lab()?, machine);
            (
                args.cluster.no_fail,
                cluster.run(work, ratio::render).await?,
            )
        }
        Cli::Tenants(args) => {
            let (cluster, machine) = Connection::open(&args.cluster).await?;
            let work = tenants::run(&cluster.target, args, cluster.lab()?, machine);
            let report = cluster.run(work, ratio::render).await;
            let cleaned = tenants::clean_up(&cluster.target.client.operator()).await;
            (
                args.cluster.no_fail,
                report.and_then(|it| cleaned.map(|()| it))?,
            )
        }
        Cli::Replay(args) => {
            let (mut cluster, machine) = Connection::open(&args.cluster).await?;
            cluster.keep_topics |= args.topic.is_some();
            let work = replay::run(&cluster.target, args, machine);
            (
                args.cluster.no_fail,
                cluster.run(work, replay::render).await?,
            )
        }
        Cli::Verify(args) => {
            ensure_writable(&args.history)?;
            let (mut cluster, machine) = Connection::open(&args.cluster).await?;
            if args.logins {
                logins::prepare(&mut cluster.target).await?;
            }
            let settings = args.settings();
            let faults = match &settings.faults[..] {
                [] => None,
                kinds => Some(FaultTarget {
                    client: cluster.target.client.clone(),
                    lab: open_lab(cluster.dir.as_deref(), kinds)?,
                    until_survived: true,
                }),
            };
            let lab = args.lab_with_bucket(cluster.dir.as_deref())?;
            let work = args.run(&cluster.target, &settings, faults, lab.as_ref(), machine);
            let report = cluster.run(work, verify_table::render).await?;
            (args.cluster.no_fail, report)
        }
        Cli::Soak(args) => {
            let (mut cluster, machine) = Connection::open(&args.verify.cluster).await?;
            if args.verify.logins {
                logins::prepare(&mut cluster.target).await?;
            }
            let work = soak::run(&cluster.target, args, cluster.dir.as_deref(), machine);
            let report = cluster.run(work, |_| String::new()).await?;
            (args.verify.cluster.no_fail, report)
        }
        Cli::Write(args) => return crate::commands::write::run(args).await.map(|()| 0),
        Cli::Page { report, html } => {
            prepare_outputs([report], [html])?;
            let json = fs::read_to_string(report).context(format!("cannot read {report:?}"))?;
            let invalid = format!("{report:?} is not a report of this version of loadgen");
            let report = serde_json::from_str(&json).context(invalid)?;
            return write(html, &html::render(&report)).map(|()| 0);
        }
    };
    let status = report::claim::exit_status(&report.claims);
    if status == report::claim::UNDECIDED {
        eprintln!("loadgen: no verdict; run it again on a quiet machine, or as the claims say");
    }
    Ok(if no_fail { 0 } else { status })
}

/// Returns 1 if the demo fails, and 0 if it passes or the machine was too busy to judge.
async fn run_demo(args: &demo::DemoArgs) -> Result<u8> {
    ensure_writable(&args.html)?;
    ensure_writable(&args.svg)?;
    let (mut cluster, machine) = Connection::open(&args.cluster).await?;
    let json = cluster.json.take();
    let work = demo::run(&cluster.target, args, cluster.rtt_file.as_deref(), machine);
    let report = cluster.run(work, |_| String::new()).await?;
    print!("{}", demo_screen::render(&report, &args.input));
    if let Some(path) = &args.svg {
        write(path, &html::overview(&report.runs[0]))?;
        println!("Picture: {}", path.display());
    }
    if let Some(path) = &args.html {
        write(path, &html::render(&report))?;
        println!("Report:  {}", path.display());
    }
    if let Some(path) = &json {
        write_json(path, &report)?;
    }
    let failed = matches!(DemoVerdict::of(&report.claims), DemoVerdict::Failed(_));
    Ok(u8::from(failed && !args.cluster.no_fail))
}

/// A client of the cluster, and what to do when the command ends.
struct Connection {
    target: ClusterTarget,
    /// The directory of a cluster from `seam dev up`; `None` for other clusters.
    dir: Option<PathBuf>,
    /// The file that sets such a cluster's round trip to metad; `None` if it has no relay.
    rtt_file: Option<PathBuf>,
    /// Whether the created topics outlive the command. Those of a failed `verify` always do.
    keep_topics: bool,
    /// The file to write the report to.
    json: Option<PathBuf>,
}

impl Connection {
    /// Connects, and describes the machine.
    async fn open(args: &ClusterArgs) -> Result<(Connection, Environment)> {
        let connection = Connection::connect(args).await?;
        let config_dir = args.config.with_file_name(".");
        let data_dir = args.data_dir.as_ref().or(connection.dir.as_ref());
        let machine = survey(data_dir.unwrap_or(&config_dir), args)?;
        activity::set(PREPARING);
        Ok((connection, machine))
    }

    /// Creates the client. If the cluster runs in its own network namespace, this restarts the
    /// program in there.
    async fn connect(args: &ClusterArgs) -> Result<Connection> {
        ensure_writable(&args.json)?;
        let path = args.config.display();
        let remedy = format!("reading {path}; start a local cluster with `seam dev up`");
        let config = seamlog::ClientConfig::load(&args.config).context(remedy)?;
        seam_lab::enter_network(&config)?;
        let dev = config.dev.clone();
        let (dir, rtt_file) = dev.map_or((None, None), |dev| (dev.dir, dev.metad_rtt_file));
        let client = seamlog::Client::new(config)?;
        Tier::Router.reach(&client, args.wait).await?;
        Ok(Connection {
            target: ClusterTarget::new(client, args.producer),
            dir,
            rtt_file,
            keep_topics: args.keep_topics,
            json: args.json.clone(),
        })
    }

    /// Returns the local cluster, and fails if the client's cluster is another kind.
    fn lab(&self) -> Result<seam_lab::Lab> {
        let remedy = "this command needs a local cluster, started with `seam dev up`";
        open_lab(Some(self.dir.as_deref().context(remedy)?), &[])
    }

    /// Runs `work` until it ends or a signal arrives, and then deletes its groups, and the topics
    /// that need not be kept. Prints the report with `render` and writes its JSON.
    async fn run(
        &self,
        work: impl Future<Output = Result<RunReport, impl Into<anyhow::Error>>>,
        render: fn(&RunReport) -> String,
    ) -> Result<RunReport> {
        let result: Result<_> = tokio::select! {
            biased;
            ended = signals::until_fatal(&self.target.stop) => {
                Err(ended.map_or_else(Into::into, |()| CommandError::Interrupted.into()))
            }
            report = work => report.map_err(Into::into),
        };
        self.target.delete_own_groups().await;
        if matches!(&result, Ok(report) if report.verify.is_some() && !report.all_hold()) {
            let topics = self.target.created_topics().join(", ");
            println!("Kept as evidence: topic {topics}");
        } else if !self.keep_topics {
            activity::set("waiting for metad to delete the topics");
            self.target.delete_created_topics().await;
        }
        activity::clear();
        let report = result?;
        publish(&report, render, self.json.as_deref())?;
        Ok(report)
    }
}

fn survey(dir: &Path, args: &ClusterArgs) -> Result<Environment> {
    activity::set("timing the disk's syncs");
    Ok(environment::survey(dir, args.allow_tmpfs)?)
}
