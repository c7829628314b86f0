//! `seam ready`: asks one process whether it is ready. It needs no client settings.

use crate::global::Global;
use crate::output::Out;
use anyhow::{Result, bail};
use clap::Args;
use seam_ops::Progress;
use seamlog_service::ready::{POLL_INTERVAL, ask};
use serde_json::json;
use std::time::Instant;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Exits with 0 if the process is ready. Otherwise it prints the reason, and exits with 1. It asks
once, unless you give --wait.

Example:
  seam ready localhost:7201 --wait 10m")]
pub struct Ready {
    /// The process's metrics_listen address.
    #[arg(value_name = "HOST:PORT")]
    addr: String,
}

impl Ready {
    /// Fails with the last reason if the process is not ready within `--wait`.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let addr = self.addr;
        let began = Instant::now();
        let progress = Progress::on_stderr();
        while let Err(why) = ask(&addr)
            .await
            .unwrap_or_else(|why| Err(format!("{why:#}")))
        {
            if began.elapsed() >= global.wait.unwrap_or_default() {
                bail!("{addr} is not ready: {why}");
            }
            progress.show(&why);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        progress.clear();
        out.json_or_line(&json!({ "ready": true }), format!("{addr} is ready"))
    }
}
