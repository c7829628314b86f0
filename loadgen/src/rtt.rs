//! Changes the metadata round-trip time of a local cluster during a run, through the relay's file,
//! and checks that the change has taken effect.

use crate::measure::stats;
use crate::target::{Target, TargetError};
use anyhow::Context;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use thiserror::Error;

/// How long a new round-trip time may take to show in metadata calls.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// A committing call must take at least this share of the round-trip time that was set.
const MIN_SHARE: f64 = 0.9;
/// The number of calls in one measurement.
const CALLS: usize = 7;

/// Why the metadata round-trip time could not be set.
#[derive(Debug, Error)]
pub enum RttError {
    /// The relay's file cannot be read or written.
    #[error("{0:#}")]
    File(anyhow::Error),
    #[error(
        "cannot set the metadata round trip: the client settings have no [dev] metad_rtt_file. Use \
         a cluster from `seam dev up` without --netns, or pass --rtt as-is"
    )]
    NoRelay,
    /// The median duration of a committing call, `found_us`, does not fit the time that was set.
    #[error(
        "a round trip of {asked_ms} ms was set, but a committing metadata call takes \
         {found_us} us: is the cluster's relay running?"
    )]
    NotInForce { asked_ms: u64, found_us: u64 },
    #[error("a metadata call failed while the round trip was checked: {0}")]
    Call(#[from] TargetError),
}

/// The file from which the relay reads its round-trip time. Dropping this restores the file.
#[derive(Debug)]
pub struct RttFile {
    path: PathBuf,
    /// The file's contents when it was opened.
    before: String,
}

impl RttFile {
    /// Reads the file that the client settings name. `None` gives [`RttError::NoRelay`].
    pub fn open(path: Option<&Path>) -> Result<Self, RttError> {
        let path = path.ok_or(RttError::NoRelay)?.to_owned();
        let before = std::fs::read_to_string(&path).context(format!("cannot read {path:?}"));
        let before = before.map_err(RttError::File)?;
        Ok(RttFile { path, before })
    }

    fn write(&self, text: &str) -> Result<(), RttError> {
        seam_lab::write_atomically(&self.path, text).map_err(RttError::File)
    }

    /// Sets the round-trip time and waits until committing calls about `topic` take at least 90 %
    /// of it, or for 0 at most 20 ms. Returns their median duration in microseconds. Fails after
    /// five seconds.
    pub async fn set<T: Target>(
        &self,
        target: &T,
        topic: &str,
        rtt_ms: u64,
    ) -> Result<u64, RttError> {
        self.write(&format!("{rtt_ms}\n"))?;
        let least_us = (rtt_ms as f64 * 1_000.0 * MIN_SHARE) as u64;
        // For a round trip of 0, wait until the previous delay has gone.
        let most_us = if rtt_ms == 0 { 20_000 } else { u64::MAX };
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let found_us = call_p50_us(target, topic).await?;
            if (least_us..=most_us).contains(&found_us) {
                return Ok(found_us);
            }
            if Instant::now() >= deadline {
                return Err(RttError::NotInForce {
                    asked_ms: rtt_ms,
                    found_us,
                });
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

impl Drop for RttFile {
    fn drop(&mut self) {
        if let Err(error) = self.write(&self.before) {
            tracing::warn!(%error, "cannot restore the metadata round trip");
        }
    }
}

/// Measures the median duration of a committing metadata call about `topic`, in microseconds.
pub async fn call_p50_us<T: Target>(target: &T, topic: &str) -> Result<u64, TargetError> {
    let mut durations_us = Vec::with_capacity(CALLS);
    for _ in 0..CALLS {
        let took = target.metadata_round_trip(topic).await?;
        durations_us.push(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }
    durations_us.sort_unstable();
    Ok(stats::nearest_rank(&durations_us, 0.5))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_restores_the_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("metad-rtt-ms");
        std::fs::write(&path, "20\n").expect("written");
        let file = RttFile::open(Some(&path)).expect("opened");
        file.write("60\n").expect("set");
        assert_eq!(std::fs::read_to_string(&path).expect("read"), "60\n");
        drop(file);
        assert_eq!(std::fs::read_to_string(&path).expect("read"), "20\n");
    }

    #[test]
    fn without_a_relay_the_remedy_is_named() {
        let error = RttFile::open(None).expect_err("no relay");
        assert!(error.to_string().contains("as-is"));
    }
}
