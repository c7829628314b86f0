//! The `segd` program.

use anyhow::Context;
use clap::Parser;
use seam_transport::config::load_toml;
use segd::{Config, Server};
use std::path::PathBuf;
use tokio::signal::unix::{SignalKind, signal};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A Seamlog storage node. It stores replicas of segments, and serves appends and reads over QUIC.
#[derive(Parser)]
#[command(
    version,
    after_help = "Stops cleanly on SIGTERM and SIGINT. Metrics: http://<metrics_listen>/metrics."
)]
struct Args {
    /// The node's settings (TOML): id, name, listen, domain, data_dir, metrics_listen, [tls],
    /// [[metad]].
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let config: Config = load_toml(&args.config)?;
    seam_transport::telemetry::abort_on_panic();
    seam_transport::install_default();
    let telemetry = seam_transport::telemetry::init("segd", &config.name)?;
    seam_transport::descriptors::raise_limit();
    let mut term = signal(SignalKind::terminate())?;
    let mut int = signal(SignalKind::interrupt())?;
    let name = config.name.clone();
    let mut server = Server::start(config)
        .await
        .with_context(|| format!("{name} cannot start"))?;
    let refused = tokio::select! {
        _ = term.recv() => None,
        _ = int.recv() => None,
        why = server.refused() => Some(why),
    };
    match &refused {
        Some(why) => tracing::error!(%why, "metad permanently refuses this node; stopping"),
        None => tracing::info!("stopping"),
    }
    server.shutdown().await;
    telemetry.shutdown().await;
    refused.map_or(Ok(()), |why| {
        Err(why).with_context(|| format!("metad refuses {name}"))
    })
}
