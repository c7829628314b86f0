//! The console's options, and the state that all its requests share.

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

/// How a console serves. The help of `seam console` explains each field.
#[derive(Clone, Debug)]
pub struct Options {
    pub listen: SocketAddr,
    pub allowed_hosts: Vec<String>,
    pub token_file: Option<PathBuf>,
    pub read_only: bool,
    pub trace_url: Option<String>,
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
    #[error(transparent)]
    Client(#[from] seamlog::Error),
}

pub struct Console {
    pub options: Options,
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
pub type Shared = axum::extract::State<Arc<Console>>;

impl Console {
    /// Creates the clients, which connect on first use.
    pub fn new(config: &ClientConfig, options: Options) -> Result<Console, StartError> {
        if let Some(url) = &options.trace_url {
            let is_web = url.starts_with("http://") || url.starts_with("https://");
            if !is_web || !url.contains("{trace_id}") {
                return Err(StartError::TraceUrl);
            }
        }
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
        Ok(Console {
            options,
            client: Client::new(config.clone())?,
            queries: Client::new(bounded)?,
            routers,
            readings: Readings::default(),
            readers: Arc::new(Semaphore::new(MAX_READERS)),
        })
    }
}
