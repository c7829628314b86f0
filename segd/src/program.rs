//! The command line and the `main` function of the `segd` program.

use crate::{Exit, SegdConfig, Server};
use anyhow::Context;
use clap::Parser;
use seam_service::settings::{check_settings, load_settings};
use std::path::PathBuf;

/// A Seamlog storage node. It stores replicas of segments, and serves appends and reads over QUIC.
#[derive(Parser)]
#[command(
    version,
    after_help = "Stops cleanly on SIGTERM and SIGINT. Metrics: http://<metrics_listen>/metrics."
)]
struct Args {
    /// The node's settings (TOML): id, name, listen, zone, data_dir, metrics_listen, [tls],
    /// [[metad]].
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// List all mistakes in the settings, and exit with 1 if there are any. Changes nothing.
    #[arg(long)]
    check_config: bool,
    /// Start with an empty journal if the journal is missing or damaged. This gives up the node's
    /// replicas of open segments, so ask `seam nodes check NODE --for wipe` first.
    #[arg(long)]
    without_journal: bool,
}

/// Runs a node until a signal stops it (`Ok`) or metad refuses it permanently (`Err`). Shuts down
/// cleanly in both cases.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if args.check_config {
        check_settings::<SegdConfig>(&args.config)?;
        println!("{} has no mistakes", args.config.display());
        return Ok(());
    }
    let mut config: SegdConfig = load_settings(&args.config)?;
    config.without_journal |= args.without_journal;
    seam_service::runtime(config.limits.threads)?.block_on(serve(config))
}

async fn serve(config: SegdConfig) -> anyhow::Result<()> {
    let stop_limit = std::time::Duration::from_millis(config.limits.stop_ms);
    let (telemetry, stop) = seam_service::init("segd", &config.name, stop_limit)?;
    let name = config.name.clone();
    let started = Server::start(config).await;
    let mut server = started.with_context(|| format!("{name} cannot start"))?;
    tokio::spawn(seam_service::ready::announce(server.ready_check()));
    let exit = tokio::select! {
        () = stop => None,
        exit = server.refused() => Some(exit),
    };
    match &exit {
        Some(Exit::Refused(why)) => {
            tracing::error!(%why, "metad permanently refuses this node; stopping")
        }
        Some(Exit::Restart(why)) => tracing::warn!(%why, "starting again"),
        None => server.hand_over(stop_limit).await,
    }
    server.shutdown().await;
    telemetry.shutdown().await;
    match exit {
        Some(Exit::Refused(why)) => anyhow::bail!("metad refuses {name}: {why}"),
        Some(Exit::Restart(_)) => Err(seam_service::start_again()),
        None => Ok(()),
    }
}
