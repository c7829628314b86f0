//! Restarts a process whose disk has failed, later each time (ADR 129).
//!
//! The process replaces itself under its own id, so no supervisor has to notice anything.

use rustix::io::Errno;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The variable in which a run tells the next one its number of restarts in a row.
const COUNT: &str = "DISK_RESTARTS_IN_A_ROW";
const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// The wait before the first restart. Each further one doubles this.
const FIRST_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(600);
/// A failure after such a long run counts as the first.
const STABLE_RUN: Duration = Duration::from_secs(3600);
/// The device has failed, or Linux has made the file system read-only, or has found a corrupt
/// structure or a wrong checksum in it.
const DISK_ERRORS: [Errno; 4] = [Errno::IO, Errno::ROFS, Errno::UCLEAN, Errno::BADMSG];

/// Returns how many restarts in a row have led to this run: 0 if somebody else has started it.
pub fn count() -> u32 {
    std::env::var(COUNT).map_or(0, |text| text.parse().unwrap_or(0))
}

/// Like [`count`], but 0 once the process has had a stable run by its `uptime`.
pub fn recent_count(uptime: Duration) -> u32 {
    if uptime < STABLE_RUN { count() } else { 0 }
}

/// Waits while `data_dir` is an empty mount point, on which a start would begin blank.
pub async fn until_mounted(data_dir: &Path) {
    if is_blank(data_dir) {
        tracing::warn!("the data folder is empty: mount its disk, or restart this process");
        while is_blank(data_dir) {
            sleep(PROBE_PERIOD).await;
        }
    }
}

fn is_blank(data_dir: &Path) -> bool {
    matches!(data_dir.join("format").try_exists(), Ok(false))
}

/// Returns whether a failed disk has caused `error`. It searches the text, because openraft and a
/// failed journal keep nothing else of a cause.
pub fn is_disk_error(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    let names = |code: &Errno| text.contains(&io::Error::from(*code).to_string());
    DISK_ERRORS.iter().any(names)
}

/// A restart that follows `earlier` others in a row.
#[derive(Clone, Copy)]
pub struct DiskRestart {
    earlier: u32,
}

impl DiskRestart {
    /// Plans the restart of a process whose disk has failed after it ran for `uptime`.
    pub fn after(uptime: Duration) -> Self {
        let earlier = recent_count(uptime);
        DiskRestart { earlier }
    }

    /// Plans another attempt if a start has failed because of the disk. After a restart of this
    /// kind any error counts, because the settings have worked before.
    pub fn after_failed_start(error: &anyhow::Error) -> Option<Self> {
        (count() > 0 || is_disk_error(error)).then(|| Self::after(Duration::ZERO))
    }

    fn backoff(self) -> Duration {
        let factor = 2u32.saturating_pow(self.earlier);
        FIRST_BACKOFF.saturating_mul(factor).min(MAX_BACKOFF)
    }

    /// Waits until the disk has passed every `probe` for the time of the backoff.
    pub async fn until_passing(self, probe: impl AsyncFn() -> io::Result<()>) {
        let backoff = self.backoff();
        tracing::warn!(
            ?backoff,
            "this process restarts once its disk has worked for so long"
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
                        tracing::warn!(%error, "the disk still fails; this process keeps probing");
                    }
                }
            }
            sleep(PROBE_PERIOD).await;
        }
    }

    /// Logs `error`, which has ended the service, and waits for the backoff. If somebody unmounts
    /// `data_dir` meanwhile, also waits for its return.
    pub async fn wait(self, error: &anyhow::Error, data_dir: &Path) {
        let was_blank = is_blank(data_dir);
        let backoff = self.backoff();
        tracing::error!(
            ?backoff,
            "{error:#}; this process starts again after a wait"
        );
        sleep(backoff).await;
        if !was_blank {
            until_mounted(data_dir).await;
        }
    }

    /// Replaces this process with a new run. Returns only if that fails.
    pub fn run(self) -> anyhow::Error {
        let count = self.earlier.saturating_add(1).to_string();
        crate::start::start_again_with(&[(COUNT, &count)])
    }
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

    #[tokio::test(start_paused = true)]
    async fn a_wait_outlasts_an_unmounted_disk_but_not_a_new_one() {
        let home = tempfile::tempdir().unwrap();
        let format = home.path().join("format");
        let error = anyhow::anyhow!("the disk fails");
        let wait = async || {
            let start = Instant::now();
            DiskRestart { earlier: 0 }.wait(&error, home.path()).await;
            start.elapsed().as_secs()
        };
        assert_eq!(wait().await, 10);

        std::fs::write(&format, "").unwrap();
        let mount_again = async {
            sleep(Duration::from_secs(1)).await;
            std::fs::remove_file(&format).unwrap();
            sleep(Duration::from_millis(58_500)).await;
            std::fs::write(&format, "").unwrap();
        };
        assert_eq!(tokio::join!(wait(), mount_again).0, 60);
    }

    #[test]
    fn only_an_error_of_the_disk_makes_a_first_start_wait() {
        let failure = |code| anyhow::Error::new(io::Error::from(code)).context("cannot start");
        let waits = |code| DiskRestart::after_failed_start(&failure(code)).is_some();
        assert!(waits(Errno::IO) && waits(Errno::ROFS) && waits(Errno::BADMSG));
        assert!(!waits(Errno::ACCESS) && !waits(Errno::NOSPC));
    }
}
