//! The command line and the `main` function of the `segd` program.

use crate::{SegdConfig, Server};
use anyhow::Context;
use clap::Parser;
use seam_transport::config::load_toml;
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
}

/// Runs a node until a signal stops it (`Ok`) or metad refuses it permanently (`Err`). Shuts down
/// cleanly in both cases.
#[tokio::main]
pub async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let config: SegdConfig = load_toml(&args.config)?;
    let (telemetry, stop) = seam_transport::service::init("segd", &config.name)?;
    let name = config.name.clone();
    let mut server = Server::start(config)
        .await
        .with_context(|| format!("{name} cannot start"))?;
    let refused = tokio::select! {
        () = stop => None,
        why = server.refused() => Some(why),
    };
    if let Some(why) = &refused {
        tracing::error!(%why, "metad permanently refuses this node; stopping");
    }
    server.shutdown().await;
    telemetry.shutdown().await;
    refused.map_or(Ok(()), |why| {
        Err(why).with_context(|| format!("metad refuses {name}"))
    })
}
