//! Exports spans to an OpenTelemetry collector, by OTLP over gRPC.

use super::init::{TelemetryError, set};
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use std::time::Duration;
use tracing_subscriber::{Layer, Registry};

const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A running export. Dropping it sends the remaining spans, and blocks meanwhile.
pub(super) struct Export(SdkTracerProvider);

impl Export {
    /// Starts to export to `endpoint`, and installs the tracer provider of the process.
    pub fn start(
        service: &'static str,
        instance: &str,
        endpoint: String,
    ) -> Result<Export, TelemetryError> {
        let exporter = SpanExporter::builder()
            .with_tonic()
            .with_endpoint(endpoint.clone())
            .with_timeout(FLUSH_TIMEOUT)
            .build()
            .map_err(|source| TelemetryError::Exporter(endpoint, source.into()))?;
        let resource = Resource::builder()
            .with_service_name(set("OTEL_SERVICE_NAME").unwrap_or_else(|| service.to_owned()))
            .with_attribute(KeyValue::new("service.instance.id", instance.to_owned()))
            .build();
        // The default sampler follows a span's parent, and the environment for new traces.
        let provider = SdkTracerProvider::builder()
            .with_resource(resource)
            .with_batch_exporter(exporter)
            .build();
        opentelemetry::global::set_tracer_provider(provider.clone());
        Ok(Export(provider))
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
