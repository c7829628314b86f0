//! Describes the machine that a run measures on: file system, cost of a sync, processor.

use crate::measure::latency::Summary;
use crate::report::contract::Environment;
use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;
use thiserror::Error;

/// The number and the size of the synced writes that measure the cost of a sync.
const PROBE_WRITES: usize = 200;
const PROBE_BYTES: usize = 4096;

#[derive(Debug, Error)]
pub enum EnvironmentError {
    /// The directory or the mount table cannot be read, or the sync probe failed.
    #[error("data directory {dir}: {source}")]
    Dir {
        dir: PathBuf,
        source: std::io::Error,
    },
    #[error(
        "{dir} is on a {file_system}, where a sync costs nothing and the figures would mislead. \
         Use a directory on a disk, or pass --allow-tmpfs"
    )]
    Memory { dir: PathBuf, file_system: String },
}

/// Describes the machine, and times syncs of a temporary file in the data directory `dir`. The
/// fields that depend on the run keep their defaults.
///
/// Fails if `dir` is on an in-memory file system, unless `allow_memory` is set.
pub fn survey(dir: &Path, allow_memory: bool) -> Result<Environment, EnvironmentError> {
    let fail = |source| EnvironmentError::Dir {
        dir: dir.to_owned(),
        source,
    };
    let dir_found = dir.canonicalize().map_err(fail)?;
    let mounts = fs::read_to_string("/proc/self/mountinfo").map_err(fail)?;
    let file_system = file_system(&mounts, &dir_found)
        .unwrap_or("unknown")
        .to_owned();
    if matches!(file_system.as_str(), "tmpfs" | "ramfs") && !allow_memory {
        return Err(EnvironmentError::Memory {
            dir: dir.to_owned(),
            file_system,
        });
    }
    let sync = probe_sync(&dir_found).map_err(fail)?;
    Ok(Environment {
        data_dir: Some(dir_found),
        file_system,
        fdatasync_p50_us: sync.p50_us,
        fdatasync_p99_us: sync.p99_us,
        ..without_disk()
    })
}

/// Describes the machine, apart from its disk.
pub fn without_disk() -> Environment {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    Environment {
        cores: std::thread::available_parallelism().map_or(0, |n| n.get() as u32),
        cpu: cpu_model(&read("/proc/cpuinfo")),
        kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_unix_s: std::time::UNIX_EPOCH.elapsed().map_or(0, |d| d.as_secs()),
        ..Environment::default()
    }
}

/// Returns the type of the file system that holds `dir`. The longest matching mount point wins, and
/// of equal mount points the last.
fn file_system<'a>(mountinfo: &'a str, dir: &Path) -> Option<&'a str> {
    let mount = |line: &'a str| {
        let (before, after) = line.split_once(" - ")?;
        let point = before.split(' ').nth(4)?.replace("\\040", " ");
        let holds = dir.starts_with(&point);
        holds.then_some((point.len(), after.split(' ').next()?))
    };
    mountinfo
        .lines()
        .filter_map(mount)
        .max_by_key(|(len, _)| *len)
        .map(|(_, kind)| kind)
}

/// Overwrites a zero-filled file in blocks of 4 KiB, each followed by an fdatasync, as a journal
/// does.
fn probe_sync(dir: &Path) -> std::io::Result<Summary> {
    let path = dir.join(format!(".loadgen-sync-probe-{}", std::process::id()));
    let mut file = File::create(&path)?;
    let summary = time_syncs(&mut file);
    fs::remove_file(&path)?;
    summary
}

fn time_syncs(file: &mut File) -> std::io::Result<Summary> {
    let block = [0u8; PROBE_BYTES];
    (0..PROBE_WRITES).try_for_each(|_| file.write_all(&block))?;
    file.sync_all()?;
    file.seek(SeekFrom::Start(0))?;
    let mut durations_us = Vec::with_capacity(PROBE_WRITES);
    for _ in 0..PROBE_WRITES {
        let start = Instant::now();
        file.write_all(&block)?;
        file.sync_data()?;
        durations_us.push(start.elapsed().as_micros() as u64);
    }
    Ok(Summary::exact(durations_us))
}

fn cpu_model(cpuinfo: &str) -> String {
    let model = cpuinfo
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(':'));
    model.map_or_else(|| "unknown".to_owned(), |(_, name)| name.trim().to_owned())
}

/// The CPU time of all cores since the machine started, in clock ticks.
#[derive(Clone, Copy)]
pub struct ProcessorTicks {
    all: u64,
    /// The time in which a virtual machine had work, but its host ran something else.
    stolen: u64,
}

impl ProcessorTicks {
    /// Reads `/proc/stat`. Returns `None` if the system does not have it.
    pub fn now() -> Option<Self> {
        Self::parse(&fs::read_to_string("/proc/stat").ok()?)
    }

    fn parse(stat: &str) -> Option<Self> {
        // The eighth figure is the steal time. The later ones repeat parts of the first two.
        let figures = stat.strip_prefix("cpu ")?.split_whitespace().take(8);
        let ticks: Vec<u64> = figures.map_while(|text| text.parse().ok()).collect();
        let all = ticks.iter().sum();
        let stolen = *ticks.get(7)?;
        Some(ProcessorTicks { all, stolen })
    }

    /// Returns the share of the time since `earlier` that the host took, 0 to 1.
    pub fn steal_share_since(self, earlier: Self) -> f64 {
        let all = self.all.saturating_sub(earlier.all).max(1);
        self.stolen.saturating_sub(earlier.stolen) as f64 / all as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn the_steal_share_covers_the_time_between_two_readings() {
        let ticks = |stat| ProcessorTicks::parse(stat).expect("eight figures");
        let earlier = ticks("cpu  10 0 10 900 0 0 0 80 5 0\ncpu0 1");
        let later = ticks("cpu  60 0 30 1000 5 0 5 100 45 0\ncpu0 1");
        assert_eq!(later.steal_share_since(earlier), 0.1);
        assert!(ProcessorTicks::parse("cpu  10 0 10 900\ncpu0 1 2 3 4 5").is_none());
    }

    const MOUNTS: &str = "\
22 1 254:0 / / rw,relatime - ext4 /dev/vda rw
30 22 0:26 / /dev/shm rw,nosuid shared:4 - tmpfs tmpfs rw
31 22 254:16 / /mnt/my\\040disk rw - xfs /dev/vdb rw
32 22 0:30 / /mnt rw - tmpfs tmpfs rw
";

    #[test]
    fn the_longest_mount_point_wins() {
        let kind = |dir: &str| file_system(MOUNTS, Path::new(dir));
        assert_eq!(kind("/home/me/.seam"), Some("ext4"));
        assert_eq!(kind("/dev/shm/x"), Some("tmpfs"));
        assert_eq!(
            kind("/dev/shmx"),
            Some("ext4"),
            "a mount point is a whole path component"
        );
        assert_eq!(kind("/mnt/my disk/data"), Some("xfs"));
    }

    #[test]
    fn survey_measures_and_leaves_nothing_behind() {
        let dir = tempfile::tempdir().expect("a directory");
        let found = survey(dir.path(), true).expect("a readable directory");
        assert!(found.cores >= 1 && !found.file_system.is_empty());
        assert!(found.fdatasync_p99_us >= found.fdatasync_p50_us);
        assert_eq!(fs::read_dir(dir.path()).expect("still there").count(), 0);
    }

    #[test]
    fn a_file_system_in_memory_is_refused_unless_asked_for() {
        let shm = Path::new("/dev/shm");
        if !shm.is_dir() {
            return;
        }
        assert_matches!(survey(shm, false), Err(EnvironmentError::Memory { .. }));
        assert!(survey(shm, true).is_ok());
    }

    #[test]
    fn a_missing_directory_is_named() {
        let error = survey(Path::new("/no/such/place"), false).expect_err("not there");
        assert!(error.to_string().contains("/no/such/place"));
    }
}
