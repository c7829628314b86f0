//! The command line and the `main` function of the `segd` program.

use crate::bucket::{BucketMetrics, ObjectError, Remote, fetch_backup};
use crate::control::disk_restart::until_disk_works;
use crate::control::registration::Exit;
use crate::process::config::{BucketConfig, SegdConfig};
use crate::server::Server;
use anyhow::Context;
use clap::Parser;
use seamlog_service::disk_restart::{self, DiskRestart};
use seamlog_service::metrics::Registry;
use seamlog_service::settings::SettingsArgs;
use seamlog_wire::bucket::{DatedName, Folder};
use seamlog_wire::codec;
use std::fs::{OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A Seamlog storage node. It stores replicas of segments, and serves appends and reads over QUIC.
#[derive(Parser)]
#[command(
    version,
    after_help = "Stops cleanly on SIGTERM and SIGINT. Metrics: http://<metrics_listen>/metrics."
)]
struct Args {
    #[command(flatten)]
    settings: Option<SettingsArgs>,
    /// Start with an empty journal if the journal is missing or corrupt. This gives up the node's
    /// replicas of open segments, so ask `seam nodes check NODE --for wipe` first.
    #[arg(long)]
    without_journal: bool,
    /// After all disks are lost: write the bucket's newest backup of metad to this file, and exit.
    /// Then run `metad --force-new-cluster --from-file FILE`. See docs/operating/restore.md.
    #[arg(long, value_name = "FILE")]
    fetch_backup: Option<PathBuf>,
    /// Fetch from this bucket, such as s3://NAME/PREFIX, and read no settings.
    #[arg(
        long,
        value_name = "URL",
        requires = "fetch_backup",
        conflicts_with = "config"
    )]
    bucket: Option<String>,
    /// Fetch the newest backup from before this time, such as 2026-11-29T12:00:00Z.
    #[arg(long, value_name = "TIME", requires = "fetch_backup")]
    before: Option<jiff::Timestamp>,
    /// Fetch the backup of this cluster, if several share the bucket.
    #[arg(long, value_name = "ID", requires = "fetch_backup")]
    cluster: Option<String>,
}

/// Runs a node until a signal stops it (`Ok`) or metad refuses it permanently (`Err`). Shuts down
/// cleanly in both cases.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    segd_bucket::allow_tls12();
    if let Some(file) = &args.fetch_backup {
        return tokio::runtime::Runtime::new()?.block_on(fetch(&args, file));
    }
    let settings = args.settings.context("give the settings with --config")?;
    if settings.check_config {
        return Ok(settings.check::<SegdConfig>()?);
    }
    let mut config: SegdConfig = settings.load_or_wait()?;
    config.without_journal |= args.without_journal;
    // The operator has given up the journal of an earlier run, and not this one.
    config.without_journal &= disk_restart::count() == 0;
    seamlog_service::runtime(config.limits.threads)?.block_on(serve(config))
}

/// Carries out `--fetch-backup`.
async fn fetch(args: &Args, file: &Path) -> anyhow::Result<()> {
    let config = match (&args.bucket, &args.settings) {
        (Some(url), _) => BucketConfig {
            url: url.clone(),
            ..BucketConfig::default()
        },
        (None, Some(settings)) => settings.load::<SegdConfig>()?.bucket,
        (None, None) => BucketConfig::default(),
    };
    let url = config.url().map_err(anyhow::Error::msg)?;
    let url = url.context("the settings have no bucket.url: name the bucket with --bucket URL")?;
    let remote = Remote {
        objects: url.open().map_err(anyhow::Error::msg)?,
        timeout: Duration::from_millis(config.timeout_ms),
        metrics: Arc::new(BucketMetrics::new(&Registry::new("segd"))),
    };
    let before_ms = args
        .before
        .map_or(u64::MAX, |it| it.as_millisecond().max(0) as u64);
    let warn = |name: &DatedName, why: &ObjectError| {
        eprintln!(
            "Warning: the fetch skips {}: {why}",
            name.path(Folder::Backups)
        );
    };
    let fetched = fetch_backup(&remote, args.cluster.as_deref(), before_ms, warn).await;
    let fetched = fetched.with_context(|| format!("cannot fetch a backup from {url}"))?;
    // The backup holds the verifiers of the users' passwords.
    let mut options = OpenOptions::new();
    let opened = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(file);
    let written = opened.and_then(|mut it| {
        // A file that exists keeps its mode when it is opened.
        if it.metadata()?.is_file() {
            it.set_permissions(Permissions::from_mode(0o600))?;
        }
        it.write_all(&codec::store(&fetched))
    });
    written.with_context(|| format!("cannot write {}", file.display()))?;
    let time = jiff::Timestamp::from_second((fetched.name.unix_ms / 1000) as i64)?;
    println!(
        "{0} has the backup of {1} from {time}. Next, on one member with an empty data folder:\n  \
         metad --config FILE --force-new-cluster --from-file {0}",
        file.display(),
        fetched.name.cluster
    );
    Ok(())
}

async fn serve(config: SegdConfig) -> anyhow::Result<()> {
    let stop_limit = Duration::from_millis(config.limits.stop_ms);
    let (telemetry, stop) = seamlog_service::init("segd", &config.name, stop_limit)?;
    let name = config.name.clone();
    let data_dir = config.data_dir.clone();
    let started = Server::start(config).await;
    let mut server = match started.with_context(|| format!("{name} cannot start")) {
        Ok(server) => server,
        Err(error) => return Err(start_later(error, &data_dir).await),
    };
    let since = Instant::now();
    let disk_failure = server.disk_failure();
    let disk_returns = async {
        disk_failure.await;
        let restart = DiskRestart::after(since.elapsed());
        until_disk_works(restart, data_dir).await;
        restart
    };
    seamlog_work::spawn(seamlog_service::ready::announce(server.ready_check()));
    let mut disk_restart = None;
    let exit = tokio::select! {
        () = stop => None,
        exit = server.refused() => Some(exit),
        restart = disk_returns => {
            disk_restart = Some(restart);
            Some(Exit::Restart("the disk works again, so this node restarts".to_owned()))
        }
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
        Some(Exit::Restart(_)) => {
            Err(disk_restart.map_or_else(seamlog_service::start_again, DiskRestart::run))
        }
        None => Ok(()),
    }
}

/// Repeats a start that the disk has failed, after a backoff. A supervisor might repeat it every
/// two seconds. Returns any other `error` at once.
async fn start_later(error: anyhow::Error, data_dir: &Path) -> anyhow::Error {
    let Some(restart) = DiskRestart::after_failed_start(&error) else {
        return error;
    };
    restart.wait(&error, data_dir).await;
    restart.run()
}
