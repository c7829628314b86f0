//! The command line of `metad`. It is part of the library so that the async code is compiled only
//! once.

use crate::process::config::MetadConfig;
use crate::process::error::StartError;
use crate::restore::Source;
use crate::server::Metad;
use clap::Parser;
use seamlog_service::disk_restart::{DiskRestart, is_disk_error};
use seamlog_service::settings::SettingsArgs;
use std::process::ExitCode;
use std::time::Instant;

/// Runs one member of Seamlog's metadata service.
#[derive(Parser)]
#[command(version, about)]
struct Args {
    #[command(flatten)]
    settings: SettingsArgs,
    /// After a majority of the members is lost for good: start a new log from the newest state that
    /// this member or any node has, and exit. Stop all members first. See
    /// docs/operating/metad-members.md.
    #[arg(long, alias = "found-again")]
    force_new_cluster: bool,
    /// The address of any running segd node. Needed if this member's data folder is empty, or the
    /// log was in etcd.
    #[arg(long, value_name = "HOST:PORT", requires = "force_new_cluster")]
    from_node: Option<String>,
    /// After all disks are lost: take the state from this file, which `segd --fetch-backup` has
    /// written, ask no node, and delete the file. See docs/operating/restore.md.
    #[arg(
        long,
        value_name = "FILE",
        requires = "force_new_cluster",
        conflicts_with = "from_node"
    )]
    from_file: Option<std::path::PathBuf>,
    /// For containers, before each start: if this member would bootstrap an empty cluster, restore
    /// the cluster from its bucket. Otherwise do nothing. Exit in both cases. The other members
    /// must run. Example: --restore-if-blank -- --bucket s3://NAME
    #[arg(long, conflicts_with = "force_new_cluster", requires = "fetch")]
    restore_if_blank: bool,
    /// The flags with which --restore-if-blank runs `segd --fetch-backup`.
    #[arg(last = true, value_name = "FLAGS", requires = "restore_if_blank")]
    fetch: Vec<String>,
}

/// Parses the command line and runs a member until SIGTERM, SIGINT or a failure.
pub fn main() -> ExitCode {
    let result = run(Args::parse()).inspect_err(|why| eprintln!("metad: {why:#}"));
    result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn run(args: Args) -> anyhow::Result<()> {
    if args.settings.check_config {
        return Ok(args.settings.check::<MetadConfig>()?);
    }
    let config: MetadConfig = if args.force_new_cluster {
        args.settings.load()?
    } else {
        args.settings.load_or_wait()?
    };
    tokio::runtime::Runtime::new()?.block_on(async {
        if args.restore_if_blank {
            return crate::restore::restore_if_blank(&config, &args.fetch).await;
        }
        if args.force_new_cluster {
            seamlog_transport::install_default();
            let source = args
                .from_file
                .map_or(Source::Nodes(args.from_node), Source::File);
            return crate::restore::run(&config, source).await;
        }
        serve(config).await
    })
}

/// Runs a member. If its disk fails, starts it again after a backoff, because a supervisor might do
/// so every two seconds (ADR 129).
async fn serve(config: MetadConfig) -> anyhow::Result<()> {
    let (telemetry, stop) =
        seamlog_service::init("metad", &config.name, seamlog_service::STOP_LIMIT)?;
    let mut stop = std::pin::pin!(stop);
    let data_dir = config.data_dir.clone();
    let (error, restart) = match Metad::start(config).await {
        Ok(server) => {
            let since = Instant::now();
            seamlog_work::spawn(seamlog_service::ready::announce(server.ready_check()));
            let outcome = server.run_until(&mut stop).await;
            telemetry.shutdown().await;
            let error = match outcome {
                Ok(()) => return Ok(()),
                Err(StartError::AddedAgain | StartError::WentBack) => {
                    return Err(seamlog_service::start_again());
                }
                Err(error) => error.into(),
            };
            let restart = is_disk_error(&error).then(|| DiskRestart::after(since.elapsed()));
            (error, restart)
        }
        Err(error) => {
            let error = error.into();
            let restart = DiskRestart::after_failed_start(&error);
            (error, restart)
        }
    };
    let Some(restart) = restart else {
        return Err(error);
    };
    tokio::select! {
        () = stop => Ok(()),
        () = restart.wait(&error, &data_dir) => Err(restart.run()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_of_0_2_0_still_forces_a_new_cluster() {
        for flag in ["--force-new-cluster", "--found-again"] {
            let line = ["metad", "--config", "a", flag, "--from-node", "b:1"];
            assert!(Args::try_parse_from(line).unwrap().force_new_cluster);
        }
    }
}
