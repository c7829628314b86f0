//! Posts spans over HTTP/1.1, on a new connection for each batch.

use super::Failure;
use super::collector::Collector;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use opentelemetry_http::{HttpClient, Request, Response};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

/// The most bytes of an answer.
const ANSWER_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Client {
    collector: Collector,
    /// Runs the requests, because the exporter's thread has no runtime.
    runtime: Handle,
}

impl Client {
    pub fn new(collector: Collector) -> Client {
        let runtime = Handle::current();
        Client { collector, runtime }
    }
}

#[tonic::async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Failure> {
        let collector = self.collector.clone();
        let exchange =
            async move { tokio::time::timeout(collector.timeout, post(collector, request)).await? };
        self.runtime.spawn(exchange).await?
    }
}

async fn post(collector: Collector, request: Request<Bytes>) -> Result<Response<Bytes>, Failure> {
    let mut request = request.map(Full::new);
    let uri = std::mem::take(request.uri_mut()).into_parts();
    *request.uri_mut() = uri.path_and_query.map(Into::into).unwrap_or_default();
    let host = uri.authority.as_ref().map_or("", |it| it.as_str());
    request.headers_mut().insert("host", host.parse()?);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(collector.dial().await?).await?;
    let _connection = AbortOnDropHandle::new(Handle::current().spawn(connection));
    let (head, body) = sender.send_request(request).await?.into_parts();
    let kind = head.headers.get("content-type");
    if head.status.is_success() && kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html")) {
        return Err("a web page has answered in place of a collector".into());
    }
    let body = Limited::new(body, ANSWER_BYTES).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
