//! A TCP relay that makes metad look far away. Every connection to a metad member gets the
//! round-trip time stored in a file. The relay polls the file, so the time can change while the
//! cluster runs. The relay only delays bytes: it does not drop, reorder or throttle them.

mod link;

use crate::{Lab, files};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{net::SocketAddr, time::Duration};
use tokio::{net::TcpListener, sync::watch};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// With a longer round trip every election fails, so a larger value is probably a typo.
const RTT_MS_MAX: u64 = 10_000;

/// The relay's settings file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RelayConfig {
    /// The file that holds the round-trip time, in milliseconds.
    pub rtt_file: PathBuf,
    #[serde(rename = "link")]
    pub links: Vec<LinkConfig>,
}

/// The relay forwards connections from `listen` to `target`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LinkConfig {
    /// The name of the metad member at `target`, for logs.
    pub name: String,
    pub listen: SocketAddr,
    pub target: SocketAddr,
}

impl Lab {
    /// Sets the round-trip time added to metad's links, in whole milliseconds. The relay applies it
    /// within 50 ms. Fails above 10 s, and for any time but zero in a cluster without a relay.
    pub fn set_rtt(&self, rtt: Duration) -> Result<()> {
        ensure!(
            self.topology()?.has_relay() || rtt.is_zero(),
            "a cluster with --netns has no relay that could delay metad: start one without --netns"
        );
        check_rtt(rtt)?;
        files::write_atomically(&self.rtt_file(), &format!("{}\n", rtt.as_millis()))
    }

    /// Returns the round-trip time added to metad's links; zero if its file is unreadable.
    pub fn rtt(&self) -> Duration {
        read_rtt(&self.rtt_file()).unwrap_or_default()
    }
}

/// Fails if the relay would refuse this round-trip time as too long.
pub fn check_rtt(rtt: Duration) -> Result<()> {
    let ms = rtt.as_millis();
    ensure!(
        ms <= RTT_MS_MAX.into(),
        "a round trip of {ms} ms is more than {RTT_MS_MAX} ms"
    );
    Ok(())
}

/// Runs the relay with the settings file at `path`, and opens the links that are added to the file
/// later. Returns only if the file is unreadable or a link cannot be opened.
pub async fn run(path: &Path) -> Result<()> {
    let RelayConfig { rtt_file, .. } = files::read_toml(path)?;
    let rtt = watch::Sender::new(read_rtt(&rtt_file)?);
    tokio::spawn(follow_file(rtt_file, rtt.clone()));
    let mut open = std::collections::BTreeSet::new();
    loop {
        let RelayConfig { links, .. } = files::read_toml(path)?;
        for LinkConfig {
            name,
            listen,
            target,
        } in links
        {
            if open.insert(listen) {
                let bound = TcpListener::bind(listen).await;
                let listener = bound.context(format!("cannot listen on {listen}"))?;
                tracing::info!(%name, %listen, %target, "relaying");
                tokio::spawn(link::serve(listener, target, rtt.subscribe()));
            }
        }
        tokio::time::sleep(POLL_INTERVAL * 10).await;
    }
}

/// Publishes the file's value to `rtt`, forever. Keeps the last value while the file is invalid.
async fn follow_file(path: PathBuf, rtt: watch::Sender<Duration>) {
    let mut warned = false;
    loop {
        let read = read_rtt(&path);
        match &read {
            Ok(new) if rtt.send_replace(*new) != *new => {
                tracing::info!(rtt_ms = new.as_millis(), "round trip changed");
            }
            Err(error) if !warned => tracing::warn!("{error:#}; keeping {:?}", *rtt.borrow()),
            _ => {}
        }
        warned = read.is_err();
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn read_rtt(path: &Path) -> Result<Duration> {
    parse_rtt(&files::read(path)?).with_context(|| format!("in {}", path.display()))
}

fn parse_rtt(text: &str) -> Result<Duration> {
    let in_bounds = |ms: &f64| (0.0..=RTT_MS_MAX as f64).contains(ms);
    let ms = text.trim().parse().ok().filter(in_bounds);
    let ms = ms.with_context(|| format!("{text:?} is not 0 to {RTT_MS_MAX} milliseconds"))?;
    Ok(Duration::from_secs_f64(ms / 1e3))
}

#[cfg(test)]
mod tests;
