//! Waits for the signals that end a run, so that it can still delete its topics.

use crate::progress;
use std::io;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Returns when the run must end at once. If a load has subscribed to `stop`, the first Ctrl-C only
/// sets that.
pub async fn until_fatal(stop: &watch::Sender<bool>) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let hangup = (!ignores_hangups()).then(|| signal(SignalKind::hangup()));
    let mut hangup = hangup.transpose()?;
    loop {
        tokio::select! {
            _ = terminate.recv() => return Ok(()),
            Some(()) = async { hangup.as_mut()?.recv().await } => return Ok(()),
            _ = interrupt.recv() => {}
        }
        if stop.is_closed() || stop.send_replace(true) {
            return Ok(());
        }
        progress::say("ending the load; a second Ctrl-C gives up its check and its report");
    }
}

/// Returns whether the process runs under `nohup`, whose choice a handler would undo.
fn ignores_hangups() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    mask.is_none_or(|mask| mask & 1 != 0)
}
