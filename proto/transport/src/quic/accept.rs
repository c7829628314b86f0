//! Accepts QUIC connections. Handshakes run concurrently. Only verified peers come out, and, apart
//! from them, the dialers that want to log in.

use super::waiting::{MAX_WAITING, WaitingDials};
use super::{code, guard, peer_principal};
use crate::Principal;
use crate::handshake::HandshakeFailures;
use crate::handshake_slots::HandshakeSlots;
use crate::net::HAS_SOCKETS;
use crate::quic::{Connection, Endpoint, Incoming};
use crate::tls::{Distrust, TlsMaterial};
use futures::FutureExt;
use quinn::{ConnectionError, TransportErrorCode};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The most concurrent handshakes.
const MAX_HANDSHAKES: usize = 256;
/// After a successful handshake, the listener prefers other addresses for this long.
const FINISHED_TIME: Duration = Duration::from_secs(2);
/// While this many dials wait, a further dialer must prove its address with a Retry packet. Packets
/// from forged addresses thus cannot fill the queue.
const MAX_UNPROVEN_WAITING: usize = 16;
/// The most failed handshakes that keep a slot. quinn holds their memory for seconds, and a single
/// forged packet can both start and end one.
const MAX_FAILED: usize = 512;
/// The most verified connections that may wait for `accept`.
const BACKLOG: usize = 64;

/// An incoming connection and its verified peer.
#[derive(Clone, Debug)]
pub struct Accepted {
    pub connection: Connection,
    pub principal: Principal,
}

/// Where finished handshakes go.
#[derive(Clone)]
struct Outlets {
    verified: mpsc::Sender<Accepted>,
    logins: mpsc::Sender<Connection>,
}

/// Accepts connections on an endpoint until dropped. The endpoint and its connections outlive it.
#[derive(Debug)]
pub struct Acceptor {
    accepted: mpsc::Receiver<Accepted>,
    logins: Option<mpsc::Receiver<Connection>>,
    failures: Arc<HandshakeFailures>,
    task: JoinHandle<()>,
}

impl Acceptor {
    /// Starts to accept on an endpoint that was made from `tls`. A handshake fails if it takes
    /// longer than `timeout`. Each connection stays open until somebody closes it, or the peer's
    /// certificate is no longer valid.
    pub fn guarded(endpoint: Endpoint, tls: &TlsMaterial, timeout: Duration) -> Acceptor {
        Acceptor::start(endpoint, Some(tls.clone()), timeout)
    }

    /// Like `guarded`, for tests and benchmarks. It checks a certificate only in the handshake, and
    /// the endpoint must have no `tls.client_ca`.
    pub fn new(endpoint: Endpoint, timeout: Duration) -> Acceptor {
        Acceptor::start(endpoint, None, timeout)
    }

    fn start(endpoint: Endpoint, tls: Option<TlsMaterial>, timeout: Duration) -> Acceptor {
        let (verified, accepted) = mpsc::channel(BACKLOG);
        let (logins, strangers) = mpsc::channel(BACKLOG);
        let failures = Arc::new(HandshakeFailures::default());
        let task = seamlog_work::spawn(accept_loop(
            endpoint,
            tls,
            Outlets { verified, logins },
            failures.clone(),
            timeout,
        ));
        Acceptor {
            accepted,
            logins: Some(strangers),
            failures,
            task,
        }
    }

    /// Returns the next verified connection, or `None` once the endpoint is closed. Cancel safe.
    pub async fn accept(&mut self) -> Option<Accepted> {
        self.accepted.recv().await
    }

    /// Returns the connections whose dialers want to log in, if the endpoint takes logins. Nothing
    /// is known about these dialers. Call it once.
    pub fn take_logins(&mut self) -> mpsc::Receiver<Connection> {
        self.logins.take().expect("the caller asks only once")
    }

    /// Returns this listener's counter of failed handshakes.
    pub fn failures(&self) -> Arc<HandshakeFailures> {
        Arc::clone(&self.failures)
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept_loop(
    endpoint: Endpoint,
    tls: Option<TlsMaterial>,
    outlets: Outlets,
    failures: Arc<HandshakeFailures>,
    handshake_timeout: Duration,
) {
    let slots = HandshakeSlots::new(MAX_HANDSHAKES);
    let failed = Arc::new(HandshakeSlots::new(MAX_FAILED));
    let finished = Arc::new(HandshakeSlots::new(MAX_HANDSHAKES));
    let mut waiting = WaitingDials::new();
    loop {
        // During a flood, `accept` is always ready and would never yield.
        tokio::task::coop::consume_budget().await;
        let slots_of =
            |peer| slots.taken_by(peer) + failed.taken_by(peer) + finished.taken_by(peer);
        let gathered = gather(&endpoint, &mut waiting).await;
        let Some(incoming) = gathered.and_then(|()| waiting.pop(slots_of)) else {
            return;
        };
        let peer = incoming.remote_address().ip();
        let is_busy = slots.is_half_full() || failed.is_half_full();
        if is_busy && !incoming.remote_address_validated() {
            // Only a dialer that really has this address can answer. The endpoint keeps no state.
            let _ = incoming.retry();
            continue;
        }
        let now = tokio::time::Instant::now();
        if slots.should_wait(peer, now) || failed.should_wait(peer, now) {
            incoming.ignore(); // The dialer repeats its packet.
            continue;
        }
        let slot = slots.enter(peer);
        let failures = Arc::clone(&failures);
        let opening = handshake(incoming, tls.clone(), outlets.clone());
        let failed = Arc::clone(&failed);
        let finished = Arc::clone(&finished);
        seamlog_work::spawn(async move {
            match slot
                .hold(tokio::time::timeout(handshake_timeout, opening))
                .await
            {
                Ok(Ok(Ok(()))) => return keep_slot(&finished, peer, FINISHED_TIME).await,
                Ok(Ok(Err(error))) if error.downcast_ref().is_some_and(is_abandoned) => {}
                Ok(Ok(Err(error))) => failures.record("quic", peer, &error),
                Ok(Err(_)) => failures.record("quic", peer, &"the handshake timed out"),
                Err(ousted) => failures.record("quic", peer, &ousted),
            }
            keep_slot(&failed, peer, handshake_timeout).await;
        });
        // The running handshakes go first. If all shared a busy processor, none would end in time.
        tokio::task::yield_now().await;
    }
}

/// Gives `peer` one of the `slots` for `time`, unless the network is simulated.
async fn keep_slot(slots: &HandshakeSlots, peer: IpAddr, time: Duration) {
    if HAS_SOCKETS {
        let _ = slots.enter(peer).hold(tokio::time::sleep(time)).await;
    }
}

/// Moves the dials that have arrived into `waiting`, and waits for one if that is empty. Returns
/// `None` once the endpoint is closed.
async fn gather(endpoint: &Endpoint, waiting: &mut WaitingDials<Incoming>) -> Option<()> {
    // The loop has a bound, because another thread may add dials as fast as this one takes them.
    for _ in 0..MAX_WAITING {
        let arrived = match waiting.count() {
            0 => endpoint.accept().await?,
            _ => match endpoint.accept().now_or_never() {
                Some(arrived) => arrived?,
                None => break,
            },
        };
        if waiting.count() >= MAX_UNPROVEN_WAITING && !arrived.remote_address_validated() {
            let _ = arrived.retry();
        } else if let Some(oldest) = waiting.push(arrived.remote_address().ip(), arrived) {
            oldest.ignore(); // The dialer repeats its packet.
        }
    }
    Some(())
}

/// Returns whether the dialer has dropped the handshake. That is no fault: a dialer races several
/// dials, and keeps one.
fn is_abandoned(error: &ConnectionError) -> bool {
    let dropped = TransportErrorCode::APPLICATION_ERROR;
    matches!(error, ConnectionError::ConnectionClosed(close) if close.error_code == dropped)
}

/// Sends the connection to its outlet once the handshake is done, unless it is a renewal.
async fn handshake(
    incoming: Incoming,
    tls: Option<TlsMaterial>,
    outlets: Outlets,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let connection = incoming.await?;
    let refuse = |why: &Distrust| super::close(&connection, code::NOT_AUTHORIZED, &why.to_string());
    let lease = match &tls {
        Some(tls) => guard::admit(&connection, tls).await.inspect_err(refuse)?,
        None => None,
    };
    let is_taken = if guard::wants_login(&connection) {
        outlets.logins.send(connection.clone()).await.is_ok()
    } else {
        let principal = match &lease {
            Some(lease) => lease.principal(),
            None if guard::is_renewal(&connection) => return Ok(()),
            None => peer_principal(&connection)
                .map_err(Distrust::from)
                .inspect_err(refuse)?,
        };
        let accepted = Accepted {
            connection: connection.clone(),
            principal,
        };
        outlets.verified.send(accepted).await.is_ok()
    };
    if is_taken && let Some(lease) = lease {
        guard::accepted(connection, lease);
    }
    Ok(())
}
