//! Sets up logs and traces from environment variables, for programs without a tracer provider.
//! The export of traces needs the feature `otlp`.
//!
//! ```
//! # seamlog::example::run(async |_, _| {
//! use seamlog::telemetry::{TelemetryError, TelemetryGuard, has_collector, init};
//! let guard: Result<TelemetryGuard, TelemetryError> = init("billing", "billing-1");
//! tracing::info!(exports_traces = has_collector(), "started");
//! guard?.shutdown().await;
//! # Ok(()) });
//! ```

use seamlog_transport::telemetry;
use std::fmt;

/// A variable of the environment is invalid, or logs are set up already.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct TelemetryError(telemetry::TelemetryError);

/// Keeps the export of traces running. Dropping it blocks until the remaining spans are sent.
#[must_use = "the export ends when the guard is dropped"]
pub struct TelemetryGuard(telemetry::TelemetryGuard);

impl TelemetryGuard {
    /// Sends the remaining spans, without blocking the thread.
    pub async fn shutdown(self) {
        self.0.shutdown().await;
    }
}

impl fmt::Debug for TelemetryGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TelemetryGuard").finish_non_exhaustive()
    }
}

/// Starts logging, and the export of traces if the environment names a collector. `service` is the
/// program, and `instance` the name of this process. Call it once, inside a tokio runtime. It warns
/// if it cannot export.
pub fn init(service: &'static str, instance: &str) -> Result<TelemetryGuard, TelemetryError> {
    let guard = telemetry::init(service, instance);
    guard.map(TelemetryGuard).map_err(TelemetryError)
}

/// Returns true if the environment names a collector, even if it also switches the export off.
pub fn has_collector() -> bool {
    telemetry::has_collector()
}
