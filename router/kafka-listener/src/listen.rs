//! Opens the ports for Kafka clients, and gives each connection a task.
//!
//! The router binds each port at its start, so that a wrong address stops it. It listens only once
//! it is a broker. Until then the kernel refuses clients, and they try their next address.

use super::auth::{self, Admission};
use super::budget::SMALL_BYTES;
use super::config::{KafkaConfig, default_topic, section_of};
use super::connection::{self, Lent, Outcome};
use super::end::End;
use super::frames::{self, Reader, Writer};
use super::login::Login;
use super::metrics::KafkaMetrics;
use super::requests::Context;
use anyhow::Context as _;
use futures::future::{BoxFuture, join_all};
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
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

const BACKLOG: u32 = 4096;
/// The pause after the kernel has refused to listen or to accept.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The listener has one handshake slot for each this many bytes of `limits.memory_bytes`, and at
/// most [`BACKLOG`]. A client keeps its slot until it has logged in.
const SLOT_BYTES: usize = 4 * SMALL_BYTES;

/// The ports of all listeners. They are bound, and do not listen yet.
pub struct Listener {
    ports: Vec<(BoundPort, Admission)>,
    config: KafkaConfig,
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
    /// The router's own certificates, whose CAs and CRLs judge the clients.
    tls: TlsMaterial,
    slots: HandshakeSlots,
    groups: Arc<Groups>,
    transactions: Arc<TxnCoordinator>,
    metrics: KafkaMetrics,
    connections: Connections,
}

impl Listener {
    /// Binds the address of each listener, and writes the bound one back to `config`. The router
    /// has loaded `tls` from `tls_files`.
    pub fn bind(
        config: &mut KafkaConfig,
        has_oidc: bool,
        tls: &TlsMaterial,
        tls_files: &TlsPaths,
        registry: &Registry,
    ) -> anyhow::Result<Listener> {
        let mut ports = Vec::new();
        for (name, listener) in config.clone().all_listeners() {
            let addr = listener.listen;
            let section = section_of(name);
            let socket = BoundPort::bind(addr).with_context(|| {
                format!("cannot bind {addr}; stop what uses that port, or change {section}.listen")
            })?;
            let further = name.and_then(|it| config.listeners.get_mut(it));
            *further.map_or(&mut config.listen, |it| &mut it.listen) = socket.local_addr()?;
            let admission = Admission::new((name, &listener), has_oidc, tls, tls_files, registry)?;
            ports.push((socket, admission));
        }
        Ok(Listener {
            ports,
            config: config.clone(),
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
        let mut open = Vec::new();
        let listeners = self.config.all_listeners();
        for ((socket, admission), (name, settings)) in self.ports.into_iter().zip(listeners) {
            let section = section_of(name);
            let listen = settings.listen;
            let advertise = settings.advertised();
            let port = start_listening(socket, listen, &section).await;
            open.push((port, Arc::new(admission)));
            tracing::info!(%listen, %advertise, listener = name, "serving Kafka clients");
            seamlog_work::spawn(warn_if_unresolved(advertise, section));
        }
        service.note_kafka_listens();
        let slots = (own.limits().memory_bytes / SLOT_BYTES).min(BACKLOG as usize);
        coordinators.groups.serve_kafka(default_topic(&self.config));
        let shared = Arc::new(Shared {
            transactions: coordinators.transactions,
            groups: coordinators.groups,
            config: Arc::new(self.config),
            tls: self.tls,
            connections: self.connections,
            slots: HandshakeSlots::for_sockets(slots),
            service,
            own,
            metrics,
        });
        let loops = open
            .into_iter()
            .map(|(port, it)| shared.accept_at(port, it));
        join_all(loops).await;
    }
}

/// Tries until it succeeds. Another program can take a port that is only bound.
async fn start_listening(socket: BoundPort, addr: SocketAddr, section: &str) -> OpenPort {
    let mut attempt = socket.listen(BACKLOG);
    if let Err(error) = &attempt {
        tracing::error!(%error, %addr, "cannot listen; free the port, or change {section}.listen");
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
async fn warn_if_unresolved(advertise: String, section: String) {
    if let Err(error) = tokio::net::lookup_host(advertise.clone()).await {
        let fault = format!("this router cannot resolve {section}.advertise");
        tracing::warn!(%advertise, %error, "{fault}; correct it unless Kafka clients can");
    }
}

impl Shared {
    async fn accept_at(self: &Arc<Self>, mut port: OpenPort, listener: Arc<Admission>) {
        loop {
            match port.accept().await {
                Ok((tcp, peer)) => self.spawn(listener.clone(), tcp, peer),
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(%error, "accept failed; check the limit of open files");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    fn spawn(self: &Arc<Self>, listener: Arc<Admission>, tcp: ByteStream, peer: SocketAddr) {
        let slot = self.slots.enter(peer.ip());
        self.metrics.connections.inc();
        let shared = self.clone();
        let drain = Some(self.own.tasks().token());
        self.connections.0.spawn(seamlog_work::task(async move {
            if let Err(end) = shared.serve(&listener, tcp, peer, slot, drain).await {
                shared.metrics.note_end(peer.ip(), end);
            }
            shared.metrics.connections.dec();
        }));
    }

    /// Runs the TLS handshake and the login, as far as the listener has them.
    async fn enter(
        &self,
        listener: &Admission,
        tcp: ByteStream,
        peer: SocketAddr,
        queue: &Queue,
        idle_limit: &mut IdleLimit,
    ) -> Result<(Session, Option<Lease>, Reader, Writer), End> {
        let (lease, (mut reader, writer)) =
            auth::open(&self.tls, listener.acceptor.as_ref(), tcp).await?;
        let admitted = listener.identify(lease.as_ref());
        let session = match admitted.map(|principal| self.service.admit(principal, peer)) {
            Some(Ok(session)) => Ok(session),
            // The service counts and logs a refusal.
            Some(Err(_)) if !listener.takes_sasl() => Err(End::Quiet),
            Some(Err(_)) | None => {
                let login = self.login(listener, peer, queue, &mut reader, &writer);
                login.open(idle_limit).await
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

    fn login<'c>(
        &'c self,
        listener: &'c Admission,
        peer: SocketAddr,
        queue: &'c Queue,
        reader: &'c mut Reader,
        writer: &'c Writer,
    ) -> Login<'c> {
        Login {
            service: &self.service,
            methods: &listener.methods,
            peer,
            queue,
            reader,
            writer,
        }
    }

    /// Runs `work` in `slot`, until the router stops.
    async fn in_slot<T>(
        &self,
        slot: HandshakeSlot,
        work: impl Future<Output = Result<T, End>>,
    ) -> Result<T, End> {
        let held = self
            .own
            .stop()
            .run_until_cancelled(slot.hold(Box::pin(work)));
        held.await
            .ok_or(End::Quiet)?
            .map_err(|why| End::cut("full", why))?
    }

    /// Serves one connection to its end. Fails if the client does not get in.
    async fn serve(
        &self,
        listener: &Arc<Admission>,
        tcp: ByteStream,
        peer: SocketAddr,
        slot: HandshakeSlot,
        mut drain: Option<TaskTrackerToken>,
    ) -> Result<(), End> {
        let queue = slot.queue.clone();
        let mut idle_limit = IdleLimit::default();
        let entering = self.enter(listener, tcp, peer, &queue, &mut idle_limit);
        let (mut session, lease, mut reader, writer) = self.in_slot(slot, entering).await?;
        let lent = Lent {
            service: &self.service,
            slots: &self.slots,
            metrics: &self.metrics,
        };
        let end = loop {
            let cx = self.context(listener, session, peer);
            let lease = lease.as_ref();
            let serving = connection::serve(
                cx,
                lease,
                &mut idle_limit,
                &mut reader,
                &writer,
                lent,
                &mut drain,
            );
            let handshake = match serving.await {
                Outcome::Ended(end) => break end,
                Outcome::LogsIn(handshake) => handshake,
            };
            let slot = self.slots.enter(peer.ip());
            let queue = slot.queue.clone();
            let login = self.login(listener, peer, &queue, &mut reader, &writer);
            match self.in_slot(slot, login.run(handshake, None)).await {
                Ok(new) => session = new,
                Err(end) => break end,
            }
        };
        self.metrics.note_end(peer.ip(), end);
        // A closing connection has left its principal's share, so a slot bounds it.
        let slot = self.slots.enter(peer.ip());
        let _ = slot.hold(frames::close(reader, writer)).await;
        Ok(())
    }

    fn context(&self, listener: &Arc<Admission>, session: Session, peer: SocketAddr) -> Context {
        Context {
            connected: session.clock().now(),
            session,
            config: self.config.clone(),
            listener: listener.clone(),
            groups: self.groups.clone(),
            transactions: self.transactions.clone(),
            origin: Origin::Connection(rand::random()),
            peer,
            version: 0,
            client_id: String::new(),
        }
    }
}
