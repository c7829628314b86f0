//! One node, assembled: from its configuration to running tasks, and back down.

use crate::completions::Completions;
use crate::config::Config;
use crate::counters::Counters;
use crate::driver::{Driver, Gauges, Inbox};
use crate::health::Health;
use crate::identity;
use crate::links::Links;
use crate::listen::{Shared, accept_loop};
use crate::meta::{self, Reporter};
use crate::status;
use crate::store::Store;
use crate::traces::Traces;
use anyhow::Context;
use seam_transport::Role;
use seam_transport::clock::Clock;
use seam_transport::meta_client::{MetaClient, MetaClientConfig, MetaError};
use seam_transport::metrics::{MetricsServer, Registry, serve_health};
use seam_transport::quic::{self, Acceptor};
use seam_transport::tls::{CertWatch, TlsMaterial};
use seam_wire::{NodeId, SegmentId};
use segd_core::io::Input;
use segd_core::node::{Node, NodeSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// For operators, of a journal that failed.
const REMEDY: &str = "Free space on the disk of data_dir, or repair the disk, then restart segd; a disk whose content is lost \
                      is replaced by an empty data_dir";

/// A running node.
pub struct Server {
    stop: CancellationToken,
    driver: JoinHandle<BTreeSet<SegmentId>>,
    /// Why metad will never take this process.
    refusal: oneshot::Receiver<MetaError>,
    tasks: Vec<JoinHandle<()>>,
    store: Arc<Store>,
    endpoint: quinn::Endpoint,
    _metrics: MetricsServer,
}

impl Server {
    /// Reads the disk, binds the sockets, starts the tasks. Errors name the setting and the remedy.
    pub async fn start(config: Config) -> anyhow::Result<Server> {
        config.validate()?;
        let data_dir = config.data_dir.clone();
        let limits = config.limits.clone();
        let (store, holdings) = seam_work::blocking(move || Store::open(&data_dir, &limits))
            .await?
            .with_context(|| format!("cannot open data_dir {}", config.data_dir.display()))?;
        let home = store.home();
        let place = || format!("in data_dir {}", config.data_dir.display());
        let founded = identity::founded(&*home).with_context(place)?;
        let incarnation = identity::next_incarnation(&*home).with_context(place)?;
        let tls = TlsMaterial::load(&config.tls)?;
        let identity = tls.identity();
        anyhow::ensure!(
            *identity.name == *config.name && identity.role == Role::Segd,
            "this is {} by its settings and {identity} by its certificate; make them agree",
            config.name
        );
        let endpoint = quic::endpoint(config.listen, &tls, &config.quic)?;
        let client = MetaClient::new(
            &config.metad,
            &tls,
            &config.grpc,
            MetaClientConfig::default(),
        )?;
        let registry = Registry::new("segd");
        CertWatch::start(&tls, &config.tls).show(&registry);
        let counters = Arc::new(Counters::new(&registry));
        status::register(&registry, &store);
        let gauges = Arc::new(Gauges::new(home));
        let health = Arc::new(Health::new(Arc::clone(&gauges)));
        let told = Arc::clone(&health);
        let shown = status::json(config.name.clone(), &store);
        let metrics = serve_health(
            config.metrics_listen,
            registry.clone(),
            move || told.tell(),
            shown,
        )
        .await?;

        let (network, network_events) = mpsc::channel(config.limits.input_queue.max(1));
        let (internal, internal_events) = mpsc::unbounded_channel();
        let inbox = Inbox { network, internal };
        let node = NodeId(config.id);
        tracing::info!(replicas = holdings.replicas.len(), lost = holdings.lost.len(), %incarnation, "starting");
        let clock = Clock::new();
        let mut node_core = Node::new(
            node,
            incarnation,
            NodeSettings::default(),
            founded,
            holdings.replicas,
        );
        node_core.set_unreadable(holdings.lost);
        let driver = Driver {
            node: node_core,
            store: Arc::clone(&store),
            inbox: inbox.clone(),
            network: network_events,
            internal: internal_events,
            links: Links::new(endpoint.clone(), config.quic.clone(), inbox.clone()),
            reporter: Reporter {
                client: client.clone(),
                node,
                incarnation,
            },
            counters: Arc::clone(&counters),
            gauges,
            streams: BTreeMap::new(),
            completions: Arc::new(Completions::new(inbox.clone())),
            traces: Traces::new(clock),
            clock,
        };
        let failed = inbox.clone();
        let data_dir = config.data_dir.clone();
        store.journal().on_failure(move |error| {
            let data_dir = data_dir.display();
            tracing::error!(%error, %data_dir, "the journal failed: this node acks nothing until it is started again. {REMEDY}");
            failed.complete(Input::JournalFailed);
        });
        let stop = CancellationToken::new();
        let shared = Shared {
            inbox: inbox.clone(),
            store: Arc::clone(&store),
            counters,
            limits: config.limits.clone(),
            next_stream: Arc::new(AtomicU64::new(1)),
        };
        let acceptor = Acceptor::new(endpoint.clone(), config.quic.handshake_timeout());
        acceptor.failures().show(&registry);
        let name = config.name.clone();
        store
            .begin()
            .context("cannot clear the mark of the last stop")?;
        let driver = tokio::spawn(driver.run(stop.clone()));
        let (refuse, refusal) = oneshot::channel();
        let registration = meta::stay_registered(
            client.clone(),
            config,
            incarnation,
            health,
            inbox.clone(),
            stop.clone(),
        );
        let registration = async move {
            if let Some(why) = registration.await {
                // Nobody listens while the process stops.
                drop(refuse.send(why));
            }
        };
        let tasks = vec![
            tokio::spawn(accept_loop(acceptor, shared, stop.clone())),
            tokio::spawn(meta::follow(client, name, inbox, stop.clone())),
            tokio::spawn(registration),
        ];
        Ok(Server {
            stop,
            driver,
            refusal,
            tasks,
            store,
            endpoint,
            _metrics: metrics,
        })
    }

    /// Where it listens: the port, where 0 was asked for.
    pub fn local_addr(&self) -> std::io::Result<std::net::SocketAddr> {
        self.endpoint.local_addr()
    }

    /// Resolves with the reason once metad refuses this process for good: its certificate is
    /// another's, or another process has its id. The process should end and say so.
    pub async fn refused(&mut self) -> MetaError {
        match (&mut self.refusal).await {
            Ok(why) => why,
            Err(_) => std::future::pending().await,
        }
    }

    /// Stops the tasks, writes behind what is left, closes the disk.
    pub async fn shutdown(self) {
        self.stop.cancel();
        self.endpoint.close(quic::code::SHUTDOWN, b"segd stops");
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a task did not end well");
            }
        }
        let unknown = match self.driver.await {
            Ok(unknown) => unknown,
            Err(error) => {
                tracing::error!(%error, "the node did not end well: its disk is left as after a crash");
                return;
            }
        };
        let store = self.store;
        if let Err(error) = seam_work::blocking(move || store.shutdown(&unknown)).await {
            tracing::error!(%error, "the store did not close well");
        }
    }
}
