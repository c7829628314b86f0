//! Both ends of a QUIC connection name their cluster before they use it (invariant H7, ADR 45).
//!
//! The dialer sends a [`Hello`] on its first unidirectional stream. The listener answers in the
//! same way, or closes the connection. The TLS handshake shows whether both ends greet: only
//! endpoints from `TlsMaterial::with_greetings` do. Release 0.1.0 does not greet, and 0.2.0 names
//! no format levels. A peer of either release gets past the handshake only to read why it is
//! refused.

use super::{Acceptor, Connection, close, code};
use crate::cluster::{KnownCluster, OtherCluster};
use crate::handshake::HandshakeFailures;
use crate::stream::{FrameReader, FrameWriter, StreamError};
use seamlog_wire::codec::{NEWEST_LEVEL, RELEASE};
use seamlog_wire::frame::{Frame, MAX_CLIENT_MESSAGE_BYTES};
use seamlog_wire::identity::{ClusterId, Hello, Levels};
use seamlog_wire::traps::{self, Trap};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// Why the two ends of a connection did not agree on their cluster.
#[derive(Debug, Error)]
pub enum GreetingError {
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
    #[error(
        "one end of the connection runs a release that cannot work with seamlog {RELEASE}: upgrade \
         it to 0.3.0 first"
    )]
    Retired,
    #[error("the greeting did not finish")]
    Unfinished,
    #[error(transparent)]
    Stream(#[from] StreamError),
}

/// Returns true, because all simulated processes greet.
#[cfg(feature = "sim")]
fn both_greet(_: &Connection) -> bool {
    true
}

/// Returns whether both ends of the connection greet. A peer that does not runs release 0.1.0.
#[cfg(not(feature = "sim"))]
fn both_greet(connection: &Connection) -> bool {
    super::guard::speaks(connection, crate::tls::ALPN_QUIC_GREETING)
        || super::guard::wants_login(connection)
}

async fn send(connection: &Connection, cluster: &KnownCluster) -> Result<(), StreamError> {
    write(FrameWriter::new(connection.open_uni().await?), cluster).await
}

/// Writes this process's greeting, and finishes the stream.
pub(crate) async fn write(
    mut writer: FrameWriter,
    cluster: &KnownCluster,
) -> Result<(), StreamError> {
    let levels = Levels {
        known: NEWEST_LEVEL,
        cluster: *cluster.level.borrow(),
    };
    let first = Frame::new(Hello::Cluster(cluster.id()));
    writer.write(&first).await?;
    // Release 0.2 reads only the first frame, and may have stopped the stream.
    let _ = writer.write(&Frame::new(Hello::Levels(levels))).await;
    let _ = writer.finish();
    Ok(())
}

async fn receive(connection: &Connection) -> Result<(Option<ClusterId>, Levels), GreetingError> {
    let stream = connection.accept_uni().await.map_err(StreamError::from)?;
    read(FrameReader::new(stream)).await
}

/// Reads the peer's greeting: its cluster, if it knows one, and its levels.
pub(crate) async fn read(
    mut reader: FrameReader,
) -> Result<(Option<ClusterId>, Levels), GreetingError> {
    let Some(Hello::Cluster(theirs)) = next(&mut reader).await? else {
        return Err(GreetingError::Unfinished);
    };
    let levels = match next(&mut reader).await? {
        Some(Hello::Levels(levels)) => levels,
        Some(Hello::Cluster(_)) => return Err(GreetingError::Unfinished),
        None => Levels::UNNAMED,
    };
    let theirs = theirs.filter(|_| !traps::active(Trap::StrangerServed));
    Ok((theirs, levels))
}

async fn next(reader: &mut FrameReader) -> Result<Option<Hello>, StreamError> {
    if reader.peek(MAX_CLIENT_MESSAGE_BYTES, 0).await?.is_none() {
        return Ok(None);
    }
    Ok(reader.read().await?.map(|frame| frame.msg))
}

/// Greets the listener of a dialed connection, and returns the listener's levels. A dialer without
/// a cluster adopts the listener's.
pub(super) async fn greet(
    connection: &Connection,
    cluster: &KnownCluster,
) -> Result<Levels, GreetingError> {
    if !both_greet(connection) {
        return Err(GreetingError::Retired);
    }
    send(connection, cluster).await?;
    let (theirs, levels) = receive(connection).await?;
    if levels.is_retired() {
        return Err(GreetingError::Retired);
    }
    cluster.learn(theirs)?;
    Ok(levels)
}

/// Answers the greetings on a listener's connections, and closes those of other clusters. Each
/// refusal counts as a failed handshake.
#[derive(Clone)]
pub struct Greeter {
    cluster: KnownCluster,
    pub(crate) failures: Arc<HandshakeFailures>,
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

    pub fn cluster(&self) -> &KnownCluster {
        &self.cluster
    }

    /// Runs `serving` unless the client names another cluster. If this process learns its own
    /// cluster only later, it closes the connection then, so that the client greets again.
    ///
    /// `serving` gets the client's levels. If they are retired, it must refuse each request.
    pub async fn serve_client<F: Future<Output = ()>>(
        &self,
        connection: &Connection,
        serving: impl FnOnce(Levels) -> F,
    ) {
        if !both_greet(connection) {
            return serving(Levels::UNNAMED).await;
        }
        let is_early = self.cluster.id().is_none();
        let levels = match self.answer(connection).await {
            Ok(levels) => levels,
            Err(why) => return self.refuse(connection, &why),
        };
        tokio::select! {
            biased;
            _ = self.cluster.learned(), if is_early => {
                close(connection, code::DONE, "this process has learned its cluster; dial again");
            }
            () = serving(levels) => {}
        }
    }

    /// Runs `serving` if the router or node belongs to this cluster, and first waits until this
    /// process knows its own. Refuses a peer of a retired release.
    pub async fn serve_service(&self, connection: &Connection, serving: impl Future<Output = ()>) {
        let serving = |peer: Levels| async move {
            if peer.is_retired() {
                return self.refuse(connection, &GreetingError::Retired);
            }
            serving.await;
        };
        tokio::select! {
            biased;
            _ = self.cluster.learned() => self.serve_client(connection, serving).await,
            _ = connection.closed() => {}
        }
    }

    async fn answer(&self, connection: &Connection) -> Result<Levels, GreetingError> {
        let exchange = async {
            let (theirs, levels) = receive(connection).await?;
            self.cluster.check(theirs)?;
            send(connection, &self.cluster).await?;
            Ok::<_, GreetingError>(levels)
        };
        let answered = tokio::time::timeout(self.timeout, exchange).await;
        answered.unwrap_or(Err(GreetingError::Unfinished))
    }

    fn refuse(&self, connection: &Connection, why: &GreetingError) {
        let code = match why {
            GreetingError::Stream(StreamError::Connection(_)) => return, // The dialer has left.
            GreetingError::OtherCluster(_) | GreetingError::Retired => code::OTHER_CLUSTER,
            GreetingError::Unfinished | GreetingError::Stream(_) => code::BAD_FRAME,
        };
        self.failures
            .record("quic", connection.remote_address().ip(), why);
        close(connection, code, &why.to_string());
    }
}
