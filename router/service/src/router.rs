//! Assembles the parts of the service, runs their tasks, and stops them. No part depends on this
//! module.

use crate::append::ranges::ActiveRanges;
use crate::cluster::away;
use crate::cluster::brokers::BrokerList;
use crate::cluster::loads::Loads;
use crate::cluster::metadata::MetadataCache;
use crate::cluster::nodes::NodeConnections;
use crate::cluster::state::Cluster;
use crate::cluster::{check_in, pings};
use crate::groups::coordination::Groups;
use crate::groups::shortening;
use crate::process::limits::RouterLimits;
use crate::process::state::Process;
use crate::read::state::Reads;
use crate::ready::ReadyCheck;
use crate::session::service::Service;
use crate::status;
use crate::tenants::issuer::Issuer;
use crate::tenants::state::Tenants;
use crate::tenants::{access_report, policy_age};
use crate::transactions::TxnCoordinator;
use futures::stream::{BoxStream, StreamExt};
use seamlog_service::metrics::Registry;
use seamlog_service::ready::Readiness;
use seamlog_transport::bulk;
use seamlog_transport::meta_client::MetaClient;
use seamlog_transport::quic::Dialer;
use seamlog_wire::meta::MetaUpdate;
use seamlog_wire::routers::RouterRegistration;
use seamlog_work::Runtimes;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// What a [`Router`] is made from.
pub struct Setup {
    /// The name in this router's certificate.
    pub name: String,
    /// The zone in which this router runs.
    pub zone: String,
    /// The QUIC address of this router, or `None` if its settings do not tell it.
    pub addr: Option<String>,
    pub limits: RouterLimits,
    /// `None` if this router has no Kafka listener.
    pub registration: Option<RouterRegistration>,
    /// `None` if this router takes no tokens.
    pub issuer: Option<Issuer>,
    /// Dials segd nodes for appends and queries.
    pub dialer: Dialer,
    /// Dials segd nodes for live tails.
    pub tail_dialer: Dialer,
    /// Dials segd nodes for the tails that catch up.
    pub bulk_dialer: bulk::Dialer,
    pub runtimes: Runtimes,
    /// How long a request waits for a node to allow another stream.
    pub open_timeout: Duration,
}

/// The parts of a router that outlive a client's requests, and that all its listeners share.
#[derive(Clone)]
pub struct Coordinators {
    pub groups: Arc<Groups>,
    pub transactions: Arc<TxnCoordinator>,
}

/// The program's handle on a router without its listeners.
pub struct Router {
    service: Service,
    coordinators: Coordinators,
    ready: ReadyCheck,
}

impl Router {
    /// Creates a router that has no metadata yet, and shows its metrics in `registry`.
    pub fn new(setup: Setup, registry: &Registry) -> Arc<Router> {
        let process = Arc::new(Process::new(
            setup.name,
            setup.zone,
            setup.limits,
            setup.runtimes,
            registry,
        ));
        let tenants = Arc::new(Tenants::new(process.clone(), setup.issuer, registry));
        let identity = setup.dialer.cluster.clone();
        let list = |own| {
            let zone = process.zone.clone();
            let stop = process.stop.clone();
            Arc::new(BrokerList::new(
                own,
                zone,
                identity.clone(),
                process.clock,
                stop,
            ))
        };
        let connections = |dialer, bulk| NodeConnections::new(dialer, bulk, setup.open_timeout);
        let cluster = Arc::new(Cluster {
            identity: identity.clone(),
            metadata: MetadataCache::new(process.zone.clone()),
            ends: Default::default(),
            open_ranges: Default::default(),
            pauses: Default::default(),
            loads: Loads::new(setup.addr),
            awaited: Default::default(),
            metad: Default::default(),
            brokers: setup.registration.map(list),
            nodes: connections(setup.dialer, None),
            tail_nodes: connections(setup.tail_dialer, Some(setup.bulk_dialer)),
            process,
        });
        let service = Service {
            tenants: tenants.clone(),
            cluster: cluster.clone(),
            ranges: Arc::new(ActiveRanges::new(cluster.clone())),
            reads: Arc::new(Reads::new(cluster.clone())),
        };
        let groups = Groups::new(service.own_session());
        let transactions = TxnCoordinator::new(service.own_session(), groups.clone());
        let router = Arc::new(Router {
            coordinators: Coordinators {
                groups,
                transactions,
            },
            service,
            ready: ReadyCheck {
                cluster,
                tenants,
                was_ready: Default::default(),
            },
        });
        // The router owns the registry, so the registry must not own the router.
        let weak = Arc::downgrade(&router);
        registry.on_scrape(move || {
            if let Some(router) = weak.upgrade() {
                status::refresh_gauges(&router.service.cluster, &router.service.ranges);
                router.coordinators.transactions.refresh_gauges();
            }
        });
        router
    }

    /// Adds the tasks that apply `updates`, fetch the keys of tokens, ping dead nodes, write the
    /// audit, close idle ranges and end the transactions that nobody else ends.
    pub fn start(&self, updates: BoxStream<'static, MetaUpdate>, tasks: &mut JoinSet<()>) {
        let Service {
            tenants,
            cluster,
            ranges,
            ..
        } = self.service();
        if let Some(issuer) = tenants.issuer.clone() {
            let tenants = tenants.clone();
            let recheck = move || tenants.access.announce();
            tasks.spawn(seamlog_work::task(issuer.run(cluster.clone(), recheck)));
        }
        tasks.spawn(seamlog_work::task(away::run(cluster.clone())));
        tasks.spawn(seamlog_work::task(apply_updates(
            tenants.clone(),
            cluster,
            updates,
        )));
        tasks.spawn(seamlog_work::task(async move {
            tenants.access.audit.run().await
        }));
        tasks.spawn(seamlog_work::task(async move { ranges.sweep().await }));
        let transactions = &self.coordinators.transactions;
        tasks.spawn(seamlog_work::task(transactions.clone().adopt()));
        tasks.spawn(seamlog_work::task(transactions.clone().abort_hanging()));
    }

    /// Adds the tasks that call `metad`, and the one that evicts principals when memory runs out.
    /// `max_age` is `access.max_age_ms`.
    pub fn join_cluster(&self, metad: MetaClient, max_age: Duration, tasks: &mut JoinSet<()>) {
        let (tenants, cluster) = (&self.service.tenants, &self.service.cluster);
        tasks.spawn(seamlog_work::task(pings::run(
            cluster.clone(),
            metad.clone(),
        )));
        let check_ins = check_in::run(cluster.clone(), metad.clone());
        tasks.spawn(seamlog_work::task(check_ins));
        tasks.spawn(seamlog_work::task(access_report::run(
            tenants.clone(),
            metad.clone(),
        )));
        tasks.spawn(seamlog_work::task(tenants.clone().evict()));
        tasks.spawn(seamlog_work::task(
            cluster.awaited.clone().report(metad.clone()),
        ));
        tasks.spawn(seamlog_work::task(shortening::run(
            self.service.own_session(),
        )));
        if let Some(list) = self.brokers() {
            tasks.spawn(seamlog_work::task(list.keep_registered(metad.clone())));
        }
        if !max_age.is_zero() {
            tasks.spawn(seamlog_work::task(policy_age::run(
                tenants.clone(),
                metad.clone(),
                max_age,
            )));
        }
        cluster.metad.get_or_init(|| metad);
    }

    /// Returns a handle for a listener.
    pub fn service(&self) -> Service {
        self.service.clone()
    }

    pub fn coordinators(&self) -> Coordinators {
        self.coordinators.clone()
    }

    /// Returns `None` before [`Self::join_cluster`].
    pub fn metad(&self) -> Option<&MetaClient> {
        self.service.cluster.metad.get()
    }

    /// Returns `None` if this router has no Kafka listener.
    pub fn brokers(&self) -> Option<Arc<BrokerList>> {
        self.service.cluster.brokers.clone()
    }

    /// Returns the answer of `/readyz`.
    pub fn readiness(&self) -> Readiness {
        self.ready.readiness()
    }

    /// Returns the JSON document of `/status`.
    pub fn status(&self) -> String {
        status::document(&self.service.cluster, &self.service.ranges)
    }

    /// Ends `tasks`, waits up to `limits.drain_ms` for the outstanding answers, and closes the
    /// connections to the nodes.
    pub async fn shutdown(&self, tasks: &mut JoinSet<()>) {
        let cluster = &self.service.cluster;
        let process = &self.service.cluster.process;
        process.stop.cancel();
        tasks.shutdown().await;
        process.streams.close();
        let drain = Duration::from_millis(process.limits.drain_ms);
        let drained = tokio::time::timeout(drain, process.streams.wait()).await;
        if drained.is_err() {
            let streams = process.streams.len();
            tracing::info!(streams, "closing streams that did not drain in time");
        }
        self.service.ranges.close_if(|_| true);
        cluster.nodes.close();
        cluster.tail_nodes.close();
    }
}

async fn apply_updates(
    tenants: Arc<Tenants>,
    cluster: Arc<Cluster>,
    mut updates: BoxStream<'static, MetaUpdate>,
) {
    while let Some(update) = updates.next().await {
        // The ACLs go first, so that no client meets a new topic under older ACLs.
        if update.version > cluster.metadata.read().version() {
            tenants.access.follow(&update);
        }
        cluster.follow(update);
    }
}
