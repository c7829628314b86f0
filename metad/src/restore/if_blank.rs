//! `metad --restore-if-blank`: the step that Compose and the Helm chart run before a member starts.
//!
//! It restores only where that start would bootstrap an empty cluster: on the member with the
//! lowest id, while no member has any state. The others never bootstrap a cluster, so they may run
//! meanwhile. In every other case it asks nothing of the bucket, and so it may run before each
//! start.

use super::{Source, run};
use crate::log::dialer;
use crate::process::config::MetadConfig;
use anyhow::{Context, Result, bail, ensure};
use metad_log::raft::{Bootstrap, check_bootstrap};
use seamlog_transport::TlsMaterial;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The backup lies in the data folder during the step, because a container can write nowhere else.
const FETCHED: &str = "fetched-backup";
const ASK_EVERY: Duration = Duration::from_millis(500);
const WAIT_FOR_MEMBERS: Duration = Duration::from_secs(300);

/// Fetches a backup with `segd --fetch-backup` and the flags `fetch`, and bootstraps the cluster
/// from it. If this member would not bootstrap a cluster, it prints why, changes nothing and
/// succeeds.
///
/// Fails if the log is in etcd, a member stays silent, or the fetch or the bootstrap fails.
pub async fn restore_if_blank(config: &MetadConfig, fetch: &[String]) -> Result<()> {
    ensure!(
        config.etcd.is_none(),
        "with etcd any member bootstraps a cluster: stop all members, and use --force-new-cluster \
         --from-file"
    );
    let dial = dialer(config, &TlsMaterial::load(&config.tls)?);
    let began = Instant::now();
    let mut awaited = String::new();
    loop {
        match check_bootstrap(&config.log_settings(), &dial).await {
            Bootstrap::Due => break,
            Bootstrap::NotDue(why) => {
                println!("This step restores nothing, because {why}.");
                return Ok(());
            }
            Bootstrap::Awaits(name) if began.elapsed() > WAIT_FOR_MEMBERS => {
                bail!("{name} does not answer: start it with an empty data folder, and try again")
            }
            Bootstrap::Awaits(name) if name == awaited => {}
            Bootstrap::Awaits(name) => {
                println!("The restore waits for {name} to say that it has no log.");
                awaited = name;
            }
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
    let file = config.data_dir.join(FETCHED);
    fetch_backup(&file, fetch)?;
    let bootstrapped = run(config, Source::File(file.clone())).await;
    // If this deletion fails, the next fetch overwrites the file.
    bootstrapped.inspect_err(|_| drop(std::fs::remove_file(&file)))
}

/// Runs segd, the only program that talks to a bucket. Its errors go to the standard error.
fn fetch_backup(file: &Path, flags: &[String]) -> Result<()> {
    let mut segd = Command::new("segd");
    segd.arg("--fetch-backup").arg(file).args(flags);
    let status = segd.stdout(Stdio::null()).status();
    let status = status.context("cannot run segd; put it on the PATH")?;
    ensure!(
        status.success(),
        "segd has fetched no backup, so this member is still blank; correct that, and try again"
    );
    Ok(())
}
