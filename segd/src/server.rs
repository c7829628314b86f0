//! Starts a node's parts from its settings, and shuts them down.

use crate::bucket::Bucket;
use crate::compaction::Compactor;
use crate::control::data_dir::{self, DataDir};
use crate::control::meta_backup::MetaBackup;
use crate::control::metad::MetadLink;
use crate::control::registration::{Exit, Registration};
use crate::node::links::PeerLinks;
use crate::node::node_loop::NodeLoop;
use crate::node::status;
use crate::node::traces::NodeTraces;
use crate::process::background::Background;
use crate::process::completions::Completions;
use crate::process::config::SegdConfig;
use crate::process::health::NodeHealth;
use crate::process::inbox::{Inbox, NodeEvent};
use crate::process::metrics::NodeMetrics;
use crate::process::reach;
use crate::repair::{NodeDialers, Repairs};
use crate::serve::context::StreamContext;
use crate::serve::listen::accept_loop;
use crate::store::Store;
use anyhow::Context;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_service::metrics::{MetricsServer, Registry, serve_health};
use seamlog_service::ready::Readiness;
use seamlog_transport::clock::Clock;
use seamlog_transport::meta_client::MetaClient;
use seamlog_transport::quic::{self, Acceptor, Dialer, Greeter};
use seamlog_transport::runner::Runner;
use seamlog_transport::tls::{CertWatch, TlsMaterial};
use seamlog_transport::{Role, bulk};
use seamlog_wire::{NodeId, SegmentId};
use seamlog_work::{BackgroundRuntime, Runtimes};
use segd_bucket::ObjectStore;
use segd_core::io::Input;
use segd_core::node::{Node, NodeSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// The node stops reading from routers and other nodes while this many messages wait for it.
const INPUT_QUEUE: usize = 8192;
/// The advice that is logged when the journal fails.
const REMEDY: &str = "This node acknowledges nothing until the disk of data_dir works again. If \
    the disk's content is lost, restart the node with an empty data_dir";

/// A running node.
pub struct Server {
    /// Stops the node loop.
    stop: CancellationToken,
    /// Yields the segments whose replica here may lack acknowledged records.
    node_loop: JoinHandle<BTreeSet<SegmentId>>,
    /// Receives the reason if this process cannot go on.
    refusal: oneshot::Receiver<Exit>,
    metad: Arc<MetadLink>,
    /// The accept loop, the watch and the session with metad.
    tasks: JoinSet<()>,
    store: Arc<Store>,
    /// The QUIC socket of all incoming and outgoing connections.
    endpoint: quic::Endpoint,
    /// Keeps the HTTP server for `/metrics`, `/status` and `/healthz` running.
    _metrics: MetricsServer,
    _background: BackgroundRuntime,
}

impl Server {
    /// Reads the data directory, stores the number of this run, binds the sockets and starts the
    /// node's tasks. Waits for metad only if the journal is corrupt, or the folder's format level
    /// is too low. The caller must have checked the settings.
    pub async fn start(config: SegdConfig) -> anyhow::Result<Server> {
        let settings = config.limits.core();
        Server::start_with(config, settings, None).await
    }

    /// Like [`Server::start`], with other timeouts and buffer sizes for the core. `objects`
    /// takes the place of the store at `bucket.url`.
    pub async fn start_with(
        config: SegdConfig,
        settings: NodeSettings,
        objects: Option<Arc<dyn ObjectStore>>,
    ) -> anyhow::Result<Server> {
        let tls = TlsMaterial::load(&config.tls)?;
        let client = MetaClient::new(&config.metad, &tls, &config.grpc, Default::default())?;
        let DataDir {
            store,
            stored,
            identity,
        } = data_dir::open(&config, &client)
            .await
            .with_context(|| format!("cannot open data_dir {}", config.data_dir.display()))?;
        let home = store.home();
        let incarnation = identity.at_start.incarnation;
        if let Some(seen) = identity.at_start.seen {
            client.note_seen(seen);
        }
        let cluster = client.cluster().clone();
        let endpoint = quic::endpoint(config.listen, &tls.with_greetings(), &config.quic)?;
        let registry = Registry::new("segd");
        registry.show_traces();
        registry.show_certificates(CertWatch::start(&tls, &config.tls));
        let counters = Arc::new(NodeMetrics::new(&registry));
        status::register(&registry, &store);
        let health = Arc::new(NodeHealth::default());
        status::register_copies(&registry, &health);
        let checked = Arc::clone(&health);
        let check = move || checked.check();
        let asked = Arc::clone(&health);
        let ready = move || asked.readiness();
        let status = status::json(config.name.clone(), &store);
        let metrics = serve_health(
            config.metrics_listen,
            registry.clone(),
            check,
            ready,
            status,
        )
        .await?;

        let (network, network_events) = mpsc::channel(INPUT_QUEUE);
        let (internal, internal_events) = mpsc::unbounded_channel();
        let inbox = Inbox { network, internal };
        let node = NodeId(config.id);
        let (replicas, copies) = (stored.replicas, stored.copies);
        tracing::info!(replicas = replicas.len(), copies = copies.len(), %incarnation, "starting");
        let clock = Clock::new();
        let mut core = Node::new(node, incarnation, settings, replicas);
        core.set_copies(copies, stored.opened_below);
        for (segment, state) in core.copy_states() {
            health.copies.lock().set(segment, state);
        }
        let events = inbox.internal.clone();
        store.on_copy_changed(move |segment| drop(events.send(NodeEvent::CopyChanged(segment))));
        let (runtimes, _background) = Runtimes::start()?;
        let background = Background::new(config.limits.ceilings(), runtimes.background.clone());
        let scrub = crate::store::scrub(
            Arc::clone(&store),
            config.limits.clone(),
            background.clone(),
        );
        let space = crate::node::space::watch(
            Arc::clone(&store),
            Arc::clone(&health),
            inbox.clone(),
            config.limits.clone(),
            registry.clone(),
        );
        let handshake_timeout = config.quic.handshake_timeout();
        let nodes = Dialer {
            cluster: cluster.clone(),
            endpoint: endpoint.clone(),
            tls: tls.clone(),
            role: Role::Segd,
        };
        let parts = (&client, &store, &inbox);
        let bucket = Bucket::open(&config, objects, parts, &background, &registry)?;
        let sources = NodeDialers {
            bulk: bulk::Dialer {
                cluster: cluster.clone(),
                tls: tls.clone(),
                config: config.quic.clone(),
            },
            quic: nodes.clone(),
            foreground: runtimes.foreground,
        };
        let repairs = Repairs::new(
            &config,
            sources,
            &store,
            &inbox,
            &counters,
            &background,
            bucket.clone(),
        );
        let compactor = Compactor::new(
            &config.limits,
            &repairs,
            &store,
            &inbox,
            &counters,
            &background,
        );
        let meta_backup = MetaBackup::new(client.clone(), Arc::clone(&store), &registry);
        let metad = Arc::new(MetadLink {
            backup: Arc::clone(&meta_backup),
            bucket: bucket.clone(),
            marked: tokio::sync::watch::Sender::new(seamlog_wire::codec::OLDEST_LEVEL),
            repairs: Arc::clone(&repairs),
            compactor: Arc::clone(&compactor),
            client,
            config: config.clone(),
            incarnation,
            registration: Registration::new(identity, store.journal().clone()),
            health: Arc::clone(&health),
            home,
            inbox: inbox.clone(),
        });
        let node_loop = NodeLoop {
            runner: Runner::new(core, clock),
            store: Arc::clone(&store),
            inbox: inbox.clone(),
            network: network_events,
            internal: internal_events,
            links: PeerLinks::new(nodes, handshake_timeout, inbox.clone()),
            metad: Arc::clone(&metad),
            counters: Arc::clone(&counters),
            health,
            streams: BTreeMap::new(),
            completions: Arc::new(Completions::new(inbox.clone())),
            background: background.clone(),
            traces: NodeTraces::new(clock),
            clock,
        };
        let failed = inbox.clone();
        store.journal().on_failure(move |error| {
            let data_dir = config.data_dir.display();
            tracing::error!(%error, %data_dir, "the journal failed. {REMEDY}");
            failed.push(Input::JournalFailed);
        });
        let stop = CancellationToken::new();
        let backups = Arc::clone(&meta_backup).keep_fresh(config.limits.meta_backup_ms);
        let reaction = "this node caches no records";
        let memory = MemoryLimit::start(config.limits.memory_bytes, reaction, &registry);
        let trim = Arc::clone(&store).keep_cache_trimmed(config.limits.clone(), memory);
        let shared = StreamContext {
            tail_pool: registry.pool("reads", config.limits.memory_bytes / 16),
            queue_room: Arc::new(tokio::sync::Semaphore::new(config.limits.input_bytes())),
            background,
            max_streams: config.quic.max_bidi_streams,
            repairs: Arc::clone(&repairs),
            meta_backup,
            bucket: bucket.clone(),
            health: Arc::clone(&metad.health),
            inbox,
            store: Arc::clone(&store),
            counters,
            limits: config.limits,
            indexing: Arc::default(),
            next_stream: Arc::new(AtomicU64::new(1)),
        };
        let acceptor = Acceptor::guarded(endpoint.clone(), &tls, handshake_timeout);
        registry.show_handshakes(acceptor.failures());
        registry.show_udp();
        let greeter = Greeter::new(cluster, &acceptor, handshake_timeout);
        let bulk_port = crate::serve::bulk::listen(
            endpoint.local_addr()?,
            tls,
            greeter.clone(),
            config.quic,
            shared.clone(),
        );
        store.begin().context("cannot clear the clean-stop mark")?;
        let node_loop = tokio::spawn(node_loop.run(stop.clone()));
        let (refuse, refusal) = oneshot::channel();
        let mut tasks = JoinSet::new();
        for task in [
            seamlog_work::task(scrub),
            seamlog_work::task(Arc::clone(&repairs).run_verifications()),
            seamlog_work::task(compactor.run()),
            seamlog_work::task(repairs.run()),
            seamlog_work::task(bulk_port),
        ] {
            tasks.spawn_on(task, &runtimes.background);
        }
        tasks.spawn(seamlog_work::task(space));
        tasks.spawn(seamlog_work::task(backups));
        tasks.spawn(seamlog_work::task(trim));
        if let Some(bucket) = bucket {
            tasks.spawn(seamlog_work::task(bucket.keep_cache_trimmed()));
        }
        tasks.spawn(seamlog_work::task(accept_loop(acceptor, greeter, shared)));
        tasks.spawn(seamlog_work::task(Arc::clone(&metad).watch()));
        tasks.spawn(seamlog_work::task(Arc::clone(&metad).keep_history_stored()));
        tasks.spawn(seamlog_work::task(Arc::clone(&metad).keep_folder_marked()));
        let link = Arc::clone(&metad);
        tasks.spawn(seamlog_work::task(async move {
            reach::check(&link.health.reach, &link.config).await
        }));
        let registered = Arc::clone(&metad).stay_registered();
        tasks.spawn(seamlog_work::task(async move {
            drop(refuse.send(registered.await))
        }));
        Ok(Server {
            stop,
            node_loop,
            refusal,
            metad,
            tasks,
            store,
            endpoint,
            _metrics: metrics,
            _background,
        })
    }

    /// Waits until an answer of metad shows that this process cannot go on. The caller must then
    /// shut it down.
    pub async fn refused(&mut self) -> Exit {
        match (&mut self.refusal).await {
            Ok(why) => why,
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns a future that completes when a write or a sync has failed the journal.
    pub fn disk_failure(&self) -> impl Future<Output = ()> + use<> {
        let failure = CancellationToken::new();
        let failed = failure.clone();
        self.store.journal().on_failure(move |_| failed.cancel());
        failure.cancelled_owned()
    }

    /// Returns the check behind `/readyz`.
    pub fn ready_check(&self) -> impl Fn() -> Readiness + use<> {
        let health = Arc::clone(&self.metad.health);
        move || health.readiness()
    }

    /// Has metad roll this node's heads to other primaries. Waits for that for at most five
    /// seconds, or a quarter of `stop_limit`. The caller must then shut the node down.
    pub async fn hand_over(&self, stop_limit: std::time::Duration) {
        let health = &self.metad.health;
        let keeps_up = |patience| health.keeps_up(patience);
        health.handover.run(stop_limit, keeps_up).await;
    }

    /// Stops the tasks, syncs all data and records a clean stop. Errors are only logged. If the
    /// node loop or the journal has failed, the stop counts as a crash.
    pub async fn shutdown(mut self) {
        self.stop.cancel();
        self.endpoint.close(quic::code::SHUTDOWN, b"segd stops");
        self.tasks.shutdown().await;
        self.metad.bucket.iter().for_each(|it| it.drop_jobs());
        if let Err(error) = self.metad.store_history().await {
            tracing::warn!("{error:#}; check the disk");
        }
        let unknown = match self.node_loop.await {
            Ok(unknown) => unknown,
            Err(error) => {
                tracing::error!(%error, "the node loop failed; this stop counts as a crash");
                return;
            }
        };
        let store = self.store;
        if let Err(error) = seamlog_work::blocking(move || store.shutdown(&unknown)).await {
            tracing::error!(%error, "the store did not shut down cleanly");
        }
    }
}
