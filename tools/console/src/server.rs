//! Listens for browsers, and passes each request through the guard to its handler.

use crate::console::{Console, Options, StartError, TlsFiles};
use crate::guard::{Guard, SharedToken};
use crate::login::{self, Users};
use crate::oidc::Oidc;
use crate::people::People;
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
use seamlog::{Certificates, Client, ClientConfig, Login};
use seamlog_transport::handshake_slots::HandshakeSlots;
use seamlog_transport::tls::ClientCert;
use seamlog_transport::{CertWatch, TlsError, TlsMaterial, TlsPaths};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;

/// The most open connections. One more closes the oldest of the IP address that has the most.
const MAX_CONNECTIONS: usize = 256;
/// The most bytes of a request's line and headers.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// The most bytes of a request's body. It fits a record of 1 MiB, even if JSON escapes each of the
/// record's bytes with six characters.
const MAX_BODY_BYTES: usize = 7 << 20;
/// The same for a stranger, who can only log in.
const MAX_LOGIN_BYTES: usize = 16 << 10;
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);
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
    acceptor: Option<TlsAcceptor>,
    users: Arc<Users>,
    routes: Router,
    url: String,
}

impl Server {
    /// Checks `options` and takes the port. The cluster and the identity provider need not run.
    pub async fn bind(config: &ClientConfig, options: Options) -> Result<Server, StartError> {
        options.check()?;
        let acceptor = options.tls.as_ref().map(acceptor).transpose()?;
        let oidc = options.oidc_file.as_deref().map(Oidc::load).transpose()?;
        let guard = Guard::new(&options, oidc.as_ref().map(|it| it.url.as_str()))?;
        let listen = options.listen;
        let failed = |error| StartError::Listen(listen, error);
        let listener = TcpListener::bind(listen).await.map_err(failed)?;
        let mut addr = listener.local_addr().map_err(failed)?;
        if addr.ip().is_unspecified() {
            addr.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let (url, users) = if let Some(oidc) = oidc {
            let url = oidc.url.clone();
            if !listen.ip().is_loopback() && !url.starts_with("https://") {
                return Err(StartError::NeedsHttps);
            }
            let people = People::new(oidc, without_credentials(config)?, options);
            (url, Users::People(Box::new(people)))
        } else {
            let token = SharedToken::new(options.token_file.as_deref())?;
            let scheme = acceptor.as_ref().map_or("http", |_| "https");
            let url = match options.token_file {
                Some(_) => format!("{scheme}://{addr}/"),
                None => format!("{scheme}://{addr}/?token={}", token.0),
            };
            (
                url,
                Users::Shared(token, Console::new(config, options)?.into()),
            )
        };
        let users = Arc::new(users);
        Ok(Server {
            listener,
            acceptor,
            routes: routes(users.clone(), Arc::new(guard)),
            users,
            url,
        })
    }

    /// Returns the address to open. It lacks a token that came from a file, which must not end up
    /// in a log.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns why nobody may be able to log in now. Calls the identity provider.
    pub async fn warnings(&self) -> Vec<String> {
        let Users::People(people) = &*self.users else {
            return Vec::new();
        };
        let failure = people.oidc.endpoints().await.err();
        let mut warnings = Vec::from_iter(failure.map(|why| format!("nobody can log in: {why}")));
        if self.acceptor.is_none() && self.url.starts_with("https://") {
            let why = "the console serves plain HTTP: give it --tls-cert, or a proxy with TLS";
            warnings.push(why.to_owned());
        }
        warnings
    }

    /// Accepts connections, and never returns.
    pub async fn run(self) {
        match &*self.users {
            Users::People(people) => drop(tokio::join!(people.sweep(), self.accept_all())),
            Users::Shared(..) => self.accept_all().await,
        }
    }

    async fn accept_all(&self) {
        let slots = HandshakeSlots::new(MAX_CONNECTIONS);
        loop {
            let Ok((tcp, peer)) = self.listener.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let _ = tcp.set_nodelay(true); // This fails only if the browser has left.
            let serving = serve(tcp, self.acceptor.clone(), self.routes.clone());
            tokio::spawn(slots.enter(peer.ip()).hold(serving));
        }
    }
}

/// Loads the certificate, and reloads it when its files change.
fn acceptor(files: &TlsFiles) -> Result<TlsAcceptor, TlsError> {
    // The console asks for no client's certificate, so it needs no CA, and its own stands in.
    let paths = TlsPaths::new(files.cert.clone(), files.cert.clone(), files.key.clone());
    let tls = TlsMaterial::load_foreign(&paths)?;
    CertWatch::start(&tls, &paths);
    Ok(tls.tcp_server(ClientCert::Unasked)?.into())
}

/// Keeps the routers and the CA of `config`. No person may inherit the rights of its file.
fn without_credentials(config: &ClientConfig) -> Result<ClientConfig, StartError> {
    let mut bare = config.clone();
    match &mut bare.tls {
        Certificates::Files(it) => (it.cert, it.key, it.client_ca) = Default::default(),
        Certificates::Pem(it) => (it.cert, it.key, it.client_ca) = Default::default(),
        _ => unreachable!("the SDK has no other source of certificates"),
    }
    bare.metad.clear();
    if bare.routers.is_empty() {
        return Err(StartError::NoRouters);
    }
    // A client that never connects shows now whether the settings and the CA are usable.
    bare.login = Some(Login::token_from(std::future::pending));
    Client::new(bare.clone())?;
    Ok(bare)
}

/// Returns `None` if the handshake or the connection fails, which only its browser needs to know.
async fn serve(tcp: TcpStream, acceptor: Option<TlsAcceptor>, routes: Router) -> Option<()> {
    let stream = match acceptor {
        Some(it) => Either::Left(timeout(HANDSHAKE_LIMIT, it.accept(tcp)).await.ok()?.ok()?),
        None => Either::Right(tcp),
    };
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).max_buf_size(MAX_HEAD_BYTES);
    let service = TowerToHyperService::new(routes);
    http.serve_connection(TokioIo::new(stream), service)
        .await
        .ok()
}

fn routes(users: Arc<Users>, guard: Arc<Guard>) -> Router {
    let logins = Router::new()
        .route("/api/login", get(login::describe))
        .route("/api/login/begin", post(login::begin))
        .route("/api/login/finish", post(login::finish))
        .route("/api/login/end", post(login::end))
        .layer(DefaultBodyLimit::max(MAX_LOGIN_BYTES));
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
        .route_layer(from_fn_with_state(users.clone(), login::identify))
        .merge(logins)
        .fallback(page::file)
        .layer(from_fn_with_state(guard, from_own_site))
        .with_state(users)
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
