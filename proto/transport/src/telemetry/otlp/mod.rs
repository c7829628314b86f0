//! Exports spans to an OpenTelemetry collector by OTLP, as the standard variables say.
//!
//! A wrong setting or a collector that is slow or dead costs only spans. `collector` dials it,
//! `http` posts to it if the protocol is not gRPC, and `queue` bounds and counts what waits.

mod collector;
mod http;
mod queue;

pub use queue::{SpanCounts, span_counts};

use super::init::set;
use crate::web::Failure;
use collector::Collector;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{
    Protocol, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use std::time::Duration;
use tracing_subscriber::{Layer, Registry};

const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A running export. Dropping it sends the remaining spans, and blocks meanwhile.
pub(super) struct Export(SdkTracerProvider);

impl Export {
    /// Starts to export to `endpoint`, and installs the tracer provider of the process. Also
    /// returns what is wrong with the settings; the export then counts all spans as lost.
    pub fn start(
        service: &str,
        instance: &str,
        endpoint: &str,
    ) -> (Option<Export>, Option<String>) {
        let exporter = exporter(endpoint).map_err(|why| why.to_string());
        let fault = exporter.as_ref().err().cloned();
        let resource = Resource::builder()
            .with_service_name(set("OTEL_SERVICE_NAME").unwrap_or_else(|| service.to_owned()))
            .with_attribute(KeyValue::new("service.instance.id", instance.to_owned()))
            .build();
        // The default sampler follows a span's parent, and the environment for new traces.
        let provider = SdkTracerProvider::builder()
            .with_resource(resource)
            .with_span_processor(queue::Queue::new(exporter, endpoint))
            .build();
        opentelemetry::global::set_tracer_provider(provider.clone());
        (Some(Export(provider)), fault)
    }

    /// Returns the layer that passes the spans of `tracing` to this export.
    pub fn layer(&self, service: &'static str) -> impl Layer<Registry> + use<> {
        tracing_opentelemetry::layer().with_tracer(self.0.tracer(service))
    }
}

impl Drop for Export {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown_with_timeout(FLUSH_TIMEOUT) {
            tracing::warn!(%error, "the last traces may be lost");
        }
    }
}

/// Returns the variable `OTEL_EXPORTER_OTLP_TRACES_NAME`, or else the one without `TRACES_`.
fn setting(name: &str) -> Option<String> {
    let variable = |signal| set(&format!("OTEL_EXPORTER_OTLP_{signal}{name}"));
    variable("TRACES_").or_else(|| variable(""))
}

/// The library reads the variables for the headers and the compression itself.
fn exporter(endpoint: &str) -> Result<SpanExporter, Failure> {
    // The library would skip a malformed header in silence.
    let is_malformed = |header: &str| !header.trim().is_empty() && !header.contains('=');
    if setting("HEADERS").is_some_and(|all| all.split(',').any(is_malformed)) {
        return Err("write OTEL_EXPORTER_OTLP_HEADERS like name=value,other=value".into());
    }
    let builder = SpanExporter::builder();
    match setting("PROTOCOL").as_deref() {
        None | Some("grpc") => {
            let channel = Collector::new(endpoint, b"h2")?.into_channel()?;
            Ok(builder.with_tonic().with_channel(channel).build()?)
        }
        Some("http/protobuf") => {
            let collector = Collector::new(endpoint, b"http/1.1")?;
            let url = collector.uri.to_string();
            // The specification takes only the endpoint for traces as a whole URL.
            let url = match set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") {
                Some(_) => url,
                None => format!("{}/v1/traces", url.trim_end_matches('/')),
            };
            let builder = builder.with_http().with_protocol(Protocol::HttpBinary);
            let client = http::Client::new(collector);
            Ok(builder
                .with_http_client(client)
                .with_endpoint(url)
                .build()?)
        }
        Some(other) => Err(format!(
            "OTEL_EXPORTER_OTLP_PROTOCOL is {other:?}; set grpc or http/protobuf"
        )
        .into()),
    }
}
