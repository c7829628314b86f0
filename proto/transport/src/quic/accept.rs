//! Accepts QUIC connections. Handshakes run concurrently, and only verified peers come out.

use super::{code, peer_principal};
use crate::Principal;
use crate::handshake::HandshakeFailures;
use crate::quic::{Connection, Endpoint, Incoming};
use quinn::{ConnectionError, TransportErrorCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;

/// The most concurrent handshakes. Further ones wait in the endpoint, up to its own limit.
const MAX_HANDSHAKES: usize = 256;
/// The most verified connections that may wait for `accept`.
const BACKLOG: usize = 64;

/// An incoming connection and its verified peer.
#[derive(Clone, Debug)]
pub struct Accepted {
    pub connection: Connection,
    pub principal: Principal,
}

/// Accepts connections on an endpoint until dropped. The endpoint and its connections outlive it.
#[derive(Debug)]
pub struct Acceptor {
    accepted: mpsc::Receiver<Accepted>,
    failures: Arc<HandshakeFailures>,
    task: JoinHandle<()>,
}

impl Acceptor {
    /// Starts to accept. A handshake fails if it takes longer than `timeout`.
    pub fn new(endpoint: Endpoint, timeout: Duration) -> Acceptor {
        let (sender, accepted) = mpsc::channel(BACKLOG);
        let failures = Arc::new(HandshakeFailures::default());
        let task = tokio::spawn(accept_loop(endpoint, sender, failures.clone(), timeout));
        Acceptor {
            accepted,
            failures,
            task,
        }
    }

    /// Returns the next verified connection, or `None` once the endpoint is closed. Cancel safe.
    pub async fn accept(&mut self) -> Option<Accepted> {
        self.accepted.recv().await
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
    sender: mpsc::Sender<Accepted>,
    failures: Arc<HandshakeFailures>,
    handshake_timeout: Duration,
) {
    let slots = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    loop {
        let slot = slots.clone().acquire_owned().await;
        let Some(incoming) = endpoint.accept().await else {
            return;
        };
        let (sender, failures) = (sender.clone(), Arc::clone(&failures));
        tokio::spawn(async move {
            let peer = incoming.remote_address().ip();
            match handshake(incoming, handshake_timeout).await {
                Ok(accepted) => drop(sender.send(accepted).await),
                Err(error) if error.downcast_ref().is_some_and(is_abandoned) => {}
                Err(error) => failures.record("quic", peer, &error),
            }
            drop(slot);
        });
    }
}

/// Returns whether the dialer has dropped the handshake. That is no fault: a dialer races several
/// dials, and keeps one.
fn is_abandoned(error: &ConnectionError) -> bool {
    let dropped = TransportErrorCode::APPLICATION_ERROR;
    matches!(error, ConnectionError::ConnectionClosed(close) if close.error_code == dropped)
}

async fn handshake(
    incoming: Incoming,
    timeout: Duration,
) -> Result<Accepted, Box<dyn std::error::Error + Send + Sync>> {
    let Ok(connection) = tokio::time::timeout(timeout, incoming).await else {
        return Err("the handshake timed out".into());
    };
    let connection = connection?;
    let refuse = |error: &_| super::close(&connection, code::NOT_AUTHORIZED, &format!("{error}"));
    Ok(Accepted {
        principal: peer_principal(&connection).inspect_err(refuse)?,
        connection,
    })
}
