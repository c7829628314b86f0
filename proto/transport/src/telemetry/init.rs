//! Sets up logs and traces, once at the start of a process.

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use std::env;
use std::io::IsTerminal;
use std::time::Duration;
use thiserror::Error;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
/// Takes precedence over `ENDPOINT`.
const TRACES_ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
/// The variables that may name an export protocol.
const PROTOCOLS: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
    "OTEL_EXPORTER_OTLP_PROTOCOL",
];
/// The default log levels of libraries. They log every packet, and tracing them would trace the
/// export of traces without end. `bloom_token_log` warns if a returning client's address token is
/// too old, which is harmless: the handshake goes on without the token.
const QUIET: &str = "h2=warn,hyper=warn,quinn=warn,quinn_proto=warn,quinn_udp=error,tonic=warn,\
                     tower=warn,rustls=warn,openraft=error,opentelemetry=warn,\
                     quinn_proto::bloom_token_log=error";
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Why logs and traces could not be set up.
#[derive(Debug, Error)]
pub enum TelemetryError {
    #[error("{0}={1:?} is not a log filter: {2}; write it like info,segd=debug")]
    Filter(&'static str, String, #[source] ParseError),
    #[error("cannot export traces to {0:?}: {1}; set {ENDPOINT} like http://host:4317")]
    Exporter(String, #[source] ExporterBuildError),
    #[error("{0}={1:?} is not supported; set it to grpc, or unset it")]
    Protocol(&'static str, String),
    #[error("logs are set up already: {0}; call init once, first in main")]
    AlreadySet(#[from] TryInitError),
}

/// Keeps the export of traces running. Dropping it sends the remaining spans, for at most 3 s.
#[must_use = "traces end when this is dropped"]
pub struct TelemetryGuard {
    /// `None` if no collector is configured.
    provider: Option<SdkTracerProvider>,
}

impl TelemetryGuard {
    /// Sends the remaining spans. Unlike dropping the guard, this does not block the async thread.
    pub async fn shutdown(mut self) {
        if let Some(provider) = self.provider.take() {
            // This fails only if the runtime is shutting down.
            let _ = tokio::task::spawn_blocking(move || flush(&provider)).await;
        }
    }
}

impl Drop for TelemetryGuard {
    fn drop(&mut self) {
        if let Some(provider) = self.provider.take() {
            flush(&provider);
        }
    }
}

fn flush(provider: &SdkTracerProvider) {
    if let Err(error) = provider.shutdown_with_timeout(FLUSH_TIMEOUT) {
        tracing::warn!(%error, "the last traces may be lost");
    }
}

/// Starts logging, and the export of traces if the environment names a collector and does not
/// switch it off. `service` is the program (`segd`), and `instance` its name in the cluster
/// (`segd-3`). Needs a tokio runtime. A second call fails.
pub fn init(service: &'static str, instance: &str) -> Result<TelemetryGuard, TelemetryError> {
    init_with(service, instance, collector()?)
}

/// Returns true if the environment names a collector, even if it also switches the export off.
pub fn has_collector() -> bool {
    set(TRACES_ENDPOINT).or_else(|| set(ENDPOINT)).is_some()
}

/// Returns the value of an environment variable, unless it is unset or empty.
fn set(variable: &str) -> Option<String> {
    env::var(variable).ok().filter(|value| !value.is_empty())
}

/// Returns the collector's address from the environment, or `None` if the export is off.
fn collector() -> Result<Option<String>, TelemetryError> {
    let off = set("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"))
        || set("OTEL_TRACES_EXPORTER").is_some_and(|value| value == "none");
    let Some(endpoint) = set(TRACES_ENDPOINT)
        .or_else(|| set(ENDPOINT))
        .filter(|_| !off)
    else {
        return Ok(None);
    };
    for variable in PROTOCOLS {
        if let Some(value) = set(variable).filter(|value| value != "grpc") {
            return Err(TelemetryError::Protocol(variable, value));
        }
    }
    Ok(Some(endpoint))
}

/// Like `init`, with the collector's address from the caller. `None` exports no traces.
pub fn init_with(
    service: &'static str,
    instance: &str,
    collector: Option<String>,
) -> Result<TelemetryGuard, TelemetryError> {
    let provider = collector
        .map(|endpoint| provider(service, instance, endpoint))
        .transpose()?;
    let traces = provider.as_ref().map(|provider| {
        opentelemetry::global::set_tracer_provider(provider.clone());
        tracing_opentelemetry::layer().with_tracer(provider.tracer(service))
    });
    let stderr = std::io::stderr();
    let logs = tracing_subscriber::fmt::layer()
        .with_ansi(stderr.is_terminal())
        .with_writer(std::io::stderr);
    let layers = logs.and_then(traces).with_filter(filter()?);
    tracing_subscriber::registry().with(layers).try_init()?;
    Ok(TelemetryGuard { provider })
}

fn provider(
    service: &'static str,
    instance: &str,
    endpoint: String,
) -> Result<SdkTracerProvider, TelemetryError> {
    let exporter = SpanExporter::builder()
        .with_tonic()
        .with_endpoint(endpoint.clone())
        .with_timeout(FLUSH_TIMEOUT)
        .build()
        .map_err(|source| TelemetryError::Exporter(endpoint, source))?;
    let resource = Resource::builder()
        .with_service_name(set("OTEL_SERVICE_NAME").unwrap_or_else(|| service.to_owned()))
        .with_attribute(KeyValue::new("service.instance.id", instance.to_owned()))
        .build();
    // The default sampler follows a span's parent, and the environment for new traces.
    Ok(SdkTracerProvider::builder()
        .with_resource(resource)
        .with_batch_exporter(exporter)
        .build())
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

/// Makes any panic abort the process, after the usual message.
pub fn abort_on_panic() {
    let tell = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        tell(info);
        std::process::abort();
    }));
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
