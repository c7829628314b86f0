//! Gives a local cluster a bucket, and restores one from a bucket.

use crate::files::{self, cannot, if_exists};
use crate::process::program;
use crate::{ClusterOptions, Lab, LabRole, Progress, Topology};
use anyhow::{Context, Result, bail, ensure};
use seamlog_wire::bucket::Folder;
use std::path::{Path, PathBuf};
use std::{fs, process::Command};

/// With a bucket, metad backs itself up this often, so that nobody waits a minute for a flush.
pub const BACKUP_MS: u64 = 1_000;
/// The nodes delete their copies this long after metad has left a segment to the bucket alone.
pub const SPARE_MS: u64 = 5_000;

/// Whether a cluster starts from a backup in its bucket, and from which.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct RestoreOptions {
    /// Start from the newest backup in the bucket. The directory must have no data. In a new one
    /// this is a drill: the cluster gets its own CA, and only reads the bucket.
    #[arg(long, requires = "bucket", conflicts_with = "disks")]
    pub restore: bool,
    /// Restore the newest backup from before this time, such as 2026-11-29T12:00:00Z.
    #[arg(long, value_name = "TIME", requires = "restore")]
    pub before: Option<String>,
    /// Restore this cluster, if several share the bucket.
    #[arg(long, value_name = "ID", requires = "restore")]
    pub cluster: Option<String>,
}

impl Lab {
    /// The folder that is the cluster's bucket unless somebody names another.
    pub fn own_bucket_dir(&self) -> PathBuf {
        self.root.join("bucket")
    }

    /// Returns the URL for the value of `--bucket`, and creates a missing folder. Without a value,
    /// a cluster keeps the bucket that it has.
    pub(crate) fn bucket_url(&self, topology: &Topology, place: Option<&str>) -> Result<String> {
        match (place, &topology.bucket) {
            (None, Some(url)) => Ok(url.clone()),
            (None, None) => create_folder(&self.own_bucket_dir()),
            (Some(url), _) if looks_like_url(url) => Ok(url.to_owned()),
            (Some(word), _) if matches!(word.trim(), "" | "on" | "off") => bail!(
                "--bucket: {word:?} names no bucket; give a folder such as ./vault, a URL, or no \
                 value. Only a topic's --bucket takes on and off"
            ),
            (Some(folder), _) => create_folder(folder.as_ref()),
        }
    }

    /// Fails if segd would refuse `url`, or if the cluster would delete that folder with its own
    /// files. The error begins with `source`, which names the flag or the setting.
    pub(crate) fn check_bucket(&self, source: &str, url: &str) -> Result<()> {
        if let Some(why) = refusal_of_segd(url)? {
            bail!("{source}: {why}");
        }
        let Some(folder) = url.strip_prefix("file://") else {
            return Ok(());
        };
        let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        for dir in self.own_dirs() {
            ensure!(
                !resolve(folder.as_ref()).starts_with(resolve(&dir)),
                "{source}: choose a folder outside {}, because `seam dev down --wipe` deletes that",
                dir.display()
            );
        }
        Ok(())
    }

    /// Returns the URL of the bucket if that outlives [`Lab::wipe`].
    pub fn outside_bucket(&self) -> Result<Option<String>> {
        let own = folder_url(&self.own_bucket_dir()).ok();
        let url = self.topology()?.bucket;
        Ok(url.filter(|url| own.as_ref() != Some(url)))
    }

    /// Deletes the bucket if it is [`Lab::own_bucket_dir`].
    pub(crate) fn remove_own_bucket(&self) -> Result<()> {
        if self.topology()?.bucket.is_some() && self.outside_bucket()?.is_none() {
            let dir = self.own_bucket_dir();
            fs::remove_dir_all(&dir).context(cannot("remove", &dir))?;
        }
        Ok(())
    }

    /// Fails if the directory has data, or if `options` name a folder that does not exist. Call it
    /// before [`Lab::prepare`], so that a refused restore changes nothing.
    pub fn ensure_restorable(&self, options: &ClusterOptions) -> Result<()> {
        if let Some(folder) = named_folder(options) {
            ensure!(
                Path::new(folder).is_dir(),
                "--bucket: there is no folder {folder}; name the one that has the backups"
            );
        }
        self.ensure_no_data()
    }

    /// Returns true if the directory has no data, although its cluster has a bucket or `options`
    /// name a folder with backups. A cluster on etcd does not count: etcd keeps its id and topics.
    pub fn has_only_a_bucket(&self, options: &ClusterOptions) -> bool {
        let backups = named_folder(options).map(|it| format!("{it}/{}", Folder::Backups));
        let has_backups = backups.is_some_and(|it| Path::new(&it).is_dir());
        let has_bucket = self.topology().map_or(has_backups, |it| {
            it.etcd.is_none() && (it.bucket.is_some() || has_backups)
        });
        has_bucket && self.ensure_no_data().is_ok()
    }

    /// Fails if a member or a node in the directory has any file.
    pub(crate) fn ensure_no_data(&self) -> Result<()> {
        if !self.topology_file().exists() {
            return Ok(());
        }
        for service in self.topology()?.services {
            let dir = self.stored_dir(&service.name())?;
            let entries = if_exists(&dir, "list", fs::read_dir(&dir))?;
            ensure!(
                entries.is_none_or(|mut entries| entries.next().is_none()),
                "{} has data, and a restore needs a cluster without any: use another --dir; \
                 nothing was changed",
                dir.display()
            );
        }
        Ok(())
    }

    /// Fetches a backup from the bucket of a prepared cluster without data, and bootstraps the
    /// cluster again on its first member. Returns what metad says about it. [`Lab::start`] comes
    /// next.
    pub fn restore(&self, options: &RestoreOptions, progress: &Progress) -> Result<String> {
        let _lock = self.lock()?;
        self.ensure_no_data()?;
        let topology = self.topology()?;
        ensure!(!topology.disks, "a restore needs a cluster without --disks");
        self.write_service_files(&topology)?;
        let first = |role| {
            let service = topology.of(role).next();
            let name = service.context(format!("there is no {role}"))?.name();
            let mut command = Command::new(program(role)?);
            command.arg("--config").arg(self.config_file(&name));
            anyhow::Ok((name, command))
        };
        let ((_, mut fetch), (member, mut found)) = (first(LabRole::Segd)?, first(LabRole::Metad)?);
        let file = self.root.join("run/backup");
        fetch.arg("--fetch-backup").arg(&file);
        for (flag, value) in [("before", &options.before), ("cluster", &options.cluster)] {
            fetch.args(value.as_ref().map(|value| format!("--{flag}={value}")));
        }
        progress.show("fetching a backup from the bucket");
        output_of(&mut fetch)?;
        progress.show("bootstrapping the cluster again");
        let report = output_of(
            found
                .args(["--force-new-cluster", "--from-file"])
                .arg(&file),
        );
        files::remove(&file)?;
        if report.is_err() {
            self.delete_data(&member)?;
        }
        // The last line tells an operator to start the members, which the caller does.
        let report = report?;
        let (report, _) = report.rsplit_once('\n').unwrap_or_default();
        Ok(report.to_owned())
    }
}

/// Returns the value of `--bucket`, unless that is a URL.
fn named_folder(options: &ClusterOptions) -> Option<&String> {
    let place = options.bucket.iter().flatten().next();
    place.filter(|place| !looks_like_url(place))
}

/// Returns true if `place` has a colon before its first slash or before an `@`. That includes
/// mistyped URLs such as `s3:/logs` and `s3//user:password@logs`, which must not become folders.
fn looks_like_url(place: &str) -> bool {
    let split = place.split_once(':');
    split.is_some_and(|(before, after)| !before.contains('/') || after.contains('@'))
}

/// Returns why segd would refuse this URL, if it would. Only segd knows which stores its build has.
fn refusal_of_segd(url: &str) -> Result<Option<String>> {
    let segd = program(LabRole::Segd)?;
    let ran = Command::new(&segd)
        .args(["--check-config", "--config=/dev/null"])
        .arg(format!("--set=bucket.url={url}"))
        .output();
    // segd prints each mistake on its own line. Ignore those that the empty settings file causes.
    let mistakes = ran.context(cannot("run", &segd))?.stderr;
    Ok(String::from_utf8_lossy(&mistakes)
        .lines()
        .find_map(|line| line.strip_prefix("--set bucket.url: "))
        .map(str::to_owned))
}

fn create_folder(dir: &Path) -> Result<String> {
    fs::create_dir_all(dir).context(cannot("create", dir))?;
    folder_url(dir)
}

fn folder_url(dir: &Path) -> Result<String> {
    let dir = dir.canonicalize().context(cannot("resolve", dir))?;
    Ok(format!("file://{}", dir.display()))
}

/// Runs `command`, and returns its output. Passes its warnings on, or makes them the error.
fn output_of(command: &mut Command) -> Result<String> {
    let ran = command.env("RUST_LIB_BACKTRACE", "0").output();
    let ran = ran.context(cannot("run", command.get_program().as_ref()))?;
    let errors = String::from_utf8_lossy(&ran.stderr);
    if !ran.status.success() {
        let line = Vec::from_iter(errors.split_whitespace()).join(" ");
        bail!(line.replace("Error: ", "").replace(" Caused by:", ":"));
    }
    eprint!("{errors}");
    Ok(String::from_utf8_lossy(&ran.stdout).trim().to_owned())
}
