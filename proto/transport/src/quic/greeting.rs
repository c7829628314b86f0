//! Both ends of a QUIC connection name their cluster before they use it (invariant H7, ADR 45).
//!
//! The dialer sends a [`Hello`] on its first unidirectional stream. The listener answers in the
//! same way, or closes the connection. The TLS handshake shows whether both ends greet: only
//! endpoints from `TlsMaterial::with_greetings` do. Release 0.1.0 has none, and gets past the
//! handshake only to read why it is refused.

use super::{Acceptor, Connection, close, code};
use crate::cluster::{KnownCluster, OtherCluster};
use crate::handshake::HandshakeFailures;
use crate::stream::{FrameReader, FrameWriter, StreamError};
use seam_wire::codec::RELEASE;
use seam_wire::frame::{Frame, MAX_CLIENT_MESSAGE_BYTES};
use seam_wire::identity::{ClusterId, Hello};
use seam_wire::traps::{self, Trap};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// Why the two ends of a connection did not agree on their cluster.
#[derive(Debug, Error)]
pub enum GreetingError {
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
    #[error(
        "one end of the connection runs seamlog 0.1.0, which cannot work with {RELEASE}: upgrade \
         it to 0.2.0 first"
    )]
    Unnamed,
    #[error("the greeting did not finish")]
    Unfinished,
    #[error(transparent)]
    Stream(#[from] StreamError),
}

/// Returns true, because all simulated processes greet.
#[cfg(feature = "sim")]
pub fn both_greet(_: &Connection) -> bool {
    true
}

/// Returns whether both ends of the connection greet. A peer that does not runs release 0.1.0.
#[cfg(not(feature = "sim"))]
pub fn both_greet(connection: &Connection) -> bool {
    super::guard::speaks(connection, crate::tls::ALPN_QUIC_GREETING)
}

async fn send(connection: &Connection, cluster: Option<ClusterId>) -> Result<(), StreamError> {
    let mut writer = FrameWriter::new(connection.open_uni().await?);
    writer.write(&Frame::new(Hello::Cluster(cluster))).await?;
    let _ = writer.finish(); // The peer reads only this frame, and may have stopped the stream.
    Ok(())
}

async fn receive(connection: &Connection) -> Result<Option<ClusterId>, GreetingError> {
    let stream = connection.accept_uni().await.map_err(StreamError::from)?;
    let mut reader = FrameReader::new(stream);
    reader.peek(MAX_CLIENT_MESSAGE_BYTES, 0).await?;
    let frame = reader.read::<Hello>().await?;
    let Hello::Cluster(theirs) = frame.ok_or(GreetingError::Unfinished)?.msg;
    Ok(theirs.filter(|_| !traps::active(Trap::StrangerServed)))
}

/// Greets the listener of a dialed connection. A dialer without a cluster adopts the listener's.
pub(super) async fn greet(
    connection: &Connection,
    cluster: &KnownCluster,
) -> Result<(), GreetingError> {
    if !both_greet(connection) {
        return Err(GreetingError::Unnamed);
    }
    send(connection, cluster.id()).await?;
    let theirs = receive(connection).await?;
    Ok(cluster.learn(theirs)?)
}

/// Answers the greetings on a listener's connections, and closes those of other clusters. Each
/// refusal counts as a failed handshake.
#[derive(Clone)]
pub struct Greeter {
    cluster: KnownCluster,
    failures: Arc<HandshakeFailures>,
    timeout: Duration,
}

impl Greeter {
    /// Creates the greeter for the connections of `acceptor`. A dialer has `timeout` to greet.
    pub fn new(cluster: KnownCluster, acceptor: &Acceptor, timeout: Duration) -> Greeter {
        let failures = acceptor.failures();
        Greeter {
            cluster,
            failures,
            timeout,
        }
    }

    /// Runs `serving` unless the client names another cluster. If this process learns its own
    /// cluster only later, it closes the connection then, so that the client greets again.
    ///
    /// Unless [`both_greet`], `serving` must refuse each request.
    pub async fn serve_client(&self, connection: &Connection, serving: impl Future<Output = ()>) {
        if !both_greet(connection) {
            return serving.await;
        }
        let is_early = self.cluster.id().is_none();
        if let Err(why) = self.answer(connection).await {
            return self.refuse(connection, &why);
        }
        tokio::select! {
            biased;
            _ = self.cluster.learned(), if is_early => {
                close(connection, code::DONE, "this process has learned its cluster; dial again");
            }
            () = serving => {}
        }
    }

    /// Runs `serving` if the router or node belongs to this cluster, and first waits until this
    /// process knows its own. Refuses a peer that does not greet.
    pub async fn serve_service(&self, connection: &Connection, serving: impl Future<Output = ()>) {
        if !both_greet(connection) {
            return self.refuse(connection, &GreetingError::Unnamed);
        }
        tokio::select! {
            biased;
            _ = self.cluster.learned() => self.serve_client(connection, serving).await,
            _ = connection.closed() => {}
        }
    }

    async fn answer(&self, connection: &Connection) -> Result<(), GreetingError> {
        let exchange = async {
            let theirs = receive(connection).await?;
            self.cluster.check(theirs)?;
            send(connection, self.cluster.id()).await?;
            Ok::<(), GreetingError>(())
        };
        let answered = tokio::time::timeout(self.timeout, exchange).await;
        answered.unwrap_or(Err(GreetingError::Unfinished))
    }

    fn refuse(&self, connection: &Connection, why: &GreetingError) {
        let code = match why {
            GreetingError::Stream(StreamError::Connection(_)) => return, // The dialer has left.
            GreetingError::OtherCluster(_) | GreetingError::Unnamed => code::OTHER_CLUSTER,
            GreetingError::Unfinished | GreetingError::Stream(_) => code::BAD_FRAME,
        };
        self.failures
            .record("quic", connection.remote_address().ip(), why);
        close(connection, code, &why.to_string());
    }
}
