//! Opens the port for Kafka clients, and gives each connection a task.
//!
//! The router binds the port at its start, so that a wrong address stops it. It listens only once
//! it is a broker. Until then the kernel refuses clients, and they try their next address.

use super::budget::SMALL_BYTES;
use super::config::{KafkaConfig, default_topic};
use super::end::End;
use super::frames::{self, Reader, Writer};
use super::metrics::KafkaMetrics;
use super::requests::Context;
use super::{auth, connection, login};
use anyhow::Context as _;
use futures::future::BoxFuture;
use router_kafka_core::idle::IdleLimit;
use router_service::TxnCoordinator;
use router_service::coordination::Groups;
use router_service::{Coordinators, Service, Session};
use seamlog_service::metrics::Registry;
use seamlog_transport::handshake_slots::{HandshakeSlot, HandshakeSlots, Queue};
use seamlog_transport::net::port::{BoundPort, ByteStream, OpenPort};
use seamlog_transport::tls::Lease;
use seamlog_transport::{TlsMaterial, TlsPaths};
use seamlog_wire::txn::Origin;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

const BACKLOG: u32 = 4096;
/// The pause after the kernel has refused to listen or to accept.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The listener has one handshake slot for each this many bytes of `limits.memory_bytes`, and at
/// most [`BACKLOG`]. A client keeps its slot until it has logged in.
const SLOT_BYTES: usize = 4 * SMALL_BYTES;

/// A port that is bound, and does not listen yet.
pub struct Listener {
    socket: BoundPort,
    config: KafkaConfig,
    acceptor: Option<TlsAcceptor>,
    tls: TlsMaterial,
    registry: Registry,
    connections: Connections,
}

/// The open connections of a listener.
#[derive(Clone, Default)]
pub struct Connections(TaskTracker);

impl Connections {
    /// Gives the consumers of a router that has stopped the time to reach their new leaders.
    pub async fn hand_over(&self) {
        self.0.close();
        let _ = timeout(connection::HANDOVER, self.0.wait()).await;
    }
}

/// What all connections share.
struct Shared {
    service: Service,
    /// The router's own access to the service, as opposed to a client's.
    own: Session,
    config: Arc<KafkaConfig>,
    acceptor: Option<TlsAcceptor>,
    /// The router's own certificates, whose CAs and CRLs judge the clients.
    tls: TlsMaterial,
    slots: HandshakeSlots,
    groups: Arc<Groups>,
    transactions: Arc<TxnCoordinator>,
    metrics: KafkaMetrics,
    connections: Connections,
}

impl Listener {
    /// Binds `config.listen`, and writes the bound address back to it. The router has loaded `tls`
    /// from `tls_files`.
    pub fn bind(
        config: &mut KafkaConfig,
        tls: &TlsMaterial,
        tls_files: &TlsPaths,
        registry: &Registry,
    ) -> anyhow::Result<Listener> {
        let addr = config.listen;
        let socket = BoundPort::bind(addr).with_context(|| {
            format!("cannot bind {addr}; stop what uses that port, or change kafka.listen")
        })?;
        config.listen = socket.local_addr()?;
        Ok(Listener {
            socket,
            config: config.clone(),
            acceptor: auth::acceptor(config, tls, tls_files, registry)?,
            tls: tls.clone(),
            registry: registry.clone(),
            connections: Connections::default(),
        })
    }

    pub fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// Serves clients until it is dropped. The open connections go on until the router stops.
    /// The box keeps the listener's code in this crate.
    pub fn run(self, service: Service, coordinators: Coordinators) -> BoxFuture<'static, ()> {
        Box::pin(self.accept_all(service, coordinators))
    }

    async fn accept_all(self, service: Service, coordinators: Coordinators) {
        let own = service.own_session();
        let metrics = KafkaMetrics::new(&self.registry);
        service.until_broker().await;
        let listen = self.config.listen;
        let advertise = self.config.advertised();
        let mut listener = start_listening(self.socket, listen).await;
        service.note_kafka_listens();
        tracing::info!(%listen, %advertise, "serving Kafka clients");
        seamlog_work::spawn(warn_if_unresolved(advertise));
        let slots = (own.limits().memory_bytes / SLOT_BYTES).min(BACKLOG as usize);
        coordinators.groups.serve_kafka(default_topic(&self.config));
        let shared = Arc::new(Shared {
            transactions: coordinators.transactions,
            groups: coordinators.groups,
            config: Arc::new(self.config),
            acceptor: self.acceptor,
            tls: self.tls,
            connections: self.connections,
            slots: HandshakeSlots::for_sockets(slots),
            service,
            own,
            metrics,
        });
        loop {
            match listener.accept().await {
                Ok((tcp, peer)) => shared.spawn(tcp, peer),
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(%error, "accept failed; check the limit of open files");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}

/// Tries until it succeeds. Another program can take a port that is only bound.
async fn start_listening(socket: BoundPort, addr: SocketAddr) -> OpenPort {
    let mut attempt = socket.listen(BACKLOG);
    if let Err(error) = &attempt {
        tracing::error!(%error, %addr, "cannot listen; free the port, or change kafka.listen");
    }
    loop {
        if let Ok(listener) = attempt {
            return listener;
        }
        sleep(RETRY_PAUSE).await;
        attempt = BoundPort::bind(addr).and_then(|socket| socket.listen(BACKLOG));
    }
}

/// Only warns, because clients may know a name that the router's machine does not.
async fn warn_if_unresolved(advertise: String) {
    if let Err(error) = tokio::net::lookup_host(advertise.clone()).await {
        let remedy = "correct it unless Kafka clients can";
        tracing::warn!(%advertise, %error, "this router cannot resolve kafka.advertise; {remedy}");
    }
}

impl Shared {
    fn spawn(self: &Arc<Self>, tcp: ByteStream, peer: SocketAddr) {
        let slot = self.slots.enter(peer.ip());
        self.metrics.connections.inc();
        let shared = self.clone();
        let drain = Some(self.own.tasks().token());
        self.connections.0.spawn(seamlog_work::task(async move {
            if let Err(end) = shared.serve(tcp, peer, slot, drain).await {
                shared.metrics.note_end(peer.ip(), end);
            }
            shared.metrics.connections.dec();
        }));
    }

    /// Runs the TLS handshake and the login, as far as the listener has them.
    async fn enter(
        &self,
        tcp: ByteStream,
        peer: SocketAddr,
        queue: &Queue,
        idle_limit: &mut IdleLimit,
    ) -> Result<(Session, Option<Lease>, Reader, Writer), End> {
        let (lease, (mut reader, writer)) =
            auth::open(&self.tls, self.acceptor.as_ref(), tcp).await?;
        let session = match auth::identify(&self.config, lease.as_ref()) {
            // The service counts and logs a refusal.
            Some(principal) => self.service.admit(principal, peer).map_err(|_| End::Quiet),
            None => {
                login::log_in(&self.service, peer, queue, &mut reader, &writer, idle_limit).await
            }
        };
        match session {
            Ok(session) => Ok((session, lease, reader, writer)),
            Err(end) => {
                frames::close(reader, writer).await;
                Err(end)
            }
        }
    }

    /// Serves one connection to its end. Fails if the client does not get in.
    async fn serve(
        &self,
        tcp: ByteStream,
        peer: SocketAddr,
        slot: HandshakeSlot,
        mut drain: Option<TaskTrackerToken>,
    ) -> Result<(), End> {
        let queue = slot.queue.clone();
        let mut idle_limit = IdleLimit::default();
        let entering = slot.hold(Box::pin(self.enter(tcp, peer, &queue, &mut idle_limit)));
        let entered = self
            .own
            .stop()
            .run_until_cancelled(entering)
            .await
            .ok_or(End::Quiet)?;
        let (session, lease, mut reader, writer) =
            entered.map_err(|why| End::cut("full", why))??;
        let cx = Context {
            connected: session.clock().now(),
            session,
            config: self.config.clone(),
            groups: self.groups.clone(),
            transactions: self.transactions.clone(),
            origin: Origin::Connection(rand::random()),
            peer,
            version: 0,
            client_id: String::new(),
        };
        let end = connection::serve(
            cx,
            lease,
            idle_limit,
            &mut reader,
            &writer,
            &self.metrics,
            &mut drain,
        )
        .await;
        self.metrics.note_end(peer.ip(), end);
        // A closing connection has left its principal's share, so a slot bounds it.
        let slot = self.slots.enter(peer.ip());
        let _ = slot.hold(frames::close(reader, writer)).await;
        Ok(())
    }
}
