//! Sets up logs and traces, once at the start of a process.

use super::one_line::OneLine;
#[cfg(feature = "otlp")]
use super::otlp::Export;
use std::env;
use std::io::IsTerminal;
use thiserror::Error;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{Layer, Registry};

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
/// Takes precedence over `ENDPOINT`.
const TRACES_ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
/// The values of `SEAM_LOG_FORMAT` that this build knows.
const FORMATS: &str = if cfg!(feature = "json-logs") {
    "text or json"
} else {
    "text"
};
/// The default log levels of libraries. They log every packet, and tracing them would trace the
/// export of traces without end. rustls and quinn_proto warn of each bad packet of a stranger.
const QUIET: &str = "h2=warn,hyper=warn,quinn=warn,quinn_proto=error,quinn_udp=error,tonic=warn,\
                     tower=warn,rustls=error,openraft=error,opentelemetry=warn,object_store=warn";

/// Why logs could not be set up. Wrong settings for traces only cause a warning.
#[derive(Debug, Error)]
pub enum TelemetryError {
    #[error("{0}={1:?} is not a log filter: {2}; write it like info,segd=debug")]
    Filter(&'static str, String, #[source] ParseError),
    #[error("this program lacks the log format {0:?}; set SEAM_LOG_FORMAT to {FORMATS}")]
    Format(String),
    #[error("logs are set up already: {0}; call init once, first in main")]
    AlreadySet(#[from] TryInitError),
}

/// Keeps the export of traces running. Dropping it sends the remaining spans, for at most 3 s.
#[must_use = "traces end when this is dropped"]
pub struct TelemetryGuard {
    /// `None` if no collector is configured.
    export: Option<Export>,
}

impl TelemetryGuard {
    /// Sends the remaining spans. Unlike dropping the guard, this does not block the async thread.
    pub async fn shutdown(self) {
        if self.export.is_some() {
            // This fails only if the runtime is shutting down.
            let _ = tokio::task::spawn_blocking(move || drop(self)).await;
        }
    }
}

/// A build without the feature `otlp` cannot start an export.
#[cfg(not(feature = "otlp"))]
enum Export {}

#[cfg(not(feature = "otlp"))]
impl Export {
    fn start(_: &str, _: &str, _: &str) -> (Option<Export>, Option<String>) {
        let why = "build this program with the feature `otlp` of the crate seamlog";
        (None, Some(why.to_owned()))
    }

    fn layer(&self, _: &str) -> tracing_subscriber::layer::Identity {
        match *self {}
    }
}

/// Starts logging, and the export of traces if the environment names a collector and does not
/// switch it off. `service` is the program (`segd`), and `instance` its name in the cluster
/// (`segd-3`). Needs a tokio runtime. A second call fails. It warns if it cannot export, as in a
/// build without the feature `otlp`.
pub fn init(service: &'static str, instance: &str) -> Result<TelemetryGuard, TelemetryError> {
    init_with(service, instance, collector())
}

/// Returns true if the environment names a collector, even if it also switches the export off.
pub fn has_collector() -> bool {
    set(TRACES_ENDPOINT).or_else(|| set(ENDPOINT)).is_some()
}

/// Returns the value of an environment variable, unless it is unset or empty.
pub(super) fn set(variable: &str) -> Option<String> {
    env::var(variable).ok().filter(|value| !value.is_empty())
}

/// Returns the collector's address from the environment, or `None` if the export is off.
fn collector() -> Option<String> {
    let off = set("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"))
        || set("OTEL_TRACES_EXPORTER").is_some_and(|value| value == "none");
    set(TRACES_ENDPOINT)
        .or_else(|| set(ENDPOINT))
        .filter(|_| !off)
}

/// Like `init`, with the collector's address from the caller. `None` exports no traces.
pub fn init_with(
    service: &'static str,
    instance: &str,
    collector: Option<String>,
) -> Result<TelemetryGuard, TelemetryError> {
    let start = |endpoint: String| Export::start(service, instance, &endpoint);
    let (export, fault) = collector.map(start).unwrap_or_default();
    let traces = export.as_ref().map(|export| export.layer(service));
    let layers = logs()?.and_then(traces).with_filter(filter()?);
    tracing_subscriber::registry().with(layers).try_init()?;
    if let Some(why) = fault {
        tracing::warn!("this process cannot export its traces: {why}");
    }
    Ok(TelemetryGuard { export })
}

/// Runs `log` and writes what it logs, in a process that cannot call [`init`] yet. Fails if the
/// environment has an invalid filter or format.
pub fn log_early(log: impl FnOnce()) -> Result<(), TelemetryError> {
    let subscriber = tracing_subscriber::registry().with(logs()?.with_filter(filter()?));
    tracing::subscriber::with_default(subscriber, log);
    Ok(())
}

/// Returns the layer that writes to stderr in the user's format.
fn logs() -> Result<Box<dyn Layer<Registry> + Send + Sync>, TelemetryError> {
    let layer = tracing_subscriber::fmt::layer::<Registry>().with_writer(std::io::stderr);
    match set("SEAM_LOG_FORMAT").as_deref() {
        None | Some("text") => Ok(layer
            .fmt_fields(OneLine)
            .with_ansi(std::io::stderr().is_terminal())
            .boxed()),
        #[cfg(feature = "json-logs")]
        Some("json") => Ok(layer.json().boxed()),
        Some(other) => Err(TelemetryError::Format(other.to_owned())),
    }
}

/// Returns the user's log filter, laid over `QUIET`.
fn filter() -> Result<Targets, TelemetryError> {
    let given = |variable| Some((variable, set(variable)?));
    let given = given("SEAM_LOG").or_else(|| given("RUST_LOG"));
    let (variable, value) = given.unwrap_or(("SEAM_LOG", "info".to_owned()));
    parse_filter(variable, value)
}

fn parse_filter(variable: &'static str, value: String) -> Result<Targets, TelemetryError> {
    // `Targets` would read an empty entry as the default level `error`.
    let entries = Vec::from_iter(
        QUIET
            .split(',')
            .chain(value.split(','))
            .filter(|entry| !entry.is_empty()),
    );
    let parsed = entries.join(",").parse();
    parsed.map_err(|source| TelemetryError::Filter(variable, value, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_filter_is_an_error() {
        parse_filter("SEAM_LOG", "info,segd=debug".to_owned()).unwrap();
        let error = parse_filter("SEAM_LOG", "segd=loud".to_owned())
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("SEAM_LOG") && error.contains("segd=loud"),
            "{error}"
        );
    }

    #[test]
    fn a_stranger_neither_fills_the_log_nor_starts_a_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let layer = tracing_subscriber::fmt::layer::<Registry>()
            .with_writer(file.reopen().unwrap())
            .fmt_fields(OneLine)
            .with_filter(parse_filter("SEAM_LOG", "info".to_owned()).unwrap());
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            tracing::warn!(target: "rustls::msgs", "a bad server name");
            tracing::warn!(target: "quinn_proto::connection", "a bad packet");
            let error = "bye\r\nforged";
            tracing::warn!(%error, "{error}");
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.contains(r"error=bye\r\nforged"), "{log}");
    }

    #[test]
    fn a_stray_comma_keeps_the_default_level() {
        let filter = parse_filter("SEAM_LOG", "info,".to_owned()).unwrap();
        assert!(filter.would_enable("segd", &tracing::Level::INFO));
    }

    #[test]
    fn the_users_level_overrides_a_librarys_default() {
        let filter = parse_filter("SEAM_LOG", "info,quinn=debug".to_owned())
            .unwrap()
            .to_string();
        assert!(
            filter.contains("quinn=debug") && !filter.contains("quinn=warn"),
            "{filter}"
        );
    }
}
