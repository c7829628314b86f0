//! The command line of `router`.

use crate::config::RouterConfig;
use crate::server::Server;
use anyhow::Context;
use clap::Parser;
use seamlog_service::settings::SettingsArgs;
use std::time::Duration;

/// How long the router stays up to send its close packets. Without them, peers wait for a timeout.
const CLOSE_GRACE: Duration = Duration::from_millis(50);

/// A Seamlog router. It connects producers and consumers to the segd nodes that hold their data.
///
/// It stops cleanly on SIGTERM and SIGINT, and serves /metrics on its metrics_listen address.
#[derive(Parser)]
#[command(version)]
struct Args {
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Parses the command line and runs a router until SIGTERM or SIGINT.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if args.settings.check_config {
        return Ok(args.settings.check::<RouterConfig>()?);
    }
    let config: RouterConfig = args.settings.load_or_wait()?;
    seamlog_service::runtime(config.limits.threads)?.block_on(serve(config))
}

async fn serve(config: RouterConfig) -> anyhow::Result<()> {
    let (telemetry, stop) =
        seamlog_service::init("router", &config.name, seamlog_service::STOP_LIMIT)?;
    let failure = format!("{} cannot start", config.name);
    let server = Server::start(config).await.context(failure)?;
    seamlog_work::spawn(seamlog_service::ready::announce(server.ready_check()));
    let start_again = tokio::select! {
        () = stop => Ok(false),
        () = server.bootstrapped_again() => Ok(true),
        why = server.refused() => Err(anyhow::anyhow!("metad refuses this router: {why}")),
    };
    server.shutdown().await;
    tokio::time::sleep(CLOSE_GRACE).await;
    telemetry.shutdown().await;
    if start_again? {
        return Err(seamlog_service::start_again());
    }
    Ok(())
}
