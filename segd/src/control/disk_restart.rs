//! Restarts a node whose disk has failed, once that disk works again (ADR 129).
//!
//! A failed journal never recovers, but a new run replays it. The process replaces itself under its
//! own id, so no supervisor has to notice anything.

use seamlog_journal::{Disk, RealDisk, is_full, whole};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The variable in which a run tells the next one its number of restarts in a row.
const COUNT: &str = "DISK_RESTARTS_OF_SEGD";
const PROBE_FILE: &str = "probe";
const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// How long the disk must work before the first restart. Each further one doubles this.
const FIRST_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(600);
/// A failure after such a long run counts as the first.
const STABLE_RUN: Duration = Duration::from_secs(3600);

/// Returns how many restarts in a row have led to this run: 0 if somebody else has started it.
pub fn count() -> u32 {
    std::env::var(COUNT).map_or(0, |text| text.parse().unwrap_or(0))
}

/// A restart that follows `earlier` others in a row.
#[derive(Clone, Copy)]
pub struct DiskRestart {
    earlier: u32,
}

impl DiskRestart {
    /// Plans the restart of a process whose disk has failed after it ran for `uptime`.
    pub fn after(uptime: Duration) -> Self {
        let earlier = if uptime < STABLE_RUN { count() } else { 0 };
        DiskRestart { earlier }
    }

    /// Plans another attempt if a start has failed because of the disk. After a restart of this
    /// kind any error counts, because the settings have worked before.
    pub fn after_failed_start(error: &anyhow::Error) -> Option<Self> {
        let eio = Some(rustix::io::Errno::IO.raw_os_error());
        let mut causes = error.chain().filter_map(|it| it.downcast_ref());
        let is_disk = count() > 0 || causes.any(|it: &io::Error| it.raw_os_error() == eio);
        is_disk.then(|| Self::after(Duration::ZERO))
    }

    pub fn backoff(self) -> Duration {
        let factor = 2u32.saturating_pow(self.earlier);
        FIRST_BACKOFF.saturating_mul(factor).min(MAX_BACKOFF)
    }

    /// Waits until the disk of `data_dir` has passed every probe for the time of the backoff.
    pub async fn until_disk_works(self, data_dir: PathBuf) {
        self.until_passing(async || {
            let data_dir = data_dir.clone();
            let probed = seamlog_work::blocking(move || probe(&data_dir)).await;
            probed.map_err(io::Error::other)?
        })
        .await;
    }

    async fn until_passing(self, probe: impl AsyncFn() -> io::Result<()>) {
        let backoff = self.backoff();
        tracing::warn!(
            ?backoff,
            "this node restarts once its disk has worked for so long"
        );
        let mut since = Instant::now();
        let mut logged = None;
        loop {
            match probe().await {
                Ok(()) if since.elapsed() >= backoff => return,
                Ok(()) => {}
                Err(error) => {
                    since = Instant::now();
                    if logged.replace(error.kind()) != Some(error.kind()) {
                        tracing::warn!(%error, "the disk still fails; this node keeps probing it");
                    }
                }
            }
            sleep(PROBE_PERIOD).await;
        }
    }

    /// Replaces this process with a new run. Returns only if that fails.
    pub fn run(self) -> anyhow::Error {
        let count = self.earlier.saturating_add(1).to_string();
        seamlog_service::start_again_with(&[(COUNT, &count)])
    }
}

/// Writes, syncs and removes a file in each of the node's folders. It opens them by path, because
/// a volume may have been mounted anew. Fails for an empty mount point, on which a start would
/// begin with a blank disk. Blocks.
fn probe(data_dir: &Path) -> io::Result<()> {
    for (folder, has_identity) in [("", true), ("journal", true), ("segments", false)] {
        let path = data_dir.join(folder);
        let passed = RealDisk::open_existing(&path).and_then(|disk| {
            if has_identity {
                disk.stamp(super::identity::NAME)?;
            }
            match whole::replace(&disk, PROBE_FILE, &[&[0; 4096]]) {
                Err(error) if is_full(&error) => Ok(()),
                written => written.and_then(|()| disk.remove(PROBE_FILE)),
            }
        });
        passed.map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", path.display())))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fails_after_each_start_causes_at_most_ten_restarts_an_hour() {
        let backoffs = (0..11).map(|earlier| DiskRestart { earlier }.backoff());
        assert!(backoffs.sum::<Duration>() > Duration::from_secs(3600));
        assert_eq!(DiskRestart { earlier: u32::MAX }.backoff(), MAX_BACKOFF);
    }

    #[tokio::test(start_paused = true)]
    async fn one_failed_probe_begins_the_backoff_anew() {
        let start = Instant::now();
        let probe = async || match start.elapsed().as_secs() {
            0..5 | 19 => Err(io::ErrorKind::Other.into()),
            _ => Ok(()),
        };
        DiskRestart { earlier: 1 }.until_passing(probe).await;
        assert_eq!(start.elapsed().as_secs(), 19 + 20);
    }

    #[test]
    fn an_empty_mount_point_fails_the_probe() {
        let home = tempfile::tempdir().expect("a folder");
        let path = |name| home.path().join(name);
        std::fs::create_dir(path("journal")).expect("a folder");
        std::fs::create_dir(path("segments")).expect("a folder");
        for file in ["identity", "journal/identity"] {
            assert!(probe(home.path()).is_err());
            std::fs::write(path(file), "").expect("a folder");
        }
        probe(home.path()).expect("a folder");
        assert_eq!(
            std::fs::read_dir(path("segments"))
                .expect("a folder")
                .count(),
            0
        );
    }

    #[test]
    fn only_an_error_of_the_disk_makes_a_first_start_wait() {
        let failure = |code| anyhow::Error::new(io::Error::from(code)).context("cannot start");
        let waits = |code| DiskRestart::after_failed_start(&failure(code)).is_some();
        assert!(waits(rustix::io::Errno::IO) && !waits(rustix::io::Errno::ACCESS));
    }
}
