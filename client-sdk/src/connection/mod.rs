//! Keeps one QUIC connection to a router, and fails over to the next router when it breaks.
//!
//! A client has one [`RouterConnector`] for producers and queries, and each consumer has its own.
//! QUIC's flow control is per connection, so a consumer that stops reading blocks nobody else.
//!
//! A connector also [`moves`] to a better router, and each open stream follows in a [`Handover`].

mod handover;
mod login;
mod moves;
mod watched;

pub(crate) use handover::Handover;

use crate::config::{ClientConfig, Peer};
use crate::error::Error;
use crate::metrics::Counters;
use parking_lot::Mutex;
use quinn::ConnectionError;
use seamlog_sdk_core::spread::Spread;
use seamlog_transport::TlsMaterial;
use seamlog_transport::clock::Clock;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::quic::{self, ConnectError, Connection, code};
use seamlog_transport::stream::{self, FrameReader, FrameWriter, StreamError};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, ToRouter};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use watched::Watched;

/// The default of `router_ping_ms`.
const PING_MS: u64 = 500;
/// The client leaves a router that has owed it an answer for this long.
const SILENCE_PATIENCE: Duration = Duration::from_millis(300);
/// Replaces [`SILENCE_PATIENCE`] if the client knows no other router.
const ONLY_ROUTER_PATIENCE: Duration = Duration::from_secs(1);

/// Identifies a connection by the dial that made it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct DialNumber {
    /// Counts the connector's connections from 1.
    serial: u64,
    /// The router's index in the settings, or `None` if they do not list it.
    listed: Option<usize>,
}

/// A connection to one router. A background task closes it when pings go unanswered.
pub(crate) struct RouterConnection {
    quic: Connection,
    _guard: quic::Guard,
    /// The name that the client has dialed. Behind a load balancer it is `router`.
    pub name: String,
    /// The router's own name, once it has told its load.
    own_name: OnceLock<String>,
    pub dial: DialNumber,
    /// The newest format level that the router's release knows.
    pub known_level: u32,
}

/// A stream whose opening request the router has answered.
pub(crate) struct RouterStream {
    pub router: Arc<RouterConnection>,
    /// Yields the messages after the router's first one.
    pub reader: FrameReader,
    /// Already finished, except on a produce stream.
    pub writer: FrameWriter,
}

impl RouterStream {
    /// Returns the retryable error for a message that does not belong on this stream.
    pub fn unexpected(&self, message: &FromRouter) -> WireError {
        let detail = format!("{}: unexpected message {message:?}", self.router.name);
        WireError::retry(ErrorCode::Internal, detail)
    }
}

/// Opens streams on a shared connection to one router.
pub(crate) struct RouterConnector {
    /// The connector itself, for the tasks that it starts.
    this: Weak<RouterConnector>,
    /// The client's settings, with the keep-alive interval capped at `router_ping_ms`.
    config: ClientConfig,
    tls: TlsMaterial,
    /// All of a client's connections, to routers and to metad, share this.
    cluster: KnownCluster,
    /// The newest connection, which may have closed since. `None` before the first one.
    current: Mutex<Option<Arc<RouterConnection>>>,
    /// Modulo the number of routers, the index of the one to dial next. It starts at random. The
    /// task that dials holds this lock, and others wait for it.
    next_dial: tokio::sync::Mutex<usize>,
    /// Counts the dials since the last success. It decides when to try the `learned` routers.
    dials: AtomicUsize,
    /// Routers that the settings do not list. The connector dials them after the listed ones.
    learned: Mutex<Vec<Peer>>,
    /// The indices of the routers with which authentication has failed since any router last
    /// answered. One router may have an old CA or a wrong clock, so the failure is final only when
    /// all are here.
    auth_failures: Mutex<BTreeSet<usize>>,
    /// The number of connections made so far.
    serials: AtomicU64,
    /// Decides on moves, by the time of `clock`.
    spread: Mutex<Spread>,
    clock: Clock,
    /// The serial of the last connection that the connector has moved to, or 0. The streams of all
    /// earlier connections follow.
    moved_to: watch::Sender<u64>,
    /// The serial of the last connection that has had its first look for a nearer router, or 0.
    looked: watch::Sender<u64>,
    counters: Arc<Counters>,
}

impl RouterConnector {
    /// Checks that the settings give an endpoint, but does not dial. Panics if `config` names no
    /// router. Needs a tokio runtime.
    pub fn new(
        cluster: KnownCluster,
        config: &ClientConfig,
        tls: &TlsMaterial,
        counters: Arc<Counters>,
    ) -> Result<Arc<Self>, Error> {
        let mut config = config.clone();
        config.quic.keep_alive_ms = config
            .quic
            .keep_alive_ms
            .min(config.router_ping_ms.unwrap_or(PING_MS));
        quic::client_endpoint(tls, &config.quic)?;
        let seed = rand::random::<u64>();
        Ok(Arc::new_cyclic(|this| RouterConnector {
            this: this.clone(),
            cluster,
            tls: match config.login {
                Some(_) => tls.logging_in(),
                None => tls.with_greetings(),
            },
            current: Mutex::default(),
            // A random start spreads the clients over the routers.
            next_dial: (seed as usize % config.routers.len()).into(),
            dials: AtomicUsize::new(0),
            learned: Mutex::default(),
            auth_failures: Mutex::default(),
            serials: AtomicU64::new(0),
            spread: Mutex::new(Spread::new(config.zone.clone(), seed)),
            clock: Clock::new(),
            moved_to: watch::Sender::new(0),
            looked: watch::Sender::new(0),
            counters,
            config,
        }))
    }

    /// Makes sure that a connection is open. Fails after `limit`, or when each router has failed
    /// once. A client with a zone then waits briefly for its move into that zone.
    pub async fn connect(&self, limit: Duration) -> Result<(), WireError> {
        let connected = timeout(limit, self.connection(None)).await;
        let router = connected.map_err(|_| self.timeout_error(limit, None))??;
        self.await_first_look(router.dial).await;
        Ok(())
    }

    /// Opens a stream, sends `request` and waits, without a time limit, for the router's first
    /// message. An error message becomes `Err`.
    ///
    /// Dials the next router if there is no open connection or the current one is `avoid`. Stores
    /// the connection in `used` as soon as the stream exists, so that a caller who times out can
    /// avoid it next time.
    pub async fn open_stream(
        &self,
        request: ToRouter,
        avoid: Option<DialNumber>,
        used: &mut Option<DialNumber>,
    ) -> Result<(FromRouter, RouterStream), WireError> {
        let (first, stream) = self.exchange(Frame::new(request), avoid, used).await?;
        match first.msg {
            FromRouter::Error { error } => Err(error),
            message => Ok((message, stream)),
        }
    }

    /// Like [`Self::open_stream`], with whole frames. `Err` means that no router has answered.
    pub async fn exchange(
        &self,
        request: Frame<ToRouter>,
        avoid: Option<DialNumber>,
        used: &mut Option<DialNumber>,
    ) -> Result<(Frame<FromRouter>, RouterStream), WireError> {
        let router = self.connection(avoid).await?;
        self.exchange_with(router, request, used).await
    }

    async fn exchange_with(
        &self,
        router: Arc<RouterConnection>,
        request: Frame<ToRouter>,
        used: &mut Option<DialNumber>,
    ) -> Result<(Frame<FromRouter>, RouterStream), WireError> {
        let broken = |error| self.stream_error(&router, &error);
        let opening = stream::open_bi(&router.quic, self.config.quic.open_timeout());
        let (send, recv) = opening.await.map_err(broken)?;
        *used = Some(router.dial);
        let mut writer = FrameWriter::new(send);
        let mut reader = FrameReader::new(recv);
        let request = request.form(Form::Named);
        writer.write(&request).await.map_err(broken)?;
        if !matches!(request.msg, ToRouter::ProduceOpen { .. }) {
            writer.finish().map_err(broken)?;
        }
        let first = reader.read::<FromRouter>().await.map_err(broken)?;
        self.auth_failures.lock().clear();
        let stream = RouterStream {
            router,
            reader,
            writer,
        };
        match first {
            Some(frame) => Ok((frame, stream)),
            None => {
                let detail = format!("{} ended the stream without an answer", stream.router.name);
                Err(WireError::retry(ErrorCode::Unavailable, detail))
            }
        }
    }

    /// Converts a stream's failure into a retryable `Unavailable`, unless the router rejected our
    /// certificate. Such a rejection is recorded and gives `NotAuthorized`, which is retryable
    /// until all routers have rejected us.
    pub fn stream_error(&self, router: &RouterConnection, error: &StreamError) -> WireError {
        let mut detail = format!("{}: {error}", router.name);
        if !matches!(error, StreamError::Connection(cause) if is_auth_failure(cause)) {
            return WireError::retry(ErrorCode::Unavailable, detail);
        }
        if self.config.login.is_none() {
            detail +=
                "; check that the certificate is signed by the cluster's CA and of role client";
        }
        let mut failures = self.auth_failures.lock();
        failures.extend(router.dial.listed);
        WireError {
            retryable: failures.len() < self.config.routers.len(),
            ..WireError::refused(ErrorCode::NotAuthorized, detail)
        }
    }

    /// Returns a retryable `DeadlineExceeded` for a wait of `after` on the connection `used`, or
    /// while dialing if that is `None`.
    pub fn timeout_error(&self, after: Duration, used: Option<DialNumber>) -> WireError {
        let ms = after.as_millis();
        let detail = match used {
            Some(dial) => format!("no answer from {} within {ms} ms", self.name_of(dial)),
            None => format!("no router answered within {ms} ms: {}", self.router_names()),
        };
        WireError::retry(ErrorCode::DeadlineExceeded, detail)
    }

    /// Lists the routers with their addresses, for error messages.
    pub fn router_names(&self) -> String {
        let describe = |Peer { name, addr }: &Peer| format!("{name} at {addr}");
        Vec::from_iter(self.config.routers.iter().map(describe)).join(", ")
    }

    fn name_of(&self, dial: DialNumber) -> String {
        match (dial.listed, &*self.current.lock()) {
            (Some(index), _) => self.config.routers[index].name.clone(),
            (None, Some(current)) if current.dial == dial => current.name.clone(),
            (None, _) => "the last router".to_owned(),
        }
    }

    /// Returns the current connection, unless it is closed.
    fn open_connection(&self) -> Option<Arc<RouterConnection>> {
        let current = self.current.lock().clone();
        current.filter(|it| it.quic.close_reason().is_none())
    }

    /// Returns the current connection, or a new one if the current one is closed or is `avoid`.
    async fn connection(
        &self,
        avoid: Option<DialNumber>,
    ) -> Result<Arc<RouterConnection>, WireError> {
        let usable = || self.open_connection().filter(|it| Some(it.dial) != avoid);
        if let Some(connection) = usable() {
            return Ok(connection);
        }
        let mut next_dial = self.next_dial.lock().await;
        match usable() {
            Some(connection) => Ok(connection),
            None => self.dial(&mut next_dial).await,
        }
    }

    /// Tries each listed router once, starting after the one that was dialed last, and then the
    /// learned ones.
    async fn dial(&self, next_dial: &mut usize) -> Result<Arc<RouterConnection>, WireError> {
        let listed = &self.config.routers;
        let learned = self.learned.lock().clone();
        let count = listed.len() + learned.len();
        let mut failures = Vec::new();
        let secret = self.secret().await?;
        for _ in 0..count {
            // Count first: if the caller gives up, the next caller continues after this router.
            let turn = self.dials.fetch_add(1, Ordering::Relaxed) % count;
            let (index, peer) = match turn.checked_sub(listed.len()) {
                Some(beyond) => (None, &learned[beyond]),
                None => {
                    let index = *next_dial % listed.len();
                    *next_dial += 1;
                    (Some(index), &listed[index])
                }
            };
            let name = &peer.name;
            let error = match self.dial_one(peer, index, &secret).await {
                Ok(router) => {
                    self.dials.store(0, Ordering::Relaxed);
                    if let Some(failed) = self.adopt(&router) {
                        let name = failed.own_name.get().unwrap_or(&failed.name);
                        self.spread.lock().shun(self.clock.now(), name);
                    }
                    return Ok(router);
                }
                Err(error) => error,
            };
            tracing::debug!(router = %name, error = %error.text, "cannot reach a router");
            if error.is_refusal {
                self.auth_failures.lock().extend(index);
            }
            failures.push(format!("{name}: {}", error.text));
        }
        let failures = failures.join("; ");
        let is_final = self.auth_failures.lock().len() == self.config.routers.len();
        let detail = match is_final && self.config.login.is_some() {
            true => format!("no router takes the login: {failures}"),
            false => format!("no router can be reached: {failures}"),
        };
        if is_final {
            return Err(WireError::refused(ErrorCode::NotAuthorized, detail));
        }
        Err(WireError::retry(ErrorCode::Unavailable, detail))
    }

    /// Returns the password or the token of the client's login, or an empty text without one.
    async fn secret(&self) -> Result<String, WireError> {
        match &self.config.login {
            Some(login) => login.source.get().await,
            None => Ok(String::new()),
        }
    }

    /// Connects to `peer`, which has the index `listed` in the settings.
    async fn dial_one(
        &self,
        Peer { name, addr }: &Peer,
        listed: Option<usize>,
        secret: &str,
    ) -> Result<Arc<RouterConnection>, DialFailure> {
        let limit = Duration::from_millis(self.config.connect_timeout_ms);
        let login = self.config.login.as_ref();
        // A router greets only a client that it knows.
        let greets_in = login.is_none().then_some(&self.cluster);
        let config = &self.config.quic;
        let dialing =
            quic::connect_from_new_sockets(greets_in, &self.tls, config, addr, name, limit);
        let (quic, guard, mut levels) = dialing.await?;
        let mut login_ends = None;
        if let Some(login) = login {
            login_ends = Box::pin(login::log_in(&quic, login, secret)).await?;
            let greeting = timeout(limit, quic::greet_at(&quic, &self.cluster, addr, name));
            levels = Box::pin(greeting)
                .await
                .map_err(|_| ConnectError::Timeout {
                    addr: addr.clone(),
                    after_ms: limit.as_millis(),
                })??;
        }
        let serial = self.serials.fetch_add(1, Ordering::Relaxed) + 1;
        let router = Arc::new(RouterConnection {
            quic,
            _guard: guard,
            name: name.clone(),
            own_name: OnceLock::new(),
            dial: DialNumber { serial, listed },
            known_level: levels.known,
        });
        if let Some((login, ends)) = login.cloned().zip(login_ends) {
            seamlog_work::spawn(login::keep_renewed(Arc::downgrade(&router), login, ends));
        }
        Ok(router)
    }

    /// Returns the newest format level that the present router's release knows.
    pub async fn known_level(&self) -> Result<u32, WireError> {
        Ok(self.connection(None).await?.known_level)
    }

    /// Makes `router` the current connection, starts its tasks, and returns the one before. The
    /// caller holds the lock of `next_dial`.
    fn adopt(&self, router: &Arc<RouterConnection>) -> Option<Arc<RouterConnection>> {
        let before = self.current.lock().replace(router.clone());
        let patience = match self.config.routers.len() {
            1 => ONLY_ROUTER_PATIENCE,
            _ => SILENCE_PATIENCE,
        };
        let ping = Duration::from_millis(self.config.quic.keep_alive_ms);
        let watched = Watched(Arc::downgrade(router));
        seamlog_work::spawn(watched.close_when_silent(patience, ping));
        seamlog_work::spawn(moves::run(self.this.clone(), router.dial));
        before
    }
}

/// Why a dial has failed.
struct DialFailure {
    text: String,
    /// One side has rejected the other's credentials.
    is_refusal: bool,
}

impl From<ConnectError> for DialFailure {
    fn from(error: ConnectError) -> Self {
        let is_refusal = match &error {
            ConnectError::Handshake { source, .. } => is_auth_failure(source),
            other => matches!(other, ConnectError::Distrusted { .. }),
        };
        let text = error.to_string();
        DialFailure { text, is_refusal }
    }
}

impl From<login::Failure> for DialFailure {
    fn from(failure: login::Failure) -> Self {
        let (text, cause) = match failure {
            login::Failure::Other(error) => (error.detail, None),
            login::Failure::Stream(StreamError::Connection(cause)) => match &cause {
                ConnectionError::ApplicationClosed(close) => {
                    (String::from_utf8_lossy(&close.reason).into(), Some(cause))
                }
                _ => (cause.to_string(), Some(cause)),
            },
            login::Failure::Stream(error) => (error.to_string(), None),
        };
        let is_refusal = cause.as_ref().is_some_and(is_auth_failure);
        DialFailure { text, is_refusal }
    }
}

/// Whether one side rejected the other's certificate, role or login.
fn is_auth_failure(error: &ConnectionError) -> bool {
    // TLS alerts travel as the transport error codes 0x100 to 0x1ff (RFC 9001, 4.8).
    let is_tls_alert = |code: quinn::TransportErrorCode| (0x100..0x200).contains(&u64::from(code));
    match error {
        ConnectionError::ApplicationClosed(close) => close.error_code == code::NOT_AUTHORIZED,
        ConnectionError::ConnectionClosed(close) => is_tls_alert(close.error_code),
        ConnectionError::TransportError(error) => is_tls_alert(error.code),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
