//! Registers this router with metad, and keeps the list of live routers that Kafka clients get as
//! their brokers (ADR 58).
//!
//! A registered router is live while the native listener has a link to it, or metad passes on its
//! check-ins (the reports that each router sends to metad twice a second).

use super::peers::Peer;
use parking_lot::{Mutex, RwLock};
use router_core::withdrawals::Withdrawals;
use router_kafka_core::history::BrokerHistory;
use router_kafka_core::leaders::Brokers;
use seamlog_transport::clock::Clock;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::RangeId;
use seamlog_wire::admin::request::RegisterRouter;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::routers::{Contacts, RelayedRouter, RouterRegistration, RouterView};
use seamlog_wire::traps::{self, Trap};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// How long a starting router waits for the other registered routers. Those may be down.
const PEER_WAIT: Duration = Duration::from_secs(1);
/// The pause between two attempts to register.
const REGISTER_PAUSE: Duration = Duration::from_secs(1);

/// What a router with a Kafka listener knows about all such routers.
pub struct BrokerList {
    pub versions: super::versions::Versions,
    own: RouterRegistration,
    zone: String,
    cluster: KnownCluster,
    clock: Clock,
    /// metad's registry, or `None` before the first update.
    registry: watch::Sender<Option<Vec<RouterView>>>,
    known: Mutex<Known>,
    /// The live routers. This router has the id 0 among them until it is registered.
    live: watch::Sender<Arc<Brokers>>,
    /// The recent lists of live routers. The last is the one in `live`.
    history: RwLock<Arc<BrokerHistory>>,
    stop: CancellationToken,
    /// Set once this router's Kafka listener accepts clients.
    pub(crate) listens: AtomicBool,
}

#[derive(Default)]
struct Known {
    /// By name.
    peers: BTreeMap<String, Peer>,
    /// What this router does not reach. `None` before its first round of check-ins.
    contacts: Option<Contacts>,
    withdrawals: Arc<Withdrawals>,
    /// The highest id of a range so far.
    newest_range: RangeId,
}

impl Known {
    fn peer(&mut self, name: &str) -> &mut Peer {
        self.peers.entry(name.to_owned()).or_default()
    }
}

/// Counts another router as live until it is dropped.
pub struct Link<'a> {
    list: &'a BrokerList,
    name: String,
}

impl Link<'_> {
    pub fn note_heartbeat(&self, contacts: Option<Contacts>, zone: Option<String>) {
        let mut known = self.list.known.lock();
        let peer = known.peer(&self.name);
        peer.note_heartbeat(Instant::now(), contacts);
        if peer.zone != zone {
            peer.zone = zone;
            self.list.publish(&known);
        }
    }
}

impl Drop for Link<'_> {
    fn drop(&mut self) {
        let mut known = self.list.known.lock();
        known.peer(&self.name).links -= 1;
        self.list.publish(&known);
    }
}

impl BrokerList {
    /// Creates the list of the router `own`, whose shutdown cancels `stop`.
    pub(crate) fn new(
        own: RouterRegistration,
        zone: String,
        cluster: KnownCluster,
        clock: Clock,
        stop: CancellationToken,
    ) -> Self {
        let alone = Arc::new(Brokers::new(own.with_id(0), []));
        BrokerList {
            versions: Default::default(),
            history: RwLock::new(Arc::new(BrokerHistory::new(alone.clone()))),
            live: watch::Sender::new(alone),
            own,
            zone,
            cluster,
            clock,
            registry: watch::Sender::new(None),
            known: Mutex::default(),
            stop,
            listens: AtomicBool::new(false),
        }
    }

    pub fn own_name(&self) -> &str {
        &self.own.name
    }

    pub fn own_zone(&self) -> &str {
        &self.zone
    }

    pub(crate) fn history(&self) -> Arc<BrokerHistory> {
        self.history.read().clone()
    }

    /// Notes that a range with this id exists.
    pub(super) fn note_range(&self, range: RangeId) {
        let newest = &mut self.known.lock().newest_range;
        *newest = range.max(*newest);
    }

    /// Returns the token that a shutdown cancels. All links must then close.
    pub fn stop(&self) -> &CancellationToken {
        &self.stop
    }

    /// Follows the live routers.
    pub(crate) fn live(&self) -> watch::Receiver<Arc<Brokers>> {
        self.live.subscribe()
    }

    /// Follows metad's registry, which is `None` before the first update.
    pub fn registry(&self) -> watch::Receiver<Option<Vec<RouterView>>> {
        self.registry.subscribe()
    }

    pub(crate) fn set_registry(&self, routers: Vec<RouterView>) {
        let mut known = self.known.lock();
        let is_registered = |name: &str| routers.iter().any(|it| it.name == name);
        known
            .peers
            .retain(|name, peer| peer.links > 0 || is_registered(name));
        self.registry.send_replace(Some(routers));
        self.publish(&known);
    }

    /// Makes a router without metad the only broker, with the id 1.
    pub fn register_alone(&self) {
        self.set_registry(vec![self.own.with_id(1)]);
    }

    /// Notes that the router `name` sends heartbeats from `zone`.
    pub fn link(&self, name: String, zone: Option<String>) -> Link<'_> {
        let mut known = self.known.lock();
        let peer = known.peer(&name);
        peer.links += 1;
        peer.zone = zone;
        self.publish(&known);
        Link { list: self, name }
    }

    /// Returns what this router does not reach, or `None` before its first round.
    pub fn contacts(&self) -> Option<Contacts> {
        self.known.lock().contacts.clone()
    }

    /// Returns the other registered routers, live or not.
    pub(super) fn peers(&self) -> Vec<(RouterView, Peer)> {
        let registry = self.registry.borrow().clone().unwrap_or_default();
        let mut known = self.known.lock();
        let others = registry.into_iter().filter(|it| it.name != self.own.name);
        Vec::from_iter(others.map(|router| {
            let peer = known.peer(&router.name).clone();
            (router, peer)
        }))
    }

    /// Notes the check-ins that metad has relayed for a call from `asked_at`.
    pub(super) fn note_relayed(&self, asked_at: Instant, routers: Vec<RelayedRouter>) {
        let mut known = self.known.lock();
        for router in routers {
            let at = asked_at.checked_sub(Duration::from_millis(router.age_ms));
            if let Some(at) = at.filter(|_| !traps::active(Trap::CheckInsIgnored)) {
                known.peer(&router.name).note_check_in(at, router.contacts);
            }
        }
        self.publish(&known);
    }

    /// Takes the results of a round, and drops the routers whose check-ins have grown old.
    pub(super) fn end_round(&self, contacts: Contacts, withdrawals: Arc<Withdrawals>) {
        let mut known = self.known.lock();
        (known.contacts, known.withdrawals) = (Some(contacts), withdrawals);
        self.publish(&known);
    }

    /// Derives the live routers. The caller holds the lock of `known`, which orders all changes.
    fn publish(&self, known: &Known) {
        let old = Arc::clone(&self.live.borrow());
        // A stopping router loses its links, and must not conclude that it leads everything.
        let new = if self.stop.is_cancelled() {
            old.leaving()
        } else {
            let mut others = self.registry.borrow().clone().unwrap_or_default();
            let own = others.iter().find(|router| self.is_own(router));
            let id = own.map_or(old.own().id, |router| router.id);
            others.retain(|router| {
                let peer = known.peers.get(&router.name);
                let is_live = peer.is_some_and(|it| it.is_live(Instant::now()));
                router.name != self.own.name
                    && (is_live || known.withdrawals.presumed.contains(&router.id))
            });
            let zone_of = |router: &RouterView| {
                if router.name == self.own.name {
                    return Some(self.zone.clone());
                }
                known.peers.get(&router.name)?.zone.clone()
            };
            Brokers::new(self.own.with_id(id), others)
                .in_zones(zone_of)
                .at_level(self.cluster.level())
                .with(known.withdrawals.clone())
        };
        if new.all() != old.all() {
            let routers = Vec::from_iter(new.all().iter().map(|router| &router.name));
            tracing::info!(?routers, "these routers serve Kafka clients now");
        }
        if new != *old {
            let new = Arc::new(new);
            self.live.send_replace(new.clone());
            let history = &mut *self.history.write();
            Arc::make_mut(history).change(self.clock.now(), new, known.newest_range);
        }
    }

    /// Returns whether `router` has this router's name and addresses, apart from further listeners.
    fn is_own(&self, router: &RouterView) -> bool {
        let mut own = self.own.with_id(router.id);
        own.listeners.clone_from(&router.listeners);
        *router == own
    }

    /// Returns what the registry can hold about this router at the cluster's format level.
    fn registration(&self) -> RouterRegistration {
        let mut own = self.own.clone();
        if self.cluster.level() < LEVEL_OF_0_4 {
            own.listeners.clear();
        }
        own
    }

    /// Waits until the watch has shown this router's registration. The router then has its
    /// metadata.
    pub async fn until_registered(&self) {
        let _ = self.live().wait_for(|live| live.own().id != 0).await;
    }

    /// Like [`Self::until_registered`], and then gives the other routers time to answer. Otherwise
    /// the first clients would be told that this router leads all ranges and groups.
    pub(crate) async fn until_settled(&self) {
        self.until_registered().await;
        let registered = self.registry.borrow().as_ref().map_or(0, Vec::len);
        let mut live = self.live();
        let _ = timeout(
            PEER_WAIT,
            live.wait_for(|live| live.all().len() >= registered),
        )
        .await;
    }

    async fn until_level_of_listeners(&self) {
        // The watch tells the level a moment after the registry.
        let reached = || self.cluster.reached(LEVEL_OF_0_4);
        if timeout(REGISTER_PAUSE, reached()).await.is_err() {
            tracing::warn!("kafka.listeners serve clients after `seam cluster finish-upgrade`");
            reached().await;
        }
    }

    /// Registers this router once it has its metadata, and again if an operator removes it
    /// while it runs. A router whose entry is right needs no leader of metad. Never returns.
    pub(crate) async fn keep_registered(self: Arc<Self>, metad: MetaClient) {
        let mut registry = self.registry();
        let _ = registry.wait_for(Option::is_some).await;
        let is_named =
            |all: &Option<Vec<RouterView>>| all.iter().flatten().any(|it| it.name == self.own.name);
        loop {
            let own = self.registration();
            let is_listed = |all: &Option<Vec<RouterView>>| {
                all.iter().flatten().any(|it| *it == own.with_id(it.id))
            };
            let mut has_warned = false;
            while !is_listed(&registry.borrow()) {
                let router = own.clone();
                let answer = metad.admin(RegisterRouter { router }).await;
                if let Err(error) = answer
                    && !std::mem::replace(&mut has_warned, true)
                {
                    tracing::warn!(%error, "this router cannot register as a broker; retrying");
                }
                let _ = timeout(REGISTER_PAUSE, registry.wait_for(is_listed)).await;
            }
            tokio::select! {
                biased;
                () = self.until_level_of_listeners(), if own != self.own => continue,
                _ = registry.wait_for(|all| !is_listed(all)) => {}
            }
            // Two routers with one name must not replace each other's entry again and again.
            if is_named(&registry.borrow()) {
                tracing::error!("another router uses this router's name; give each its own");
                let _ = registry.wait_for(|all| !is_named(all)).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn router(id: u32) -> RouterRegistration {
        RouterRegistration {
            name: format!("router-{id}"),
            addr: format!("host-{id}:7000"),
            kafka_host: format!("host-{id}"),
            kafka_port: 9092,
            listeners: Vec::new(),
        }
    }

    fn first_of_three() -> BrokerList {
        let list = BrokerList::new(
            router(1),
            "a".to_owned(),
            KnownCluster::default(),
            Clock::new(),
            CancellationToken::new(),
        );
        list.set_registry(Vec::from_iter((1..=3).map(|id| router(id).with_id(id))));
        list
    }

    fn live_ids(list: &BrokerList) -> Vec<u32> {
        Vec::from_iter(list.live.borrow().all().iter().map(|router| router.id))
    }

    #[test]
    fn a_registered_router_is_live_until_its_last_link_ends() {
        let list = first_of_three();
        let [dialed, accepted, _unregistered] =
            [2, 2, 4].map(|id| list.link(router(id).name, None));
        drop(dialed);
        assert_eq!(live_ids(&list), [1, 2]);
        drop(accepted);
        assert_eq!(live_ids(&list), [1]);
    }

    #[test]
    fn a_stopping_router_sends_its_clients_to_the_others() {
        let list = first_of_three();
        let links = [2, 3].map(|id| list.link(router(id).name, None));
        list.stop().cancel();
        drop(links);
        assert_eq!(live_ids(&list), [2, 3]);
    }
}
