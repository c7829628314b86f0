//! An OTLP trace collector that keeps the spans it receives in memory. Its one port takes gRPC and
//! HTTP.

use axum::http::HeaderMap;
use bytes::Bytes;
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
use prost::Message;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::PrivateKeyDer;
use seamlog_transport::provider;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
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
    /// The header `x-key` of the request that brought the span.
    pub key: Option<String>,
    pub span: Span,
}

impl ExportedSpan {
    /// Returns the text of an attribute, or nothing.
    pub fn attribute(&self, key: &str) -> String {
        attribute(&self.span.attributes, key)
    }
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
        let service = service.accept_compressed(CompressionEncoding::Gzip);
        let own = collector.clone();
        let post = axum::routing::post(async move |headers: HeaderMap, body: Bytes| {
            own.keep(&headers, Message::decode(body).expect("protobuf"));
        });
        let routes = Routes::new(service)
            .into_axum_router()
            .route("/v1/traces", post);
        let mut builder = tonic::transport::Server::builder().accept_http1(true);
        let server = builder.add_routes(routes.into());
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        collector
    }

    /// Returns the spans of the trace with this hex id, in the order of their arrival.
    pub fn trace(&self, id: &str) -> Vec<ExportedSpan> {
        let all = self.spans.lock();
        all.iter().filter(|one| one.trace == id).cloned().collect()
    }

    /// Returns the spans called `name`.
    pub fn named(&self, name: &str) -> Vec<ExportedSpan> {
        let all = self.spans.lock();
        all.iter()
            .filter(|one| one.span.name == name)
            .cloned()
            .collect()
    }

    /// Returns the ids of the traces that contain a span called `name`.
    pub fn traces_with(&self, name: &str) -> BTreeSet<String> {
        self.named(name).into_iter().map(|one| one.trace).collect()
    }

    /// Serves on a second port with mutual TLS. Writes the one certificate of both sides to
    /// `folder` as `cert.pem` and `key.pem`, and returns the port's URL.
    pub async fn serve_tls(&self, folder: &Path) -> anyhow::Result<String> {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        std::fs::write(folder.join("cert.pem"), made.cert.pem())?;
        std::fs::write(folder.join("key.pem"), made.signing_key.serialize_pem())?;
        let mut roots = rustls::RootCertStore::empty();
        roots.add(made.cert.der().clone())?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider());
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let config = rustls::ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(vec![made.cert.der().clone()], key)?;
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("https://localhost:{}", listener.local_addr()?.port());
        let plain = self.endpoint.replace("http://", "");
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (acceptor, plain) = (acceptor.clone(), plain.clone());
                tokio::spawn(async move {
                    let mut outer = acceptor.accept(socket).await?;
                    let mut inner = tokio::net::TcpStream::connect(plain).await?;
                    tokio::io::copy_bidirectional(&mut outer, &mut inner).await
                });
            }
        });
        Ok(url)
    }

    fn keep(&self, headers: &HeaderMap, request: ExportTraceServiceRequest) {
        let key = headers.get("x-key").and_then(|it| it.to_str().ok());
        for batch in request.resource_spans {
            let attributes = batch.resource.unwrap_or_default().attributes;
            for span in batch.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                self.spans.lock().push(ExportedSpan {
                    trace: hex(&span.trace_id),
                    service: attribute(&attributes, "service.name"),
                    instance: attribute(&attributes, "service.instance.id"),
                    key: key.map(str::to_owned),
                    span,
                });
            }
        }
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        self.keep(&metadata.into_headers(), request);
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

pub fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn attribute(attributes: &[KeyValue], key: &str) -> String {
    let found = attributes.iter().find(|attribute| attribute.key == key);
    match found.and_then(|attribute| attribute.value.clone()?.value) {
        Some(Value::StringValue(text)) => text,
        _ => String::new(),
    }
}
