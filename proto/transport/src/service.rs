//! What the `main` of every service does before it starts its server.

use crate::telemetry::{self, TelemetryGuard};
use std::os::unix::process::CommandExt;
use tokio::signal::unix::{SignalKind, signal};

/// Sets up logs, traces, TLS and the limit of open files for the service `program` (`segd`) whose
/// name in the cluster is `instance` (`segd-3`). Returns the telemetry guard, and a future that
/// completes on the first SIGTERM or SIGINT from now on.
///
/// From here on any panic aborts the process. A service that has lost a task but still sends
/// heartbeats would do more harm than one that is down.
pub fn init(
    program: &'static str,
    instance: &str,
) -> anyhow::Result<(TelemetryGuard, impl Future<Output = ()> + use<>)> {
    telemetry::abort_on_panic();
    crate::install_default();
    let telemetry = telemetry::init(program, instance)?;
    crate::descriptors::raise_limit();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok((telemetry, async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
    }))
}

/// Replaces this process with a new run of the same command line, under the same process id.
/// Returns only if that fails.
pub fn start_again() -> anyhow::Error {
    let mut args = std::env::args_os();
    let program = args.next().unwrap_or_default();
    let error = std::process::Command::new(program).args(args).exec();
    anyhow::Error::new(error).context("this process must start again, and cannot do so itself")
}
