//! Posts spans over HTTP/1.1, on a new connection for each batch.

use super::Failure;
use super::collector::Collector;
use crate::web;
use bytes::Bytes;
use opentelemetry_http::{HttpClient, Request, Response};
use tokio::runtime::Handle;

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
    let answer = web::exchange(collector.dial().await?, request, ANSWER_BYTES).await?;
    let kind = answer.headers().get("content-type");
    let is_page = kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
    if answer.status().is_success() && is_page {
        return Err("a web page has answered in place of a collector".into());
    }
    Ok(answer)
}
