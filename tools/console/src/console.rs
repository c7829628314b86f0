//! The console's options, and the state that the requests of one user share.

use crate::people::Person;
use crate::readings::Readings;
use seamlog::{Client, ClientConfig};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The time limit of a query, after which the page shows why its figures are old.
const QUERY_TIMEOUT_MS: u64 = 3_000;
/// The time limit for one router's acks. A dead router delays those of the others this long.
const ROUTER_TIMEOUT_MS: u64 = 1_500;
/// The most pages that read records at a time. Each has a connection to a router.
const MAX_READERS: usize = 16;
/// The same for one person's session.
const MAX_READERS_OF_ONE: usize = 4;

/// How a console serves. The help of `seam console` explains each field.
#[derive(Clone, Debug)]
pub struct Options {
    pub listen: SocketAddr,
    pub allowed_hosts: Vec<String>,
    pub token_file: Option<PathBuf>,
    pub oidc_file: Option<PathBuf>,
    pub tls: Option<TlsFiles>,
    pub read_only: bool,
    pub trace_url: Option<String>,
}

/// The PEM files of the certificate that browsers see, and of its key.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

impl Options {
    pub(crate) fn check(&self) -> Result<(), StartError> {
        let is_web = |url: &String| url.starts_with("http://") || url.starts_with("https://");
        let fits = |url| is_web(url) && url.contains("{trace_id}");
        self.trace_url
            .iter()
            .all(fits)
            .then_some(())
            .ok_or(StartError::TraceUrl)
    }
}

/// Why a console cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot listen on {0}: {1}; give a free address with --listen")]
    Listen(SocketAddr, std::io::Error),
    #[error("cannot read the token file {0:?}: {1}; `openssl rand -hex 16` prints a token for it")]
    TokenFile(PathBuf, std::io::Error),
    #[error(
        "{0:?} must hold 16 to 256 of the characters a-z A-Z 0-9 _ -; `openssl rand -hex 16` \
         prints such a token"
    )]
    Token(PathBuf),
    #[error("--allow-host {0:?} is no host: write it like seam.example.com, without a port")]
    Host(String),
    #[error("--trace-url must begin with http:// or https:// and contain {{trace_id}}")]
    TraceUrl,
    #[error("--tls-cert and --tls-key: {0}")]
    Tls(#[from] seamlog_transport::TlsError),
    #[error("--oidc: {0}")]
    OidcFile(String),
    #[error("{0:?}: {1}")]
    Oidc(PathBuf, String),
    #[error("with --oidc, the client file must list routers, because only they take tokens")]
    NoRouters,
    #[error(
        "beyond loopback, --oidc needs a `url` with https: add --tls-cert and --tls-key, or name \
         the address of a proxy with TLS"
    )]
    NeedsHttps,
    #[error(transparent)]
    Client(#[from] seamlog::Error),
}

pub struct Console {
    pub options: Options,
    /// `None` for the holders of the shared token.
    pub person: Option<Person>,
    /// Carries out actions and reads records, within the time limits of the client file.
    pub client: Client,
    /// Makes the queries that pages repeat.
    pub queries: Client,
    /// The name of each router in the client file, and a client that knows only this router.
    pub routers: Vec<(String, Client)>,
    pub readings: Readings,
    /// Holds one permit for each further page that may read records.
    pub readers: Arc<Semaphore>,
}

/// The argument through which a handler gets the console.
pub type Shared = axum::Extension<Arc<Console>>;

impl Console {
    /// Creates the clients, which connect on first use.
    pub fn new(config: &ClientConfig, options: Options) -> Result<Console, StartError> {
        let mut bounded = config.clone();
        bounded.request_timeout_ms = config.request_timeout_ms.min(QUERY_TIMEOUT_MS);
        let mut routers = Vec::new();
        for router in &config.routers {
            let mut alone = bounded.clone();
            alone.routers = vec![router.clone()];
            (alone.zone, alone.only_listed_routers) = (None, true);
            alone.request_timeout_ms = bounded.request_timeout_ms.min(ROUTER_TIMEOUT_MS);
            routers.push((router.name.clone(), Client::new(alone)?));
        }
        let readers = match options.oidc_file {
            Some(_) => MAX_READERS_OF_ONE,
            None => MAX_READERS,
        };
        Ok(Console {
            person: None,
            client: Client::new(config.clone())?,
            queries: Client::new(bounded)?,
            routers,
            readings: Readings::default(),
            readers: Arc::new(Semaphore::new(readers)),
            options,
        })
    }
}
