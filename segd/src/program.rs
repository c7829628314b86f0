//! The command line and the `main` function of the `segd` program.

use crate::{Exit, SegdConfig, Server};
use anyhow::Context;
use clap::Parser;
use seam_service::settings::SettingsArgs;

/// A Seamlog storage node. It stores replicas of segments, and serves appends and reads over QUIC.
#[derive(Parser)]
#[command(
    version,
    after_help = "Stops cleanly on SIGTERM and SIGINT. Metrics: http://<metrics_listen>/metrics."
)]
struct Args {
    #[command(flatten)]
    settings: SettingsArgs,
    /// Start with an empty journal if the journal is missing or damaged. This gives up the node's
    /// replicas of open segments, so ask `seam nodes check NODE --for wipe` first.
    #[arg(long)]
    without_journal: bool,
}

/// Runs a node until a signal stops it (`Ok`) or metad refuses it permanently (`Err`). Shuts down
/// cleanly in both cases.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if args.settings.check_config {
        return Ok(args.settings.check::<SegdConfig>()?);
    }
    let mut config: SegdConfig = args.settings.load_or_wait()?;
    config.without_journal |= args.without_journal;
    seam_service::runtime(config.limits.threads)?.block_on(serve(config))
}

async fn serve(config: SegdConfig) -> anyhow::Result<()> {
    let stop_limit = std::time::Duration::from_millis(config.limits.stop_ms);
    let (telemetry, stop) = seam_service::init("segd", &config.name, stop_limit)?;
    let name = config.name.clone();
    let started = Server::start(config).await;
    let mut server = started.with_context(|| format!("{name} cannot start"))?;
    seam_work::spawn(seam_service::ready::announce(server.ready_check()));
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
