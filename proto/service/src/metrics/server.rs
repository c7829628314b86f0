//! Serves `/metrics`, `/healthz`, `/readyz` and `/status` over plain HTTP, read-only and without
//! authentication.

use super::Registry;
use crate::ready::Readiness;
use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use seamlog_transport::handshake_slots::HandshakeSlots;
use seamlog_transport::net::{HAS_SOCKETS, TcpListener};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// Anybody may connect, and must not take the descriptors that the service needs for its files.
const MAX_CONNECTIONS: usize = 32;
/// The most bytes of a request's head.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// The pause after a failed accept, which usually means that the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A running server. Dropping it stops the server.
#[derive(Debug)]
pub struct MetricsServer {
    local_addr: SocketAddr,
    task: JoinHandle<()>,
}

impl MetricsServer {
    /// Returns the bound address.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }
}

impl Drop for MetricsServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Serves `registry` at `/metrics`, `ok` at `/healthz` and `/readyz`, and the JSON document from
/// `status` at `/status`. The server calls `status` for each request, so it must not block.
pub async fn serve_metrics(
    addr: SocketAddr,
    registry: Registry,
    status: impl Fn() -> String + Send + Sync + 'static,
) -> io::Result<MetricsServer> {
    serve_health(addr, registry, || Ok("ok".to_owned()), || Ok(()), status).await
}

/// Like [`serve_metrics`], but `/healthz` answers with the text from `health`: with status 200 for
/// `Ok` and 503 for `Err`. `/readyz` does the same with `ready`. Neither may block.
pub async fn serve_health(
    addr: SocketAddr,
    registry: Registry,
    health: impl Fn() -> Result<String, String> + Send + Sync + 'static,
    ready: impl Fn() -> Readiness + Send + Sync + 'static,
    status: impl Fn() -> String + Send + Sync + 'static,
) -> io::Result<MetricsServer> {
    if !HAS_SOCKETS {
        // The simulator has no sockets, and nobody scrapes it.
        let local_addr = addr;
        let task = seamlog_work::spawn(async {});
        return Ok(MetricsServer { local_addr, task });
    }
    let explain = |error: io::Error| {
        io::Error::new(
            error.kind(),
            format!("cannot serve metrics on {addr}: {error}; choose a free address"),
        )
    };
    let listener = TcpListener::bind(addr).await.map_err(explain)?;
    let local_addr = listener.local_addr()?;
    let health = Arc::new(health);
    let ready = Arc::new(ready);
    let status = Arc::new(status);
    let task = spawn_server(listener, registry, health, ready, status);
    Ok(MetricsServer { local_addr, task })
}

/// Starts to serve the pages. It is not generic, so only this crate compiles the HTTP server.
fn spawn_server(
    listener: TcpListener,
    registry: Registry,
    health: Arc<dyn Fn() -> Result<String, String> + Send + Sync>,
    ready: Arc<dyn Fn() -> Readiness + Send + Sync>,
    status: Arc<dyn Fn() -> String + Send + Sync>,
) -> JoinHandle<()> {
    let health = async move || page_of(health());
    let ready = async move || page_of(ready().map(|()| "ok".to_owned()));
    let routes = Router::new()
        .route(
            "/metrics",
            get(async move || ([(CONTENT_TYPE, OPEN_METRICS)], registry.render())),
        )
        .route("/healthz", get(health))
        .route("/readyz", get(ready))
        .route(
            "/status",
            get(async move || ([(CONTENT_TYPE, "application/json")], status())),
        );
    seamlog_work::spawn(accept_loop(listener, routes))
}

fn page_of(verdict: Result<String, String>) -> (StatusCode, String) {
    match verdict {
        Ok(word) => (StatusCode::OK, word + "\n"),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why + "\n"),
    }
}

async fn accept_loop(listener: TcpListener, routes: Router) {
    let mut tasks = JoinSet::new();
    let slots = HandshakeSlots::new(MAX_CONNECTIONS);
    loop {
        let Ok((tcp, peer)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let service = TowerToHyperService::new(routes.clone());
        let serving = http1::Builder::new()
            .max_buf_size(MAX_REQUEST_BYTES)
            .serve_connection(TokioIo::new(tcp), service);
        tasks.spawn(slots.enter(peer.ip()).hold(serving));
        while tasks.try_join_next().is_some() {}
    }
}
