//! What the `main` of every service does before it starts its server.

use seamlog_transport::telemetry::{self, TelemetryGuard};
use std::os::unix::process::CommandExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

/// The time that a clean stop may take in a service that loses nothing by a crash.
pub const STOP_LIMIT: Duration = Duration::from_secs(5);
/// The time in which a start may still finish after a signal, and then stop cleanly.
const START_GRACE: Duration = Duration::from_secs(1);

/// The service has started, and waits for the signal.
static STARTED: AtomicBool = AtomicBool::new(false);
/// A signal has arrived.
static STOPPING: AtomicBool = AtomicBool::new(false);

/// Builds a runtime that runs its tasks on `threads` threads. With 0 it has one for each core, but
/// only one on two cores: there, a second thread costs more in wake-ups than it adds.
///
/// A single thread is the one that calls `block_on`, so the future given to that must not block.
pub fn runtime(threads: usize) -> std::io::Result<Runtime> {
    let cores = std::thread::available_parallelism()?.get();
    let workers = match (threads, cores) {
        (0, ..=2) | (1, _) => return Builder::new_current_thread().enable_all().build(),
        (0, _) => cores,
        _ => threads,
    };
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(workers).enable_all().build()
}

/// Sets up logs, traces, TLS and the limit of open files for the service `program` (`segd`) whose
/// name in the cluster is `instance` (`segd-3`). Returns the telemetry guard, and a future that
/// completes on the first SIGTERM or SIGINT from now on.
///
/// Await the future only when the service has started. Until then a signal ends the process after
/// a second. Later it ends the process with status 1 if that still runs after `stop_limit`.
///
/// From here on any panic aborts the process. A service that has lost a task but still sends
/// heartbeats would do more harm than one that is down.
pub fn init(
    program: &'static str,
    instance: &str,
    stop_limit: Duration,
) -> anyhow::Result<(TelemetryGuard, impl Future<Output = ()> + use<>)> {
    abort_on_panic();
    seamlog_transport::install_default();
    let telemetry = telemetry::init(program, instance)?;
    crate::descriptors::raise_limit();
    Ok((telemetry, watch_signals(stop_limit)?))
}

/// Lets SIGTERM and SIGINT end a process that waits before it calls [`init`]. The first process of
/// a container ignores a signal for which it has no handler.
pub(crate) fn exit_on_signal_until_started() -> std::io::Result<()> {
    watch_signals(Duration::MAX).map(drop)
}

/// Makes any panic abort the process, after the usual message.
fn abort_on_panic() {
    let tell = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        tell(info);
        std::process::abort();
    }));
}

/// Waits for signals on a thread of its own, because a hanging disk may block all others.
fn watch_signals(stop_limit: Duration) -> std::io::Result<impl Future<Output = ()>> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let (mut terminate, mut interrupt) = {
        let _entered = runtime.enter();
        // Log rotation sends SIGHUP. The handler outlives its listener, so the signal does nothing.
        drop(signal(SignalKind::hangup())?);
        (
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
        )
    };
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let watch = move || {
        runtime.block_on(async {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        });
        if !STOPPING.swap(true, Ordering::SeqCst) {
            tracing::info!("stopping");
        }
        drop(stop);
        std::thread::sleep(START_GRACE);
        if !STARTED.load(Ordering::SeqCst) {
            std::process::exit(0);
        }
        std::thread::sleep(stop_limit.saturating_sub(START_GRACE));
        tracing::error!(
            ?stop_limit,
            "the stop takes too long, and counts as a crash"
        );
        std::process::exit(1)
    };
    std::thread::Builder::new()
        .name("signals".into())
        .spawn::<_, ()>(watch)?;
    Ok(async {
        STARTED.store(true, Ordering::SeqCst);
        let _ = stopped.await;
    })
}

/// Replaces this process with a new run of the same command line, under the same process id.
/// Returns only if that fails. Exits instead if a signal has asked the process to stop.
pub fn start_again() -> anyhow::Error {
    start_again_with(&[])
}

/// Like [`start_again`], and sets these environment variables for the new run.
pub(crate) fn start_again_with(variables: &[(&str, &str)]) -> anyhow::Error {
    if STOPPING.load(Ordering::SeqCst) {
        std::process::exit(0);
    }
    let mut args = std::env::args_os();
    let program = args.next().unwrap_or_default();
    let mut command = std::process::Command::new(program);
    let error = command.args(args).envs(variables.iter().copied()).exec();
    anyhow::Error::new(error).context("this process must start again, and cannot do so itself")
}
