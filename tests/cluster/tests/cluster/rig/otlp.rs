//! An OTLP trace collector that keeps the spans it receives in memory.

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

/// A span, and the process that exported it.
#[derive(Clone, Debug)]
pub struct ExportedSpan {
    /// The trace id in lowercase hex.
    pub trace: String,
    /// The program, such as `segd`.
    pub service: String,
    /// The process, such as `segd-3`.
    pub instance: String,
    pub span: Span,
}

/// A running collector. Clones share the spans.
#[derive(Clone)]
pub struct Collector {
    /// The URL for `OTEL_EXPORTER_OTLP_ENDPOINT`.
    pub endpoint: String,
    spans: Arc<Mutex<Vec<ExportedSpan>>>,
}

impl Collector {
    /// Serves on a free loopback port until the runtime ends.
    pub async fn start() -> Collector {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.expect("a port");
        let collector = Collector {
            endpoint: format!("http://{}", listener.local_addr().expect("bound")),
            spans: Arc::default(),
        };
        let service = TraceServiceServer::new(collector.clone());
        let server = tonic::transport::Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        collector
    }

    /// Returns the spans of the trace with this hex id, in the order of their arrival.
    pub fn trace(&self, id: &str) -> Vec<ExportedSpan> {
        let all = self.spans.lock();
        all.iter().filter(|one| one.trace == id).cloned().collect()
    }

    /// Returns the ids of the traces that contain a span called `name`.
    pub fn traces_with(&self, name: &str) -> BTreeSet<String> {
        let all = self.spans.lock();
        let named = all.iter().filter(|one| one.span.name == name);
        named.map(|one| one.trace.clone()).collect()
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for batch in request.into_inner().resource_spans {
            let attributes = batch.resource.unwrap_or_default().attributes;
            for span in batch.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                let hex = span.trace_id.iter().map(|byte| format!("{byte:02x}"));
                self.spans.lock().push(ExportedSpan {
                    trace: hex.collect(),
                    service: attribute(&attributes, "service.name"),
                    instance: attribute(&attributes, "service.instance.id"),
                    span,
                });
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn attribute(attributes: &[KeyValue], key: &str) -> String {
    let found = attributes.iter().find(|attribute| attribute.key == key);
    match found.and_then(|attribute| attribute.value.clone()?.value) {
        Some(Value::StringValue(text)) => text,
        _ => String::new(),
    }
}
