//! Listens for browsers, and passes each request through the guard to its handler.

use crate::console::{Console, Options, StartError};
use crate::guard::Guard;
use crate::{actions, cluster, groups, page, records, topics};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use seamlog::ClientConfig;
use seamlog_transport::handshake_slots::HandshakeSlots;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// The most open connections. One more closes the oldest of the IP address that has the most.
const MAX_CONNECTIONS: usize = 256;
/// The most bytes of a request's line and headers.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// The most bytes of a request's body. It fits a record of 1 MiB, even if JSON escapes each of the
/// record's bytes with six characters.
const MAX_BODY_BYTES: usize = 7 << 20;
/// The pause after a failed accept, which usually means that no descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// With these headers the browser makes no outside request, and turns no string into markup.
const HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'; require-trusted-types-for 'script'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// A console that has bound its port.
pub struct Server {
    listener: TcpListener,
    routes: Router,
    url: String,
}

impl Server {
    /// Checks `options` and takes the port. The cluster need not run.
    pub async fn bind(config: &ClientConfig, options: Options) -> Result<Server, StartError> {
        let guard = Guard::new(&options)?;
        let listen = options.listen;
        let console = Console::new(config, options)?;
        let failed = |error| StartError::Listen(listen, error);
        let listener = TcpListener::bind(listen).await.map_err(failed)?;
        let mut addr = listener.local_addr().map_err(failed)?;
        if addr.ip().is_unspecified() {
            addr.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let url = match console.options.token_file {
            Some(_) => format!("http://{addr}/"),
            None => format!("http://{addr}/?token={}", guard.token),
        };
        let routes = routes(console, Arc::new(guard));
        Ok(Server {
            listener,
            routes,
            url,
        })
    }

    /// Returns the address to open. It lacks a token that came from a file, which must not end up
    /// in a log.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Accepts connections, and never returns.
    pub async fn run(self) {
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).max_buf_size(MAX_HEAD_BYTES);
        let slots = HandshakeSlots::new(MAX_CONNECTIONS);
        loop {
            let Ok((tcp, peer)) = self.listener.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let _ = tcp.set_nodelay(true); // This fails only if the browser has left.
            let service = TowerToHyperService::new(self.routes.clone());
            let serving = http.serve_connection(TokioIo::new(tcp), service);
            tokio::spawn(slots.enter(peer.ip()).hold(serving));
        }
    }
}

fn routes(console: Console, guard: Arc<Guard>) -> Router {
    Router::new()
        .route("/api/session", get(cluster::session))
        .route("/api/cluster", get(cluster::survey))
        .route("/api/topics", get(topics::list))
        .route("/api/topic-defaults", get(topics::defaults))
        .route("/api/topic", get(topics::chains))
        .route("/api/heads", get(topics::heads))
        .route("/api/acks", get(topics::acks))
        .route("/api/rolls", get(topics::rolls))
        .route("/api/records", get(records::read))
        .route("/api/groups", get(groups::list))
        .route("/api/group", get(groups::describe))
        .route("/api/action", post(actions::take))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .route_layer(from_fn_with_state(guard.clone(), with_token))
        .fallback(page::file)
        .layer(from_fn_with_state(guard, from_own_site))
        .with_state(Arc::new(console))
}

async fn with_token(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    if let Err(failure) = guard.check_token(request.headers()) {
        return failure.into_response();
    }
    next.run(request).await
}

async fn from_own_site(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    if let Err(failure) = guard.check_site(request.headers()) {
        return failure.into_response();
    }
    let mut response = next.run(request).await;
    for (name, value) in HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}
