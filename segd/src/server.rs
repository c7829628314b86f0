//! Starts a node's parts from its settings, and shuts them down.

use crate::background::Background;
use crate::bucket::Bucket;
use crate::completions::Completions;
use crate::config::SegdConfig;
use crate::counters::NodeMetrics;
use crate::data_dir::{self, DataDir};
use crate::fill::{Fills, NodeDialers};
use crate::health::NodeHealth;
use crate::links::PeerLinks;
use crate::listen::{StreamContext, accept_loop};
use crate::meta::MetadLink;
use crate::meta_backup::MetaBackup;
use crate::node_loop::{Inbox, NodeEvent, NodeLoop};
use crate::registration::{Exit, Registration};
use crate::status;
use crate::store::Store;
use crate::traces::NodeTraces;
use anyhow::Context;
use seam_service::memory_limit::MemoryLimit;
use seam_service::metrics::{MetricsServer, Registry, serve_health};
use seam_service::ready::Readiness;
use seam_transport::clock::Clock;
use seam_transport::meta_client::MetaClient;
use seam_transport::quic::{self, Acceptor, Dialer, Greeter};
use seam_transport::runner::Runner;
use seam_transport::tls::{CertWatch, TlsMaterial};
use seam_transport::{Role, bulk};
use seam_wire::{NodeId, SegmentId};
use seam_work::{BackgroundRuntime, Runtimes};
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
const REMEDY: &str = "This node acknowledges nothing until it is restarted. Repair the disk \
    of data_dir; if its content is lost, restart with an empty data_dir";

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
    /// Reads the data directory, stores a new incarnation, binds the sockets and starts the node's
    /// tasks. Waits for metad only if the journal is damaged, or the folder's format level is too
    /// low. The caller must have checked the settings.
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
        let (home, incarnation) = (store.home(), identity.at_start.incarnation);
        if let Some(seen) = identity.at_start.seen {
            client.note_seen(seen);
        }
        let cluster = client.cluster().clone();
        let endpoint = quic::endpoint(config.listen, &tls.with_greetings(), &config.quic)?;
        let registry = Registry::new("segd");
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
        let space = crate::space::watch(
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
        let fills = Fills::new(
            &config,
            sources,
            &store,
            &inbox,
            &counters,
            &background,
            bucket.clone(),
        );
        let meta_backup = MetaBackup::new(client.clone(), Arc::clone(&store), &registry);
        let metad = Arc::new(MetadLink {
            backup: Arc::clone(&meta_backup),
            bucket: bucket.clone(),
            marked: tokio::sync::watch::Sender::new(seam_wire::codec::OLDEST_LEVEL),
            fills: Arc::clone(&fills),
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
            fills: Arc::clone(&fills),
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
        let bulk_port = crate::bulk::listen(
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
            seam_work::task(scrub),
            seam_work::task(Arc::clone(&fills).run_verifications()),
            seam_work::task(Arc::clone(&fills).run_builds()),
            seam_work::task(fills.run()),
            seam_work::task(bulk_port),
        ] {
            tasks.spawn_on(task, &runtimes.background);
        }
        tasks.spawn(seam_work::task(space));
        tasks.spawn(seam_work::task(backups));
        tasks.spawn(seam_work::task(trim));
        if let Some(bucket) = bucket {
            tasks.spawn(seam_work::task(bucket.keep_cache_trimmed()));
        }
        tasks.spawn(seam_work::task(accept_loop(acceptor, greeter, shared)));
        tasks.spawn(seam_work::task(Arc::clone(&metad).watch()));
        tasks.spawn(seam_work::task(Arc::clone(&metad).keep_history_stored()));
        tasks.spawn(seam_work::task(Arc::clone(&metad).keep_folder_marked()));
        tasks.spawn(seam_work::task(crate::reach::check(Arc::clone(&metad))));
        let registered = Arc::clone(&metad).stay_registered();
        tasks.spawn(seam_work::task(async move {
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

    /// Returns the check behind `/readyz`.
    pub fn ready_check(&self) -> impl Fn() -> Readiness + use<> {
        let health = Arc::clone(&self.metad.health);
        move || health.readiness()
    }

    /// Has metad roll this node's heads to other primaries. Waits for that for at most five
    /// seconds, or a quarter of `stop_limit`. The caller must then shut the node down.
    pub async fn hand_over(&self, stop_limit: std::time::Duration) {
        crate::handover::run(&self.metad.health, stop_limit).await;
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
        if let Err(error) = seam_work::blocking(move || store.shutdown(&unknown)).await {
            tracing::error!(%error, "the store did not shut down cleanly");
        }
    }
}
